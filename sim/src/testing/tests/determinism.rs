//! Sources of nondeterminism are either detected or controlled by the simulator.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "plants what must not be done"
)]

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs, process, thread};

use steadfast::process::Node;

use super::{SECOND, assert_starts_with, failure_if_any};
use crate::Simulated as _;
use crate::testing::test;

/// The name of a source of nondeterminism, and a function that samples it.
type Kind = (&'static str, fn() -> String);

/// Runs a test whose nodes record the result of `observe`, and returns its failure message, if
/// any.
fn divergence(observe: fn() -> String) -> Option<String> {
    let boot = move |node: Node| async move {
        node.simulator().note(format!("found {}", observe()));
        Ok(())
    };
    failure_if_any(|| {
        let test = test("twice").no_faults().nodes(1).seeds(0..2).jobs(1);
        let test = test.shrink(Duration::ZERO).duration(SECOND / 100);
        let test = test.boot(boot).allow_real_io("/dev/urandom");
        test.check_determinism().run_programs();
    })
}

#[test]
fn nondeterminism_is_detected_and_located() {
    let kinds: &[Kind] = &[
        ("the process id", || process::id().to_string()),
        ("an address", || {
            let value = Box::new(1);
            format!("{:p}", &raw const *value)
        }),
        ("the address of a function", || {
            format!("{:p}", divergence as *const ())
        }),
        ("the environment", || format!("{:?}", env::var("HOME"))),
        #[cfg(target_os = "linux")]
        ("a file", || fs::read_to_string("/proc/self/stat").unwrap()),
        ("a random device", || {
            let mut bytes = [0; 8];
            let device = fs::File::open("/dev/urandom");
            std::io::Read::read_exact(&mut device.unwrap(), &mut bytes).unwrap();
            format!("{bytes:?}")
        }),
    ];
    for &(kind, observe) in kinds {
        let text = divergence(observe).unwrap_or_else(|| panic!("{kind} is not caught"));
        let start = "twice seed 0: not deterministic";
        assert!(text.starts_with(start), "{kind}: {text}");
        assert_eq!(text.matches("note found").count(), 2, "{kind}: {text}");
        assert!(text.contains("first process:  +0."), "{kind}: {text}");
    }
}

#[test]
fn thread_spawn_is_rejected_with_the_reason() {
    let text = divergence(|| thread::spawn(|| "x".to_owned()).join().unwrap()).unwrap();
    let start = "twice seed 0: panicked\n  the code spawns a thread, which the simulator does not \
                 support";
    assert_starts_with(&text, start);
    assert!(!text.contains("left: -1"), "{text}");
}

#[test]
fn simulated_sources_are_deterministic_across_processes() {
    static CALLS: AtomicU64 = AtomicU64::new(0);
    let kinds: [Kind; 8] = [
        ("the order of a hash map", || {
            let map: HashMap<_, _> = (0..100).map(|number| (number, ())).collect();
            format!("{:?}", map.keys().collect::<Vec<_>>())
        }),
        ("the order of a hash set", || {
            let set: HashSet<_> = (0..100).collect();
            format!("{:?}", set.iter().collect::<Vec<_>>())
        }),
        ("the monotonic clock", || format!("{:?}", Instant::now())),
        ("the time of day", || format!("{:?}", SystemTime::now())),
        ("a static counter", || {
            CALLS.fetch_add(1, Ordering::Relaxed).to_string()
        }),
        ("a random number", || fastrand::u64(..).to_string()),
        ("the number of processors", || {
            format!("{:?}", thread::available_parallelism())
        }),
        // `tokio::select!` uses this to choose a branch.
        ("a branch at random", || {
            let drawn = (0..64).map(|_| tokio::macros::support::thread_rng_n(2));
            format!("{:?}", drawn.collect::<Vec<_>>())
        }),
    ];
    for (kind, observe) in kinds {
        assert_eq!(divergence(observe), None, "{kind}");
    }
}

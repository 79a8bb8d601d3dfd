//! Tests of isolated and relayed closures.

use std::process;
use std::time::Duration;

use super::child::ForkError;
use super::isolate::{Ending, IsolationError, is_single_threaded, isolate};
use super::relay::{INNER_CALL, Separation, can_run_alone, relay, relay_with_digest};
use crate::run::isolation::Stopwatch;

const LONG: Duration = Duration::from_secs(60);

/// Runs a test's assertions in a process that can fork.
fn in_forkable_process(assertions: impl FnOnce()) {
    relay(|separation| {
        assert_eq!(separation, Separation::Process);
        assertions();
    })
    .unwrap();
}

#[test]
fn isolated_closure_returns_its_result() {
    in_forkable_process(|| {
        let long = "x".repeat(1_000_000);
        let response = isolate(LONG, || (17_u64, long.clone())).unwrap();
        assert_eq!(response, Ending::Returned((17, long)));
    });
}

#[test]
fn panic_affects_only_its_own_run() {
    in_forkable_process(|| {
        let response = isolate(LONG, || panic!("by design {}", 1)).unwrap();
        assert_eq!(response, Ending::<()>::Panicked("by design 1".to_owned()));
        assert_eq!(isolate(LONG, || 2).unwrap(), Ending::Returned(2));
    });
}

#[test]
fn hang_is_killed_at_the_timeout() {
    in_forkable_process(|| {
        let response = isolate(Duration::from_millis(50), || {
            loop {
                std::hint::spin_loop();
            }
        });
        assert_eq!(response.unwrap(), Ending::<()>::TimedOut);
        assert_eq!(isolate(LONG, || 2).unwrap(), Ending::Returned(2));
    });
}

#[test]
fn multi_threaded_process_cannot_fork() {
    let refused = isolate(LONG, || ());
    let threads = matches!(
        refused,
        Err(IsolationError::Fork(ForkError::Threads { threads: 2.. }))
    );
    assert!(threads, "{refused:?}");
}

#[test]
fn each_relayed_call_runs_once() {
    let process = || relay(|_| process::id()).unwrap();
    let first = process();
    let second = process();
    assert_ne!(first, second);
    // The third call sees the recorded results of the first two, not recomputed ones.
    let seen = [first, second];
    assert_eq!(relay(|_| seen).unwrap(), seen);
}

#[test]
#[expect(
    clippy::disallowed_types,
    reason = "the order must differ between processes"
)]
fn loop_over_a_hash_set_runs_each_case_in_a_process() {
    let cases = std::collections::HashSet::<u8>::from_iter(0..12);
    let run = |case: u8| {
        // Three cases share each digest.
        let digest = u128::from(case % 4);
        let work = |separation| (case, separation == Separation::Process);
        let (ran, is_isolated) = relay_with_digest(digest, work).unwrap();
        assert!(is_isolated && ran % 4 == case % 4, "{ran} for {case}");
        ran
    };
    let mut ran: Vec<u8> = cases.into_iter().map(run).collect();
    ran.sort_unstable();
    assert_eq!(ran, Vec::from_iter(0..12));
}

#[test]
fn panic_reaches_the_outer_test() {
    let outer = std::panic::catch_unwind(|| relay(|_| -> u8 { panic!("inside") }));
    let payload = outer.unwrap_err();
    assert_eq!(payload.downcast_ref::<String>().unwrap(), "inside");
}

#[test]
fn stopwatch_measures_real_time_outside_a_simulation() {
    in_forkable_process(|| {
        let since = Stopwatch::start();
        while since.elapsed() < Duration::from_millis(2) {
            std::hint::spin_loop();
        }
        assert_eq!(since.left(Duration::from_millis(1)), Duration::ZERO);
    });
}

#[test]
fn relay_starts_no_process_for_a_test_that_would_not_run_alone() {
    const NAME: &str = "run::isolation::tests::work_is_single_threaded_only_in_a_process";
    let separation_with = |arguments: &[&str]| {
        let output = process::Command::new(std::env::current_exe().unwrap())
            .args(arguments)
            .args(["--exact", "--nocapture"])
            .env(INNER_CALL, "other")
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    // The inner process of another test, if its harness runs all tests.
    assert!(separation_with(&["other", NAME]).contains("separation: Thread"));
    // A process that has only inherited the variable.
    assert!(separation_with(&[NAME]).contains("separation: Process"));

    assert!(can_run_alone("tests::a"));
    assert!(!can_run_alone("src/lib.rs - a (line 3)"));
}

#[test]
#[expect(clippy::print_stdout, reason = "the previous test reads it")]
fn work_is_single_threaded_only_in_a_process() {
    let separation = relay(|separation| {
        assert_eq!(is_single_threaded(), separation == Separation::Process);
        format!("{separation:?}")
    });
    println!("separation: {}", separation.unwrap());
}

#[test]
#[cfg(all(target_os = "linux", target_env = "gnu"))]
fn second_close_of_a_simulated_descriptor_fails_the_run() {
    use std::os::fd::{AsFd as _, AsRawFd as _};

    use super::descriptors::OwnedSocket;
    use crate::sockets::socket::{Protocol, Socket};

    let script = crate::run::script::script().drive(|_world| async {
        let runtime = crate::SimRuntime::current().unwrap();
        let socket = OwnedSocket::from(Socket::new(&runtime, Protocol::Udp, false));
        nix::unistd::close(socket.as_fd().as_raw_fd())?;
        Ok(())
    });
    let outcome = script.run(&crate::Plan::new("script", 1, 1)).report.outcome;
    assert!(
        format!("{outcome:?}").contains("closed twice"),
        "{outcome:?}"
    );
}

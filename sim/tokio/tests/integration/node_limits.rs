//! Misuse that panics on tokio, signals, spins, and operations that a simulated node refuses.

#![expect(
    clippy::disallowed_methods,
    reason = "these programs use threads and standard clocks"
)]

use std::future::pending;
use std::io::{self, ErrorKind};
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use steadfast::runtime::Clock as _;
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::fault::Fault;
use steadfast_sim::test;
use steadfast_sim::trace::render::Domain;
use steadfast_sim::trace::{Record, StableTrace};
use tokio::process::Command;
use tokio::runtime::Runtime;
use tokio::signal::ctrl_c;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{JoinSet, LocalSet, block_in_place, spawn_local};
use tokio::time::{sleep, timeout};

use crate::hosts::node;

const MILLISECOND: Duration = Duration::from_millis(1);

/// Spawns a local task when dropped.
struct SpawnsOnDrop;

impl Drop for SpawnsOnDrop {
    fn drop(&mut self) {
        drop(spawn_local(async {}));
    }
}

/// Asserts which uses of `spawn_local` and `block_in_place` panic.
async fn use_local_sets() {
    let spawned = tokio::spawn(async { drop(spawn_local(async {})) }).await;
    assert!(spawned.unwrap_err().is_panic());
    let spawned = tokio::spawn(async { drop(JoinSet::new().spawn_local(async {})) }).await;
    assert!(spawned.unwrap_err().is_panic());

    let set = LocalSet::new();
    let blocked = set.spawn_local(async { block_in_place(|| {}) });
    assert!(set.run_until(blocked).await.unwrap_err().is_panic());
    let outside = async { tokio::spawn(async { block_in_place(|| {}) }).await };
    set.run_until(outside).await.unwrap();
    block_in_place(|| {});

    let entered = set.enter();
    let local = spawn_local(async { spawn_local(async {}).await });
    block_in_place::<()>(|| {});
    let other = tokio::spawn(async { drop(spawn_local(async {})) }).await;
    assert!(other.unwrap_err().is_panic());
    drop(entered);
    set.run_until(local).await.unwrap().unwrap();

    let dropped = set.spawn_local(async {
        let _guard = SpawnsOnDrop;
        pending::<()>().await;
    });
    set.run_until(sleep(MILLISECOND)).await;
    drop(set);
    assert!(dropped.await.unwrap_err().is_cancelled());
}

#[test]
fn spawn_local_and_block_in_place_panic_as_on_a_multi_thread_runtime() {
    let test = test("local_sets").no_faults().seeds(0..2).jobs(1);
    test.allow_site("panic at node_limits.rs")
        .client("client", use_local_sets)
        .run_programs();
    Runtime::new().unwrap().block_on(use_local_sets());
}

/// Returns the signals that a host receives at the end of a run.
fn received(kinds: &'static [SignalKind]) -> Vec<i32> {
    let host = move || async move {
        let mut listeners = JoinSet::new();
        for kind in kinds {
            let mut listener = signal(*kind)?;
            listeners.spawn(async move {
                listener.recv().await;
                node().note(format!("received {}", kind.as_raw_value()));
            });
        }
        listeners.join_next().await;
        let again = timeout(MILLISECOND * 10, ctrl_c()).await;
        assert!(again.is_err(), "one signal was delivered twice");
        io::Result::Ok(())
    };
    let notes = StableTrace::new().domain(Domain::Run);
    let test = test("signals").host("host", host).stable(notes);
    let log = test.event_log(0);
    let signals = log
        .split('"')
        .filter_map(|part| part.strip_prefix("received "));
    signals.map(|number| number.parse().unwrap()).collect()
}

#[test]
fn program_receives_one_shutdown_signal() {
    const HANGUP: SignalKind = SignalKind::hangup();
    const INTERRUPT: SignalKind = SignalKind::interrupt();
    const TERMINATE: SignalKind = SignalKind::terminate();
    let all = received(&[HANGUP, INTERRUPT, TERMINATE]);
    assert_eq!(all, [TERMINATE.as_raw_value()]);
    assert_eq!(received(&[HANGUP, INTERRUPT]), [INTERRUPT.as_raw_value()]);
    assert_eq!(received(&[HANGUP]), [0; 0]);
}

#[test]
fn process_starts_only_outside_of_a_simulation() {
    let status = || async { Command::new("true").status().await };
    let client = move || async move {
        assert_eq!(status().await.unwrap_err().kind(), ErrorKind::Unsupported);
    };
    let test = test("process").seeds(0..1).client("client", client);
    test.run_programs();
    let runtime = Runtime::new().unwrap();
    assert!(runtime.block_on(status()).unwrap().success());
}

/// Spins on each clock in turn, and asserts that the other clocks and the timers agree with it.
async fn spin_on_every_clock() {
    sleep(MILLISECOND).await;
    let node = node();
    let (start, wall, timestamp) = (Instant::now(), SystemTime::now(), node.now());
    let clocks: [&(dyn Fn() -> Duration + Sync); 5] = [
        &|| start.elapsed(),
        &|| wall.elapsed().unwrap(),
        &|| node.now().since(timestamp),
        &|| tokio::time::Instant::from_std(start).elapsed(),
        &|| real_tokio::time::Instant::from_std(start).elapsed(),
    ];
    for length in [MILLISECOND / 50, MILLISECOND * 3].repeat(4) {
        for clock in clocks {
            let deadline = clock() + length;
            while clock() < deadline {
                thread::yield_now();
            }
            let end = clock();
            assert!(end < deadline + length / 2);
            assert_eq!(clocks.map(|other| other()), [end; 5]);
            node.note("spun");
            sleep(MILLISECOND).await;
            assert!(clock() >= end + MILLISECOND);
        }
    }
}

#[test]
#[cfg(target_os = "linux")]
fn spins_end_on_every_clock_and_keep_the_trace_in_order() {
    let always = || Duration::ZERO..MILLISECOND * 5_000;
    let sender = async || -> io::Result<()> {
        let socket = tokio::net::UdpSocket::bind("0.0.0.0:1").await?;
        loop {
            socket.send_to(b"arrives during a spin", "host:1").await?;
            sleep(MILLISECOND).await;
        }
    };
    test("spins")
        .seeds(0..1)
        .check_determinism()
        .watchdog(MILLISECOND * 10_000)
        .host("host", spin_on_every_clock)
        .host("sender", sender)
        .client("task", async || tokio::spawn(spin_on_every_clock()).await)
        .inject(Fault::ClockDrift { rate_ppm: -300_000 }, "host", always())
        .inject(Fault::ClockOffset { offset_ms: 60_000 }, "host", always())
        .checker(TimeOrder::default)
        .run(async |_world| {
            spin_on_every_clock().await;
            sleep(MILLISECOND * 1_000).await;
            Ok(())
        });
}

/// Panics if a record is earlier than its predecessor.
#[derive(Default)]
struct TimeOrder(u64);

impl Checker for TimeOrder {
    fn name(&self) -> &'static str {
        "time order"
    }

    fn observe(&mut self, record: &Record, _findings: &mut Findings) {
        assert!(std::mem::replace(&mut self.0, record.time) <= record.time);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn clock_reads_of_a_logger_do_not_affect_a_spin() {
    let client = async || {
        let log = |lines| (0..lines).map(|_| SystemTime::now()).max();
        let spin = async |lines| {
            tokio::task::yield_now().await;
            let start = Instant::now();
            log(lines * 5_000);
            let mut turns = 0;
            while start.elapsed() < MILLISECOND {
                turns += 1;
                log(lines);
            }
            (turns, start.elapsed())
        };
        assert_eq!(Some(SystemTime::now()), log(200_000));
        let mut spins = Vec::new();
        for lines in [0, 0, 3] {
            spins.push(spin(lines).await);
        }
        assert_eq!(spins[1], spins[2]);
        assert!(spins[0].0 < 20_000, "the first spin took {spins:?}");
    };
    let test = test("logger")
        .no_faults()
        .seeds(0..1)
        .watchdog(MILLISECOND * 5_000);
    test.client("client", client).run_programs();
}

#[test]
#[cfg(target_os = "linux")]
fn thread_probe_gets_an_error_and_makes_the_test_inconclusive() {
    let client = async || {
        let error = thread::Builder::new().spawn(|| ()).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Unsupported);
        thread::scope(|scope| assert!(thread::Builder::new().spawn_scoped(scope, || ()).is_err()));
        assert_eq!(thread::available_parallelism().unwrap().get(), 1);
        thread::sleep(MILLISECOND);
        thread::park_timeout(MILLISECOND);
        std::process::Command::new("/missing").output().unwrap_err();
    };
    let test = || test("probe").seeds(0..3).client("client", client);
    test().allow_site("refused thread").run_programs();
    let text = crate::hosts::report(test());
    assert_eq!(
        text.matches("spawning a thread failed").count(),
        1,
        "{text}"
    );
    crate::hosts::assert_contains(&text, &["inconclusive", "node_limits.rs:"]);
    assert!(!text.contains("system thread"), "{text}");
}

#[test]
fn blocking_code_has_no_budget_to_exhaust() {
    fn never_yields() -> bool {
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        (0..1_000).all(|_| {
            let consuming = std::pin::pin!(tokio::task::coop::consume_budget());
            consuming.poll(&mut context).is_ready()
        })
    }
    let client = async || {
        assert!(block_in_place(never_yields));
        assert!(tokio::task::spawn_blocking(never_yields).await.unwrap());
    };
    let test = test("blocking").seeds(0..1);
    test.client("client", client).run_programs();
}

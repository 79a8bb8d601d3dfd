//! Misuse that panics on tokio, signals, and operations that a simulated node refuses.

use std::future::pending;
use std::io::{self, ErrorKind};
use std::time::Duration;

use steadfast_sim::trace::StableTrace;
use steadfast_sim::trace::render::Domain;
use steadfast_sim::{SimRuntime, test};
use tokio::process::Command;
use tokio::runtime::Runtime;
use tokio::signal::ctrl_c;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::{JoinSet, LocalSet, block_in_place, spawn_local};
use tokio::time::{sleep, timeout};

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
    block_in_place(|| {});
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
    let test = test("local_sets").seeds(0..2).jobs(1);
    test.client("client", use_local_sets).run_programs();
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
                let node = SimRuntime::current().unwrap();
                node.note(format!("received {}", kind.as_raw_value()));
            });
        }
        listeners.join_next().await;
        let again = timeout(MILLISECOND * 10, ctrl_c()).await;
        assert!(again.is_err(), "one signal was delivered twice");
        io::Result::Ok(())
    };
    let notes = StableTrace::new().domain(Domain::Run);
    let log = test("signals")
        .host("host", host)
        .stable(notes)
        .event_log(0);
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

//! User code at the start and exit of a child: panicking starts and stops, and destructors.

use std::time::Duration;

use steadfast::failure::Severity;
use steadfast::process::{Context, ExitReason, ProcessId};
use steadfast::supervision::{
    ChildSpec, Restart, ShutdownPolicy, StartChildError, StartError, Strategy, Supervisor,
    SupervisorSpec,
};

use super::panics_on_stop;
use crate::conformance::harness::{
    Bench, LONG, Mark, OnStart, OnStop, STEP, SharedLog, cases, one_for_one, panicked, process_of,
};

cases! {
    panic_in_first_start_fails_the_supervisor_start,
    panic_before_first_poll_is_a_child_panic,
    panics_during_restarts_exhaust_the_intensity,
    panics_during_stop_do_not_block_shutdown,
    panicking_destructor_does_not_block_shutdown,
    destructors_run_before_the_exit_is_published,
    process_killed_repeatedly_exits_once,
    kill_overrides_a_stop_in_progress,
}

async fn panic_in_first_start_fails_the_supervisor_start(bench: Bench) {
    bench.script_starts("b", [OnStart::Panic("no luck")]);
    let spec = bench.with_workers(one_for_one(), &["a", "b", "c"]);
    let started_at = bench.now();
    let started = Supervisor::start(bench.node(), "top", spec).await;
    let failed = StartError::ChildFailed {
        child: "b".into(),
        reason: panicked("no luck"),
    };
    assert_eq!(started.err(), Some(failed));
    assert_eq!(bench.node().process_count(), 0);
    assert!(bench.now().since(started_at) < STEP);
    let summary = "supervisor [a [b [c +a !b xb stopping .a -a stopped";
    bench.assert_summary(Mark::default(), summary);
    assert_eq!(bench.incidents(Mark::default()), []);
}

async fn panic_before_first_poll_is_a_child_panic(bench: Bench) {
    /// Panics when it is called rather than when it is run.
    fn body(_: Context) -> std::future::Pending<()> {
        panic!("no body")
    }
    let top = bench.supervise(one_for_one()).await;
    let child = ChildSpec::worker("a", body).acknowledged(LONG);
    let failed = top.start_child(child).await.err();
    let expected = StartChildError::Failed(panicked("no body"));
    assert_eq!(failed, Some(expected));
    // Without an acknowledgement, a child counts as started once it is spawned.
    let child = ChildSpec::worker("a", body).restart(Restart::Temporary);
    let process = top.start_child(child).await.unwrap().process;
    assert_eq!(bench.exit_of(process).await, panicked("no body"));
    bench.settle().await;
    assert_eq!(top.count_children().await.unwrap().specs, 0);
}

async fn panics_during_restarts_exhaust_the_intensity(bench: Bench) {
    let spec = SupervisorSpec::new(Strategy::OneForAll).intensity(5, LONG);
    let top = bench.supervise(bench.with_workers(spec, &["a", "b"])).await;
    bench.script_starts("b", (0..5).map(|_| OnStart::Panic("no luck")));
    let mark = bench.mark();
    let started_at = bench.now();
    bench.crash("b");
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
    assert!(bench.now().since(started_at) < STEP);
    let mut expected = vec!["exit b: panic: boom", "exit a: shutdown"];
    for _ in 0..5 {
        expected.extend(["start a", "fail b: panic: no luck", "exit a: shutdown"]);
    }
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(bench.node().process_count(), 0);
}

async fn panics_during_stop_do_not_block_shutdown(bench: Bench) {
    let panicking = |name| panics_on_stop(name).shutdown(ShutdownPolicy::Infinite);
    let inner = one_for_one()
        .child(panicking("deep"))
        .child(panicking("deeper"));
    let spec = one_for_one()
        .child(panicking("a"))
        .child(bench.worker("b"))
        .child(ChildSpec::supervisor("inner", inner))
        .child(panicking("c"));
    let top = bench.supervise(spec).await;
    bench.settle().await;
    let mark = bench.mark();
    bench.assert_stops_immediately(&top).await;
    assert_eq!(bench.node().process_count(), 0);
    let expected = [
        "exit c: panic: not now",
        "exit inner: shutdown",
        "exit b: shutdown",
        "exit a: panic: not now",
    ];
    bench.assert_log(top.id(), mark, &expected).await;
    assert_eq!(bench.severities(mark), [Severity::Error; 4]);
}

/// Calls a closure on drop.
struct OnDrop<F: FnMut()>(F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

async fn panicking_destructor_does_not_block_shutdown(bench: Bench) {
    let panics_on_drop = |name: &'static str| {
        let child = ChildSpec::worker(name, |_context: Context| async move {
            let guard = OnDrop(|| panic!("no way out"));
            std::future::pending::<()>().await;
            drop(guard);
        });
        child.restart(Restart::Temporary)
    };
    for shutdown in [ShutdownPolicy::Brutal, ShutdownPolicy::Infinite] {
        let spec = one_for_one()
            .child(bench.worker("a"))
            .child(panics_on_drop("b").shutdown(shutdown))
            .child(panics_on_drop("c").shutdown(shutdown));
        let top = bench.supervise(spec).await;
        bench.settle().await;
        let mark = bench.mark();
        bench.assert_stops_immediately(&top).await;
        let expected = [
            "exit c: panic: no way out",
            "exit b: panic: no way out",
            "exit a: shutdown",
        ];
        bench.assert_log(top.id(), mark, &expected).await;
    }
    // The same holds when the supervisor is killed.
    let spec = one_for_one()
        .child(panics_on_drop("b"))
        .child(panics_on_drop("c"));
    let top = bench.supervise(spec).await;
    bench.settle().await;
    bench.node().kill(top.id());
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::Killed);
    assert_eq!(bench.node().process_count(), 0);
}

/// Returns a child that runs forever and records, on drop, whether its exit was already
/// reported.
fn records_drop(
    bench: &Bench,
    name: &'static str,
    drops: &SharedLog<(ProcessId, bool)>,
) -> ChildSpec {
    let bench = bench.clone();
    let drops = drops.clone();
    ChildSpec::worker(name, move |context: Context| {
        let bench = bench.clone();
        let drops = drops.clone();
        let process = context.id();
        async move {
            let guard = OnDrop(move || drops.write((process, bench.exit_time(process).is_some())));
            std::future::pending::<()>().await;
            drop(guard);
        }
    })
}

async fn destructors_run_before_the_exit_is_published(bench: Bench) {
    let drops = SharedLog::default();
    for shutdown in [
        ShutdownPolicy::Brutal,
        ShutdownPolicy::Timeout(Duration::from_secs(1)),
        ShutdownPolicy::Infinite,
    ] {
        let child = records_drop(&bench, "a", &drops).shutdown(shutdown);
        let top = bench.supervise_child(child.clone()).await;
        bench.settle().await;
        let ended = process_of(&top, "a").await;
        assert_eq!(top.terminate_child("a").await, Ok(()));
        assert_eq!(drops.take(), [(ended, false)]);

        // A child that ignores its stop request is killed and still dropped.
        let trapping = records_drop(&bench, "trapping", &drops).trap_exit(true);
        let trapping = top.start_child(trapping).await.unwrap().process;
        bench.settle().await;
        assert_eq!(top.terminate_child("trapping").await, Ok(()));
        assert_eq!(drops.take(), [(trapping, false)]);

        let again = top.restart_child("a").await.unwrap().process;
        bench.settle().await;
        bench.node().kill(top.id());
        bench.exit_of(top.id()).await;
        assert_eq!(drops.take(), [(again, false)]);
    }
}

async fn process_killed_repeatedly_exits_once(bench: Bench) {
    let drops = SharedLog::default();
    let child = records_drop(&bench, "a", &drops).restart(Restart::Temporary);
    let top = bench.supervise_child(child).await;
    bench.settle().await;
    let process = process_of(&top, "a").await;
    let mark = bench.mark();
    for _ in 0..3 {
        bench.node().kill(process);
    }
    bench.exit_of(process).await;
    bench.node().kill(process);
    bench.settle().await;
    assert_eq!(drops.take(), [(process, false)]);
    assert_eq!(bench.exits(mark), [(process, ExitReason::Killed)]);
    let once = vec![(top.id(), ExitReason::Killed)];
    assert_eq!(bench.observed_exits(process), once);
}

async fn kill_overrides_a_stop_in_progress(bench: Bench) {
    let slow = bench.scripted("a", OnStop::ExitAfter(LONG));
    let slow = slow.shutdown(ShutdownPolicy::Infinite);
    let slow = slow.restart(Restart::Temporary);
    let top = bench.supervise_child(slow).await;
    let process = process_of(&top, "a").await;
    bench.node().exit(process, &ExitReason::SHUTDOWN);
    bench.settle().await;
    assert!(bench.node().is_alive(process));
    let started_at = bench.now();
    bench.node().kill(process);
    assert_eq!(bench.exit_of(process).await, ExitReason::Killed);
    assert!(bench.now().since(started_at) < STEP);
}

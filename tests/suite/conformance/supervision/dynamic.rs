//! Counting children, and the children of a dynamic supervisor.

use std::sync::Arc;
use std::time::Duration;

use steadfast::event::SupervisionEvent;
use steadfast::process::Context;
use steadfast::supervision::{
    ChildCount, ChildSpec, ChildStatus, DynamicSupervisorSpec, Restart, StartChildError,
};

use crate::conformance::harness::{Bench, LONG, LONG_BACKOFF, OnStart, cases, one_for_one};

cases! {
    child_counts_track_exits_and_restarts,
    dynamic_child_counts_track_exits_and_restarts,
    temporary_child_start_arguments_are_not_retained,
    max_children_counts_running_and_restarting_children,
    dynamic_child_that_ignores_its_restart_is_removed,
    dynamic_child_can_be_stopped_in_every_backoff,
}

const fn counts(count: ChildCount) -> [usize; 4] {
    [count.specs, count.active, count.supervisors, count.workers]
}

async fn child_counts_track_exits_and_restarts(bench: Bench) {
    let inner = one_for_one().child(bench.worker("deep"));
    let spec = one_for_one()
        .child(bench.worker("a"))
        .child(bench.worker("b").restart(Restart::Transient))
        .child(bench.worker("t").restart(Restart::Temporary))
        .child(ChildSpec::supervisor("inner", inner));
    let top = bench.supervise(spec).await;
    let count = async || counts(top.count_children().await.unwrap());
    let initial = [4, 4, 1, 3];
    assert_eq!(count().await, initial);

    // A restarted child counts as before, one that stopped is no longer active, and
    // a temporary one is gone.
    bench.crash_and_settle("a").await;
    assert_eq!(count().await, initial);
    bench.exit_and_settle("b").await;
    assert_eq!(count().await, [4, 3, 1, 3]);
    bench.crash_and_settle("t").await;
    assert_eq!(count().await, [3, 2, 1, 2]);
    top.terminate_child("inner").await.unwrap();
    assert_eq!(count().await, [3, 1, 1, 2]);
}

async fn dynamic_child_counts_track_exits_and_restarts(bench: Bench) {
    let spec = DynamicSupervisorSpec::new().backoff(LONG_BACKOFF);
    let top = bench.supervise_dynamic(spec).await;
    let count = async || counts(top.count_children().await.unwrap());
    let inner = one_for_one().child(bench.worker("deep"));
    for child in [
        bench.worker("a"),
        bench.worker("t").restart(Restart::Temporary),
        ChildSpec::supervisor("inner", inner),
    ] {
        top.start_child(child).await.unwrap();
    }
    let initial = [3, 3, 1, 2];
    assert_eq!(count().await, initial);
    bench.crash_and_settle("a").await;
    assert_eq!(count().await, [3, 2, 1, 2]);
    bench.exit_and_settle("t").await;
    assert_eq!(count().await, [2, 1, 1, 1]);
    bench.sleep(LONG).await;
    assert_eq!(count().await, [2, 2, 1, 1]);
}

/// Returns a child whose start function captures `argument`, but whose process does not.
fn started_with(argument: Arc<()>) -> ChildSpec {
    ChildSpec::worker("a", move |context: Context| {
        assert!(Arc::strong_count(&argument) > 0);
        async move { context.exit_requested().await }
    })
    .trap_exit(true)
}

async fn temporary_child_start_arguments_are_not_retained(bench: Bench) {
    let top = bench.supervise(one_for_one()).await;
    let dynamic = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    for (restart, kept) in [(Restart::Temporary, false), (Restart::Permanent, true)] {
        let argument = Arc::new(());
        let child = || started_with(argument.clone()).restart(restart);
        top.start_child(child()).await.unwrap();
        dynamic.start_child(child()).await.unwrap();
        bench.settle().await;
        // One reference here, and one for each child that can be restarted.
        let holders = if kept { 3 } else { 1 };
        assert_eq!(Arc::strong_count(&argument), holders);
        if restart == Restart::Temporary {
            top.terminate_child("a").await.unwrap();
        }
    }
}

async fn max_children_counts_running_and_restarting_children(bench: Bench) {
    let spec = DynamicSupervisorSpec::new()
        .max_children(2)
        .intensity(10, LONG)
        .backoff(LONG_BACKOFF);
    let top = bench.supervise_dynamic(spec).await;
    let full = Some(StartChildError::MaxChildren { limit: 2 });
    for name in ["a", "b"] {
        top.start_child(bench.worker(name)).await.unwrap();
    }
    let rejected = top.start_child(bench.worker("c")).await.err();
    assert_eq!(rejected, full);

    // A restarting child still counts toward the limit.
    bench.crash_and_settle("a").await;
    let children = top.which_children().await.unwrap();
    let restarting = |status| status == ChildStatus::Restarting;
    let waiting = children.iter().filter(|child| restarting(child.status));
    assert_eq!(waiting.count(), 1);
    let rejected = top.start_child(bench.worker("c")).await.err();
    assert_eq!(rejected, full);

    // A terminated child does not.
    let process = children.iter().find_map(|child| child.process).unwrap();
    top.terminate_child(process).await.unwrap();
    top.start_child(bench.worker("c")).await.unwrap();
    let rejected = top.start_child(bench.worker("d")).await.err();
    assert_eq!(rejected, full);
}

async fn dynamic_child_that_ignores_its_restart_is_removed(bench: Bench) {
    let top = bench.supervise_dynamic(DynamicSupervisorSpec::new()).await;
    top.start_child(bench.worker("a")).await.unwrap();
    top.start_child(bench.worker("b")).await.unwrap();
    let mark = bench.mark();
    bench.script_starts("a", [OnStart::Ignore]);
    bench.crash("a");
    let removed = bench.until_since(mark, "the removal", |entries| {
        entries.iter().find_map(|entry| {
            let SupervisionEvent::ChildRemoved { child, .. } = entry.supervision()? else {
                return None;
            };
            Some(child.clone())
        })
    });
    let removed = removed.await;
    bench.sleep(Duration::from_secs(60)).await;
    let children = top.which_children().await.unwrap();
    assert_eq!(children.len(), 1);
    assert!(children[0].id != removed && children[0].status == ChildStatus::Running);
    bench.assert_summary(mark, "!a#1 ~a#1 -a#1 oa#1 ]a#1");
}

async fn dynamic_child_can_be_stopped_in_every_backoff(bench: Bench) {
    let spec = DynamicSupervisorSpec::new()
        .intensity(100, LONG)
        .backoff(LONG_BACKOFF);
    let top = bench.supervise_dynamic(spec).await;
    for (backoffs, by_id) in [(1, false), (2, false), (3, false), (2, true)] {
        let started = top.start_child(bench.worker("a")).await.unwrap();
        for backoff in 0..backoffs {
            if backoff > 0 {
                bench.sleep(LONG + Duration::from_secs(1)).await;
            }
            bench.crash_and_settle("a").await;
        }
        let listed = top.which_children().await.unwrap().remove(0);
        assert_eq!(listed.status, ChildStatus::Restarting);
        assert_eq!(listed.starts, backoffs);
        let stopped = if by_id {
            top.terminate_child_by_id(listed.id).await
        } else {
            top.terminate_child(started.process).await
        };
        assert_eq!(stopped, Ok(()));
        bench.sleep(LONG * 2).await;
        assert_eq!(top.which_children().await, Ok(Vec::new()));
    }
}

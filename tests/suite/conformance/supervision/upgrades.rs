//! Changing the settings and children of a running supervisor.

use std::time::Duration;

use steadfast::event::SupervisionEvent;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::supervision::{
    AutoShutdown, Backoff, ChildSpec, ChildStatus, DynamicSupervisorSpec, ReconfigureError,
    Restart, RestartLimit, ShutdownPolicy, SpecError, StartChildError, Strategy, SupervisorFlags,
    SupervisorRef, SupervisorSpec,
};

use crate::conformance::harness::{
    Bench, LONG, LONG_BACKOFF, Mark, NO_RESTARTS, OnStop, SECOND, STOP_LIMIT, cases, one_for_one,
};

cases! {
    new_strategy_applies_to_later_failures,
    new_intensity_counts_earlier_restarts,
    upgraded_child_specs_apply_to_later_exits_and_stops,
    upgrade_adds_children_without_starting_them,
    invalid_flags_are_rejected_without_effect,
    upgrade_with_an_invalid_child_is_rejected_without_effect,
    dynamic_supervisor_applies_new_flags,
    enabling_auto_shutdown_applies_to_later_exits,
    disabling_auto_shutdown_applies_to_later_exits,
    switching_between_any_and_all_applies_to_later_exits,
    changed_significance_applies_to_later_exits,
    auto_shutdown_never_is_rejected_with_significant_children,
}

fn three_workers(bench: &Bench) -> SupervisorSpec {
    bench.with_workers(one_for_one().intensity(10, LONG), &["a", "b", "c"])
}

/// Counts the reconfigurations since `mark`.
fn reconfigurations(bench: &Bench, mark: Mark) -> usize {
    bench.count_supervision(mark, |event| {
        matches!(event, SupervisionEvent::SupervisorReconfigured { .. })
    })
}

/// Returns the processes of all children, newest first.
async fn processes(top: &SupervisorRef) -> Vec<Option<ProcessId>> {
    let children = top.which_children().await.unwrap();
    children.iter().map(|child| child.process).collect()
}

async fn new_strategy_applies_to_later_failures(bench: Bench) {
    let top = bench.supervise(three_workers(&bench)).await;
    bench.assert_crash(&top, "b", &["start b"]).await;
    let before = processes(&top).await;

    let mut flags = three_workers(&bench).flags();
    flags.strategy = Strategy::OneForAll;
    let mark = bench.mark();
    assert_eq!(top.reconfigure(flags).await, Ok(()));
    assert_eq!(reconfigurations(&bench, mark), 1);
    assert_eq!(processes(&top).await, before);
    let all = [
        "exit c: shutdown",
        "exit a: shutdown",
        "start a",
        "start b",
        "start c",
    ];
    bench.assert_crash(&top, "b", &all).await;

    let rest = three_workers(&bench).flags();
    let spec = SupervisorSpec::new(Strategy::RestForOne).intensity(10, rest.limit.period);
    assert_eq!(top.upgrade(spec).await, Ok(()));
    let rest = ["exit c: shutdown", "start b", "start c"];
    bench.assert_crash(&top, "b", &rest).await;
}

async fn new_intensity_counts_earlier_restarts(bench: Bench) {
    let top = bench.supervise(three_workers(&bench)).await;
    for _ in 0..3 {
        bench.assert_crash(&top, "b", &["start b"]).await;
    }
    let mut flags = three_workers(&bench).flags();
    flags.limit.intensity = 4;
    assert_eq!(top.reconfigure(flags).await, Ok(()));
    bench.assert_crash(&top, "b", &["start b"]).await;
    bench.crash("b");
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
}

async fn upgraded_child_specs_apply_to_later_exits_and_stops(bench: Bench) {
    let top = bench.supervise(three_workers(&bench)).await;
    let before = processes(&top).await;
    let slow = bench.scripted("c", OnStop::ExitAfter(3 * SECOND));
    let upgrade = one_for_one()
        .intensity(10, LONG)
        .child(bench.worker("b").restart(Restart::Temporary))
        .child(slow.shutdown(ShutdownPolicy::Infinite));
    assert_eq!(top.upgrade(upgrade).await, Ok(()));
    // No child was restarted or reordered.
    assert_eq!(processes(&top).await, before);

    let mark = bench.mark();
    bench.crash("b");
    bench.crash_and_settle("a").await;
    let children = top.which_children().await.unwrap();
    let ids: Vec<_> = children.iter().map(|child| child.id.to_string()).collect();
    assert_eq!(ids, ["c", "a"]);

    // The new spec of `c` applies from its next start.
    bench.crash_and_settle("c").await;
    let started_at = bench.now();
    assert_eq!(top.terminate_child("c").await, Ok(()));
    let took = bench.now().since(started_at);
    assert!(took >= 3 * SECOND, "{took:?}");
    let exits = bench.exits(mark);
    assert_eq!(exits.len(), 4);
}

async fn upgrade_adds_children_without_starting_them(bench: Bench) {
    let top = bench.supervise(three_workers(&bench)).await;
    let before = processes(&top).await;
    let upgrade = SupervisorSpec::new(Strategy::OneForAll).intensity(10, LONG);
    let upgrade = bench.with_workers(upgrade, &["a", "d"]);
    let mark = bench.mark();
    assert_eq!(top.upgrade(upgrade).await, Ok(()));
    bench.assert_summary(mark, "reconfigured [a [d");
    let new = top.which_child("d").await.unwrap();
    assert_eq!((new.process, new.status), (None, ChildStatus::Stopped));
    assert_eq!(processes(&top).await, [vec![None], before].concat());
    // From now on it belongs to the group.
    let expected_log = [
        "exit c: shutdown",
        "exit a: shutdown",
        "start a",
        "start b",
        "start c",
        "start d",
    ];
    bench.assert_crash(&top, "b", &expected_log).await;
}

/// Asserts that the supervisor's processes and strategy are unchanged.
async fn assert_unchanged(
    bench: &Bench,
    top: &SupervisorRef,
    mark: Mark,
    before: &Vec<Option<ProcessId>>,
) {
    assert_eq!(reconfigurations(bench, mark), 0);
    assert_eq!(processes(top).await, *before);
    assert_eq!(bench.exits(mark), []);
}

async fn invalid_flags_are_rejected_without_effect(bench: Bench) {
    let top = bench.supervise(three_workers(&bench)).await;
    let mark = bench.mark();
    let before = processes(&top).await;
    let good = SupervisorFlags {
        strategy: Strategy::OneForAll,
        ..three_workers(&bench).flags()
    };
    let limited = |intensity, period| SupervisorFlags {
        limit: RestartLimit { intensity, period },
        ..good
    };
    let wrong_backoff = Backoff {
        factor: -1.0,
        ..LONG_BACKOFF
    };
    let too_large = RestartLimit::INTENSITY_MAX + 1;
    let bad = [
        (limited(1, Duration::ZERO), SpecError::ZeroPeriod),
        (
            limited(too_large, SECOND),
            SpecError::IntensityTooLarge {
                intensity: too_large,
            },
        ),
        (
            SupervisorFlags {
                backoff: Some(wrong_backoff),
                ..good
            },
            SpecError::BadBackoff {
                factor: "-1".into(),
                jitter: "0".into(),
            },
        ),
    ];
    for (flags, error) in bad {
        let rejected = top.reconfigure(flags).await;
        assert_eq!(rejected, Err(error.into()));
    }
    assert_unchanged(&bench, &top, mark, &before).await;
    bench.assert_crash(&top, "b", &["start b"]).await;
}

async fn upgrade_with_an_invalid_child_is_rejected_without_effect(bench: Bench) {
    let top = bench.supervise(three_workers(&bench)).await;
    let mark = bench.mark();
    let before = processes(&top).await;
    let inner = one_for_one().child(bench.worker(""));
    let nested = SpecError::Nested {
        child: "d".into(),
        source: Box::new(SpecError::MissingId),
    };
    let unknown_peer = SpecError::UnknownPeer {
        child: "d".into(),
        peer: "unknown".into(),
    };
    let duplicate = SpecError::DuplicateId { child: "d".into() };
    let bad = [
        (vec![bench.worker("")], SpecError::MissingId),
        (vec![bench.worker("d"), bench.worker("d")], duplicate),
        (vec![bench.worker("d").peers(["unknown"])], unknown_peer),
        (vec![ChildSpec::supervisor("d", inner)], nested),
    ];
    for (children, error) in bad {
        // The first child is valid, but is not applied either.
        let valid = SupervisorSpec::new(Strategy::OneForAll)
            .child(bench.worker("b").restart(Restart::Temporary));
        let upgrade = children.into_iter().fold(valid, SupervisorSpec::child);
        let rejected = top.upgrade(upgrade).await;
        assert_eq!(rejected, Err(error.into()));
    }
    assert_unchanged(&bench, &top, mark, &before).await;
    bench.assert_crash(&top, "b", &["start b"]).await;
}

async fn dynamic_supervisor_applies_new_flags(bench: Bench) {
    let spec = DynamicSupervisorSpec::new().intensity(10, LONG);
    let mut flags = spec.flags();
    let top = bench.supervise_dynamic(spec).await;
    for _ in 0..3 {
        top.start_child(bench.worker("a")).await.unwrap();
    }
    flags.max_children = 2;
    flags.limit.period = Duration::ZERO;
    let rejected = top.reconfigure(flags).await;
    assert_eq!(rejected, Err(SpecError::ZeroPeriod.into()));
    top.start_child(bench.worker("b")).await.unwrap();

    flags.limit = NO_RESTARTS;
    assert_eq!(top.reconfigure(flags).await, Ok(()));
    // Children above the new maximum keep running, but new ones are rejected.
    let count = top.count_children().await.unwrap();
    assert_eq!(count.active, 4);
    let full = top.start_child(bench.worker("c")).await.err();
    assert_eq!(full, Some(StartChildError::MaxChildren { limit: 2 }));
    bench.crash("b");
    assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
}

fn significant(bench: &Bench, name: &'static str) -> ChildSpec {
    let child = bench.worker(name).restart(Restart::Transient);
    child.significant(true)
}

async fn supervise_significant(bench: &Bench, auto_shutdown: AutoShutdown) -> SupervisorRef {
    let spec = one_for_one()
        .auto_shutdown(auto_shutdown)
        .child(significant(bench, "s1"))
        .child(significant(bench, "s2"))
        .child(significant(bench, "s3"))
        .child(bench.worker("last"));
    bench.supervise(spec).await
}

/// Makes `name` exit normally. Returns whether its supervisor exited too.
async fn exit_stops_supervisor(bench: &Bench, top: &SupervisorRef, name: &'static str) -> bool {
    bench.exit_and_settle(name).await;
    let ended = !bench.node().is_alive(top.id());
    if ended {
        assert_eq!(bench.exit_of(top.id()).await, ExitReason::SHUTDOWN);
        assert_eq!(bench.node().process_count(), 0);
    }
    ended
}

async fn set_auto_shutdown(
    top: &SupervisorRef,
    auto_shutdown: AutoShutdown,
) -> Result<(), ReconfigureError> {
    let mut flags = SupervisorFlags::new(Strategy::OneForOne);
    flags.auto_shutdown = auto_shutdown;
    top.reconfigure(flags).await
}

async fn enabling_auto_shutdown_applies_to_later_exits(bench: Bench) {
    for auto_shutdown in [AutoShutdown::AnySignificant, AutoShutdown::AllSignificant] {
        let transient = |name| bench.worker(name).restart(Restart::Transient);
        let spec = one_for_one()
            .child(transient("s1"))
            .child(transient("s2"))
            .child(bench.worker("last"));
        let top = bench.supervise(spec).await;
        assert!(!exit_stops_supervisor(&bench, &top, "s1").await);
        // From here on `s2` is significant, and `s1`, which has ended, is too.
        let upgrade = one_for_one()
            .auto_shutdown(auto_shutdown)
            .child(significant(&bench, "s1"))
            .child(significant(&bench, "s2"));
        assert_eq!(top.upgrade(upgrade).await, Ok(()));
        bench.settle().await;
        assert!(bench.node().is_alive(top.id()), "nothing has ended since");
        assert!(exit_stops_supervisor(&bench, &top, "s2").await);
    }
}

async fn disabling_auto_shutdown_applies_to_later_exits(bench: Bench) {
    for auto_shutdown in [AutoShutdown::AnySignificant, AutoShutdown::AllSignificant] {
        let top = supervise_significant(&bench, auto_shutdown).await;
        let upgrade = one_for_one()
            .child(bench.worker("s1").restart(Restart::Transient))
            .child(bench.worker("s2").restart(Restart::Temporary))
            .child(bench.worker("s3").restart(Restart::Transient));
        assert_eq!(top.upgrade(upgrade).await, Ok(()));
        for name in ["s1", "s2", "s3"] {
            assert!(!exit_stops_supervisor(&bench, &top, name).await, "{name}");
        }
        assert_eq!(top.stop(STOP_LIMIT).await, Ok(ExitReason::SHUTDOWN));
    }
}

async fn switching_between_any_and_all_applies_to_later_exits(bench: Bench) {
    let any = AutoShutdown::AnySignificant;
    let all = AutoShutdown::AllSignificant;
    let top = supervise_significant(&bench, any).await;
    assert_eq!(set_auto_shutdown(&top, all).await, Ok(()));
    assert!(!exit_stops_supervisor(&bench, &top, "s1").await);
    assert!(!exit_stops_supervisor(&bench, &top, "s2").await);
    assert!(exit_stops_supervisor(&bench, &top, "s3").await);

    let top = supervise_significant(&bench, all).await;
    assert!(!exit_stops_supervisor(&bench, &top, "s1").await);
    // The earlier exit does not trigger a shutdown.
    assert_eq!(set_auto_shutdown(&top, any).await, Ok(()));
    bench.settle().await;
    assert!(bench.node().is_alive(top.id()));
    assert!(exit_stops_supervisor(&bench, &top, "s2").await);
}

async fn changed_significance_applies_to_later_exits(bench: Bench) {
    let any = AutoShutdown::AnySignificant;
    let top = supervise_significant(&bench, any).await;
    let last = bench.worker("last").restart(Restart::Temporary);
    let upgrade = one_for_one()
        .auto_shutdown(any)
        .child(bench.worker("s1").restart(Restart::Transient))
        .child(last.significant(true));
    assert_eq!(top.upgrade(upgrade).await, Ok(()));
    assert!(!exit_stops_supervisor(&bench, &top, "s1").await);
    assert!(exit_stops_supervisor(&bench, &top, "last").await);
}

async fn auto_shutdown_never_is_rejected_with_significant_children(bench: Bench) {
    let any = AutoShutdown::AnySignificant;
    let top = supervise_significant(&bench, any).await;
    let mark = bench.mark();
    let before = processes(&top).await;
    let rejected = |child: &str| {
        let child = child.into();
        let error = SpecError::SignificantUnderNever { child };
        Err(ReconfigureError::Invalid(error))
    };
    let never = AutoShutdown::Never;
    assert_eq!(set_auto_shutdown(&top, never).await, rejected("s1"));
    // An upgrade can neither keep a significant child nor make a permanent one significant.
    let upgrade = bench.with_workers(one_for_one(), &["s1", "s2"]);
    assert_eq!(top.upgrade(upgrade).await, rejected("s3"));
    let upgrade = one_for_one()
        .auto_shutdown(any)
        .child(bench.worker("last").significant(true));
    let permanent = SpecError::SignificantPermanent {
        child: "last".into(),
    };
    assert_eq!(top.upgrade(upgrade).await, Err(permanent.into()));
    assert_unchanged(&bench, &top, mark, &before).await;

    for child in ["s1", "s2", "s3"] {
        assert_eq!(top.terminate_child(child).await, Ok(()));
        assert_eq!(top.delete_child(child).await, Ok(()));
    }
    assert_eq!(set_auto_shutdown(&top, never).await, Ok(()));
}

//! Tests of lost restarts.

use steadfast::process::ExitReason;
use steadfast::supervision::{Restart, ShutdownPolicy, Strategy};

use super::child_order::tree;
use super::restart_budget::violated;
use crate::check::fixture::Trace;
use crate::fault::{Fault, Target};

const LOST: &str = "no_restart_is_lost";

/// Returns the violated invariants after much more time has passed.
fn later(trace: Trace) -> Vec<String> {
    violated(trace.idle(20_000).idle(20_000))
}

/// A one_for_one tree whose child b has failed, and is to be restarted in `ms`.
fn b_waits(ms: u64) -> Trace {
    tree(Strategy::OneForOne).b_awaits_restart(ms)
}

/// A dynamic supervisor whose child a runs as process 2.
fn dynamic() -> Trace {
    let supervisor = Trace::top().dynamic_supervisor(3, 5_000);
    let added = supervisor.child("a", 0, Restart::Permanent);
    added.start_child("a", 2)
}

#[test]
fn timely_restarts_pass() {
    tree(Strategy::OneForAll)
        .b_awaits_restart(500)
        .stop_children(&[("d", 5), ("c", 4), ("a", 2)])
        .after(500)
        .start_child("a", 6)
        .start_failed("b")
        .scheduled("b", 900, 2)
        .stop_child("a", 6)
        .after(900)
        .start_children(&["a", "b", "c", "d"], 7)
        .assert_valid_and_shuffle(later);
}

#[test]
fn failure_without_scheduled_restart_is_reported() {
    let lost = || tree(Strategy::OneForOne).fail_child("b", 3);
    assert_eq!(later(lost()), [LOST]);
    assert_eq!(violated(lost().idle(1_101)), [LOST]);
    assert!(violated(lost().idle(1_000)).is_empty());
}

#[test]
fn scheduled_restart_that_never_happens_is_reported() {
    let scheduled = || b_waits(5_000);
    assert_eq!(later(scheduled()), [LOST]);
    assert!(violated(scheduled().idle(6_000)).is_empty());
    assert!(later(scheduled().after(5_000).start_child("b", 6)).is_empty());
}

#[test]
fn failed_start_keeps_restart_pending() {
    let failing = || {
        b_waits(0)
            .spawned(6, 1, "top/b")
            .exit_child("b", 6, ExitReason::Normal)
            .start_failed("b")
    };
    assert_eq!(later(failing()), [LOST]);
    assert!(later(failing().limit_exceeded("b")).is_empty());
    let on_request = tree(Strategy::OneForOne)
        .stop_child("b", 3)
        .start_failed("b");
    assert!(later(on_request).is_empty());
}

#[test]
fn every_way_of_resolving_a_restart_passes() {
    let pending = || b_waits(500);
    assert!(later(pending().ignored("b")).is_empty());
    assert!(later(pending().removed("b")).is_empty());
    assert!(later(pending().cancelled("b")).is_empty());
    assert!(later(pending().supervisor_stopping()).is_empty());
    assert!(later(pending().crashed()).is_empty());
    let killed = [2, 4, 5, 1].into_iter().fold(pending(), |trace, process| {
        trace.exited(process, ExitReason::Killed)
    });
    assert!(later(killed).is_empty());
}

#[test]
fn exit_that_requires_no_restart_leaves_none_pending() {
    let child = |restart| Trace::single_child(restart, 1);
    let normal = |restart| child(restart).exit_child("a", 2, ExitReason::Normal);
    assert!(later(normal(Restart::Transient)).is_empty());
    assert_eq!(later(normal(Restart::Permanent)), [LOST]);
    let failed = |restart| child(restart).fail_child("a", 2);
    assert!(later(failed(Restart::Temporary)).is_empty());
    assert_eq!(later(failed(Restart::Transient)), [LOST]);
    assert!(later(child(Restart::Permanent).stop_child("a", 2)).is_empty());
}

#[test]
fn siblings_stopped_for_a_restart_must_restart_too() {
    let without_d = |waiting: Trace| waiting.stop_child("d", 5).start_child("b", 6);
    let group = |strategy| without_d(tree(strategy).b_awaits_restart(0));
    for strategy in [
        Strategy::OneForAll,
        Strategy::RestForOne,
        Strategy::DependentsForOne,
    ] {
        assert_eq!(later(group(strategy)), [LOST]);
        assert!(later(group(strategy).start_child("d", 7)).is_empty());
    }
    // With one_for_one, a caller must have requested that stop.
    assert!(later(without_d(b_waits(500))).is_empty());
}

#[test]
fn siblings_waiting_for_cancelled_restart_may_stay_down() {
    let cancelled = tree(Strategy::OneForAll)
        .b_awaits_restart(500)
        .stop_child("d", 5)
        .cancelled("b");
    assert!(later(cancelled).is_empty());
}

#[test]
fn failure_during_group_restart_joins_that_restart() {
    let restarting = tree(Strategy::RestForOne)
        .fail_child("c", 4)
        .scheduled("c", 500, 1)
        .stop_child("d", 5)
        .fail_child("b", 3)
        .scheduled("b", 8_000, 2)
        .after(8_000)
        .start_children(&["b", "c", "d"], 6);
    assert!(later(restarting).is_empty());
}

#[test]
fn busy_supervisor_may_restart_later() {
    let busy = || {
        tree(Strategy::OneForOne)
            .child_stopping("a", 2, ShutdownPolicy::Infinite)
            .fail_child("b", 3)
            .idle(60_000)
            .child_stopped("a", 2, ExitReason::SHUTDOWN)
            .idle(1_000)
    };
    let restarted = busy().restart_child("b", 6, 1);
    assert!(later(restarted).is_empty());
    assert_eq!(later(busy()), [LOST]);
}

#[test]
fn busy_dynamic_supervisor_gets_no_extension() {
    let trace = dynamic()
        .child("b", 1, Restart::Permanent)
        .start_child("b", 3)
        .child_stopping("a", 2, ShutdownPolicy::Infinite)
        .fail_child("b", 3);
    assert_eq!(later(trace), [LOST]);
}

#[test]
fn cancelled_start_resolves_restart_but_timed_out_start_does_not() {
    let stopped = || {
        b_waits(0)
            .spawned(6, 1, "top/b")
            .child_stopping("b", 6, ShutdownPolicy::Brutal)
            .child_stopped("b", 6, ExitReason::Killed)
    };
    assert!(later(stopped()).is_empty());
    assert_eq!(later(stopped().start_failed("b")), [LOST]);
}

#[test]
fn pause_or_slowdown_extends_the_deadline() {
    let lost = || tree(Strategy::OneForOne).fail_child("b", 3);
    let paused = lost().paused(1).idle(20_000).resumed(1);
    assert!(later(paused.restart_child("b", 6, 1)).is_empty());
    let slow = Fault::Slow { factor: 10.0 };
    let slow = tree(Strategy::OneForOne)
        .fired(0, slow, Target::All)
        .b_awaits_restart(2_000)
        .idle(19_900)
        .start_child("b", 6);
    assert!(later(slow).is_empty());
}

#[test]
fn dynamic_child_gets_time_only_for_its_own_start() {
    let scheduled = || dynamic().fail_child("a", 2).scheduled("a", 0, 1);
    let starting = |path| scheduled().spawned(3, 1, path);
    assert!(later(starting("top/a")).is_empty());
    assert_eq!(later(starting("top/aa")), [LOST]);
}

#[test]
fn sibling_that_exits_early_waits_for_the_restart_of_its_group() {
    let waiting = || {
        tree(Strategy::OneForAll)
            .b_awaits_restart(5_000)
            .stop_child("d", 5)
            .fail_child("c", 4)
            .stop_child("a", 2)
            .after(5_000)
            .start_children(&["a", "b"], 6)
    };
    assert!(later(waiting().start_children(&["c", "d"], 8)).is_empty());
    assert_eq!(later(waiting().start_child("d", 9)), [LOST]);
}

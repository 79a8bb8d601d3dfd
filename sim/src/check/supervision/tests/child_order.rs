//! Tests of the checker of the order of children.

use steadfast::process::ExitReason;
use steadfast::supervision::{Restart, Strategy};

use crate::check::builtin::ChildOrder;
use crate::check::fixture::{GRACEFUL, Trace, assert_each_violates};

fn violated(trace: Trace) -> Vec<String> {
    trace.violated(&mut ChildOrder::new())
}

/// Children a, b, c, d: processes 2, 3, 4, 5.
pub(super) fn tree(strategy: Strategy) -> Trace {
    Trace::tree(strategy, &["a", "b", "c", "d"])
}

/// Child b fails and its restart is decided.
fn failed(strategy: Strategy) -> Trace {
    tree(strategy).b_awaits_restart(0)
}

fn one_for_all() -> Trace {
    failed(Strategy::OneForAll).stop_children(&[("d", 5), ("c", 4), ("a", 2)])
}

#[test]
fn ordered_restarts_and_stops_pass() {
    one_for_all()
        .start_children(&["a", "b", "c", "d"], 6)
        .supervisor_stopping()
        .stop_children(&[("d", 9), ("c", 8), ("b", 7), ("a", 6)])
        .supervisor_stopped()
        .assert_valid_and_shuffle(violated);
    let rest = failed(Strategy::RestForOne)
        .stop_children(&[("d", 5), ("c", 4)])
        .start_children(&["b", "c", "d"], 6);
    assert!(violated(rest).is_empty());
    let one = failed(Strategy::OneForOne).start_child("b", 6);
    assert!(violated(one).is_empty());
    let dependents = failed(Strategy::DependentsForOne)
        .stop_child("d", 5)
        .start_children(&["b", "d"], 6);
    assert!(violated(dependents).is_empty());
}

#[test]
fn initial_start_out_of_order_is_reported() {
    let empty = || {
        Trace::top()
            .supervisor(Strategy::OneForOne, 1, 1_000)
            .children(&["a", "b"], Restart::Permanent)
    };
    let swapped = empty().start_children(&["b", "a"], 2);
    assert_eq!(violated(swapped), ["children_start_in_order"]);
    let ignored = empty().ignored("a").start_child("b", 2);
    assert!(violated(ignored).is_empty());
}

#[test]
fn restart_finishes_when_child_declines_to_start() {
    for strategy in [Strategy::OneForOne, Strategy::DependentsForOne] {
        let called = failed(strategy).ignored("b").stop_child("a", 2);
        assert!(violated(called).is_empty());
    }
    let swapped = one_for_all()
        .start_child("a", 6)
        .ignored("b")
        .start_children(&["d", "c"], 7);
    assert_eq!(violated(swapped), ["children_start_in_order"]);
}

#[test]
fn child_added_by_upgrade_need_not_start() {
    let trace = tree(Strategy::OneForOne)
        .child("a", 0, Restart::Transient)
        .child("e", 4, Restart::Permanent)
        .child("f", 5, Restart::Permanent)
        .start_child("f", 6)
        .supervisor_stopping()
        .stop_children(&[("f", 6), ("d", 5), ("c", 4), ("b", 3), ("a", 2)]);
    assert!(violated(trace).is_empty());
}

#[test]
fn shutdown_in_wrong_order_is_reported() {
    let stopping = || tree(Strategy::OneForOne).supervisor_stopping();
    let forward = stopping().stop_child("a", 2);
    assert_eq!(violated(forward), ["children_stop_in_reverse_order"]);
    let at_once = stopping()
        .child_stopping("d", 5, GRACEFUL)
        .child_stopping("c", 4, GRACEFUL);
    assert_eq!(violated(at_once), ["children_stop_in_reverse_order"]);
}

#[test]
fn dynamic_supervisor_is_unordered() {
    let trace = Trace::top()
        .dynamic_supervisor(1, 1_000)
        .children(&["a", "b"], Restart::Permanent)
        .start_children(&["b", "a"], 2)
        .supervisor_stopping()
        .child_stopping("a", 3, GRACEFUL)
        .child_stopping("b", 2, GRACEFUL);
    assert!(violated(trace).is_empty());
}

#[test]
fn group_stop_in_wrong_order_is_reported() {
    let forward = failed(Strategy::OneForAll).stop_children(&[("a", 2), ("c", 4)]);
    assert_eq!(violated(forward), ["children_stop_in_reverse_order"]);
    let waiting = tree(Strategy::RestForOne)
        .b_awaits_restart(500)
        .stop_children(&[("c", 4), ("d", 5)]);
    assert_eq!(violated(waiting), ["children_stop_in_reverse_order"]);
}

#[test]
fn partial_group_restart_is_reported() {
    let later = failed(Strategy::RestForOne).stop_child("d", 5);
    let earlier = failed(Strategy::OneForAll).stop_children(&[("d", 5), ("c", 4)]);
    let restart = |trace: Trace| violated(trace.start_child("b", 6));
    assert_each_violates("a_group_restarts_as_a_whole", restart, [later, earlier]);
}

#[test]
fn group_start_in_wrong_order_is_reported() {
    let failed_first = one_for_all().start_child("b", 6);
    let swapped = one_for_all().start_children(&["a", "b", "d", "c"], 6);
    let later_first = one_for_all().start_children(&["a", "c", "b"], 6);
    let wrong = [failed_first, swapped, later_first];
    assert_each_violates("children_start_in_order", violated, wrong);
}

#[test]
fn stop_of_unaffected_sibling_is_reported() {
    let one = failed(Strategy::OneForOne).stop_child("c", 4);
    assert_eq!(violated(one), ["bystanders_are_left_alone"]);
    for strategy in [Strategy::RestForOne, Strategy::DependentsForOne] {
        let earlier = failed(strategy).stop_child("a", 2);
        assert_eq!(violated(earlier), ["bystanders_are_left_alone"]);
    }
}

#[test]
fn calls_between_restarts_pass() {
    let waiting = tree(Strategy::OneForOne)
        .b_awaits_restart(500)
        .stop_child("c", 4)
        .start_children(&["c", "b"], 6);
    assert!(violated(waiting).is_empty());
    // The start of b fails, and a caller stops a before the next try.
    let between_tries = one_for_all()
        .start_child("a", 6)
        .start_failed("b")
        .scheduled("b", 0, 2)
        .stop_child("a", 6)
        .start_children(&["a", "b", "c", "d"], 7)
        .stop_child("b", 8)
        .start_child("b", 11);
    assert!(violated(between_tries).is_empty());
}

#[test]
fn cancelled_start_is_exempt_from_ordering() {
    let trace = one_for_all()
        .start_children(&["a", "b"], 6)
        .spawned(8, 1, "top/c")
        .stop_child("c", 8)
        .start_children(&["d", "c"], 9);
    assert!(violated(trace).is_empty());
}

#[test]
fn temporary_sibling_need_not_restart() {
    let trace = Trace::top()
        .supervisor(Strategy::OneForAll, 3, 5_000)
        .child("a", 0, Restart::Permanent)
        .child("t", 1, Restart::Temporary)
        .start_children(&["a", "t"], 2)
        .fail_child("a", 2)
        .scheduled("a", 0, 1)
        .stop_child("t", 3)
        .removed("t")
        .start_child("a", 4);
    assert!(violated(trace).is_empty());
}

#[test]
fn killed_supervisor_is_exempt() {
    let killed = tree(Strategy::OneForOne)
        .exited(2, ExitReason::Killed)
        .exited(5, ExitReason::Killed)
        .exited(1, ExitReason::Killed)
        .child_stopping("a", 2, GRACEFUL);
    assert!(violated(killed).is_empty());
}

#[test]
fn children_that_an_upgrade_adds_to_an_empty_supervisor_start_in_any_order() {
    let trace = Trace::tree(Strategy::OneForOne, &[])
        .reconfigured_to(Strategy::OneForOne)
        .children(&["a", "b"], Restart::Permanent)
        .start_child("b", 2);
    assert_eq!(violated(trace), Vec::<String>::new());
}

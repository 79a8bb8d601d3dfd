//! Tests of error accounting.

use steadfast::failure::{Settlement, Severity};

use crate::check::builtin::ErrorAccounting;
use crate::check::fixture::Trace;
use crate::trace::Phase;

pub(super) fn violated(trace: Trace) -> Vec<String> {
    trace.violated(&mut ErrorAccounting::new())
}

#[test]
fn settled_failures_and_failures_of_crashed_nodes_pass() {
    Trace::running()
        .delivered(1, 4)
        .delivered(2, 0)
        .settled(2)
        .settled(1)
        .delivered(3, 4)
        .crashed()
        .started_on(1, 2)
        .delivered(1, 0)
        .settled(1)
        .phase(Phase::Stop)
        .stopped(true)
        .assert_valid_and_shuffle(violated);
}

#[test]
fn dropped_failure_is_reported_with_its_message() {
    let trace = Trace::running().delivered(7, 4).dropped(7);
    let violations = trace.violations(&mut ErrorAccounting::new());
    assert_eq!(violations.len(), 1);
    assert_eq!(violations[0].invariant, "every_failure_is_settled");
    let detail = &violations[0].detail;
    assert_eq!(detail, "n1.1!7 was swallowed by <n1.1.4>: failure 7");
}

#[test]
fn failure_still_open_at_stop_is_reported() {
    let open = || Trace::running().delivered(1, 4);
    assert_eq!(violated(open().stopped(true)), ["every_failure_is_settled"]);
    let stopping = open().phase(Phase::Stop);
    assert_eq!(violated(stopping), ["every_failure_is_settled"]);
    // A run that is cut short may leave failures open.
    assert!(violated(open()).is_empty());
    let other_node = open().settled(1).on(2, 1).delivered(1, 0).on(1, 1);
    assert!(violated(other_node.stopped(true)).is_empty());
}

#[test]
fn repeated_or_undelivered_settlement_is_reported() {
    let twice = Trace::new().delivered(1, 0).settled(1).settled(1);
    assert_eq!(violated(twice), ["a_failure_is_settled_once"]);
    let dropped = Trace::new().delivered(1, 0).settled(1).dropped(1);
    let both = ["a_failure_is_settled_once", "every_failure_is_settled"];
    assert_eq!(violated(dropped), both);
    let never = Trace::new().delivered(1, 0).settled(1).settled(2);
    assert_eq!(violated(never), ["only_delivered_failures_are_settled"]);
}

#[test]
fn duplicate_failure_id_is_reported_but_reordered_ids_pass() {
    let twice = Trace::new().delivered(1, 0).settled(1).delivered(1, 0);
    assert_eq!(violated(twice.settled(1)), ["a_failure_is_delivered_once"]);
    let late = Trace::new().delivered(2, 0).delivered(1, 0).settled(1);
    assert!(violated(late.settled(2)).is_empty());
}

#[test]
fn reported_settlement_and_incident_must_occur_together() {
    let open = || Trace::new().delivered(1, 0);
    let silent = open().settled_as(1, Settlement::Reported);
    assert_eq!(violated(silent), ["what_is_reported_is_an_incident"]);
    let returned = open().settled_as(1, Settlement::Returned);
    assert!(violated(returned).is_empty());
    let both = open()
        .incident(1, Severity::Error)
        .settled_as(1, Settlement::Returned);
    assert_eq!(violated(both), ["what_is_reported_is_an_incident"]);
}

//! Claims about the checker of failures that supervisors tell of.

use steadfast::failure::Severity;
use steadfast::process::ExitReason;
use steadfast::supervision::{Restart, Strategy};

use crate::check::ChildFailures;
use crate::check::fixture::{GENTLE, History};

fn broken(history: History) -> Vec<String> {
    history.broken(&mut ChildFailures::new())
}

fn tree() -> History {
    History::new()
        .started()
        .spawned(1, 0, "top")
        .supervisor(1, Strategy::OneForOne, 1, 1_000)
        .child(1, "a", 0, Restart::Permanent, GENTLE)
        .start_child(1, "a", 2)
}

fn told(history: History, failure: u64, severity: Severity) -> History {
    history.delivered(failure, 1).incident(failure, severity)
}

fn stopped(history: History) -> History {
    history.supervisor_stopping(1).supervisor_stopped(1)
}

#[test]
fn failures_that_are_told_of_are_fine() {
    let restarted = told(tree().fail_child(1, "a", 2), 1, Severity::Warning)
        .scheduled(1, "a", 0, 1)
        .start_child(1, "a", 3);
    let given_up =
        told(restarted.fail_child(1, "a", 3), 2, Severity::Error).intensity_exceeded(1, "a", 2);
    assert!(broken(stopped(given_up)).is_empty());
}

#[test]
fn an_end_that_was_asked_for_is_no_failure() {
    assert!(broken(stopped(tree().stop_child(1, "a", 2))).is_empty());
}

#[test]
fn a_failure_that_nobody_is_told_of_is_caught() {
    let silent = stopped(tree().fail_child(1, "a", 2));
    assert_eq!(broken(silent), ["a_failed_child_is_a_failure"]);
    // Nor is a stop that fails.
    let reason = || ExitReason::failed("no");
    let bad_stop = tree()
        .child_stopping(1, "a", 2, GENTLE)
        .exited(2, reason())
        .child_exited(1, "a", 2, reason(), true);
    assert_eq!(broken(stopped(bad_stop)), ["a_failed_child_is_a_failure"]);
}

#[test]
fn the_severity_says_whether_the_child_is_restarted() {
    let error = told(tree().fail_child(1, "a", 2), 1, Severity::Error);
    let restarted = error.clone().scheduled(1, "a", 0, 1);
    assert_eq!(broken(restarted), ["a_restart_is_a_warning"]);
    let warning = told(tree().fail_child(1, "a", 2), 1, Severity::Warning);
    let given_up = warning.limit_exceeded(1, "a");
    assert_eq!(broken(given_up), ["a_child_given_up_is_an_error"]);
}

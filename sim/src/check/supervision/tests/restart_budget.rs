//! Tests of the checker of restart limits.

use steadfast::process::ExitReason;
use steadfast::supervision::Restart;

use crate::check::builtin::RestartBudget;
use crate::check::fixture::Trace;
use crate::fault::{Fault, Target};

pub(super) fn violated(trace: Trace) -> Vec<String> {
    trace.violated(&mut RestartBudget::new())
}

/// One permanent child a, process 2, that may be restarted twice in a second.
fn tree() -> Trace {
    Trace::single_child(Restart::Permanent, 2)
}

/// The child, now this process, fails and is restarted as the next.
fn restart(trace: Trace, process: u64, in_window: u32) -> Trace {
    let failed = trace.fail_child("a", process);
    failed.restart_child("a", process + 1, in_window)
}

fn twice() -> Trace {
    restart(restart(tree(), 2, 1).after(1_000), 3, 2)
}

#[test]
fn stop_after_exhausted_intensity_passes() {
    twice()
        .fail_child("a", 4)
        .intensity_exceeded("a", 3)
        .supervisor_stopping()
        .supervisor_stopped()
        .exited(1, ExitReason::SHUTDOWN)
        .idle(9_000)
        .assert_valid_and_shuffle(violated);
}

#[test]
fn restart_beyond_intensity_is_reported() {
    assert_eq!(violated(restart(twice(), 4, 3)), ["the_intensity_is_kept"]);
}

#[test]
fn uncounted_restart_needs_a_full_window_and_a_delay_of_one_period() {
    let uncounted = |trace: Trace, process, delay| {
        violated(trace.fail_child("a", process).scheduled("a", delay, 0))
    };
    assert!(uncounted(twice(), 4, 1_000).is_empty());
    let both = ["the_intensity_is_kept", "restarts_are_counted"];
    assert_eq!(uncounted(twice(), 4, 999), both);
    assert_eq!(uncounted(tree(), 2, 1_000), ["restarts_are_counted"]);
}

#[test]
fn uncounted_restart_for_a_name_needs_its_cause_and_a_delay() {
    let uncounted = |text: &'static str, delay| {
        let trace = tree().exit_child("a", 2, ExitReason::failed(text));
        violated(trace.scheduled("a", delay, 0))
    };
    let lost = "s:k: the process has lost its name";
    assert!(uncounted(lost, 100).is_empty());
    assert_eq!(uncounted(lost, 99), ["restarts_are_counted"]);
    assert_eq!(uncounted("a bug", 100), ["restarts_are_counted"]);
}

#[test]
fn restart_just_outside_window_is_not_counted() {
    let later = restart(twice().after(1), 4, 2);
    assert!(violated(later).is_empty());
}

#[test]
fn stop_before_intensity_is_exhausted_is_reported() {
    let gives_up = |trace: Trace, count| trace.intensity_exceeded("a", count).supervisor_stopping();
    let early = gives_up(restart(tree(), 2, 1).fail_child("a", 3), 3);
    let both = ["the_intensity_is_used_up_first", "restarts_are_counted"];
    assert_eq!(violated(early), both);
    let shared = gives_up(tree().fail_child("a", 2), 1);
    assert_eq!(violated(shared), ["the_intensity_is_used_up_first"]);
}

#[test]
fn wrong_restart_count_is_reported() {
    assert_eq!(violated(restart(tree(), 2, 2)), ["restarts_are_counted"]);
}

#[test]
fn running_after_exceeded_intensity_is_reported() {
    let exceeded = || twice().fail_child("a", 4).intensity_exceeded("a", 3);
    let invariant = "an_exceeded_intensity_ends_the_supervisor";
    assert_eq!(violated(exceeded().idle(1_051)), [invariant]);
    let restarts = exceeded().after(900).scheduled("a", 0, 3);
    assert!(violated(restarts).contains(&invariant.to_owned()));
    assert!(violated(exceeded().crashed().idle(9_000)).is_empty());
}

#[test]
fn clock_drift_allows_either_count() {
    let drift = Fault::ClockDrift { rate_ppm: 10_000 };
    let drifting = |in_window| {
        let trace = tree().fired(0, drift, Target::All);
        let trace = restart(restart(trace, 2, 1).after(995), 3, in_window);
        violated(trace)
    };
    assert!(drifting(1).is_empty());
    assert!(drifting(2).is_empty());
    assert_eq!(drifting(3), ["restarts_are_counted"]);
}

#[test]
fn reconfigured_limits_apply_from_then_on() {
    let tighter = restart(tree(), 2, 1).reconfigured(1, 1_000);
    assert_eq!(violated(restart(tighter, 3, 2)), ["the_intensity_is_kept"]);
    let longer = restart(tree(), 2, 1).after(1_500).reconfigured(2, 10_000);
    assert!(violated(restart(longer, 3, 2)).is_empty());
    // The first restart left the window before the period was extended.
    let forgotten = restart(restart(tree(), 2, 1).after(1_500), 3, 1);
    let forgotten = || forgotten.clone().reconfigured(2, 10_000).after(1);
    assert!(violated(restart(forgotten(), 4, 2)).is_empty());
    let miscounted = restart(forgotten(), 4, 3);
    assert_eq!(violated(miscounted), ["restarts_are_counted"]);
}

#[test]
fn unnecessary_restart_is_reported() {
    let child = |restart| Trace::single_child(restart, 2);
    let normal = |restart| child(restart).exit_child("a", 2, ExitReason::Normal);
    let restarted = |trace: Trace| violated(trace.restart_child("a", 3, 1));
    let invariant = "only_failures_are_restarted";
    assert_eq!(restarted(normal(Restart::Transient)), [invariant]);
    assert_eq!(restarted(normal(Restart::Temporary)), [invariant]);
    assert!(restarted(normal(Restart::Permanent)).is_empty());
    let stopped = child(Restart::Permanent).stop_child("a", 2);
    assert_eq!(restarted(stopped), [invariant]);
    assert!(restarted(normal(Restart::Transient).start_failed("a")).is_empty());
}

#[test]
fn restart_of_child_above_its_own_limit_is_reported() {
    let given_up = || tree().fail_child("a", 2).limit_exceeded("a");
    assert!(violated(given_up().idle(9_000)).is_empty());
    let again = given_up().restart_child("a", 3, 1);
    assert_eq!(violated(again), ["a_child_given_up_stays_down"]);
    let on_request = restart(given_up().start_child("a", 3), 3, 1);
    assert!(violated(on_request).is_empty());
    let attempted = || given_up().start_failed("a");
    let retried = attempted().restart_child("a", 3, 1);
    assert!(violated(retried).is_empty());
    let again = attempted().limit_exceeded("a").restart_child("a", 3, 1);
    assert_eq!(violated(again), ["a_child_given_up_stays_down"]);
}

#[test]
fn restarts_further_apart_than_the_period_pass() {
    let mut trace = tree();
    for process in 2..5_000 {
        trace = restart(trace.after(1_001), process, 1);
    }
    assert!(violated(trace).is_empty());
}

//! Tests of the checker of shutdowns.

use steadfast::process::ExitReason;
use steadfast::supervision::{ShutdownPolicy, Strategy};

use crate::check::builtin::Shutdown;
use crate::check::fixture::{GRACEFUL, Trace};
use crate::fault::{Fault, Target};
use crate::trace::Phase;

const NOT_KILLED: [&str; 1] = ["a_late_child_is_killed"];

fn violated(trace: Trace) -> Vec<String> {
    trace.violated(&mut Shutdown::new())
}

fn tree() -> Trace {
    Trace::tree(Strategy::OneForOne, &["a", "b"]).at(1_000)
}

/// Child `a` is requested to stop within 100 ms.
fn stop_requested() -> Trace {
    tree().child_stopping("a", 2, GRACEFUL)
}

#[test]
fn graceful_shutdown_passes() {
    tree()
        .stopping()
        .supervisor_stopping()
        .stop_child("b", 3)
        .child_stopping("a", 2, GRACEFUL)
        .after(100)
        .child_killed("a", 2)
        .child_stopped("a", 2, ExitReason::Killed)
        .supervisor_stopped()
        .exited(1, ExitReason::SHUTDOWN)
        .stopped(true)
        .idle(9_000)
        .assert_valid_and_shuffle(violated);
}

#[test]
fn late_child_that_is_not_killed_is_reported() {
    assert_eq!(violated(stop_requested().idle(151)), NOT_KILLED);
    assert!(violated(stop_requested().idle(150)).is_empty());
    let exits = stop_requested().after(99).exited(2, ExitReason::SHUTDOWN);
    assert!(violated(exits.idle(500)).is_empty());
}

#[test]
fn early_kill_is_reported() {
    let early = || stop_requested().after(99).child_killed("a", 2);
    assert_eq!(violated(early()), ["only_a_late_child_is_killed"]);
    let without_timeout = tree().child_stopping("a", 2, ShutdownPolicy::Infinite);
    let infinite = without_timeout.after(9_000).child_killed("a", 2);
    assert_eq!(violated(infinite), ["only_a_late_child_is_killed"]);
    let unrequested = tree().child_killed("a", 2);
    assert_eq!(violated(unrequested), ["only_a_late_child_is_killed"]);
}

#[test]
fn task_may_be_killed_before_its_timeout() {
    let trace = Trace::running()
        .spawned(1, 0, "tasks")
        .dynamic_supervisor(0, 0)
        .spawned(2, 1, "tasks/a")
        .child_stopping("a", 2, GRACEFUL)
        .after(10)
        .child_killed("a", 2)
        .exited(2, ExitReason::Killed);
    assert!(violated(trace).is_empty());
}

#[test]
fn child_alive_after_kill_is_reported() {
    let killed = || stop_requested().after(100).child_killed("a", 2);
    assert_eq!(violated(killed().idle(51)), ["a_killed_child_ends"]);
    assert!(violated(killed().after(49).exited(2, ExitReason::Killed)).is_empty());
    let brutal = tree().child_stopping("a", 2, ShutdownPolicy::Brutal);
    assert_eq!(violated(brutal.idle(51)), ["a_killed_child_ends"]);
}

#[test]
fn child_without_timeout_may_stop_late() {
    let infinite = tree().child_stopping("a", 2, ShutdownPolicy::Infinite);
    assert!(violated(infinite.idle(900_000)).is_empty());
}

#[test]
fn child_that_exited_before_stop_request_is_exempt() {
    let gone = tree().exited(2, ExitReason::Normal);
    assert!(violated(gone.child_stopping("a", 2, GRACEFUL).idle(500)).is_empty());
}

#[test]
fn clock_faults_shift_timeouts_by_their_effect_only() {
    let faulty = |fault| tree().fired(0, fault, Target::All);
    let stop_requested_under = |fault| faulty(fault).child_stopping("a", 2, GRACEFUL);
    let paused = || stop_requested().after(50).paused(1).after(400).resumed(1);
    assert!(violated(paused().after(90).child_killed("a", 2)).is_empty());
    assert_eq!(violated(paused().idle(110)), NOT_KILLED);
    let slow = Fault::Slow { factor: 3.0 };
    let slow = || stop_requested_under(slow);
    assert!(violated(slow().idle(440)).is_empty());
    assert_eq!(violated(slow().idle(460)), NOT_KILLED);
    let fast = stop_requested_under(Fault::ClockDrift { rate_ppm: 500_000 }).after(67);
    assert!(violated(fast.child_killed("a", 2)).is_empty());
}

#[test]
fn crash_cancels_all_deadlines() {
    assert!(violated(stop_requested().after(10).crashed().idle(9_000)).is_empty());
}

#[test]
fn stopped_supervisor_with_live_children_is_reported() {
    let trace = tree().supervisor_stopping().stop_child("b", 3);
    let early = trace.supervisor_stopped();
    assert_eq!(violated(early), ["a_stopped_supervisor_has_no_children"]);
}

#[test]
fn forced_or_unfinished_node_stop_is_reported() {
    let node = || Trace::running().phase(Phase::Stop).stopping();
    assert!(violated(node().stopped(true)).is_empty());
    assert_eq!(violated(node().stopped(false)), ["a_node_stops_in_time"]);
    assert_eq!(violated(node()), ["a_node_stops_in_time"]);
    assert!(violated(node().crashed()).is_empty());
    let paused = node().paused(1).after(500).resumed(1).stopped(false);
    assert!(violated(paused).is_empty());
}

#[test]
fn many_late_children_yield_a_bounded_number_of_violations() {
    let mut trace = Trace::top();
    for child in 2..2_000 {
        trace = trace.spawned(child, 1, "top/a");
        trace = trace.child_stopping("a", child, GRACEFUL);
    }
    let violations = trace.at(10_000).note("").violations(&mut Shutdown::new());
    assert_eq!(violations.len(), crate::check::Findings::KEPT_MAX);
    assert!(violations[0].detail.contains("100ms"));
}

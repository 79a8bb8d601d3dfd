//! Tests of the checker of shutdowns.

use std::time::Duration;

use steadfast::process::ExitReason;
use steadfast::supervision::{ShutdownPolicy, Strategy};

use crate::check::Shutdown;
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
    tree().child_stopping(1, "a", 2, GRACEFUL)
}

#[test]
fn graceful_shutdown_passes() {
    tree()
        .stopping()
        .supervisor_stopping(1)
        .stop_child(1, "b", 3)
        .child_stopping(1, "a", 2, GRACEFUL)
        .after(100)
        .child_killed(1, "a", 2)
        .exited(2, ExitReason::Killed)
        .child_exited(1, "a", 2, ExitReason::Killed, true)
        .supervisor_stopped(1)
        .exited(1, ExitReason::SHUTDOWN)
        .stopped(true)
        .after(9_000)
        .note("")
        .assert_valid_and_shuffle(violated);
}

#[test]
fn late_child_that_is_not_killed_is_reported() {
    assert_eq!(violated(stop_requested().after(151).note("")), NOT_KILLED);
    assert!(violated(stop_requested().after(150).note("")).is_empty());
    let exits = stop_requested().after(99).exited(2, ExitReason::SHUTDOWN);
    assert!(violated(exits.after(500).note("")).is_empty());
}

#[test]
fn early_kill_is_reported() {
    let early = || stop_requested().after(99).child_killed(1, "a", 2);
    assert_eq!(violated(early()), ["only_a_late_child_is_killed"]);
    let infinite = tree()
        .child_stopping(1, "a", 2, ShutdownPolicy::Infinite)
        .after(9_000)
        .child_killed(1, "a", 2);
    assert_eq!(violated(infinite), ["only_a_late_child_is_killed"]);
    let unrequested = tree().child_killed(1, "a", 2);
    assert_eq!(violated(unrequested), ["only_a_late_child_is_killed"]);
}

#[test]
fn task_may_be_killed_before_its_timeout() {
    let trace = Trace::new()
        .started()
        .spawned(1, 0, "tasks")
        .supervisor_of_kind(1, Strategy::OneForOne, (0, 0), true)
        .spawned(2, 1, "tasks/a")
        .child_stopping(1, "a", 2, GRACEFUL)
        .after(10)
        .child_killed(1, "a", 2)
        .exited(2, ExitReason::Killed);
    assert!(violated(trace).is_empty());
}

#[test]
fn child_alive_after_kill_is_reported() {
    let killed = || stop_requested().after(100).child_killed(1, "a", 2);
    assert_eq!(
        violated(killed().after(51).note("")),
        ["a_killed_child_ends"]
    );
    assert!(violated(killed().after(49).exited(2, ExitReason::Killed)).is_empty());
    let brutal = tree().child_stopping(1, "a", 2, ShutdownPolicy::Brutal);
    assert_eq!(violated(brutal.after(51).note("")), ["a_killed_child_ends"]);
}

#[test]
fn child_without_timeout_may_stop_late() {
    let infinite = tree().child_stopping(1, "a", 2, ShutdownPolicy::Infinite);
    assert!(violated(infinite.after(900_000).note("")).is_empty());
}

#[test]
fn child_that_exited_before_stop_request_is_exempt() {
    let gone = tree()
        .exited(2, ExitReason::Normal)
        .child_stopping(1, "a", 2, GRACEFUL)
        .after(500)
        .note("");
    assert!(violated(gone).is_empty());
}

#[test]
fn clock_faults_shift_timeouts_by_their_effect_only() {
    let paused = || stop_requested().after(50).paused(1).after(400).resumed(1);
    assert!(violated(paused().after(90).child_killed(1, "a", 2)).is_empty());
    assert_eq!(violated(paused().after(110).note("")), NOT_KILLED);
    let slow = Fault::Slow { factor: 3.0 };
    let slow = || tree().fired(0, slow, Target::All);
    let slow = || slow().child_stopping(1, "a", 2, GRACEFUL);
    assert!(violated(slow().after(440).note("")).is_empty());
    assert_eq!(violated(slow().after(460).note("")), NOT_KILLED);
    let fast = Fault::ClockDrift { rate_ppm: 500_000 };
    let fast = tree()
        .fired(0, fast, Target::All)
        .child_stopping(1, "a", 2, GRACEFUL)
        .after(67);
    assert!(violated(fast.child_killed(1, "a", 2)).is_empty());
}

#[test]
fn crash_cancels_all_deadlines() {
    assert!(violated(stop_requested().after(10).crashed().after(9_000).note("")).is_empty());
}

#[test]
fn stopped_supervisor_with_live_children_is_reported() {
    let trace = tree().supervisor_stopping(1).stop_child(1, "b", 3);
    assert_eq!(
        violated(trace.supervisor_stopped(1)),
        ["a_stopped_supervisor_has_no_children"]
    );
}

#[test]
fn forced_or_unfinished_node_stop_is_reported() {
    let node = || Trace::new().started().phase(Phase::Stop).stopping();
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
        trace = trace.child_stopping(1, "a", child, GRACEFUL);
    }
    let violations = trace.at(10_000).note("").violations(&mut Shutdown::new());
    assert_eq!(violations.len(), crate::check::Findings::KEPT_MAX);
    assert!(
        violations[0]
            .detail
            .contains(&format!("{:?}", Duration::from_millis(100)))
    );
}

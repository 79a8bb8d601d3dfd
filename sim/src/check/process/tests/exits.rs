//! Tests of the checker of exits.

use steadfast::process::ExitReason;
use steadfast::supervision::Strategy;

use crate::check::Exits;
use crate::check::fixture::Trace;
use crate::fault::{Fault, Target};

const NORMAL: ExitReason = ExitReason::Normal;

fn violated(trace: Trace) -> Vec<String> {
    trace.violated(&mut Exits::new())
}

fn tree() -> Trace {
    Trace::tree(Strategy::OneForOne, &["a", "b"])
}

#[test]
fn exits_observed_once_pass() {
    tree()
        .fail_child(1, "a", 2)
        .start_child(1, "a", 4)
        .after(10)
        .supervisor_stopping(1)
        .stop_child(1, "b", 3)
        .stop_child(1, "a", 4)
        .supervisor_stopped(1)
        .exited(1, ExitReason::SHUTDOWN)
        .after(5_000)
        .note("")
        .assert_valid_and_shuffle(violated);
}

#[test]
fn exit_observed_twice_is_reported() {
    let again = tree()
        .fail_child(1, "a", 2)
        .child_exited(1, "a", 2, NORMAL, false);
    assert_eq!(violated(again), ["an_exit_is_seen_once"]);
}

#[test]
fn unobserved_exit_is_reported() {
    let missed = || tree().exited(2, NORMAL);
    assert_eq!(
        violated(missed().after(1_051).note("")),
        ["an_exit_is_seen_once"]
    );
    let late = missed().after(1_000).child_exited(1, "a", 2, NORMAL, false);
    assert!(violated(late).is_empty());
    let stopped = missed().supervisor_stopping(1).supervisor_stopped(1);
    assert_eq!(violated(stopped), ["an_exit_is_seen_once"]);
}

#[test]
fn killed_or_crashed_supervisor_is_exempt() {
    let killed = tree()
        .exited(2, ExitReason::Killed)
        .exited(3, ExitReason::Killed)
        .exited(1, ExitReason::Killed);
    assert!(violated(killed.after(9_000).note("")).is_empty());
    let crashed = tree().exited(2, NORMAL).crashed().after(9_000);
    assert!(violated(crashed.note("")).is_empty());
}

#[test]
fn paused_or_slow_node_may_observe_exits_late() {
    let paused = tree()
        .exited(2, NORMAL)
        .paused(1)
        .after(5_000)
        .resumed(1)
        .after(100)
        .child_exited(1, "a", 2, NORMAL, false);
    assert!(violated(paused).is_empty());
    let slow = Fault::Slow { factor: 4.0 };
    let slow = tree().fired(0, slow, Target::All).exited(2, NORMAL);
    assert!(violated(slow.after(4_000).note("")).is_empty());
}

#[test]
fn exit_observed_too_early_is_reported() {
    let early = tree().child_exited(1, "a", 2, NORMAL, false);
    assert_eq!(violated(early), ["an_exit_is_not_seen_early"]);
    let unknown = tree().child_exited(1, "a", 77, NORMAL, false);
    assert_eq!(violated(unknown), ["an_exit_is_not_seen_early"]);
}

#[test]
fn exit_observed_with_different_reason_is_reported() {
    let changed = tree()
        .exited(2, ExitReason::Panic("boom".into()))
        .child_exited(1, "a", 2, NORMAL, false);
    assert_eq!(violated(changed), ["an_exit_keeps_its_reason"]);
}

#[test]
fn exit_observed_by_other_supervisor_is_reported() {
    let unrelated = tree()
        .spawned(9, 0, "other")
        .supervisor(9, Strategy::OneForOne, 1, 1_000)
        .exited(2, NORMAL)
        .child_exited(9, "a", 2, NORMAL, false)
        .child_exited(1, "a", 2, NORMAL, false);
    assert_eq!(violated(unrelated), ["an_exit_is_seen_by_the_parent"]);
}

#[test]
fn repeated_spawn_or_exit_is_reported() {
    let again = tree().fail_child(1, "a", 2).process_exited(2, NORMAL);
    assert_eq!(violated(again), ["a_process_exits_once"]);
    assert_eq!(
        violated(tree().process_exited(9, NORMAL)),
        ["a_process_exits_once"]
    );
    let reused = tree().fail_child(1, "a", 2).start_child(1, "a", 2);
    assert_eq!(violated(reused), ["a_process_starts_once"]);
}

#[test]
fn activity_after_exit_is_reported() {
    let gone = || tree().fail_child(1, "a", 2).fail_child(1, "b", 3);
    let gone = || gone().exited(1, NORMAL);
    assert!(violated(gone()).is_empty());
    assert_eq!(violated(gone().ignored(1, "a")), ["the_dead_are_silent"]);
    assert_eq!(violated(gone().delivered(1, 2)), ["the_dead_are_silent"]);
}

//! Tests of the checker of exits.

use steadfast::process::ExitReason;
use steadfast::supervision::Strategy;

use crate::check::builtin::Exits;
use crate::check::fixture::{NORMAL, Trace};
use crate::fault::{Fault, Target};

fn violated(trace: Trace) -> Vec<String> {
    trace.violated(&mut Exits::new())
}

fn tree() -> Trace {
    Trace::tree(Strategy::OneForOne, &["a", "b"])
}

#[test]
fn exits_observed_once_pass() {
    tree()
        .fail_child("a", 2)
        .start_child("a", 4)
        .after(10)
        .supervisor_stopping()
        .stop_children(&[("b", 3), ("a", 4)])
        .supervisor_stopped()
        .exited(1, ExitReason::SHUTDOWN)
        .idle(5_000)
        .assert_valid_and_shuffle(violated);
}

#[test]
fn exit_observed_twice_is_reported() {
    let again = tree().fail_child("a", 2).child_exited("a", 2, NORMAL);
    assert_eq!(violated(again), ["an_exit_is_seen_once"]);
}

#[test]
fn unobserved_exit_is_reported() {
    let missed = || tree().exited(2, NORMAL);
    assert_eq!(violated(missed().idle(1_051)), ["an_exit_is_seen_once"]);
    let late = missed().after(1_000).child_exited("a", 2, NORMAL);
    assert!(violated(late).is_empty());
    let stopped = missed().supervisor_stopping().supervisor_stopped();
    assert_eq!(violated(stopped), ["an_exit_is_seen_once"]);
}

#[test]
fn killed_or_crashed_supervisor_is_exempt() {
    let killed = tree()
        .exited(2, ExitReason::Killed)
        .exited(3, ExitReason::Killed)
        .exited(1, ExitReason::Killed);
    assert!(violated(killed.idle(9_000)).is_empty());
    let crashed = tree().exited(2, NORMAL).crashed().after(9_000);
    assert!(violated(crashed.note("")).is_empty());
}

#[test]
fn paused_or_slow_node_may_observe_exits_late() {
    let paused = tree().exited(2, NORMAL).paused(1).after(5_000).resumed(1);
    assert!(violated(paused.after(100).child_exited("a", 2, NORMAL)).is_empty());
    let slow = Fault::Slow { factor: 4.0 };
    let slow = tree().fired(0, slow, Target::All).exited(2, NORMAL);
    assert!(violated(slow.idle(4_000)).is_empty());
}

#[test]
fn exit_observed_too_early_is_reported() {
    let early = tree().child_exited("a", 2, NORMAL);
    assert_eq!(violated(early), ["an_exit_is_not_seen_early"]);
    let unknown = tree().child_exited("a", 77, NORMAL);
    assert_eq!(violated(unknown), ["an_exit_is_not_seen_early"]);
}

#[test]
fn exit_observed_with_different_reason_is_reported() {
    let changed = tree()
        .exited(2, ExitReason::Panic("boom".into()))
        .child_exited("a", 2, NORMAL);
    assert_eq!(violated(changed), ["an_exit_keeps_its_reason"]);
}

#[test]
fn exit_observed_by_other_supervisor_is_reported() {
    let unrelated = tree()
        .spawned(9, 0, "other")
        .under(9)
        .supervisor(Strategy::OneForOne, 1, 1_000)
        .exited(2, NORMAL)
        .child_exited("a", 2, NORMAL)
        .under(1)
        .child_exited("a", 2, NORMAL);
    assert_eq!(violated(unrelated), ["an_exit_is_seen_by_the_parent"]);
}

#[test]
fn repeated_spawn_or_exit_is_reported() {
    let again = tree().fail_child("a", 2).process_exited(2, NORMAL);
    assert_eq!(violated(again), ["a_process_exits_once"]);
    let unknown = tree().process_exited(9, NORMAL);
    assert_eq!(violated(unknown), ["a_process_exits_once"]);
    let reused = tree().fail_child("a", 2).start_child("a", 2);
    assert_eq!(violated(reused), ["a_process_starts_once"]);
}

#[test]
fn activity_after_exit_is_reported() {
    let gone = || tree().fail_child("a", 2).fail_child("b", 3);
    let gone = || gone().exited(1, NORMAL);
    assert!(violated(gone()).is_empty());
    assert_eq!(violated(gone().ignored("a")), ["the_dead_are_silent"]);
    assert_eq!(violated(gone().delivered(1, 2)), ["the_dead_are_silent"]);
}

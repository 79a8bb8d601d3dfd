//! Tests of the checker of orphans.

use steadfast::__private::audit::{Evidence, WorkEvidence};
use steadfast::process::ExitReason;
use steadfast::runtime::{Incarnation, NodeId};
use steadfast::supervision::Strategy;

use crate::check::builtin::Orphans;
use crate::check::fixture::{GRACEFUL, NORMAL, Trace, assert_each_violates};
use crate::fault::{Fault, Target};

const ORPHANED_TASK: [&str; 1] = ["no_task_outlives_its_owner"];

fn violated(trace: Trace) -> Vec<String> {
    trace.violated(&mut Orphans::new())
}

/// A raw task, number 2, whose owner has exited.
fn detached() -> Trace {
    detach(Trace::running())
}

fn detach(trace: Trace) -> Trace {
    let owner = trace.spawned(1, 0, "worker");
    owner.task_spawned(2, 1, "pump").exited(1, NORMAL)
}

#[test]
fn tree_that_stops_in_order_passes() {
    // A tree that stops gracefully, with its supervisor last.
    Trace::tree(Strategy::OneForOne, &["a", "b"])
        .after(10)
        .fail_child("a", 2)
        .start_child("a", 4)
        .after(10)
        .stopping()
        .exited(3, ExitReason::SHUTDOWN)
        .exited(4, ExitReason::SHUTDOWN)
        .exited(1, ExitReason::SHUTDOWN)
        .stopped(true)
        .assert_valid_and_shuffle(violated);
}

#[test]
fn child_outliving_its_parent_is_reported() {
    let trace = Trace::tree(Strategy::OneForOne, &["a"]).exited(1, NORMAL);
    assert_eq!(violated(trace), ["no_child_outlives_its_parent"]);
}

#[test]
fn child_of_exited_or_unknown_parent_is_reported() {
    let dead = Trace::top().exited(1, NORMAL).spawned(2, 1, "top/late");
    assert_eq!(violated(dead), ["born_under_the_living"]);
    let unknown = Trace::running().spawned(2, 9, "top/lost");
    assert_eq!(violated(unknown), ["born_under_the_living"]);
}

#[test]
fn task_started_for_a_caller_belongs_to_its_supervisor() {
    // Process 3 runs below supervisor 1 although process 2 started it.
    let trace = Trace::top()
        .spawned(2, 0, "caller")
        .process_spawned(3, 1, "top/task#1")
        .task_spawned(3, 2, "top/task#1")
        .exited(2, NORMAL)
        .after(1_000)
        .exited(3, NORMAL)
        .exited(1, NORMAL);
    assert!(violated(trace).is_empty());
}

#[test]
fn nested_starts_are_matched_to_their_tasks() {
    // The body of process 1 starts process 2 before its own task is spawned.
    let trace = Trace::running()
        .process_spawned(1, 0, "same")
        .process_spawned(2, 0, "same")
        .task_spawned(1, 0, "same")
        .task_spawned(2, 0, "same")
        .process_exited(2, NORMAL)
        .task_ended(1)
        .process_exited(1, NORMAL)
        .task_ended(2)
        .idle(1_000);
    assert!(violated(trace).is_empty());
}

#[test]
fn raw_task_outliving_its_owner_is_reported_after_grace_period() {
    assert_eq!(violated(detached().idle(51)), ORPHANED_TASK);
    assert!(violated(detached().after(49).task_ended(2).idle(9)).is_empty());
    let grandchild = detached().task_spawned(3, 2, "pump of the pump");
    assert_eq!(violated(grandchild.task_ended(2).idle(51)), ORPHANED_TASK);
}

#[test]
fn pause_or_slowdown_extends_grace_period() {
    let paused = || {
        let paused = detached().paused(1).after(500);
        paused.note("still paused").resumed(1)
    };
    assert!(violated(paused().after(40).task_ended(2)).is_empty());
    assert_eq!(violated(paused().idle(60)), ORPHANED_TASK);
    let slow = Fault::Slow { factor: 10.0 };
    let slow = Trace::new().fired(0, slow, Target::All).started();
    assert!(violated(detach(slow).after(400).task_ended(2)).is_empty());
}

#[test]
fn process_and_its_task_must_end_together() {
    let trace = Trace::top().task_ended(1);
    assert_eq!(violated(trace), ["a_process_has_its_task"]);
    let stays = Trace::top().process_exited(1, NORMAL).idle(60);
    assert_eq!(violated(stays), ORPHANED_TASK);
}

#[test]
fn crash_ends_everything_and_later_events_are_reported() {
    let crashed = || Trace::tree(Strategy::OneForOne, &["a"]).after(5).crashed();
    assert!(violated(crashed().after(100).started_on(1, 2).spawned(1, 0, "top")).is_empty());
    let late = [
        crashed().exited(2, ExitReason::Killed),
        crashed().started_on(1, 2).on(1, 1).task_ended(2),
        crashed().started_on(1, 2).on(1, 1).settled(1),
    ];
    assert_each_violates("nothing_is_seen_after_the_end", violated, late);
}

#[test]
fn process_or_task_alive_after_stop_is_reported() {
    let process = Trace::top().stopped(true);
    assert_eq!(violated(process), ["nothing_lives_after_a_stop"]);
    let task = Trace::running().task_spawned(1, 0, "stray");
    assert_eq!(violated(task.stopped(true)), ["nothing_lives_after_a_stop"]);
    let late = Trace::running().stopped(true).spawned(1, 0, "late");
    assert_eq!(violated(late), ["nothing_is_seen_after_the_end"]);
}

#[test]
fn aborted_task_may_end_shortly_after_stop() {
    let trace = || detached().stopped(true);
    assert!(violated(trace().after(1).task_ended(2)).is_empty());
    assert_eq!(violated(trace().idle(60)), ORPHANED_TASK);
}

#[test]
fn foreign_tasks_are_reported() {
    let trace = Trace::running();
    assert!(violated(trace.clone().foreign(0)).is_empty());
    assert_eq!(violated(trace.foreign(2)), ["every_task_is_the_runtimes"]);
}

/// Returns the violated invariants after the grace period.
fn later(trace: Trace) -> Vec<String> {
    violated(trace.after(60).note("later"))
}

#[test]
fn process_must_begin_to_stop_when_its_owner_is_dropped() {
    let tree = Trace::tree(Strategy::OneForOne, &["a", "b"]);
    let process = tree.process(2);
    let owner = "handle";
    let evidence = Evidence::Work(WorkEvidence::OwnerDropped { process, owner });
    let dropped = || tree.clone().audited(evidence.clone());
    assert_eq!(later(dropped()), ["no_process_outlives_its_owner"]);
    assert!(later(dropped().child_stopping("a", 2, GRACEFUL)).is_empty());
    assert!(later(dropped().exited(2, NORMAL)).is_empty());
    assert!(later(dropped().paused(1)).is_empty());
    assert!(later(dropped().crashed()).is_empty());
    let other = tree.process(3);
    let near_misses = [
        dropped().child_stopping("b", 3, GRACEFUL),
        dropped().exited(3, NORMAL),
        dropped().audited(Evidence::Work(WorkEvidence::Stopping(other))),
        dropped().after(51).exited(2, NORMAL),
        dropped().started_on(2, 1).paused(2),
        dropped().started_on(2, 1).crashed(),
    ];
    assert_each_violates("no_process_outlives_its_owner", later, near_misses);
}

#[test]
fn raw_task_must_end_when_its_handle_is_dropped() {
    let spawned = Trace::tree(Strategy::OneForOne, &[]).task_spawned(2, 1, "raw");
    let dropped = spawned.audited(Evidence::Work(WorkEvidence::TaskHandleDropped {
        node: NodeId(1),
        incarnation: Incarnation(1),
        ordinal: 2,
    }));
    assert_eq!(later(dropped.clone()), ORPHANED_TASK);
    assert!(later(dropped.clone().task_ended(2)).is_empty());
    let near_misses = [
        dropped.clone().task_spawned(3, 1, "other").task_ended(3),
        dropped.clone().after(51).task_ended(2),
        dropped.started_on(2, 1).task_ended(2),
    ];
    assert_each_violates("no_task_outlives_its_owner", later, near_misses);
}

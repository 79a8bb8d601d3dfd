//! Evidence for the two guarantees that is almost sufficient: at the wrong receiver, in the wrong
//! state, or too late.

use steadfast::__private::audit::FailureEvidence;
use steadfast::event::{Event, FailureEvent, ProcessEvent};
use steadfast::failure::{Settlement, Severity};
use steadfast::process::ExitReason;
use steadfast::supervision::Strategy;

use crate::check::Checker;
use crate::check::builtin::{ErrorAccounting, Orphans};
use crate::check::fixture::{GRACEFUL, NORMAL, Trace};

/// Asserts that the traces pass if they are `valid`, and otherwise violate `invariant` first. Each
/// continues with `end`.
#[track_caller]
fn assert_rule<C: Checker + Default>(
    invariant: &str,
    end: fn(Trace) -> Trace,
    valid: Vec<Trace>,
    near_misses: Vec<Trace>,
) {
    for (traces, expected) in [(valid, None), (near_misses, Some(invariant))] {
        for (case, trace) in traces.into_iter().enumerate() {
            let violated = end(trace.on(1, 1)).violated(&mut C::default());
            let first = violated.first().map(String::as_str);
            assert_eq!(first, expected, "case {case}");
        }
    }
}

/// Process 1 holds failure 1.
fn held() -> Trace {
    Trace::top().delivered(1, 1)
}

/// Starts node 2, with the same local IDs as [`Trace::top`].
fn second_node(trace: Trace) -> Trace {
    trace.started_on(2, 1).spawned(1, 0, "top")
}

#[test]
fn top_level_process_must_itself_exit_before_its_node_stops() {
    assert_rule::<Orphans>(
        "nothing_lives_after_a_stop",
        |trace| trace.stopped(true),
        vec![Trace::top().exited(1, NORMAL)],
        vec![
            Trace::top().spawned(2, 0, "other").exited(2, NORMAL),
            second_node(Trace::top()).exited(1, NORMAL),
            second_node(Trace::top()).crashed(),
            Trace::tree(Strategy::OneForOne, &[]).supervisor_stopping(),
            Trace::top().stopped(true).exited(1, NORMAL),
        ],
    );
}

#[test]
fn child_must_itself_exit_before_its_parent() {
    let tree = || Trace::tree(Strategy::OneForOne, &["a", "b"]).exited(3, NORMAL);
    assert_rule::<Orphans>(
        "no_child_outlives_its_parent",
        |trace| trace.exited(1, NORMAL),
        vec![tree().exited(2, NORMAL)],
        vec![
            tree(),
            tree().spawned(4, 2, "top/a/inner").exited(4, NORMAL),
            second_node(tree()).spawned(2, 1, "top/a").exited(2, NORMAL),
            tree().child_stopping("a", 2, GRACEFUL),
            tree().child_killed("a", 2),
            tree().exited(1, NORMAL).exited(2, NORMAL),
        ],
    );
}

#[test]
fn parent_must_be_alive_in_the_incarnation_of_its_child() {
    let child_of = |node, incarnation| {
        let parent = Some(Trace::new().on(node, incarnation).process(1));
        let trace = Trace::top();
        let process = trace.process(2);
        let path = "top/a".into();
        trace.core(Event::Process(ProcessEvent::Spawned {
            process,
            parent,
            path,
        }))
    };
    assert_rule::<Orphans>(
        "born_under_the_living",
        |trace| trace,
        vec![child_of(1, 1)],
        vec![child_of(2, 1), child_of(1, 0)],
    );
}

#[test]
fn raw_task_must_itself_end_promptly_after_its_spawner() {
    let detached = || {
        let spawned = Trace::top().task_spawned(2, 1, "pump");
        spawned.task_spawned(3, 0, "other").exited(1, NORMAL)
    };
    assert_rule::<Orphans>(
        "no_task_outlives_its_owner",
        |trace| trace.after(60).note("later"),
        vec![detached().task_ended(2), detached().paused(1)],
        vec![
            detached().task_ended(3),
            second_node(detached())
                .task_spawned(2, 1, "pump")
                .task_ended(2),
            second_node(detached()).paused(2),
            second_node(detached()).crashed(),
            detached().after(51).task_ended(2),
        ],
    );
}

#[test]
fn failure_must_itself_be_settled_before_its_node_stops() {
    assert_rule::<ErrorAccounting>(
        "every_failure_is_settled",
        |trace| trace.stopped(true),
        vec![held().settled(1), held().crashed()],
        vec![
            held().delivered(2, 1).settled(2),
            second_node(held()).delivered(1, 1).settled(1),
            held().on(1, 2).delivered(1, 0).settled(1),
            second_node(held()).crashed(),
            held().incident(1, Severity::Error),
            held().exited(1, NORMAL),
            held().stopped(true).settled(1),
        ],
    );
}

#[test]
fn reported_failure_needs_an_earlier_incident_with_its_id() {
    let without_id = Event::Failure(FailureEvent::Incident {
        severity: Severity::Error,
        failure: None,
        what: "failure 1".into(),
    });
    assert_rule::<ErrorAccounting>(
        "what_is_reported_is_an_incident",
        |trace| trace.settled_as(1, Settlement::Reported),
        vec![held().incident(1, Severity::Error)],
        vec![
            held().delivered(2, 1).settled(2),
            second_node(held()).delivered(1, 1).settled(1),
            held().core(without_id),
            Trace::top().incident(1, Severity::Error).delivered(1, 1),
        ],
    );
}

#[test]
fn result_of_a_task_must_be_received_after_it_is_returned() {
    let returns = |trace: Trace| {
        let sent = trace.evidence(|trace| FailureEvidence::InTransit(trace.failure(1)));
        sent.settled_by(1, Settlement::Returned, false)
    };
    assert_rule::<ErrorAccounting>(
        "a_returned_failure_is_received",
        |trace| trace.stopped(true),
        vec![
            returns(held()).received(1),
            returns(held()).incident(1, Severity::Error),
            // Its holder has called `into_error`.
            held().settled_by(1, Settlement::Returned, false),
        ],
        vec![
            returns(held()).received(2),
            second_node(returns(held())).received(1),
            returns(held()).incident(2, Severity::Error),
            returns(held()).exited(1, ExitReason::Killed),
            returns(held().received(1)),
            returns(held()).stopped(true).received(1),
        ],
    );
}

#[test]
fn failure_ends_with_its_holder_only_during_a_panic_or_after_its_interruption() {
    let ends =
        |trace: Trace, panicking| trace.settled_by(1, Settlement::EndedWithHolder, panicking);
    assert_rule::<ErrorAccounting>(
        "a_failure_ends_only_with_its_holder",
        |trace| trace.note("later"),
        vec![ends(held(), true), ends(held().interrupted(1), false)],
        vec![
            ends(second_node(held()).interrupted(1).on(1, 1), false),
            ends(held(), false).interrupted(1),
        ],
    );
}

#[test]
fn failed_remote_task_needs_an_incident_on_its_node_before_its_parent_exits() {
    let parent =
        || Trace::top().evidence(|trace| FailureEvidence::ReportsChildren(trace.process(1)));
    let fail = |trace: Trace, child| {
        let reason = ExitReason::failed("failure 1");
        let spawned = trace.spawned(child, 1, "top/task");
        spawned.exited(child, reason).signalled(child, 1)
    };
    let report = |trace: Trace, what| trace.incident_with(9, Severity::Warning, what);
    let text = "the task failed: error: failure 1";
    let failed = || fail(parent(), 2);
    assert_rule::<ErrorAccounting>(
        "a_supervisor_settles_each_failed_child",
        |trace| trace.exited(1, NORMAL),
        vec![report(failed(), text)],
        vec![
            report(failed(), "the task failed: error: failure 2"),
            report(second_node(failed()), text),
            report(fail(failed(), 3), text),
            fail(report(parent(), text), 2),
            report(failed().exited(1, NORMAL), text),
        ],
    );
}

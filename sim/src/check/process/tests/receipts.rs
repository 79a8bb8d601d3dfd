//! Tests of the evidence that error accounting demands from the receiver of a failure.

use steadfast::__private::audit::FailureEvidence;
use steadfast::failure::{Settlement, Severity};
use steadfast::process::ExitReason;

use super::error_accounting::violated;
use crate::check::fixture::{NORMAL, Trace, assert_each_violates};

const UNSETTLED_CHILD: [&str; 1] = ["a_supervisor_settles_each_failed_child"];

/// An exit reason that contains the message of failure 1.
fn reason() -> ExitReason {
    ExitReason::failed("failure 1")
}

/// Process 1 and its children 2 and 3.
fn parent_and_children() -> Trace {
    let top = Trace::top();
    top.spawned(2, 1, "top/a").spawned(3, 1, "top/b")
}

impl Trace {
    fn escalated_by(self, process: u64) -> Self {
        self.settled_by(process, Settlement::Escalated, false)
    }

    fn signal(self, from: u64, to: u64, is_child_exit: bool, reason: ExitReason) -> Self {
        self.evidence(|trace| FailureEvidence::Signalled {
            to: trace.process(to),
            from: Some(trace.process(from)),
            is_child_exit,
            reason,
        })
    }

    pub(super) fn signalled(self, from: u64, to: u64) -> Self {
        self.signal(from, to, to == 1, reason())
    }

    pub(super) fn received(self, failure: u64) -> Self {
        self.evidence(|trace| FailureEvidence::Received(trace.failure(failure)))
    }

    fn body_ended(self, process: u64) -> Self {
        self.evidence(|trace| FailureEvidence::BodyEnded(trace.process(process)))
    }

    pub(super) fn interrupted(self, process: u64) -> Self {
        self.evidence(|trace| FailureEvidence::Interrupted(trace.process(process)))
    }

    fn terminated(self, process: u64) -> Self {
        self.evidence(|trace| FailureEvidence::Terminated(trace.process(process)))
    }

    /// The process `by` reads the exit of `of`.
    fn read(self, of: u64, by: u64) -> Self {
        self.signal(of, by, true, reason())
    }

    /// An incident says that a process has failed with this text.
    fn reports(self, process: u64, text: &str) -> Self {
        let what = format!("{} failed: error: {text}", self.process(process));
        self.incident_with(9, Severity::Error, &what)
    }

    fn supervises(self) -> Self {
        self.evidence(|trace| FailureEvidence::Supervises(trace.process(1)))
    }
}

#[test]
fn escalated_failure_must_be_in_an_exit_reason_or_a_signal() {
    let escalate = |trace: Trace| trace.delivered(1, 2).escalated_by(2);
    let escalated = || escalate(parent_and_children());
    let exits = |trace: Trace| violated(trace.exited(2, NORMAL));
    assert_eq!(exits(escalated()), ["an_escalated_failure_is_received"]);
    assert!(violated(escalated().exited(2, reason())).is_empty());
    assert!(exits(escalated().signalled(2, 3)).is_empty());
    assert!(exits(escalated().interrupted(2)).is_empty());
    let value = |trace: &Trace| FailureEvidence::ValueReturned(trace.process(2));
    assert!(exits(escalated().evidence(value)).is_empty());
    let near_misses = [
        escalated().terminated(3).signalled(2, 3),
        escalated().body_ended(3).signalled(2, 3),
        escalated().exited(3, NORMAL).signalled(2, 3),
        escalated().exited(3, ExitReason::failed("failure 2")),
        escalated().interrupted(3),
        escalated().evidence(|trace| FailureEvidence::ValueReturned(trace.process(3))),
        escalate(parent_and_children().signalled(2, 3)),
    ];
    assert_each_violates("an_escalated_failure_is_received", exits, near_misses);
}

#[test]
fn escalation_through_a_link_needs_a_live_receiver() {
    let escalates = |trace: Trace| {
        let failure = trace.failure(1);
        let from = trace.process(2);
        let linked = |_: &Trace| FailureEvidence::Linked { failure, from };
        violated(trace.delivered(1, 1).evidence(linked).escalated_by(1))
    };
    let fails = |trace: Trace| trace.exited(2, reason());
    let start = parent_and_children;
    assert!(escalates(fails(start()).signalled(2, 3)).is_empty());
    assert!(escalates(fails(start()).signalled(2, 3).terminated(3)).is_empty());
    let near_misses = [
        fails(start()),
        fails(start().body_ended(3)).signalled(2, 3),
        fails(start().terminated(3)).signalled(2, 3),
        fails(start().signalled(2, 3)),
        fails(start().spawned(4, 1, "top/c"))
            .exited(4, reason())
            .signalled(4, 3),
    ];
    assert_each_violates("an_escalated_failure_is_received", escalates, near_misses);
}

#[test]
fn error_in_a_reply_must_be_read_or_reported() {
    let held = || parent_and_children().supervises().delivered(1, 1);
    let sent = || held().settled_by(1, Settlement::Returned, false);
    let stops = |trace: Trace| violated(trace.stopped(true));
    assert_eq!(stops(sent()), ["a_returned_failure_is_received"]);
    assert!(stops(sent().received(1)).is_empty());
    assert!(stops(sent().incident(1, Severity::Error)).is_empty());
    assert!(stops(sent().crashed()).is_empty());
    for near_miss in [
        sent().received(2),
        sent().incident(2, Severity::Error),
        sent().started_on(2, 1).crashed().on(1, 1),
        sent().stopped(true).received(1),
    ] {
        assert_eq!(stops(near_miss), ["a_returned_failure_is_received"]);
    }
}

#[test]
fn failure_ends_with_its_holder_only_if_that_is_terminated() {
    let how = Settlement::EndedWithHolder;
    let ends = |trace: Trace| violated(trace.delivered(1, 2).settled_by(2, how, false));
    for near_miss in [
        parent_and_children(),
        parent_and_children().interrupted(3),
        parent_and_children().body_ended(2),
    ] {
        assert_eq!(ends(near_miss), ["a_failure_ends_only_with_its_holder"]);
    }
    assert!(ends(parent_and_children().interrupted(2)).is_empty());
}

#[test]
fn failed_child_must_reach_a_live_parent_and_a_supervisor_must_settle_it() {
    let fails = |trace: Trace| trace.body_ended(2).exited(2, reason()).signalled(2, 1);
    let exits = |trace: Trace| violated(trace.exited(1, ExitReason::SHUTDOWN));
    assert!(exits(fails(parent_and_children())).is_empty());
    let late = fails(parent_and_children().body_ended(1));
    assert_eq!(exits(late), ["a_failed_child_reaches_its_parent"]);
    let supervised = || fails(parent_and_children().supervises());
    assert_eq!(exits(supervised()), UNSETTLED_CHILD);
    assert!(exits(supervised().interrupted(1)).is_empty());
}

#[test]
fn failed_children_are_distinguished_if_one_reason_is_a_prefix_of_the_other() {
    let first = parent_and_children().supervises().signalled(2, 1);
    let both = first.signal(3, 1, true, ExitReason::failed("failure 12"));
    let settled = both
        .delivered_with(12, 1, "error: failure 12")
        .delivered_with(1, 1, "error: failure 1");
    assert!(violated(settled.exited(1, ExitReason::SHUTDOWN)).is_empty());
}

#[test]
fn failure_of_a_body_must_be_in_its_exit_reason() {
    let failed = || {
        Trace::top().evidence(|trace| FailureEvidence::BodyFailed {
            process: trace.process(1),
            text: "failure 1".into(),
        })
    };
    assert!(violated(failed().exited(1, reason())).is_empty());
    for near_miss in [
        failed().exited(1, ExitReason::Killed),
        failed().exited(1, ExitReason::failed("failure 2")),
        failed()
            .spawned(2, 0, "other")
            .exited(2, reason())
            .exited(1, NORMAL),
    ] {
        assert_eq!(violated(near_miss), ["an_exit_reason_contains_the_failure"]);
    }
}

#[test]
fn failure_of_a_child_needs_a_read_by_its_live_parent_or_an_incident_that_names_it() {
    let failed = || parent_and_children().body_ended(2).exited(2, reason());
    let exits = |trace: Trace| violated(trace.exited(1, ExitReason::Killed));
    assert!(exits(failed().read(2, 1)).is_empty());
    assert!(exits(failed().reports(2, "failure 1")).is_empty());
    let near_misses = [
        failed().terminated(1).read(2, 1),
        failed().read(2, 3),
        failed().read(3, 1),
        failed().reports(3, "failure 1"),
        failed().reports(2, "failure 2"),
        failed()
            .exited(1, ExitReason::Killed)
            .reports(2, "failure 1"),
    ];
    assert_each_violates("a_failed_child_reaches_its_parent", exits, near_misses);
}

#[test]
fn supervisor_must_itself_create_the_failure_of_its_child() {
    let failed = || parent_and_children().supervises().read(2, 1);
    let holds = |trace: Trace, holder, what: &str| {
        let trace = trace.delivered_with(1, holder, what);
        violated(trace.exited(1, ExitReason::SHUTDOWN))
    };
    assert!(holds(failed(), 1, "error: failure 1").is_empty());
    for found in [
        holds(failed(), 3, "error: failure 1"),
        holds(failed(), 1, "error: failure 2"),
        holds(failed().read(3, 1), 1, "error: failure 1"),
    ] {
        assert_eq!(found, UNSETTLED_CHILD);
    }
}

#[test]
fn parent_of_remote_tasks_must_report_a_failed_child() {
    let reports = |trace: &Trace| FailureEvidence::ReportsChildren(trace.process(1));
    let failed = parent_and_children().evidence(reports).signalled(2, 1);
    assert_eq!(violated(failed.exited(1, NORMAL)), UNSETTLED_CHILD);
}

#[test]
fn queued_exit_of_a_link_must_be_read_by_that_link_or_reported() {
    let queued = || parent_and_children().exited(2, reason()).signalled(2, 3);
    let exits = |trace: Trace| violated(trace.exited(3, NORMAL));
    assert!(exits(queued().read(2, 3)).is_empty());
    assert!(exits(queued().reports(2, "failure 1")).is_empty());
    let near_misses = [
        queued(),
        queued().read(2, 1),
        queued().reports(1, "failure 1"),
        queued().interrupted(1).terminated(3).read(2, 3),
    ];
    assert_each_violates("an_escalated_failure_is_received", exits, near_misses);
}

#[test]
fn killed_supervisor_must_create_the_failure_of_an_exit_that_it_has_read() {
    let has_read = || parent_and_children().supervises().read(2, 1);
    let killed = || has_read().terminated(1).interrupted(1);
    let exits = |trace: Trace| violated(trace.exited(1, ExitReason::Killed));
    let holds = |holder| killed().delivered_with(1, holder, "error: failure 1");
    assert!(exits(holds(1)).is_empty());
    for near_miss in [killed(), holds(3)] {
        assert_eq!(exits(near_miss), UNSETTLED_CHILD);
    }
}

//! Error accounting: every failure is settled exactly once.

use std::collections::{BTreeMap, BTreeSet};

use steadfast_base::__private::audit::{Evidence, FailureEvidence};
use steadfast_base::event::{Event, FailureEvent, ProcessEvent};
use steadfast_base::label::Label;
use steadfast_base::runtime::{Incarnation, NodeId};
use steadfast_base::types::{FailureId, ProcessId, Settlement};

use super::receipts::{Receipts, Settled, Settler};
use crate::check::framework::{Checker, Findings, checker_metadata, invariants};
use crate::trace::{NodeEvent, Phase, Record, RunEvent, TraceEvent};

invariants! {
    SETTLED = "every_failure_is_settled": "every error is returned, escalated or reported";
    UNIQUE_IDS = "a_failure_is_delivered_once": "failure IDs are unique";
    SETTLED_ONCE = "a_failure_is_settled_once": "a failure is handled at most once";
    DELIVERED_FIRST = "only_delivered_failures_are_settled":
        "only a delivered failure is handled or dropped";
    INCIDENT_IF_REPORTED = "what_is_reported_is_an_incident":
        "a failure has an incident if and only if it is reported";
}

/// Checks the "no swallowed errors" guarantee.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | every error is returned, escalated or reported | a failure is dropped, or is still open when its node stops or the run ends | `every_failure_is_settled` |
/// | failure IDs are unique | two failures have the same ID | `a_failure_is_delivered_once` |
/// | a failure is handled at most once | an already closed failure is settled | `a_failure_is_settled_once` |
/// | a failure has an incident if and only if it is reported | a failure is settled as reported without an incident, or in another way with one | `what_is_reported_is_an_incident` |
/// | only a delivered failure is handled or dropped | a failure that was never delivered is settled or dropped | `only_delivered_failures_are_settled` |
/// | a returned error is read by a caller or reported | an error that is sent to a caller is neither read nor reported | `a_returned_failure_is_received` |
/// | an escalated failure reaches a supervisor or an incident | an escalated failure is in no exit reason, and reaches no live process as a signal | `an_escalated_failure_is_received` |
/// | a failure is not discarded while its holder runs | a failure is settled as ended with a holder that was not terminated | `a_failure_ends_only_with_its_holder` |
/// | an exit reason includes the failure of the process | the error or panic of a body or its destructor is missing from the exit reason | `an_exit_reason_contains_the_failure` |
/// | a child's failure reaches its parent or is reported | the error or panic of a child neither reaches a live parent nor is reported | `a_failed_child_reaches_its_parent` |
/// | a supervisor handles every child failure | a supervisor, or the parent of remote tasks or cluster children, exits without having created a failure for such an exit | `a_supervisor_settles_each_failed_child` |
///
/// The last six are checked only in simulation. A crash discards the open failures of its
/// incarnation. Memory is bounded by the numbers of open failures, live processes and
/// senders of abnormal exit signals.
///
/// # Required evidence, by kind of failure
///
/// - **Any `Failure`:** It is settled exactly once before its node stops.
/// - **Reported:** An incident names it.
/// - **Returned in a supervisor's reply:** The caller reads the reply, or else an incident is
///   reported.
/// - **Returned by a task handle, `wait_many` or a stream:** The caller receives the result, or
///   else an incident is reported.
/// - **Escalated as an exit reason:** An exit reason contains its message.
/// - **Escalated as an exit signal:** A live process receives a signal that contains its message.
/// - **Escalated through a task's link:** A live process receives the task's exit signal.
/// - **Held by a process that is terminated:** The holder is being terminated or is panicking.
/// - **Error or panic of a process's body, or panic of its destructor:** The exit reason contains
///   its message.
/// - **Error or panic of a child, including in a destructor:** Its parent reads the exit, or else
///   an incident is reported, at the latest when the parent exits.
/// - **The same, of a process that is linked to one that traps exits:** That process reads the
///   exit, or else an incident is reported.
/// - **The same, under a supervisor:** The supervisor turns it into a `Failure`.
/// - **The same, of a remote task or a cluster child:** An incident on its node contains its
///   message.
#[derive(Default)]
pub struct ErrorAccounting {
    /// The failures that were delivered, and are neither settled nor dropped.
    open: BTreeMap<FailureId, OpenFailure>,
    /// All failures that were delivered, which distinguishes a closed one from an unknown one.
    delivered: BTreeMap<(NodeId, Incarnation), Ordinals>,
    receipts: BTreeMap<(NodeId, Incarnation), Receipts>,
    /// The settler of the next `Settled` event, which has no field for it. The library emits this
    /// evidence immediately before the event. It stays `None` on a runtime that is not audited.
    next_settler: Option<Settler>,
    /// Whether the run has reached the phase in which it stops its nodes.
    reached_stop_phase: bool,
}

struct OpenFailure {
    what: Label,
    holder: Option<ProcessId>,
    /// Whether an incident refers to this failure.
    reported: bool,
}

/// The ordinals assigned so far: a contiguous range from 1, plus those above a gap.
#[derive(Default)]
struct Ordinals {
    contiguous: u64,
    above: BTreeSet<u64>,
}

impl ErrorAccounting {
    /// Creates the checker.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn receipts(&mut self, node: NodeId, incarnation: Incarnation) -> &mut Receipts {
        self.receipts.entry((node, incarnation)).or_default()
    }

    fn failure(&mut self, event: &FailureEvent, findings: &mut Findings) {
        match event {
            FailureEvent::Delivered {
                failure,
                process,
                what,
            } => {
                let key = (failure.node, failure.incarnation);
                let delivered = self.delivered.entry(key).or_default();
                let is_new = delivered.insert(failure.ordinal);
                if !is_new {
                    let detail = format!("{failure} was delivered twice, now for: {what}");
                    findings.violated(UNIQUE_IDS, detail);
                }
                let open = OpenFailure {
                    what: what.clone(),
                    holder: *process,
                    reported: false,
                };
                self.open.insert(*failure, open);
                if let Some(holder) = process {
                    self.receipts(holder.node, holder.incarnation)
                        .delivered(*holder, what);
                }
            }
            FailureEvent::Settled { failure, how } => self.settled(*failure, *how, findings),
            FailureEvent::Dropped { failure, what } => {
                let holder = self
                    .close(*failure, findings)
                    .and_then(|open| open.holder)
                    .map_or_else(String::new, |holder| format!(" by {holder}"));
                let detail = format!("{failure} was swallowed{holder}: {what}");
                findings.violated(SETTLED, detail);
            }
            FailureEvent::Incident { failure, what, .. } => {
                let Some(failure) = failure else { return };
                if let Some(open) = self.open.get_mut(failure) {
                    open.reported = true;
                }
                self.receipts(failure.node, failure.incarnation)
                    .incident(*failure, what);
            }
        }
    }

    fn settled(&mut self, failure: FailureId, how: Settlement, findings: &mut Findings) {
        let settler = self.next_settler.take();
        let Some(open) = self.close(failure, findings) else {
            return;
        };
        if open.reported != (how == Settlement::Reported) {
            let detail = format!("{failure} was settled: {how:?}");
            findings.violated(INCIDENT_IF_REPORTED, detail);
        }
        if let Some(by) = settler {
            let settled = Settled {
                failure,
                how,
                what: open.what,
                holder: open.holder,
                by,
            };
            self.receipts(failure.node, failure.incarnation)
                .settled(settled, findings);
        }
    }

    /// Removes an open failure and returns it. Reports a failure that is not open.
    fn close(&mut self, failure: FailureId, findings: &mut Findings) -> Option<OpenFailure> {
        let open = self.open.remove(&failure);
        if open.is_none() {
            let key = (failure.node, failure.incarnation);
            let known = self.delivered.get(&key);
            if known.is_some_and(|known| known.contains(failure.ordinal)) {
                let detail = format!("{failure} was settled again");
                findings.violated(SETTLED_ONCE, detail);
            } else {
                let detail = format!("{failure} was settled but never delivered");
                findings.violated(DELIVERED_FIRST, detail);
            }
        }
        open
    }

    /// Removes an incarnation's state and returns its open failures.
    fn remove_incarnation(
        &mut self,
        node: NodeId,
        incarnation: Incarnation,
    ) -> BTreeMap<FailureId, OpenFailure> {
        self.delivered.remove(&(node, incarnation));
        let id = |incarnation, ordinal| FailureId {
            node,
            incarnation,
            ordinal,
        };
        let next = Incarnation(incarnation.0.saturating_add(1));
        let own = id(incarnation, 0)..id(next, 0);
        self.open.extract_if(own, |_, _| true).collect()
    }

    /// Reports the first of the `open` failures, with the number of the others.
    fn report_open(open: &BTreeMap<FailureId, OpenFailure>, when: &str, findings: &mut Findings) {
        let Some((failure, first)) = open.first_key_value() else {
            return;
        };
        let holder = first
            .holder
            .map_or_else(String::new, |holder| format!(", given to {holder}"));
        let more = match open.len() {
            1 => String::new(),
            count => format!(" (and {} more)", count - 1),
        };
        let detail = format!("{failure}{holder}, is open {when}{more}: {}", first.what);
        findings.violated(SETTLED, detail);
    }
}

impl Checker for ErrorAccounting {
    checker_metadata!(name: "books", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match (&record.event, record.node) {
            (TraceEvent::Core(Event::Failure(event)), _) => self.failure(event, findings),
            (TraceEvent::Core(Event::Process(event)), _) => {
                if let ProcessEvent::Spawned { process, .. }
                | ProcessEvent::Exited { process, .. } = event
                {
                    self.receipts(process.node, process.incarnation)
                        .process(event, findings);
                }
            }
            (TraceEvent::Node(NodeEvent::Crashed { incarnation, .. }), Some(node)) => {
                // A crashed incarnation cannot settle its open failures, so discard them.
                drop(self.remove_incarnation(node, *incarnation));
                self.receipts.remove(&(node, *incarnation));
            }
            (TraceEvent::Node(NodeEvent::Stopped { incarnation, .. }), Some(node)) => {
                let open = self.remove_incarnation(node, *incarnation);
                Self::report_open(&open, "although its node has stopped", findings);
                if let Some(receipts) = self.receipts.remove(&(node, *incarnation)) {
                    receipts.close(findings);
                }
            }
            (TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop }), _) => {
                self.reached_stop_phase = true;
            }
            _ => {}
        }
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        use FailureEvidence as E;
        let Evidence::Failure(evidence) = evidence else {
            return;
        };
        let (node, incarnation) = match evidence {
            E::Settling { by, panicking } => {
                self.next_settler = Some(Settler {
                    process: *by,
                    is_panicking: *panicking,
                });
                return;
            }
            E::Linked { failure, .. } | E::InTransit(failure) | E::Received(failure) => {
                (failure.node, failure.incarnation)
            }
            E::Signalled { to: process, .. }
            | E::Supervises(process)
            | E::ReportsChildren(process)
            | E::BodyFailed { process, .. }
            | E::Terminated(process)
            | E::Interrupted(process)
            | E::BodyEnded(process)
            | E::ValueReturned(process) => (process.node, process.incarnation),
        };
        self.receipts(node, incarnation).audit(evidence);
    }

    fn finish(&mut self, findings: &mut Findings) {
        // A run that was cut short may leave failures open.
        if self.reached_stop_phase {
            Self::report_open(&self.open, "although the run is over", findings);
            for receipts in self.receipts.values() {
                receipts.close(findings);
            }
        }
    }
}

impl Ordinals {
    fn contains(&self, ordinal: u64) -> bool {
        ordinal <= self.contiguous || self.above.contains(&ordinal)
    }

    /// Adds an ordinal. Returns `true` if it is new.
    fn insert(&mut self, ordinal: u64) -> bool {
        if self.contains(ordinal) {
            return false;
        }
        self.above.insert(ordinal);
        while self.above.first() == Some(&self.contiguous.saturating_add(1)) {
            self.above.pop_first();
            self.contiguous += 1;
        }
        true
    }
}

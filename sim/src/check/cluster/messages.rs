//! Checks the delivery of messages between nodes.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::__private::audit::{ClusterEvidence, Evidence, FailureEvidence};
use steadfast::event::{Event, FailureEvent};
use steadfast::membership::Member;
use steadfast::process::ProcessId;
use steadfast::runtime::NodeId;

use crate::check::framework::{Checker, Findings, checker_metadata, invariants, remove_terminated};
use crate::record::Subject;
use crate::trace::{NodeEvent, Record, TraceEvent};

invariants! {
    AT_MOST_ONCE = "at_most_once": "delivery is at most once, and never after a definite failure";
    IN_ORDER = "in_order": "the messages of a node are delivered in order";
    TO_ADDRESSEE = "to_the_addressee": "a message is delivered only to its addressee";
    SUCCESS_IS_DELIVERED = "a_confirmed_message_was_delivered":
        "a successful send or call was delivered";
    LOSS_REPORTED = "a_lost_cast_is_reported": "every lost cast is reported";
}

/// The number of recent requests that are remembered for each sender.
const HISTORY_MAX: usize = 8_192;

/// Checks the messages that mailboxes accept from other nodes. Needs evidence.
///
/// | invariant | violated when | stored key |
/// |---|---|---|
/// | delivery is at most once, and never after a definite failure | a message or task is delivered twice, or is delivered although its sender concluded that it was not | `at_most_once` |
/// | a successful send or call was delivered | a `send` or `call` succeeds although no mailbox accepted its message | `a_confirmed_message_was_delivered` |
/// | every lost cast is reported | a node stops having reported fewer casts as failed than were lost | `a_lost_cast_is_reported` |
/// | the messages of a node are delivered in order | a process receives the messages of a node out of order | `in_order` |
/// | a message is delivered only to its addressee | a message reaches a process other than the one that it was addressed to | `to_the_addressee` |
#[derive(Debug, Default)]
pub struct RemoteMessages {
    /// The outcomes of each sender's recent requests.
    requests: BTreeMap<Member, BTreeMap<u64, Outcome>>,
    /// The last message of each sender that each live process has received.
    last: BTreeMap<ProcessId, BTreeMap<Member, u64>>,
    casts: BTreeMap<Member, Casts>,
    /// The nodes that have emitted evidence, which a wrapped runtime does not.
    audited: BTreeSet<NodeId>,
    /// Whether a request went to a node without evidence, whose deliveries are unknown.
    is_incomplete: bool,
    violation: Option<PendingViolation>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// This process has accepted the request.
    Delivered(ProcessId),
    /// The sender has concluded that the request was not delivered.
    NotDelivered,
}

/// The first violation since the last record. [`Checker::audit`] cannot report it, so it waits for
/// the next record or the end of the run.
#[derive(Debug)]
struct PendingViolation {
    invariant: &'static str,
    detail: String,
    subject: Subject,
}

/// The casts of one sender.
#[derive(Debug, Default)]
struct Casts {
    /// The most recent ones that no mailbox has accepted, each with its caller.
    undelivered: BTreeMap<u64, Option<ProcessId>>,
    /// The number that incidents have reported as failed.
    reported: usize,
}

impl RemoteMessages {
    /// Creates the checker.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn defer_violation(&mut self, invariant: &'static str, detail: String, subject: Subject) {
        self.violation.get_or_insert(PendingViolation {
            invariant,
            detail,
            subject,
        });
    }

    fn report_violation(&mut self, findings: &mut Findings) {
        if let Some(violation) = self.violation.take() {
            findings.violated_by(violation.invariant, violation.detail, [violation.subject]);
        }
    }

    fn confirmed(&mut self, from: Member, id: u64) {
        let requests = self.requests.entry(from).or_default();
        let is_delivered = matches!(requests.get(&id), Some(Outcome::Delivered(_)));
        let is_forgotten = requests.len() == HISTORY_MAX && requests.keys().next() > Some(&id);
        if !is_delivered && !is_forgotten && !self.is_incomplete {
            let detail = format!("message {id} of {from} was confirmed, but never delivered");
            self.defer_violation(SUCCESS_IS_DELIVERED, detail, Subject::Node(from.node));
        }
    }

    fn cast_requested(&mut self, from: Member, id: u64, caller: Option<ProcessId>) {
        let undelivered = &mut self.casts.entry(from).or_default().undelivered;
        undelivered.insert(id, caller);
        if undelivered.len() > HISTORY_MAX {
            undelivered.pop_first();
        }
    }

    /// Stops counting a request as a lost cast, if it is a cast.
    fn forget_cast(&mut self, from: Member, id: u64) {
        if let Some(casts) = self.casts.get_mut(&from) {
            casts.undelivered.remove(&id);
        }
    }

    /// Checks that a sender that has stopped has reported all its lost casts.
    fn check_casts(&mut self, from: Member) {
        let casts = self.casts.remove(&from).unwrap_or_default();
        let lost = casts.undelivered.len();
        if let Some((id, caller)) = casts.undelivered.last_key_value()
            && lost > casts.reported
            && !self.is_incomplete
        {
            let detail = format!(
                "{lost} casts of {from} were lost, such as message {id}, but it reported {}",
                casts.reported
            );
            let subject = caller.map_or(Subject::Node(from.node), Subject::Process);
            self.defer_violation(LOSS_REPORTED, detail, subject);
        }
    }

    /// Records the outcome of a request, and checks it against an earlier one.
    fn concluded(&mut self, from: Member, id: u64, outcome: Outcome) {
        use Outcome::{Delivered, NotDelivered};
        let requests = self.requests.entry(from).or_default();
        let earlier = requests.insert(id, outcome);
        if requests.len() > HISTORY_MAX {
            requests.pop_first();
        }
        let (receiver, problem) = match (earlier, outcome) {
            (Some(Delivered(_)), Delivered(receiver)) => (receiver, "was delivered twice"),
            (Some(Delivered(receiver)), NotDelivered)
            | (Some(NotDelivered), Delivered(receiver)) => (
                receiver,
                "was delivered, but its sender concluded that it was not",
            ),
            (Some(NotDelivered), NotDelivered) | (None, _) => return,
        };
        let detail = format!("message {id} of {from} {problem}");
        self.defer_violation(AT_MOST_ONCE, detail, Subject::Process(receiver));
    }

    fn delivered(
        &mut self,
        from: Member,
        id: u64,
        addressee: Option<ProcessId>,
        receiver: ProcessId,
    ) {
        self.concluded(from, id, Outcome::Delivered(receiver));
        self.forget_cast(from, id);
        let last = self.last.entry(receiver).or_default().insert(from, id);
        if let Some(last) = last.filter(|last| *last > id) {
            let detail = format!("{receiver} received message {id} of {from} after {last}");
            self.defer_violation(IN_ORDER, detail, Subject::Process(receiver));
        }
        if let Some(addressee) = addressee.filter(|addressee| *addressee != receiver) {
            let detail = format!("{receiver} received message {id} of {from} to {addressee}");
            self.defer_violation(TO_ADDRESSEE, detail, Subject::Process(receiver));
        }
    }
}

/// Returns the number of lost casts that an incident reports. The text is all that an operator
/// receives, so the checker reads the same.
fn reported_casts(incident: &str) -> Option<usize> {
    let (count, _) = incident.split_once(" cast messages to ")?;
    count.parse().ok()
}

impl Checker for RemoteMessages {
    checker_metadata!(name: "remote_messages", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        remove_terminated(&mut self.last, record);
        if let TraceEvent::Core(Event::Failure(FailureEvent::Incident { failure, what, .. })) =
            &record.event
            && let Some(failure) = failure
            && let Some(count) = reported_casts(what)
        {
            let from = Member {
                node: failure.node,
                incarnation: failure.incarnation,
            };
            let reported = &mut self.casts.entry(from).or_default().reported;
            *reported = reported.saturating_add(count);
        } else if let TraceEvent::Node(NodeEvent::Stopped { incarnation, .. }) = record.event
            && let Some(node) = record.node
        {
            self.check_casts(Member { node, incarnation });
        }
        self.report_violation(findings);
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        if let Evidence::Failure(FailureEvidence::ReportsChildren(driver)) = evidence {
            self.audited.insert(driver.node);
        }
        let Evidence::Cluster(evidence) = evidence else {
            return;
        };
        match *evidence {
            ClusterEvidence::Requested {
                from,
                id,
                to,
                caller,
                is_cast,
                ..
            } => {
                self.is_incomplete |= !self.audited.contains(&to);
                if is_cast {
                    self.cast_requested(from, id, caller);
                }
            }
            ClusterEvidence::Delivered {
                from,
                id,
                addressee,
                receiver,
            } => self.delivered(from, id, addressee, receiver),
            ClusterEvidence::NotDelivered { from, id } => {
                self.concluded(from, id, Outcome::NotDelivered);
                // A cast is only concluded like this in order to send it again.
                self.forget_cast(from, id);
            }
            ClusterEvidence::TaskStarted { from, id, process } => {
                self.concluded(from, id, Outcome::Delivered(process));
            }
            ClusterEvidence::Confirmed { from, id } => self.confirmed(from, id),
            ClusterEvidence::ExitObserved(_)
            | ClusterEvidence::LinkClosed { .. }
            | ClusterEvidence::View { .. }
            | ClusterEvidence::TaskReleased { .. }
            | ClusterEvidence::Hosts { .. }
            | ClusterEvidence::HostStops(_)
            | ClusterEvidence::QuorumEnds
            | ClusterEvidence::QuorumRemains
            | ClusterEvidence::ChildWanted { .. } => {}
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        self.report_violation(findings);
    }
}

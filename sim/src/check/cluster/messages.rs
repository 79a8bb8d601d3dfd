//! Checks the delivery of messages between nodes.

use std::collections::BTreeSet;

use steadfast::__private::audit::{ClusterEvidence, Evidence, FailureEvidence};
use steadfast::__private::collections::SortedMap;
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

/// Checks the messages that mailboxes accept from other nodes. Needs evidence, so it checks
/// nothing on real processes.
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
    /// The recent requests of each sender, and the receiver of each that was delivered.
    requests: SortedMap<Member, SortedMap<u64, Option<ProcessId>>>,
    /// The last message of each sender that each live process has received.
    last: SortedMap<ProcessId, SortedMap<Member, u64>>,
    casts: SortedMap<Member, Casts>,
    /// The nodes that have emitted evidence, which a wrapped runtime does not.
    audited: BTreeSet<NodeId>,
    /// Whether a request went to a node without evidence, whose deliveries are unknown.
    is_incomplete: bool,
    violation: Option<PendingViolation>,
}

/// The first violation, which is reported when the run ends.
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
    undelivered: SortedMap<u64, Option<ProcessId>>,
    /// The number that incidents have reported as failed.
    reported: usize,
}

impl RemoteMessages {
    /// Creates the checker.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn confirmed(&mut self, from: Member, id: u64) {
        let requests = self.requests.entry(from).or_default();
        let is_forgotten = requests.len() == HISTORY_MAX && requests.keys().next() > Some(&id);
        if !matches!(requests.get(&id), Some(Some(_))) && !is_forgotten && !self.is_incomplete {
            let detail = format!("message {id} of {from} was confirmed, but never delivered");
            self.violation.get_or_insert(PendingViolation {
                invariant: SUCCESS_IS_DELIVERED,
                detail,
                subject: Subject::Node(from.node),
            });
        }
    }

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
            self.violation.get_or_insert(PendingViolation {
                invariant: LOSS_REPORTED,
                detail,
                subject,
            });
        }
    }

    /// Records the outcome of a request. `receiver` has accepted it, or else it was not delivered.
    fn concluded(&mut self, from: Member, id: u64, receiver: Option<ProcessId>) {
        let requests = self.requests.entry(from).or_default();
        let earlier = requests.insert(id, receiver);
        let was_delivered = earlier.map(|receiver| receiver.is_some());
        let problem = match (was_delivered, receiver.is_some()) {
            (Some(true), true) => Some("was delivered twice"),
            (Some(true), false) | (Some(false), true) => {
                Some("was delivered, but its sender concluded that it was not")
            }
            (Some(false), false) | (None, _) => None,
        };
        if requests.len() > HISTORY_MAX {
            requests.pop_first();
        }
        if let Some(problem) = problem {
            let detail = format!("message {id} of {from} {problem}");
            let receiver = receiver.or(earlier.flatten());
            let subject = receiver.map_or(Subject::Node(from.node), Subject::Process);
            self.violation.get_or_insert(PendingViolation {
                invariant: AT_MOST_ONCE,
                detail,
                subject,
            });
        }
    }
}

impl Checker for RemoteMessages {
    checker_metadata!(name: "remote_messages", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        remove_terminated(&mut self.last, record);
        if let TraceEvent::Core(Event::Failure(FailureEvent::Incident { failure, what, .. })) =
            &record.event
            && let Some(failure) = failure
            && let Some((count, _)) = what.split_once(" cast messages to ")
        {
            let from = Member {
                node: failure.node,
                incarnation: failure.incarnation,
            };
            let reported = &mut self.casts.entry(from).or_default().reported;
            *reported = reported.saturating_add(count.parse().unwrap_or(0));
        } else if let TraceEvent::Node(NodeEvent::Stopped { incarnation, .. }) = record.event
            && let Some(node) = record.node
        {
            self.check_casts(Member { node, incarnation });
        }
        self.finish(findings);
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        if let Evidence::Failure(FailureEvidence::ReportsChildren(driver)) = evidence {
            self.audited.insert(driver.node);
        }
        let Evidence::Cluster(evidence) = evidence else {
            return;
        };
        if let ClusterEvidence::Requested { to, .. } = evidence {
            self.is_incomplete |= !self.audited.contains(to);
        }
        if let ClusterEvidence::NotDelivered { from, id } = *evidence {
            self.concluded(from, id, None);
            // A cast is only concluded like this in order to send it again.
            if let Some(casts) = self.casts.get_mut(&from) {
                casts.undelivered.remove(&id);
            }
        } else if let ClusterEvidence::TaskStarted { from, id, process } = *evidence {
            self.concluded(from, id, Some(process));
        } else if let ClusterEvidence::Confirmed { from, id } = *evidence {
            self.confirmed(from, id);
        } else if let ClusterEvidence::Requested {
            from,
            id,
            caller,
            is_cast: true,
            ..
        } = *evidence
        {
            let undelivered = &mut self.casts.entry(from).or_default().undelivered;
            undelivered.insert(id, caller);
            if undelivered.len() > HISTORY_MAX {
                undelivered.pop_first();
            }
        } else if let ClusterEvidence::Delivered {
            from,
            id,
            addressee,
            receiver,
        } = *evidence
        {
            self.concluded(from, id, Some(receiver));
            if let Some(casts) = self.casts.get_mut(&from) {
                casts.undelivered.remove(&id);
            }
            let subject = Subject::Process(receiver);
            let last = self.last.entry(receiver).or_default().insert(from, id);
            if let Some(last) = last.filter(|last| *last > id) {
                let detail = format!("{receiver} received message {id} of {from} after {last}");
                self.violation.get_or_insert(PendingViolation {
                    invariant: IN_ORDER,
                    detail,
                    subject: subject.clone(),
                });
            }
            if let Some(addressee) = addressee.filter(|addressee| *addressee != receiver) {
                let detail = format!("{receiver} received message {id} of {from} to {addressee}");
                self.violation.get_or_insert(PendingViolation {
                    invariant: TO_ADDRESSEE,
                    detail,
                    subject,
                });
            }
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if let Some(PendingViolation {
            invariant,
            detail,
            subject,
        }) = self.violation.take()
        {
            findings.violated_by(invariant, detail, [subject]);
        }
    }
}

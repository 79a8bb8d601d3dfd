//! Checks the delivery of messages between nodes.

use std::collections::BTreeMap;

use steadfast::membership::Member;
use steadfast::process::ProcessId;
use steadfast::runtime::audit::{ClusterEvidence, Evidence};

use crate::check::framework::{Checker, Findings, checker_metadata, remove_terminated};
use crate::trace::Record;

/// The number of recent requests that are remembered for each sender.
const HISTORY_MAX: usize = 8_192;

/// Checks the messages that mailboxes accept from other nodes. Needs evidence, so it checks
/// nothing on real processes.
///
/// | invariant | violated when |
/// |---|---|
/// | `at_most_once` | a message is delivered twice, or is delivered although its sender concluded that it was not |
/// | `in_order` | a process receives the messages of a node out of order |
/// | `to_the_addressee` | a message reaches a process other than the one that it was addressed to |
#[derive(Debug, Default)]
pub struct RemoteMessages {
    /// The recent requests of each sender, and whether each was delivered.
    requests: BTreeMap<Member, BTreeMap<u64, bool>>,
    /// The last message of each sender that each live process has received.
    last: BTreeMap<ProcessId, BTreeMap<Member, u64>>,
    violation: Option<(&'static str, String)>,
}

impl RemoteMessages {
    /// Creates the checker.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    fn concluded(&mut self, from: Member, id: u64, is_delivered: bool) {
        let requests = self.requests.entry(from).or_default();
        let problem = match (requests.insert(id, is_delivered), is_delivered) {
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
            self.violation.get_or_insert(("at_most_once", detail));
        }
    }
}

impl Checker for RemoteMessages {
    checker_metadata!(name: "remote_messages", reads_traffic: false);

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        remove_terminated(&mut self.last, record);
        self.finish(findings);
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        let Evidence::Cluster(evidence) = evidence else {
            return;
        };
        if let ClusterEvidence::NotDelivered { from, id } = *evidence {
            self.concluded(from, id, false);
        } else if let ClusterEvidence::Delivered {
            from,
            id,
            addressee,
            receiver,
        } = *evidence
        {
            self.concluded(from, id, true);
            let last = self.last.entry(receiver).or_default().insert(from, id);
            if let Some(last) = last.filter(|last| *last > id) {
                let detail = format!("{receiver} received message {id} of {from} after {last}");
                self.violation.get_or_insert(("in_order", detail));
            }
            if let Some(addressee) = addressee.filter(|it| *it != receiver) {
                let detail = format!("{receiver} received message {id} of {from} to {addressee}");
                self.violation.get_or_insert(("to_the_addressee", detail));
            }
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        if let Some((invariant, detail)) = self.violation.take() {
            findings.violated(invariant, detail);
        }
    }
}

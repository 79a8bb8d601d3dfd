//! The account of the work that cluster children accept, under any plan and without a time window.
//!
//! A message is handled, or a loss is reported for its receiver, or an incarnation that may have
//! held it has crashed. The same holds for the changes of each instance.

use steadfast::Label;
use steadfast::collections::{SortedMap, SortedSet};
use steadfast::event::{Event, ProcessEvent};
use steadfast::membership::Member;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::runtime::audit::{Evidence, FailureEvidence};
use steadfast::runtime::{Incarnation, NodeId};
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::trace::{NodeEvent, Record, TraceEvent};

use super::ledger::member_of;
use super::misbehaviour::{CHILDREN, path_of};
use super::notes::{MessageId, Note};

crate::common::invariants! {
    LOSS_IS_REPORTED = "every_loss_is_reported":
        "accepted work is done, or its loss is reported for its actor, or its node has crashed";
}

/// A message that has not been handled.
struct Message {
    /// The path of its receiver.
    to: Label,
    sender: Member,
    is_accepted: bool,
}

struct Instance {
    path: Label,
    /// Whether a report, a crash or its own failure accounts for the changes that it has lost.
    is_accounted_for: bool,
    loss: Option<String>,
}

#[derive(Default)]
pub(super) struct Losses {
    messages: SortedMap<MessageId, Message>,
    instances: SortedMap<ProcessId, Instance>,
    /// The number of messages that were reported as lost, by the path of their receiver.
    reported: SortedMap<Label, usize>,
}

impl Losses {
    fn note(&mut self, note: Note) {
        match note {
            Note::Sends(id, sender, child) => {
                let message = Message {
                    to: path_of(&child),
                    sender,
                    is_accepted: false,
                };
                self.messages.insert(id, message);
            }
            Note::Accepted(id) => {
                if let Some(message) = self.messages.get_mut(&id) {
                    message.is_accepted = true;
                }
            }
            Note::Handles(id) => drop(self.messages.remove(&id)),
            Note::Lost(process, loss) => {
                if let Some(instance) = self.instances.get_mut(&process) {
                    instance.loss = Some(loss);
                }
            }
            _ => {}
        }
    }

    /// Forgets the work that the current incarnation of a node may have held.
    fn crashed(&mut self, node: NodeId, incarnation: Incarnation) {
        let member = Member { node, incarnation };
        let mut hosted = SortedSet::new();
        for (process, instance) in self.instances.iter_mut() {
            if member_of(*process) == member {
                instance.is_accounted_for = true;
                hosted.insert(instance.path.clone());
            }
        }
        self.messages
            .retain(|_, message| message.sender != member && !hosted.contains(&message.to));
    }
}

impl Checker for Losses {
    fn name(&self) -> &'static str {
        "whole_system"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, _: &mut Findings) {
        if let Some(note) = Note::of(record) {
            self.note(note);
        } else if let TraceEvent::Core(Event::Process(event)) = &record.event {
            if let ProcessEvent::Spawned { process, path, .. } = event
                && path.starts_with(CHILDREN)
            {
                let instance = Instance {
                    path: path.clone(),
                    is_accounted_for: false,
                    loss: None,
                };
                self.instances.insert(*process, instance);
            } else if let ProcessEvent::Exited {
                process,
                reason: ExitReason::Error(_) | ExitReason::Panic(_),
            } = event
                && let Some(instance) = self.instances.get_mut(process)
            {
                // The changes of a handler that has failed are not meant to be stored.
                instance.is_accounted_for = true;
            }
        } else if let TraceEvent::Node(NodeEvent::Crashed { incarnation, .. }) = &record.event
            && let Some(node) = record.node
        {
            self.crashed(node, *incarnation);
        }
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        let Evidence::Failure(FailureEvidence::Lost {
            by,
            subject,
            messages,
            ..
        }) = evidence
        else {
            return;
        };
        let name = subject.strip_prefix(CHILDREN).unwrap_or(subject);
        let path = Label::from(format!("{CHILDREN}{name}"));
        let instances = self.instances.iter_mut();
        let own = instances.filter(|(process, it)| member_of(**process) == *by && it.path == path);
        if let Some((_, latest)) = own.last() {
            latest.is_accounted_for = true;
        }
        *self.reported.entry(path).or_default() += messages;
    }

    fn finish(&mut self, findings: &mut Findings) {
        for (id, message) in self.messages.iter().filter(|(_, it)| it.is_accepted) {
            let reported = self.reported.entry(message.to.clone()).or_default();
            let Some(remaining) = reported.checked_sub(1) else {
                let detail = format!("{} has accepted {id}, and never handled it", message.to);
                let subjects = [Subject::Name(message.to.clone())];
                return findings.violated_by(LOSS_IS_REPORTED, detail, subjects);
            };
            *reported = remaining;
        }
        for (process, instance) in self.instances.iter().filter(|(_, it)| !it.is_accounted_for) {
            if let Some(loss) = &instance.loss {
                return findings.violated_by(LOSS_IS_REPORTED, loss, [Subject::Process(*process)]);
            }
        }
    }
}

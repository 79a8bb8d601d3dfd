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
use steadfast_sim::trace::{NodeEvent, Record, RunEvent, TraceEvent};

use super::driver::POWER_FAILS;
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
    fn note(&mut self, note: Option<Note>) {
        match note {
            Some(Note::Sends(id, sender, child)) => {
                let message = Message {
                    to: path_of(&child),
                    sender,
                    is_accepted: false,
                };
                self.messages.insert(id, message);
            }
            Some(Note::Accepted(id)) => {
                if let Some(message) = self.messages.get_mut(&id) {
                    message.is_accepted = true;
                }
            }
            Some(Note::Handles(id)) => drop(self.messages.remove(&id)),
            Some(Note::Lost(process, loss)) => {
                if let Some(instance) = self.instances.get_mut(&process) {
                    instance.loss = Some(loss);
                }
            }
            Some(_) | None => {}
        }
    }

    fn check_instances(&self, findings: &mut Findings) {
        for (process, instance) in self.instances.iter().filter(|(_, it)| !it.is_accounted_for) {
            if let Some(loss) = &instance.loss {
                return findings.violated_by(LOSS_IS_REPORTED, loss, [Subject::Process(*process)]);
            }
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

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Run(event) = &record.event {
            // The crash of all nodes that may follow would account for every earlier loss.
            if matches!(event, RunEvent::Note { text } if text == POWER_FAILS) {
                self.check_instances(findings);
            }
            self.note(Note::of(record));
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
        // A report of other messages must not account for a later loss.
        let pending = self.messages.values().filter(|it| it.to == path).count();
        let reported = self.reported.entry(path).or_default();
        *reported = pending.min(*reported + messages);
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
        self.check_instances(findings);
    }
}

#[cfg(test)]
mod tests {
    use steadfast::registry::RegistryKey;

    use super::*;

    /// The only instance of `wallets/a`, on n1.1.
    const INSTANCE: ProcessId = ProcessId {
        node: NodeId(1),
        incarnation: Incarnation(1),
        local: 1,
    };
    const HOST: Member = member(1, 1);
    const SENDER: Member = member(2, 1);

    const fn member(node: u32, incarnation: u32) -> Member {
        Member {
            node: NodeId(node),
            incarnation: Incarnation(incarnation),
        }
    }

    fn child() -> RegistryKey {
        RegistryKey::new("wallets", "a")
    }

    /// A checker that has seen [`INSTANCE`] start.
    struct Run(Losses);

    impl Run {
        fn start() -> Self {
            let spawned = ProcessEvent::Spawned {
                process: INSTANCE,
                parent: None,
                path: path_of(&child()),
            };
            Self(Losses::default()).event(HOST, TraceEvent::Core(Event::Process(spawned)))
        }

        fn event(mut self, on: Member, event: TraceEvent) -> Self {
            let record = Record {
                index: 0,
                time: 0,
                node: Some(on.node),
                event,
            };
            self.0.observe(&record, &mut Findings::new());
            self
        }

        fn note(self, note: Note) -> Self {
            self.event(HOST, TraceEvent::Run(RunEvent::Note { text: note.into() }))
        }

        fn send(self, id: u64) -> Self {
            self.note(Note::Sends(MessageId(id), SENDER, child()))
        }

        fn accept(self, id: u64) -> Self {
            self.send(id).note(Note::Accepted(MessageId(id)))
        }

        fn lose_state(self) -> Self {
            self.note(Note::Lost(INSTANCE, "loss".to_owned()))
        }

        fn crash(self, of: Member) -> Self {
            let crashed = NodeEvent::Crashed {
                incarnation: of.incarnation,
                wiped: false,
            };
            self.event(of, TraceEvent::Node(crashed))
        }

        fn exit(self, reason: ExitReason) -> Self {
            let exited = ProcessEvent::Exited {
                process: INSTANCE,
                reason,
            };
            self.event(HOST, TraceEvent::Core(Event::Process(exited)))
        }

        fn report(mut self, by: Member, subject: &str, states: usize, messages: usize) -> Self {
            let lost = FailureEvidence::Lost {
                by,
                subject: subject.into(),
                states,
                messages,
            };
            self.0.audit(0, &Evidence::Failure(lost));
            self
        }

        fn passes(mut self) -> bool {
            let mut findings = Findings::new();
            self.0.finish(&mut findings);
            findings.violations().is_empty()
        }
    }

    #[test]
    fn accepted_message_must_be_handled() {
        let handles = |id| Note::Handles(MessageId(id));
        assert!(Run::start().send(1).passes());
        assert!(!Run::start().accept(1).passes());
        assert!(Run::start().accept(1).note(handles(1)).passes());
        assert!(!Run::start().accept(1).note(handles(2)).passes());
        // The handler may run before the send returns.
        let handled = Run::start().send(1).note(handles(1));
        assert!(handled.note(Note::Accepted(MessageId(1))).passes());
    }

    #[test]
    fn report_of_messages_needs_their_receiver_and_their_number() {
        let path = path_of(&child());
        for (subject, states, messages, expected) in [
            ("wallets/a", 0, 2, true),
            (&*path, 0, 2, true),
            ("wallets/b", 0, 2, false),
            ("wallets/a", 0, 1, false),
            ("wallets/a", 2, 0, false),
        ] {
            let run = Run::start().accept(1).accept(2);
            let passes = run.report(HOST, subject, states, messages).passes();
            assert_eq!(passes, expected, "{subject}, {states}, {messages}");
        }
    }

    #[test]
    fn report_of_a_state_needs_its_actor_and_its_incarnation() {
        for (by, subject, expected) in [
            (HOST, "wallets/a", true),
            (HOST, "wallets/b", false),
            (member(1, 2), "wallets/a", false),
            (SENDER, "wallets/a", false),
        ] {
            let run = Run::start().report(by, subject, 1, 0).lose_state();
            assert_eq!(run.passes(), expected, "{subject} by {by}");
        }
    }

    #[test]
    fn crash_accounts_only_for_the_work_of_its_incarnation() {
        for (of, has_message, has_state) in [
            (HOST, true, true),
            (SENDER, true, false),
            (member(1, 2), false, false),
            (member(2, 2), false, false),
            (member(3, 1), false, false),
        ] {
            let message = Run::start().accept(1).crash(of);
            assert_eq!(message.passes(), has_message, "{of}");
            let state = Run::start().crash(of).lose_state();
            assert_eq!(state.passes(), has_state, "{of}");
        }
        assert!(!Run::start().crash(HOST).accept(1).passes());
    }

    #[test]
    fn failed_instance_may_lose_its_change_but_no_message() {
        let failed = |run: Run| run.exit(ExitReason::Panic("panic".into()));
        assert!(failed(Run::start()).lose_state().passes());
        assert!(!failed(Run::start().accept(1)).passes());
        assert!(!Run::start().exit(ExitReason::Killed).lose_state().passes());
    }
}

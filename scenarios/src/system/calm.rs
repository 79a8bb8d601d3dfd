//! Calm plans: an operator stops, restarts and removes nodes, every program is well-behaved, and
//! there is no accident. They permit no loss, and accept no excuse.
//!
//! Where the manual permits a loss, the plan must avoid the situation. The checker has no
//! exception for it. So the operator waits until every node is ready before each step, and etcd,
//! whose quorum the nodes cannot keep, has no calm plans.

use std::time::Duration;

use steadfast::collections::SortedSet;
use steadfast::event::{Event, FailureEvent, ProcessEvent};
use steadfast::failure::Severity;
use steadfast::membership::Member;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::runtime::NodeId;
use steadfast::runtime::audit::{Evidence, FailureEvidence};
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::fault::{Episode, ExtendedFault, Start, Target, Trigger};
use steadfast_sim::trace::{Record, TraceEvent};
use steadfast_sim::{Operation, Plan};

use super::caller::ERROR_EXPLAINED;
use super::ledger::member_of;
use super::misbehaviour::CHILDREN;
use super::notes::{Note, Topic};
use super::settings::{Deployment, Settings};
use crate::common::{Rng, invariants};

invariants! {
    LOSES_NOTHING = "a_planned_stop_loses_nothing": "a run without accidents loses no work";
    NO_ERROR = "a_planned_stop_reports_no_error": "a run without accidents reports no error";
}

/// The action that makes a plan calm. It is part of the plan, so that stored plans keep their kind.
const MARK: &str = "calm";

/// The beginning of the note at which a stop begins.
const STEP: &str = "the operator takes step";

pub(super) fn is_calm(plan: &Plan) -> bool {
    let mut actions = plan.operations.iter().map(|operation| &operation.action);
    actions.any(|action| action == MARK)
}

pub(super) fn mark() -> Operation {
    Operation {
        at: Duration::ZERO,
        node: NodeId(1),
        action: MARK.into(),
        value: 0,
    }
}

/// Returns the operator's stops: a deployment, and stops of single nodes and of the whole cluster.
pub(super) fn stops(plan: &Plan, rng: &mut Rng) -> Vec<Episode> {
    let nodes = Vec::from_iter(plan.topology.ids());
    let mut targets = Vec::new();
    if Settings::generate(plan).deployment != Deployment::None {
        targets.extend(nodes.iter().copied().map(Target::Node));
    }
    for _ in 0..rng.between(0, 3) {
        let node = Target::Node(rng.one_of(&nodes));
        let position = rng.between(0, targets.len() as u64) as usize;
        targets.insert(position, if rng.chance(0.5) { node } else { Target::All });
    }
    let stops = targets.into_iter().enumerate().map(|(step, target)| {
        let downtime = Duration::from_millis(rng.one_of(&[10, 300, 1_000, 15_000]));
        let longest = Duration::from_secs(if target == Target::All { 15 } else { 1 });
        Episode {
            fault: ExtendedFault::Stop.into(),
            target,
            start: Start::On {
                event: Trigger::Note(format!("{STEP} {step}.").into()),
                count: 1,
            },
            duration: Some(downtime.min(longest)),
        }
    });
    stops.collect()
}

/// Returns the notes at which those stops begin, in order.
pub(super) fn steps(plan: &Plan) -> impl Iterator<Item = &str> {
    plan.episodes
        .iter()
        .filter_map(|episode| match &episode.start {
            Start::On {
                event: Trigger::Note(note),
                ..
            } if note.starts_with(STEP) => Some(&**note),
            Start::On { .. } | Start::At(_) => None,
        })
}

/// Reports every loss, error incident and complaint of a calm run. Only a call may fail, and only
/// if its node, or the store's quorum, was planned to be down while it ran.
#[derive(Default)]
pub(super) struct Calm {
    /// `None` unless the plan is calm.
    voters: Option<SortedSet<NodeId>>,
    /// The nodes that are ready and have not begun to stop.
    ready: SortedSet<NodeId>,
    stopping: SortedSet<Member>,
    /// The calls that have begun since the quorum was last missing.
    with_quorum: SortedSet<u64>,
    children: SortedSet<ProcessId>,
    loss: Option<String>,
}

impl Calm {
    fn has_quorum(&self) -> bool {
        let voters = self.voters.iter().flatten();
        let ready = voters.clone().filter(|voter| self.ready.contains(*voter));
        ready.count() * 2 > voters.count()
    }

    fn note(&mut self, note: Option<Note>, findings: &mut Findings) {
        match note {
            Some(Note::Calm { voters }) => self.voters = Some(SortedSet::from_iter(voters)),
            Some(Note::Recovered(node)) => self.ready.extend([node]),
            Some(Note::Stops(member)) => {
                self.ready.remove(&member.node);
                self.stopping.insert(member);
            }
            Some(Note::Removed(node)) => self.voters.iter_mut().for_each(|voters| {
                voters.remove(&node);
            }),
            Some(Note::Begins(Topic::Call(number, ..))) => self.with_quorum.extend([number]),
            Some(Note::Complaint {
                invariant,
                topic,
                detail,
                ..
            }) if self.voters.is_some() => {
                let is_planned = matches!(topic, Topic::Call(number, _, process)
                    if invariant == ERROR_EXPLAINED
                        && (self.stopping.contains(&member_of(process))
                            || !self.with_quorum.contains(&number)));
                if !is_planned {
                    let detail = format!("{topic}: {detail}; the plan has no accident");
                    findings.violated_by(&invariant, detail, topic.subject());
                }
            }
            Some(Note::Lost(_, loss)) => self.loss = Some(loss),
            Some(_) | None => {}
        }
        if !self.has_quorum() {
            self.with_quorum.clear();
        }
    }
}

impl Checker for Calm {
    fn name(&self) -> &'static str {
        "whole_system"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Run(_) = record.event {
            self.note(Note::of(record), findings);
        }
        if self.voters.is_none() {
            return;
        }
        if let Some(loss) = self.loss.take() {
            findings.violated(LOSES_NOTHING, loss);
        }
        if let TraceEvent::Core(Event::Failure(FailureEvent::Incident { what, severity, .. })) =
            &record.event
            && *severity != Severity::Warning
        {
            findings.violated(NO_ERROR, what.to_string());
        }
        // The failure of a child is only a warning.
        let TraceEvent::Core(Event::Process(event)) = &record.event else {
            return;
        };
        if let ProcessEvent::Spawned { process, path, .. } = event
            && path.starts_with(CHILDREN)
        {
            self.children.insert(*process);
        } else if let ProcessEvent::Exited { process, reason } = event
            && self.children.remove(process)
            && matches!(reason, ExitReason::Error(_) | ExitReason::Panic(_))
        {
            let detail = format!("the cluster child {process} has failed: {reason}");
            findings.violated_by(NO_ERROR, detail, [Subject::Process(*process)]);
        }
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        if let Evidence::Failure(FailureEvidence::Lost {
            by,
            subject,
            states,
            messages,
        }) = evidence
        {
            let loss = match states + messages {
                0 => format!("{subject} has failed or was killed on {by}"),
                _ => format!("{by} has lost {states} states and {messages} messages of {subject}"),
            };
            self.loss.get_or_insert(loss);
        }
    }
}

#[cfg(test)]
mod tests {
    use steadfast::runtime::Incarnation;
    use steadfast_sim::trace::RunEvent;

    use super::*;
    use crate::system::notes::Excuse;

    const CALLER: ProcessId = ProcessId {
        node: NodeId(1),
        incarnation: Incarnation(1),
        local: 1,
    };

    fn note(note: Note) -> TraceEvent {
        TraceEvent::Run(RunEvent::Note { text: note.into() })
    }

    fn stops(node: u32, incarnation: u32) -> TraceEvent {
        note(Note::Stops(Member {
            node: NodeId(node),
            incarnation: Incarnation(incarnation),
        }))
    }

    /// Returns whether the checker accepts these events.
    fn accepts(calm: &mut Calm, events: impl IntoIterator<Item = TraceEvent>) -> bool {
        let mut findings = Findings::new();
        for event in events {
            let record = Record {
                index: 0,
                time: 0,
                node: None,
                event,
            };
            calm.observe(&record, &mut findings);
        }
        findings.violations().is_empty()
    }

    /// Returns the checker of a calm plan whose three voters are ready.
    fn ready() -> Calm {
        let mut calm = Calm::default();
        let voters = [1, 2, 3].map(NodeId);
        let plan = Note::Calm {
            voters: voters.to_vec(),
        };
        assert!(accepts(&mut calm, [note(plan)]));
        assert!(accepts(&mut calm, voters.map(Note::Recovered).map(note)));
        calm
    }

    #[test]
    fn call_may_fail_only_without_its_node_or_a_quorum() {
        let topic = Topic::Call(1, "cluster.call".into(), CALLER);
        let begins = || note(Note::Begins(topic.clone()));
        let recovers = || note(Note::Recovered(NodeId(2)));
        let removed = || note(Note::Removed(NodeId(3)));
        for (events, expected) in [
            (vec![begins()], false),
            (vec![begins(), stops(2, 1)], false),
            (vec![begins(), stops(1, 1)], true),
            (vec![begins(), stops(1, 2)], false),
            (vec![begins(), stops(2, 1), stops(3, 1)], true),
            (vec![begins(), stops(2, 1), stops(3, 1), recovers()], true),
            (vec![stops(2, 1), stops(3, 1), begins(), recovers()], true),
            (vec![stops(2, 1), stops(3, 1), recovers(), begins()], false),
            (vec![removed(), begins(), stops(3, 1)], false),
            (vec![removed(), begins(), stops(2, 1)], true),
        ] {
            let case = format!("{events:?}");
            let failure = Excuse::Disturbance.complaint(ERROR_EXPLAINED, &topic, "detail");
            let events = events.into_iter().chain([note(failure)]);
            assert_eq!(accepts(&mut ready(), events), expected, "{case}");
        }
    }

    #[test]
    fn other_complaint_of_a_call_fails_without_its_node_and_a_quorum() {
        let topic = Topic::Call(1, "cluster.call".into(), CALLER);
        let complaint = note(Excuse::Disturbance.complaint("invariant", &topic, "detail"));
        let events = [stops(1, 1), stops(2, 1), complaint];
        assert!(accepts(&mut Calm::default(), events.clone()));
        assert!(!accepts(&mut ready(), events));
    }

    #[test]
    fn error_incident_fails_only_a_calm_plan() {
        let incident = |severity| {
            [TraceEvent::Core(Event::Failure(FailureEvent::Incident {
                severity,
                failure: None,
                what: "incident".into(),
            }))]
        };
        assert!(!accepts(&mut ready(), incident(Severity::Error)));
        assert!(accepts(&mut ready(), incident(Severity::Warning)));
        assert!(accepts(&mut Calm::default(), incident(Severity::Error)));
    }

    #[test]
    fn observed_or_reported_loss_fails_only_a_calm_plan() {
        let lost = || [note(Note::Lost(CALLER, "loss".to_owned()))];
        assert!(!accepts(&mut ready(), lost()));
        assert!(accepts(&mut Calm::default(), lost()));
        let report = Evidence::Failure(FailureEvidence::Lost {
            by: member_of(CALLER),
            subject: "wallets/a".into(),
            states: 0,
            messages: 1,
        });
        for (mut calm, expected) in [(ready(), false), (Calm::default(), true)] {
            calm.audit(0, &report);
            let end = TraceEvent::Run(RunEvent::Finished);
            assert_eq!(accepts(&mut calm, [end]), expected);
        }
    }
}

//! The check of a stop's result: a clean stop has lost nothing, and an unclean one has a cause.

use steadfast::collections::{SortedMap, SortedSet};
use steadfast::event::{Event, ProcessEvent};
use steadfast::membership::Member;
use steadfast::process::ProcessId;
use steadfast::runtime::audit::{Evidence, FailureEvidence};
use steadfast::{Label, SystemError};
use steadfast_sim::SimRuntime;
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::trace::{NodeEvent, Record, TraceEvent};

use super::ledger::{Ledger, member, member_of};
use super::notes::{Excuse, Note, Topic};
use crate::common::Mutex;

crate::common::invariants! {
    CLEAN_STOP_LOSSLESS = "a_clean_stop_loses_nothing":
        "a stop that reports success has lost nothing";
    UNCLEAN_STOP_HAS_CAUSE = "an_unclean_stop_has_a_cause":
        "a stop reports a loss only after a fault or a misbehaving program";
}

/// Notes that a node has received the termination signal.
pub(super) fn begin(runtime: &SimRuntime) {
    let member = member(runtime);
    let ledger = runtime.shared_state::<Mutex<Ledger>>();
    ledger.lock().stopping.insert(member);
    runtime.note(Note::Begins(Topic::Stop(member.node)));
    runtime.note(Note::Stops(member));
}

/// Notes the result of that stop.
pub(super) fn end(runtime: &SimRuntime, result: Result<(), SystemError>) {
    let member = member(runtime);
    let topic = Topic::Stop(member.node);
    runtime.note(match result {
        Ok(()) => Note::StoppedCleanly(member),
        Err(error) => Excuse::Misbehaviour.complaint(UNCLEAN_STOP_HAS_CAUSE, &topic, error),
    });
}

/// Compares the clean stops with the losses, which may become known before or after them.
#[derive(Default)]
pub(super) struct Stops {
    stopping: SortedSet<Member>,
    /// Those that were paused between the signal and its arrival.
    delayed: SortedSet<Member>,
    clean: SortedSet<Member>,
    /// The incarnations that count losses, each with the first that it has reported.
    reported: SortedMap<Member, Option<Label>>,
    /// The processes that have exited during the stop of their node.
    stopped: SortedSet<ProcessId>,
    /// The actors that have yet to complete their `stop` hook.
    unfinished: SortedSet<ProcessId>,
    losses: SortedMap<ProcessId, String>,
}

impl Stops {
    fn compare(&self, findings: &mut Findings) {
        for (process, loss) in &self.losses {
            if self.stopped.contains(process) && self.clean.contains(&member_of(*process)) {
                let detail = format!("the stop of {} is clean, but {loss}", process.node);
                let subjects = [Subject::Process(*process)];
                return findings.violated_by(CLEAN_STOP_LOSSLESS, detail, subjects);
            }
        }
    }
}

impl Checker for Stops {
    fn name(&self) -> &'static str {
        "whole_system"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Core(Event::Process(ProcessEvent::Exited { process, .. })) =
            &record.event
            && self.stopping.contains(&member_of(*process))
        {
            self.stopped.insert(*process);
            if self.unfinished.contains(process) {
                let loss = format!("{process} has not completed its `stop` hook");
                self.losses.insert(*process, loss);
            }
        }
        if let TraceEvent::Node(NodeEvent::Resumed) = record.event {
            let own = self
                .stopping
                .iter()
                .filter(|it| Some(it.node) == record.node);
            self.delayed.extend(own.copied());
        }
        match Note::of(record) {
            Some(Note::Stops(member)) => self.stopping.extend([member]),
            Some(Note::CountsLosses(member)) => {
                self.reported.insert(member, None);
                // After a pause, the timer of an expired lease can run before the signal's handler. No
                // program can attribute those kills to a stop that it has yet to see.
                if self.delayed.contains(&member) {
                    self.stopped.retain(|process| member_of(*process) != member);
                }
            }
            Some(Note::NeedsStopHook(process)) => self.unfinished.extend([process]),
            Some(Note::RanStopHook(process)) => {
                self.unfinished.remove(&process);
            }
            Some(Note::StoppedCleanly(member)) => {
                if let Some(Some(subject)) = self.reported.get(&member) {
                    let detail =
                        format!("the stop of {member} is clean, but has lost work of {subject}");
                    findings.violated_by(CLEAN_STOP_LOSSLESS, detail, [Subject::Node(member.node)]);
                }
                self.clean.insert(member);
                self.compare(findings);
            }
            Some(Note::Lost(process, loss)) => {
                self.losses.insert(process, loss);
                self.compare(findings);
            }
            Some(_) | None => {}
        }
    }

    fn audit(&mut self, _time: u64, evidence: &Evidence) {
        if let Evidence::Failure(FailureEvidence::Lost { by, subject, .. }) = evidence
            && let Some(first) = self.reported.get_mut(by)
        {
            first.get_or_insert_with(|| subject.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use steadfast::process::ExitReason;
    use steadfast::runtime::{Incarnation, NodeId};
    use steadfast_sim::trace::RunEvent;

    use super::*;

    const ACTOR: ProcessId = ProcessId {
        node: NodeId(1),
        incarnation: Incarnation(1),
        local: 1,
    };

    /// Returns whether a clean stop with these events is a violation.
    fn is_violation(events: &[&TraceEvent]) -> bool {
        let member = member_of(ACTOR);
        let before = [Note::NeedsStopHook(ACTOR), Note::Stops(member)].map(note);
        let events = before.into_iter().chain(events.iter().copied().cloned());
        let (mut stops, mut findings) = (Stops::default(), Findings::new());
        for event in events.chain([note(Note::StoppedCleanly(member))]) {
            let record = Record {
                index: 0,
                time: 0,
                node: Some(ACTOR.node),
                event,
            };
            stops.observe(&record, &mut findings);
        }
        !findings.violations().is_empty()
    }

    fn note(note: Note) -> TraceEvent {
        TraceEvent::Run(RunEvent::Note { text: note.into() })
    }

    #[test]
    fn kill_counts_unless_a_pause_has_delayed_the_signal_past_it() {
        let resumed = TraceEvent::Node(NodeEvent::Resumed);
        let arrives = note(Note::CountsLosses(member_of(ACTOR)));
        let killed = TraceEvent::Core(Event::Process(ProcessEvent::Exited {
            process: ACTOR,
            reason: ExitReason::Killed,
        }));
        assert!(!is_violation(&[&resumed, &killed, &arrives]));
        assert!(is_violation(&[&killed, &arrives]));
        assert!(is_violation(&[&resumed, &arrives, &killed]));
        assert!(is_violation(&[&arrives, &resumed, &killed]));
        assert!(is_violation(&[&resumed, &killed]));
    }
}

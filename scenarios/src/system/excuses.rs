//! A checker that accepts an error only if a fault could have caused it.
//!
//! The workload notes when a *subject*, such as a call, begins. If something then goes wrong, it
//! notes a complaint, which is excused if the system was disturbed at any time in between. An
//! incident needs an excuse in the same way.

use std::fmt::Display;
use std::time::Duration;

use steadfast::collections::{SortedMap, SortedSet};
use steadfast::event::{Event, FailureEvent, ProcessEvent};
use steadfast::failure::FailureId;
use steadfast::process::ProcessId;
use steadfast::runtime::NodeId;
use steadfast::runtime::audit::Evidence;
use steadfast_sim::SimRuntime;
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::fault::{ExtendedFault, Fault};
use steadfast_sim::trace::{FaultEvent, NodeEvent, Phase, Record, RunEvent, TraceEvent};

use super::suspects::Suspects;

/// The time after a fault within which the system must have recovered. It covers the expiry of a
/// session and the detection of a lost member.
pub(super) const RECOVERY: Duration = Duration::from_secs(10);

/// The note with which the operator marks a step that disturbs the system like a graceful stop.
pub(super) const OPERATOR_ACTS: &str = "the operator changes the cluster";

/// Words in the incidents that misbehaving programs cause, or in the paths of their owners.
const PROVOKED: [&str; 6] = [
    "flaky",
    "told to",
    "started, failed: killed",
    "rogue",
    "own-",
    "caller",
];

/// The note of a call whose timeouts are too short. It excuses the incidents of the next second.
pub(super) const HURRIES: &str = "the next call has a short timeout";

/// The note that the nodes are the store's voters, and so hand over before its quorum ends.
pub(super) const OWN_STORE: &str = "the nodes run their own store";

/// Stands for the loss of the quorum among the numbers of episodes.
const NO_QUORUM: u32 = u32::MAX;

const BEGINS: &str = "begins: ";
const SEPARATOR: &str = " | ";

/// What excuses a complaint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Excuse {
    Nothing,
    /// Any fault, including a graceful stop.
    Disturbance,
    /// Any fault except graceful stops, unless those leave etcd without a quorum.
    Accident,
    /// Any fault, or the start delay of the subject, which is a child that lost several nodes.
    Suspicion,
}

impl Excuse {
    const ALL: [Self; 4] = [
        Self::Nothing,
        Self::Disturbance,
        Self::Accident,
        Self::Suspicion,
    ];

    const fn prefix(self) -> &'static str {
        match self {
            Self::Nothing => "wrong: ",
            Self::Disturbance => "needs a fault: ",
            Self::Accident => "needs a fault other than a graceful stop: ",
            Self::Suspicion => "needs a fault or a start delay: ",
        }
    }

    /// Returns the note of a complaint about a subject that has begun.
    pub(super) fn complaint(self, invariant: &str, subject: &str, detail: impl Display) -> String {
        let prefix = self.prefix();
        format!("{prefix}{invariant}{SEPARATOR}{subject}{SEPARATOR}{detail}")
    }
}

/// Returns the note that a subject begins.
pub(super) fn beginning(subject: &str) -> String {
    format!("{BEGINS}{subject}")
}

/// Notes a violation that nothing excuses.
pub(super) fn violate(runtime: &SimRuntime, invariant: &str, subject: &str, detail: impl Display) {
    runtime.note(Excuse::Nothing.complaint(invariant, subject, detail));
}

/// The faults of one class.
#[derive(Default)]
struct Faults {
    active: SortedSet<u32>,
    /// The time by which the system must have recovered from those that have ended.
    recovered_at: u64,
}

impl Faults {
    fn disturb(&mut self, now: u64) {
        self.recovered_at = now + RECOVERY.as_nanos() as u64;
    }

    fn heal(&mut self, episode: u32, now: u64) {
        if self.active.remove(&episode) {
            self.disturb(now);
        }
    }

    fn occurred_since(&self, time: u64) -> bool {
        !self.active.is_empty() || time < self.recovered_at
    }
}

/// Reports the complaints that have no excuse. Only faults that took effect count.
#[derive(Default)]
pub(super) struct Excuses {
    /// The faults of the episodes that have fired, unless they excuse nothing.
    fired: SortedMap<u32, Excuse>,
    orderly: Faults,
    accidents: Faults,
    suspects: Suspects,
    began: SortedMap<String, u64>,
    /// The words by which a complaint can name a process, or the instances of a cluster child.
    subjects: SortedMap<String, Subject>,
    /// The owners of misbehaving programs, and the failures that they have received.
    owners: SortedSet<ProcessId>,
    provoked: SortedSet<FailureId>,
    is_up: SortedMap<NodeId, bool>,
    hurried_until: u64,
    is_stopping: bool,
    has_own_store: bool,
}

impl Excuses {
    fn observe_fault(&mut self, now: u64, event: &FaultEvent) {
        match event {
            FaultEvent::Fired { episode, fault, .. } => {
                let class = match fault.extended() {
                    Some(ExtendedFault::FaultPoints) => Excuse::Nothing,
                    Some(ExtendedFault::Stop) => Excuse::Disturbance,
                    Some(_) | None => Excuse::Accident,
                };
                self.fired.insert(*episode, class);
                // A pause counts as effective only when it ends.
                if *fault == Fault::Pause {
                    self.accidents.active.insert(*episode);
                }
            }
            FaultEvent::Effective { episode } => match self.fired.get(episode) {
                Some(Excuse::Disturbance) => drop(self.orderly.active.insert(*episode)),
                Some(Excuse::Accident) => drop(self.accidents.active.insert(*episode)),
                Some(Excuse::Nothing | Excuse::Suspicion) | None => {}
            },
            FaultEvent::Healed { episode, .. } => {
                self.fired.remove(episode);
                self.orderly.heal(*episode, now);
                self.accidents.heal(*episode, now);
            }
            _ => {}
        }
    }

    fn observe_node(&mut self, record: &Record, event: &NodeEvent) {
        let Some(node) = record.node else { return };
        let lacked_quorum = self.lacks_quorum();
        if let NodeEvent::Started { incarnation } = event {
            self.is_up.insert(node, true);
            // A fault can keep a node down that another has stopped, and so have no effect itself.
            if incarnation.0 > 1 {
                self.orderly.disturb(record.time);
            }
        } else if let NodeEvent::Stopping { .. } = event {
            self.is_up.insert(node, false);
        }
        // Stops that leave another store without a quorum are as bad as a crash.
        if self.lacks_quorum() && !self.has_own_store {
            self.accidents.active.insert(NO_QUORUM);
        } else if lacked_quorum {
            self.accidents.heal(NO_QUORUM, record.time);
        }
    }

    fn lacks_quorum(&self) -> bool {
        let up = self.is_up.values().filter(|is_up| **is_up).count();
        up * 2 <= self.is_up.len()
    }

    fn is_disturbed_since(&self, time: u64) -> bool {
        self.orderly.occurred_since(time) || self.accidents.occurred_since(time)
    }

    fn observe_library(&mut self, record: &Record, event: &Event, findings: &mut Findings) {
        let is_provoked = |text: &str| PROVOKED.iter().any(|words| text.contains(words));
        if let Event::Process(ProcessEvent::Spawned { process, path, .. }) = event {
            self.subjects
                .insert(process.to_string(), Subject::Process(*process));
            if let Some(child) = path.strip_prefix("system/cluster/children/") {
                self.subjects
                    .insert(child.to_owned(), Subject::Name(path.clone()));
            }
            if is_provoked(path) {
                self.owners.insert(*process);
            }
        } else if let Event::Failure(FailureEvent::Delivered {
            failure,
            process: Some(holder),
            ..
        }) = event
            && self.owners.contains(holder)
        {
            self.provoked.insert(*failure);
        } else if let Event::Failure(FailureEvent::Incident { failure, what, .. }) = event
            && !is_provoked(what)
            && !failure.is_some_and(|failure| self.provoked.contains(&failure))
            && !self.is_stopping
            && record.time >= self.hurried_until
            && !self.is_disturbed_since(record.time)
        {
            let detail = format!("{what}; no fault explains this");
            findings.violated("every_incident_has_an_excuse", detail);
        }
    }

    fn judge(&self, now: u64, excuse: Excuse, complaint: &str, findings: &mut Findings) {
        let mut parts = complaint.splitn(3, SEPARATOR);
        let [invariant, subject, detail] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let began = self.began.get(subject).copied().unwrap_or(u64::MAX);
        let (is_excused, remark) = match excuse {
            Excuse::Nothing => (false, ""),
            Excuse::Disturbance => (self.is_disturbed_since(began), "; no fault explains this"),
            Excuse::Accident => (
                self.accidents.occurred_since(began),
                "; no fault other than a graceful stop explains this",
            ),
            Excuse::Suspicion => (
                self.is_disturbed_since(began) || self.suspects.is_delayed(subject, now),
                "; neither a fault nor the start delay after lost nodes explains this",
            ),
        };
        if !is_excused {
            let words = complaint.split([' ', ',', ':']);
            let subjects = words.filter_map(|word| self.subjects.get(word).cloned());
            let subjects = SortedSet::from_iter(subjects);
            findings.violated_by(invariant, format!("{subject}: {detail}{remark}"), subjects);
        }
    }

    fn observe_note(&mut self, now: u64, note: &str, findings: &mut Findings) {
        if let Some(subject) = note.strip_prefix(BEGINS) {
            self.began.insert(subject.to_owned(), now);
        } else if note == OPERATOR_ACTS {
            self.orderly.disturb(now);
        } else if note == OWN_STORE {
            self.has_own_store = true;
        } else if note == HURRIES {
            self.hurried_until = now + Duration::from_secs(1).as_nanos() as u64;
        }
        for excuse in Excuse::ALL {
            if let Some(complaint) = note.strip_prefix(excuse.prefix()) {
                self.judge(now, excuse, complaint, findings);
            }
        }
    }
}

impl Checker for Excuses {
    fn name(&self) -> &'static str {
        "whole_system"
    }

    fn reads_traffic(&self) -> bool {
        false
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        match &record.event {
            TraceEvent::Fault(event) => self.observe_fault(record.time, event),
            TraceEvent::Node(event) => self.observe_node(record, event),
            TraceEvent::Run(RunEvent::Note { text }) => {
                self.observe_note(record.time, text, findings);
            }
            TraceEvent::Run(RunEvent::PhaseStarted { phase: Phase::Stop }) => {
                self.is_stopping = true;
            }
            TraceEvent::Core(event) => self.observe_library(record, event, findings),
            TraceEvent::Run(_) | TraceEvent::Task(_) | TraceEvent::Net(_) | TraceEvent::Disk(_) => {
            }
        }
    }

    fn audit(&mut self, time: u64, evidence: &Evidence) {
        self.suspects.audit(time, evidence);
    }
}

#[cfg(test)]
mod tests {
    use steadfast_sim::fault::{Episode, Target};
    use steadfast_sim::isolation::{Ending, on_fresh_thread};
    use steadfast_sim::trace::Capture;
    use steadfast_sim::{Outcome, ScenarioBuilder, run_plan};

    use super::*;

    /// Returns whether a complaint is excused that is made at `time`, after a fault from 1 to 2 s.
    fn is_excused(excuse: Excuse, fault: Fault, time: Duration) -> bool {
        let scenario = ScenarioBuilder::new("excuses", "one complaint")
            .plan(move |plan| {
                let during = Duration::from_secs(1)..Duration::from_secs(2);
                plan.episodes = vec![Episode::during(fault, Target::Node(NodeId(1)), during)];
                plan.topology.nodes = 3;
                plan.limits.safety = RECOVERY * 2;
            })
            .drive(move |world| async move {
                world.sleep_until(time).await;
                world.note(beginning("call"));
                world.note(excuse.complaint("invariant", "call", "detail"));
                Ok(())
            })
            .checker(Excuses::default)
            .build();
        let run = || run_plan(&*scenario, &scenario.plan(0), Capture::Nothing);
        let ending = on_fresh_thread(|| run().report.outcome).unwrap();
        ending == Ending::Returned(Outcome::Passed)
    }

    #[test]
    fn complaint_needs_a_fault_of_its_class_that_is_recent() {
        let crash = Fault::Crash { wipe_disk: false };
        let stop = ExtendedFault::Stop.into();
        let before = Duration::ZERO;
        let soon = RECOVERY;
        let late = RECOVERY + Duration::from_secs(3);
        for (excuse, fault, time, expected) in [
            (Excuse::Disturbance, crash, before, false),
            (Excuse::Disturbance, crash, soon, true),
            (Excuse::Disturbance, crash, late, false),
            (Excuse::Disturbance, stop, soon, true),
            (Excuse::Disturbance, Fault::DiskFull, soon, false),
            (Excuse::Accident, stop, soon, false),
            (Excuse::Accident, crash, soon, true),
            (Excuse::Nothing, crash, soon, false),
        ] {
            let case = format!("{excuse:?} with {fault:?} at {time:?}");
            assert_eq!(is_excused(excuse, fault, time), expected, "{case}");
        }
    }
}

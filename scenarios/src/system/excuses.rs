//! A checker that accepts an error only if a fault could have caused it.
//!
//! The workload notes when a [`Topic`], such as a call, begins. If something then goes wrong, it
//! notes a complaint with the [`Excuse`] that it needs. An incident needs a recent fault, or a
//! misbehaving program. For an error, that fault must not be a graceful stop.

use std::ops::RangeInclusive;
use std::time::Duration;

use steadfast::Label;
use steadfast::collections::SortedMap;
use steadfast::event::{Event, FailureEvent};
use steadfast::failure::Severity;
use steadfast::runtime::audit::Evidence;
use steadfast_sim::check::{Checker, Findings, Subject};
use steadfast_sim::trace::{Record, TraceEvent};

use super::disturbances::{Disturbances, before};
use super::misbehaviour::{Misbehaviour, NEXT_POLL_NANOS};
use super::notes::{Excuse, Note, Topic};
use super::suspects::Suspects;

crate::common::invariants! {
    INCIDENT_EXPLAINED = "every_incident_has_an_excuse": "every incident is explained by a fault";
}

/// The time for which a call with short timeouts excuses incidents.
const HURRY: Duration = Duration::from_secs(1);

/// The call that reads a node's readiness. Unlike the others, it does not wait for a recovery.
const PROBE: &str = "store.probe";

/// The time of the two checks after which a host publishes that it reaches the others again.
const READINESS_DELAY: Duration = Duration::from_secs(2);

/// Reports the complaints and incidents that have no excuse.
#[derive(Default)]
pub(super) struct Excuses {
    disturbances: Disturbances,
    misbehaviour: Misbehaviour,
    suspects: Suspects,
    began: SortedMap<Topic, u64>,
    hurried_until: u64,
    /// Incidents, each with the times at which a misbehaving program would explain it.
    unexplained: Vec<(RangeInclusive<u64>, Label)>,
}

impl Excuses {
    /// Returns the cause that a complaint lacks, if it is not excused.
    fn missing_cause(&self, now: u64, topic: &Topic, excuse: Excuse) -> Option<&'static str> {
        let began = self.began.get(topic).copied().unwrap_or(now);
        let is_probe = matches!(topic, Topic::Call(_, action, _) if action == PROBE);
        let began = before(
            began,
            if is_probe {
                READINESS_DELAY
            } else {
                Duration::ZERO
            },
        );
        let disturbances = &self.disturbances;
        let (is_excused, remark) = match excuse {
            Excuse::Nothing => (false, ""),
            Excuse::Node(node) => (
                disturbances.affect_node(node, began),
                "; no fault of its node explains this",
            ),
            Excuse::Store(node) => (
                disturbances.affect_node(node, began) || disturbances.affect_store(began),
                "; no fault of its node, the leader or the quorum explains this",
            ),
            Excuse::Disturbance => (
                disturbances.affect_any_node(began) || self.suspects.delay(topic, began),
                "; neither a fault nor the start delay after lost nodes explains this",
            ),
            Excuse::Accident => (
                disturbances.include_accident(began),
                "; no fault other than a graceful stop explains this",
            ),
            Excuse::Misbehaviour => (
                disturbances.include_accident(began)
                    || self.misbehaviour.involved_at >= Some(began),
                "; neither a fault nor a misbehaving program explains this",
            ),
            Excuse::Revocation => (disturbances.include_revocation(now), ""),
        };
        (!is_excused).then_some(remark)
    }

    fn observe_note(&mut self, now: u64, note: Note, findings: &mut Findings) {
        if let Note::Begins(topic) = note {
            // Otherwise, such a node would excuse every later error.
            if topic == Topic::LastRound
                && let Some(node) = self.disturbances.restarting_node(now)
            {
                let detail = format!("{node} does not serve its names after its restart");
                findings.violated_by(super::driver::NODE_RECOVERS, detail, [Subject::Node(node)]);
            }
            self.began.insert(topic, now);
        } else if let Note::Hurries = note {
            self.hurried_until = now + HURRY.as_nanos() as u64;
        } else if let Note::Misbehaves(program) = note {
            self.misbehaviour.declare(&program);
        } else if let Note::Complaint {
            invariant,
            topic,
            detail,
            excuse,
        } = note
            && let Some(remark) = self.missing_cause(now, &topic, excuse)
        {
            let detail = format!("{topic}: {detail}{remark}");
            findings.violated_by(&invariant, detail, topic.subject());
        }
    }

    /// Returns whether a disturbance explains an incident. A graceful stop explains only warnings.
    fn is_incident_excused(&self, now: u64, severity: Severity) -> bool {
        let is_disturbed = if severity == Severity::Warning {
            self.disturbances.are_recent(now)
        } else {
            self.disturbances.include_accident(now)
        };
        is_disturbed || now < self.hurried_until
    }

    /// Reports an incident that can no longer be explained at `time`.
    fn report_incidents_before(&self, time: u64, findings: &mut Findings) {
        let mut incidents = self.unexplained.iter();
        if let Some((_, what)) = incidents.find(|(times, _)| *times.end() < time) {
            findings.violated(
                INCIDENT_EXPLAINED,
                format!("{what}; no fault explains this"),
            );
        }
    }

    /// Forgets the incidents that a misbehaving program explains.
    fn explain_incidents(&mut self) {
        let involved_at = self.misbehaviour.involved_at;
        self.unexplained
            .retain(|(times, _)| involved_at.is_none_or(|at| !times.contains(&at)));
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
        let now = record.time;
        self.report_incidents_before(now, findings);
        let note = Note::of(record);
        self.disturbances.observe(record, note.as_ref());
        if let Some(note) = note {
            self.observe_note(now, note, findings);
        } else if let TraceEvent::Core(event) = &record.event {
            self.misbehaviour.observe(now, event);
            if let Event::Failure(FailureEvent::Incident { what, severity, .. }) = event
                && !self.is_incident_excused(now, *severity)
            {
                // A stop reports that it kills a program before the program exits.
                let is_stopping = self.disturbances.are_recent(now);
                let until = now + if is_stopping { NEXT_POLL_NANOS } else { 0 };
                self.unexplained.push((now..=until, what.clone()));
            }
            self.explain_incidents();
        }
    }

    fn finish(&mut self, findings: &mut Findings) {
        self.report_incidents_before(u64::MAX, findings);
    }

    fn audit(&mut self, time: u64, evidence: &Evidence) {
        self.suspects.audit(time, evidence);
        self.misbehaviour.audit(time, evidence);
        self.explain_incidents();
    }
}

#[cfg(test)]
mod tests {
    use steadfast::runtime::NodeId;
    use steadfast_sim::fault::{Episode, ExtendedFault, Fault, Target};
    use steadfast_sim::isolation::{Ending, on_fresh_thread};
    use steadfast_sim::trace::Capture;
    use steadfast_sim::{Outcome, ScenarioBuilder, run_plan};

    use super::*;

    const N1: NodeId = NodeId(1);
    const N2: NodeId = NodeId(2);

    /// Returns whether a complaint is excused that is made at `millis`, after a fault of n1 from 1 to
    /// 2 s.
    fn is_excused(excuse: Excuse, fault: Fault, millis: u64) -> bool {
        let scenario = ScenarioBuilder::new("excuses", "one complaint")
            .plan(move |plan| {
                let during = Duration::from_secs(1)..Duration::from_secs(2);
                plan.episodes = vec![Episode::during(fault, Target::Node(N1), during)];
                plan.limits.safety = Duration::from_secs(20);
            })
            .boot(async |node, _| {
                let id = steadfast::runtime::Identity::node(node.runtime());
                node.runtime().note(Note::Recovered(id));
                Ok(())
            })
            .drive(move |world| async move {
                world.note(Note::OwnStore);
                world.sleep_until(Duration::from_millis(millis)).await;
                let topic = Topic::Messages(1);
                world.note(Note::Begins(topic.clone()));
                world.note(excuse.complaint("invariant", &topic, "detail"));
                Ok(())
            })
            .checker(Excuses::default)
            .build();
        let run = || run_plan(&*scenario, &scenario.plan(0), Capture::Nothing);
        let ending = on_fresh_thread(|| run().report.outcome).unwrap();
        ending == Ending::Returned(Outcome::Passed)
    }

    #[test]
    fn complaint_needs_a_recent_fault_of_its_class_and_its_nodes() {
        let crash = Fault::Crash { wipe_disk: false };
        let stop = ExtendedFault::Stop.into();
        for (excuse, fault, millis, expected) in [
            (Excuse::Disturbance, crash, 0, false),
            (Excuse::Disturbance, crash, 2_900, true),
            (Excuse::Disturbance, crash, 3_100, false),
            (Excuse::Disturbance, stop, 2_900, true),
            (Excuse::Disturbance, Fault::DiskFull, 1_500, false),
            (Excuse::Node(N1), crash, 1_500, true),
            (Excuse::Node(N2), crash, 1_500, false),
            (Excuse::Store(N1), crash, 1_500, true),
            (Excuse::Store(N2), crash, 1_500, false),
            (Excuse::Accident, stop, 1_500, false),
            (Excuse::Accident, crash, 11_000, true),
            (Excuse::Accident, crash, 13_000, false),
            (Excuse::Misbehaviour, stop, 1_500, false),
            (Excuse::Revocation, crash, 1_500, false),
            (Excuse::Nothing, crash, 1_500, false),
        ] {
            let case = format!("{excuse:?} with {fault:?} at {millis} ms");
            assert_eq!(is_excused(excuse, fault, millis), expected, "{case}");
        }
    }
}

//! Tests of the plans, and of each rule against evidence that is almost sufficient.

mod causes;
mod drains;
mod losses;
mod states;
mod variations;

use std::sync::Arc;
use std::time::Duration;

use steadfast::__private::audit::{Concern, Evidence, FailureEvidence, LossEvidence};
use steadfast::event::{Event, FailureEvent, ProcessEvent, StoreEvent};
use steadfast::failure::Severity;
use steadfast::membership::Member;
use steadfast::process::{ExitReason, ProcessId};
use steadfast::registry::RegistryKey;
use steadfast::runtime::{Incarnation, NodeId};
use steadfast_sim::check::{Checker as _, Findings};
use steadfast_sim::fault::{Fault, Target};
use steadfast_sim::trace::{FaultEvent, NodeEvent, Record, TraceEvent};

use super::calm::Kind;
use super::drains::DRAIN_RULE;
use super::losses::{INSTANCE_RULE, STATE_RULE};
use super::misbehaviour::CHILDREN;
use super::notes::{Note, Program};
use super::oracle::{Oracle, Shares};
use super::settings::Engine;
use super::stops::RESULT_RULE;
use crate::common::{Mutex, assert_passes};

const fn member(node: u32, incarnation: u32) -> Member {
    Member {
        node: NodeId(node),
        incarnation: Incarnation(incarnation),
    }
}

const fn process(node: u32, local: u64) -> ProcessId {
    ProcessId {
        node: NodeId(node),
        incarnation: Incarnation(1),
        local,
    }
}

/// The instance of `wallets/a`.
const A: ProcessId = process(1, 1);
const HOST: Member = member(1, 1);

fn key(name: &str) -> RegistryKey {
    let (child_type, name) = name.split_once('/').unwrap();
    RegistryKey::new(child_type, name)
}

/// A run of three ready voters, which n2 leads.
struct Run(Oracle, Findings, Arc<Mutex<Shares>>);

impl Run {
    fn start() -> Self {
        let shares = Arc::<Mutex<Shares>>::default();
        let run = Self(Oracle::new(shares.clone()), Findings::new(), shares);
        let mut run = run.store(Engine::Raft, &[1, 2, 3]);
        for node in 1..=3 {
            let incarnation = Incarnation(1);
            run = run.event(node, TraceEvent::Node(NodeEvent::Started { incarnation }));
            run = run.note(Note::Recovered(NodeId(node)));
        }
        run.lead(2).spawn(A, "wallets/a")
    }

    fn event(mut self, node: u32, event: TraceEvent) -> Self {
        let record = Record {
            index: 0,
            time: 0,
            node: Some(NodeId(node)),
            event,
        };
        self.0.observe(&record, &mut self.1);
        self
    }

    fn core(self, node: u32, event: Event) -> Self {
        self.event(node, TraceEvent::Core(event))
    }

    fn note(mut self, note: Note) -> Self {
        let event = self.1.attach(note);
        self.event(1, event)
    }

    fn evidence(mut self, evidence: FailureEvidence) -> Self {
        self.0.audit(0, &Evidence::Failure(evidence));
        self
    }

    fn loss_evidence(mut self, evidence: LossEvidence) -> Self {
        self.0.audit(0, &Evidence::Loss(evidence));
        self
    }

    fn about(self, concern: Concern) -> Self {
        self.loss_evidence(LossEvidence::About(concern))
    }

    fn store(self, engine: Engine, voters: &[u32]) -> Self {
        let voters = voters.iter().copied().map(NodeId).collect();
        self.note(Note::Store { engine, voters })
    }

    /// Begins a planned stop of the first incarnation of a node.
    fn stop(self, node: u32) -> Self {
        self.note(Note::Stops(member(node, 1)))
    }

    fn warning(self, what: &str) -> Self {
        self.incident(Severity::Warning, what)
    }

    fn error(self, what: &str) -> Self {
        self.incident(Severity::Error, what)
    }

    fn lead(self, node: u32) -> Self {
        let store = "store".into();
        self.core(node, Event::Store(StoreEvent::Led { store, term: 1 }))
    }

    fn spawn(self, process: ProcessId, name: &str) -> Self {
        let spawned = ProcessEvent::Spawned {
            process,
            parent: None,
            path: format!("{CHILDREN}{name}").into(),
        };
        self.core(process.node.0, Event::Process(spawned))
    }

    fn exit(self, process: ProcessId, reason: ExitReason) -> Self {
        let exited = ProcessEvent::Exited { process, reason };
        self.core(process.node.0, Event::Process(exited))
    }

    fn misbehave(self, name: &str) -> Self {
        self.note(Note::Misbehaves(Program::Child(key(name))))
    }

    /// Pauses a node, in the episode of the same number.
    fn pause(self, node: u32) -> Self {
        let fired = FaultEvent::Fired {
            episode: node,
            fault: Fault::Pause,
            target: Target::Node(NodeId(node)),
        };
        self.event(node, TraceEvent::Fault(fired))
    }

    fn heal(self, episode: u32) -> Self {
        let after = Duration::ZERO;
        self.event(1, TraceEvent::Fault(FaultEvent::Healed { episode, after }))
    }

    fn settle(self) -> Self {
        self.note(Note::Settling).note(Note::Settled)
    }

    fn incident(self, severity: Severity, what: &str) -> Self {
        let incident = FailureEvent::Incident {
            severity,
            failure: None,
            what: what.into(),
        };
        self.core(1, Event::Failure(incident))
    }

    /// Records a report of the losses of `subject`.
    fn report_on(self, by: Member, subject: Concern, states: usize, messages: usize) -> Self {
        self.loss_evidence(LossEvidence::Lost {
            by,
            subject,
            states,
            messages,
        })
    }

    /// Returns the number of cases of a rule that could have failed, and of all its cases.
    fn share(mut self, rule: &'static str) -> (u64, u64) {
        self.0.finish(&mut self.1);
        self.2.lock().get(&rule).copied().unwrap_or_default()
    }

    /// Asserts that the first violation is of this invariant, or that there is none.
    #[track_caller]
    fn ends(mut self, expected: &str) {
        self.0.finish(&mut self.1);
        let first = self.1.violations().first();
        assert_eq!(
            first.map_or(OK, |violation| &violation.invariant),
            expected,
            "{first:?}"
        );
    }
}

const OK: &str = "no violation";

#[test]
fn plans_have_each_kind_and_keep_it_without_their_contents() {
    let scenario = super::scenario();
    let mut counts = [0; 3];
    for seed in 0..400 {
        let mut plan = scenario.plan(seed);
        let kind = Kind::of(&plan);
        counts[kind as usize] += 1;
        plan.operations.clear();
        plan.episodes.clear();
        plan.topology.nodes = 1;
        assert_eq!(Kind::of(&plan), kind);
    }
    let percents = counts.map(|count: u32| count / 4);
    let mut pairs = percents.into_iter().zip([40, 20, 40]);
    let are_close = pairs.all(|(percent, goal)| percent.abs_diff(goal) <= 6);
    assert!(are_close, "{percents:?}");
}

/// Also prints the share of each rule for the seeds in `STEADFAST_ALL_SEEDS`, such as `0..500`.
#[test]
#[expect(clippy::print_stdout, reason = "the table is the measurement")]
fn nearly_every_stop_and_state_can_fail_its_rule() {
    let shares = Arc::<Mutex<Shares>>::default();
    let scenario = super::counting(shares.clone());
    assert_passes(&*scenario, steadfast::__private::seeds_or(0..1));
    let shares = shares.lock();
    for (rule, (strict, all)) in shares.iter() {
        println!("{:>3}% of {all:>8}  {rule}", strict * 100 / all);
    }
    // Many drains find an empty node, or have no result.
    for (rule, percent) in [
        (RESULT_RULE, 90),
        (INSTANCE_RULE, 90),
        (STATE_RULE, 90),
        (DRAIN_RULE, 30),
        ("a call succeeds", 50),
        ("an instance that exits loses nothing", 50),
        ("a stop loses nothing of a healthy program", 50),
        ("the system settles within its bound", 50),
    ] {
        let (strict, all) = shares[&rule];
        assert!(strict * 100 >= all * percent, "{rule}: {strict} of {all}");
    }
}

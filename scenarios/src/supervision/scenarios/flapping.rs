//! One agent fails repeatedly; its own restart limit stops it without affecting its
//! siblings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use steadfast::Label;
use steadfast::event::{Event, SupervisionEvent};
use steadfast::process::{Node, ProcessId};
use steadfast::supervision::{ChildSpec, Restart, RestartLimit, Strategy, SupervisorSpec};
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{NodeEvent, Record, TraceEvent};
use steadfast_sim::{Plan, Scenario, TestError};

use crate::common::tree::{one_for_one, start_top};
use crate::common::{Accepts as _, PlanAction as _, Rng, fault_profiles, invariants, panics};
use crate::supervision::workload::{StopBehavior, WorkerAction, send_commands, worker_spec};

invariants! {
    KEEPS_RUNNING = "untouched": "a child that did not fail keeps running";
}

/// Number of agents under one supervisor.
const AGENTS: u64 = 8;

fn agent(index: u64) -> Label {
    format!("agent{index}").into()
}

/// The restart limit that stops a flapping agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Limits {
    /// A per-child limit of 3 restarts in 60 s.
    Own,
    /// A shared limit of 10 restarts in 60 s. Exceeding it terminates all agents.
    Shared,
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    build(
        "flapping_agent",
        "one agent fails repeatedly; its own restart limit stops it and its siblings keep running",
        Limits::Own,
    )
}

/// Builds the scenario or one of its specimens.
pub(crate) fn build(
    name: &'static str,
    description: &'static str,
    limits: Limits,
) -> Arc<dyn Scenario> {
    panics::builder(name, description)
        .plan(plan)
        .boot(move |node, _plan| boot(node, limits))
        .accepts(WorkerAction::is_known)
        .drive(|world| send_commands(world, agent))
        .checker(Bystanders::default)
        .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "flapping");
    plan.topology.nodes = 1;
    let flapper = rng.between(0, AGENTS - 1);
    let count = rng.between(5, 30);
    let actions = [WorkerAction::Panic, WorkerAction::Fail];
    plan.operations = rng.operations(count, Duration::from_secs(8), 1, &actions, 1);
    for operation in &mut plan.operations {
        operation.value = flapper;
    }
    plan.episodes = fault_profiles::clocks(plan);
}

async fn boot(node: Node, limits: Limits) -> Result<(), TestError> {
    let minute = Duration::from_secs(60);
    let mut agents = SupervisorSpec::new(Strategy::OneForOne).intensity(
        match limits {
            Limits::Own => 1_000,
            Limits::Shared => 10,
        },
        minute,
    );
    for index in 0..AGENTS {
        let child = worker_spec(agent(index), StopBehavior::IMMEDIATE).restart(Restart::Permanent);
        agents = agents.child(match limits {
            Limits::Own => child.limit(RestartLimit {
                intensity: 3,
                period: minute,
            }),
            Limits::Shared => child,
        });
    }
    let top = one_for_one(100).child(ChildSpec::supervisor("agents", agents));
    start_top(&node, top).await
}

/// Checks that a child that never failed is not stopped because a sibling failed.
#[derive(Default)]
struct Bystanders {
    failed: BTreeMap<ProcessId, BTreeSet<Label>>,
    stopping: bool,
}

impl Checker for Bystanders {
    fn name(&self) -> &'static str {
        "bystanders"
    }

    fn observe(&mut self, record: &Record, findings: &mut Findings) {
        if let TraceEvent::Node(NodeEvent::Stopping { .. } | NodeEvent::Crashed { .. }) =
            &record.event
        {
            self.stopping = true;
        }
        let TraceEvent::Core(Event::Supervision(event)) = &record.event else {
            return;
        };
        if let SupervisionEvent::ChildExited {
            supervisor,
            child,
            expected: false,
            ..
        } = event
        {
            let failed = self.failed.entry(*supervisor).or_default();
            failed.insert(child.clone());
        } else if let SupervisionEvent::ChildStopping {
            supervisor, child, ..
        } = event
            && !self.stopping
            && let Some(failed) = self.failed.get(supervisor)
            && !failed.contains(child)
        {
            let detail = format!("{child} was stopped although it never failed");
            findings.violated(KEEPS_RUNNING, detail);
        }
    }
}

//! The workload on Steadfast's simulated network, with the trace digest enabled.

use std::sync::Arc;

use steadfast::process::{Context, Node, ProcessSpec, SpawnError};
use steadfast::runtime::{Clock as _, Identity as _, Network as _, NodeId, Port, Spawner as _};
use steadfast_sim::check::standard;
use steadfast_sim::trace::Capture;
use steadfast_sim::{Outcome, Scenario, ScenarioBuilder, SimRuntime, Simulated as _, run_plan};

use crate::load::{self, SendTiming};

/// The unit of concurrency that runs the workload on a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Concurrency {
    /// Runtime tasks owned by one process, comparable to madsim and turmoil.
    Tasks,
    /// A process for each task.
    Processes,
}

/// The load as a scenario.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Mesh {
    pub(crate) concurrency: Concurrency,
    pub(crate) timing: SendTiming,
    /// Whether the standard checkers are enabled.
    pub(crate) checked: bool,
}

impl Mesh {
    /// Runs a seed on this thread, which must be fresh. Returns the number of delivered
    /// messages.
    pub(crate) fn run(&self, seed: u64) -> u64 {
        let scenario = self.scenario();
        let run = run_plan(&*scenario, &scenario.plan(seed), Capture::Nothing);
        assert_eq!(run.report.outcome, Outcome::Passed, "{:?}", run.report);
        run.report.messages
    }

    fn scenario(self) -> Arc<dyn Scenario> {
        ScenarioBuilder::new("mesh", "Five nodes send to each other.")
            .plan(|plan| {
                plan.topology.nodes = load::NODES;
                plan.topology.delay_min = load::DELAY_MIN;
                plan.topology.delay_max = load::DELAY_MAX;
                plan.limits.safety = load::LIMIT;
            })
            .boot(move |node, _| async move {
                match self.concurrency {
                    Concurrency::Tasks => {
                        let mesh = move |context| run_tasks(context, self.timing);
                        node.start(ProcessSpec::new("mesh"), mesh)?;
                    }
                    Concurrency::Processes => start(&node, self.timing)?,
                }
                Ok(())
            })
            .checkers(move || if self.checked { standard() } else { Vec::new() })
            .build()
    }
}

/// Starts the processes of a node.
fn start(node: &Node, timing: SendTiming) -> Result<(), SpawnError> {
    let receiver = |context: Context| receive(context.simulator().clone());
    node.start(ProcessSpec::new("receiver"), receiver)?;
    for peer in load::peers(node.runtime().node().0) {
        let sender =
            move |context: Context| send(context.simulator().clone(), NodeId(peer), timing);
        node.start(ProcessSpec::new("sender"), sender)?;
    }
    Ok(())
}

/// Spawns the tasks of a node and waits for them to finish.
async fn run_tasks(context: Context, timing: SendTiming) {
    let runtime = context.simulator();
    let mut tasks = vec![runtime.spawn("receiver".into(), receive(runtime.clone()))];
    for peer in load::peers(runtime.node().0) {
        let sender = send(runtime.clone(), NodeId(peer), timing);
        tasks.push(runtime.spawn("sender".into(), sender));
    }
    for task in tasks {
        task.ended().await;
    }
}

async fn send(runtime: SimRuntime, to: NodeId, timing: SendTiming) {
    let from = runtime.node();
    let start = runtime.now();
    for ordinal in load::ordinals() {
        let due = start + timing.due(from.0, to.0, ordinal);
        runtime.sleep_until(due).await;
        runtime
            .send(to, Port(load::PORT), load::payload(ordinal).to_vec())
            .expect("the peer is up");
    }
}

async fn receive(runtime: SimRuntime) {
    let mut inbox = runtime
        .bind(Port(load::PORT), 1_024)
        .expect("the port is free");
    for _ in 0..load::MESSAGES_PER_NODE {
        let message = inbox.receive().await.expect("the inbox is open");
        assert_eq!(message.payload.len(), load::PAYLOAD_LEN);
    }
}

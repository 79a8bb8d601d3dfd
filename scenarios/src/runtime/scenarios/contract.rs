//! The runtime contract, one case per seed, with and without the faults that it permits.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::runtime::contract::{Harness, NODES, cases};
use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};
use steadfast_sim::{Scenario, SimRuntime, Simulated as _, World};

use crate::common::{on_event, panics};

/// Maximum number of times that a case may crash one node.
const CRASHES_MAX: u32 = 8;

/// Downtime of a crashed node.
const DOWN: Duration = Duration::from_millis(20);

struct SimHarness(World);

fn note(node: NodeId) -> String {
    format!("crash {node}")
}

/// Returns the crash episodes that a case can trigger.
fn crashes() -> impl Iterator<Item = Episode> {
    let every = NODES
        .into_iter()
        .flat_map(|node| (1..=CRASHES_MAX).map(move |count| (node, count)));
    every.map(|(node, count)| {
        let event = Trigger::Note(note(node).into());
        let crash = Fault::Crash { wipe_disk: false };
        on_event(event, count, crash, Target::Node(node), DOWN)
    })
}

/// Returns episodes for all faults that the contract permits.
fn permitted_faults() -> impl Iterator<Item = Episode> {
    let faults = [
        Fault::Drop { probability: 0.2 },
        Fault::Duplicate { probability: 0.2 },
        Fault::Reorder {
            probability: 0.2,
            window: DOWN,
        },
        Fault::TornTail,
    ];
    faults.into_iter().map(|fault| Episode {
        fault,
        target: Target::All,
        start: Start::At(Duration::ZERO),
        duration: None,
    })
}

impl Harness for SimHarness {
    type Runtime = SimRuntime;

    async fn runtime(&self, node: NodeId) -> SimRuntime {
        loop {
            if let Some(node) = self.0.node(node) {
                return node.simulator().clone();
            }
            self.0.sleep(Duration::from_millis(1)).await;
        }
    }

    async fn crash_and_restart(&self, node: NodeId) -> SimRuntime {
        let before = self.0.incarnation(node);
        self.0.note(note(node));
        while self.0.incarnation(node) == before {
            self.0.sleep(Duration::from_millis(1)).await;
        }
        self.runtime(node).await
    }

    fn pass(&self, duration: Duration) -> impl Future<Output = ()> + Send {
        self.0.sleep(duration)
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "runtime_contract",
        "conformance of tasks, clocks, messages, requests and files to the runtime contract",
    )
    .nodes_min(3)
    .plan(|plan| {
        plan.limits.safety = Duration::from_secs(120);
        plan.episodes = crashes().collect();
        if plan.seed % 2 == 1 {
            plan.episodes.extend(permitted_faults());
        }
    })
    .drive(|world| async move {
        let cases = cases::<SimHarness>();
        let case = &cases[(world.plan().seed / 2 % cases.len() as u64) as usize];
        let result = case.run(Arc::new(SimHarness(world.clone()))).await;
        // The case's tasks have been aborted and exit at their next poll.
        world.sleep(Duration::from_millis(1)).await;
        result.map_err(|broken| format!("{}: {} But: {broken}", case.id(), case.claim()).into())
    })
    .ends_with_drive(true)
    .drive_must_end(true)
    .build()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Number of schedules per case.
    const SCHEDULES: u64 = 10;

    #[test]
    fn contract_holds_with_a_lossy_network_and_torn_writes() {
        let count = cases::<SimHarness>().len() as u64;
        let schedules = steadfast::__private::few_or_all(1, SCHEDULES);
        crate::common::assert_passes(&*scenario(), 0..2 * count * schedules);
    }
}

//! Nodes with a replicated store and a coordinator, and a scenario builder for their
//! clients.

use std::time::Duration;

use steadfast::coordination::{Coordinator, CoordinatorOptions};
use steadfast::process::{Context, Node};
use steadfast::runtime::{Clock as _, EntropyStream, NodeId};
use steadfast::store::{Limits, RaftOptions, RaftStore};
use steadfast::supervision::{ChildSpec, Supervisor};
use steadfast_sim::fault::Episode;
use steadfast_sim::{Plan, ScenarioBuilder, SimRuntime, Simulated as _, TestError, World};

use super::fenced_resources::FencedResources;
use crate::common::fault_profiles::set_length_and_faults;
use crate::common::tree::one_for_one;
use crate::common::{Handles, await_safety_end, generate_latency, panics};

/// Number of voters, unless the plan has more nodes.
pub(crate) const NODES: u32 = 3;

/// Timeout of the final calls of a run.
pub(crate) const FINAL_TIMEOUT: Duration = Duration::from_secs(8);

/// Timeout of one store operation.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Starts a node with a store, a coordinator and the clients of that coordinator.
pub(crate) async fn start_node(
    node: Node,
    plan: &Plan,
    clients: impl FnOnce(&Coordinator) -> Vec<ChildSpec>,
) -> Result<(), TestError> {
    // A shrunk plan may have fewer nodes than there are voters.
    let voters = plan.topology.nodes.max(NODES);
    // Keep the history and the log short, so that snapshots are created and sent.
    let options = RaftOptions::new((1..=voters).map(NodeId))
        .limits(Limits::default().history_len_max(400))
        .snapshot_after(150, 50);
    let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let store = raft.store().within(TIMEOUT);
    let coordinator = Coordinator::new(&node, "coordination", store, CoordinatorOptions::default());
    let mut spec = one_for_one(100)
        .child(child)
        .child(coordinator.child_spec());
    for client in clients(&coordinator) {
        spec = spec.child(client);
    }
    Supervisor::start(&node, "top", spec).await?;
    Handles::publish(node.simulator(), raft);
    Handles::publish(node.simulator(), coordinator);
    Ok(())
}

/// Closes the workload, and retries `probe` until it succeeds on one node of the healed quorum.
pub(crate) async fn close_and_probe<F: Future<Output = bool> + Send>(
    world: World,
    probe: impl Fn(Coordinator) -> F + Send + Sync,
) -> Result<(), TestError> {
    world.shared_state::<FencedResources>().close();
    Handles::retry_on_quorum(&world, |_, coordinator| probe(coordinator)).await;
    Ok(())
}

/// Returns a builder for a scenario in which two clients on each of three nodes run `body`
/// under faults. The run ends when `probe` succeeds on one node of the healed quorum.
pub(crate) fn builder<B, W>(
    name: &'static str,
    description: &'static str,
    faults: fn(&Plan) -> Vec<Episode>,
    body: impl Fn(Context, &'static str, Coordinator) -> B + Copy + Send + Sync + 'static,
    probe: impl Fn(Coordinator) -> W + Copy + Send + Sync + 'static,
) -> ScenarioBuilder
where
    B: Future<Output = ()> + Send + 'static,
    W: Future<Output = bool> + Send + 'static,
{
    panics::builder(name, description)
        .plan(move |plan| {
            generate_latency(plan);
            set_length_and_faults(plan, faults);
        })
        .boot(move |node, plan| async move {
            let clients = |coordinator: &Coordinator| {
                let client = |name| {
                    let coordinator = coordinator.clone();
                    ChildSpec::worker(name, move |context| {
                        body(context, name, coordinator.clone())
                    })
                };
                vec![client("a"), client("b")]
            };
            start_node(node, &plan, clients).await
        })
        .drive(await_safety_end)
        .settle(move |world| close_and_probe(world, probe))
}

/// Waits for up to `millis_max` milliseconds before a client's next step, or forever once the
/// workload is closed.
pub(crate) async fn pause(runtime: &SimRuntime, rng: &mut EntropyStream, millis_max: u64) {
    if runtime.shared_state::<FencedResources>().is_closing() {
        std::future::pending::<()>().await;
    }
    runtime.sleep(millis(rng, millis_max)).await;
}

/// Time for which a client relies on its session after a renewal.
pub(crate) const TTL: Duration = Duration::from_millis(1_500);

/// Returns a random duration from 1 to `below` milliseconds.
pub(crate) fn millis(rng: &mut EntropyStream, below: u64) -> Duration {
    Duration::from_millis(1 + rng.below(below))
}

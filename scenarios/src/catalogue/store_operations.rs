//! Clients exercise the whole store API up to its limits, and every response is checked
//! against a reference model.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{Clock as _, NodeId};
use steadfast::store::{LocalOptions, LocalStore, RaftOptions, RaftStore, Store};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::fault::Fault;
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use crate::draw::Draw;
use crate::fault_profiles;
use crate::handles::Handles;
use crate::panics;
use crate::settle::{in_time, safety_ends};
use crate::store::{
    Bounded, RESTARTS, StoreAnswers, hear_everything, keeps_its_promises, use_everything, windows,
};
use crate::workers::Workers;

/// Number of replicas. Single-node runs use the in-memory store.
const NODES: u32 = 3;

/// Client request timeout.
const LIMIT: Duration = Duration::from_millis(800);

/// Delay before a failed node start is retried.
const AGAIN: Duration = Duration::from_millis(100);

/// Watch limit of the in-memory store: the clients' watches plus one on all keys.
const WATCHES: usize = 3;

/// Maximum clock drift. It is bounded because the model checks lease durations.
const DRIFT_PPM_MAX: i64 = 40_000;

/// Builds the scenario.
pub(super) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "store_operations",
        "clients exercise the whole store API up to its limits; responses are checked against a \
         model",
    )
    .plan(plan)
    .boot(|node, plan| async move { boot(&node, &plan).await })
    .drive(drive)
    .settle(|world| async move {
        let works = |_, (runtime, store)| keeps_its_promises(runtime, store);
        Handles::works_somewhere(&world, works).await;
        Ok(())
    })
    .checker(StoreAnswers::default)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut draw = Draw::new(plan.seed, "store");
    plan.topology.nodes = if draw.chance(0.2) { 1 } else { NODES };
    plan.episodes = match plan.topology.nodes {
        1 => fault_profiles::of_clocks(plan),
        _ => fault_profiles::of_replicas_and_disks(plan),
    };
    if plan.topology.nodes > 1 {
        plan.episodes.extend(windows(plan));
    }
    for episode in &mut plan.episodes {
        if let Fault::ClockDrift { rate_ppm } = &mut episode.fault {
            *rate_ppm = (*rate_ppm).clamp(-DRIFT_PPM_MAX, DRIFT_PPM_MAX);
        }
    }
    let restarts = draw.between(0, 4).saturating_sub(1);
    let until = plan.limits.safety;
    plan.operations = draw.operations(restarts, until, plan.topology.nodes, &["restart"], 2);
}

fn store(node: &Node<SimRuntime>, plan: &Plan) -> (ChildSpec<SimRuntime>, Store) {
    let bounded = Bounded::of(plan.seed);
    let mut draw = Draw::new(plan.seed, "options");
    bounded.tell(node.runtime(), WATCHES);
    let limits = bounded.0;
    if plan.topology.nodes == 1 {
        let options = LocalOptions::default().limits(limits).watches_max(WATCHES);
        return LocalStore::child_spec(node.runtime(), "store", options);
    }
    let mut options = RaftOptions::new((1..=plan.topology.nodes).map(NodeId))
        .limits(limits)
        .snapshot_after(draw.one_of(&[15, 60]), draw.one_of(&[1, 20]));
    options.in_flight_max = draw.one_of(&[3, 512, 512]);
    let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let store = raft.store();
    Handles::offer(node.runtime(), raft);
    (child, store)
}

async fn start(node: &Node<SimRuntime>, plan: &Plan) -> Result<(), TestError> {
    let (child, store) = store(node, plan);
    let store = store.within(LIMIT);
    let mut spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(100, Duration::from_secs(1))
        .child(child);
    let heard = store.clone();
    let hears = move |context| hear_everything(context, heard.clone());
    spec = spec.child(ChildSpec::worker("watcher", hears));
    for name in ["a", "b"] {
        let store = store.clone();
        let body = move |context| use_everything(context, name, store.clone());
        spec = spec.child(ChildSpec::worker(name, body));
    }
    let runtime = node.runtime();
    let top = Supervisor::start(node, "top", spec).await?;
    runtime
        .shared_state::<Workers>()
        .set_supervisor(top.id().node, top);
    Handles::offer(runtime, (runtime.clone(), store));
    Ok(())
}

async fn boot(node: &Node<SimRuntime>, plan: &Plan) -> Result<(), TestError> {
    // Retry if a disk fault makes the start fail.
    while let Err(error) = start(node, plan).await {
        node.runtime().note(error.to_string());
        node.runtime().sleep(AGAIN).await;
    }
    Ok(())
}

/// Occasionally restarts or kills the store process; its supervisor starts it again.
async fn drive(world: World) -> Result<(), TestError> {
    for operation in &world.plan().operations {
        world.sleep_until(operation.at).await;
        let node = operation.node;
        let Some(top) = world.shared_state::<Workers>().supervisor(node) else {
            continue;
        };
        world.note(RESTARTS);
        if operation.value == 0 {
            // Restart it as an operator would.
            drop(in_time(&world, LIMIT, top.restart_child("store")).await);
        } else if let Some(Ok(child)) = in_time(&world, LIMIT, top.which_child("store")).await
            && let (Some(process), Some(node)) = (child.process, world.node(node))
        {
            node.kill(process);
        }
    }
    safety_ends(world).await
}

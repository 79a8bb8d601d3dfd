//! Clients exercise the whole store API up to its limits, and every response is checked
//! against a reference model.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::NodeId;
use steadfast::store::{LocalOptions, LocalStore, RaftOptions, RaftStore, Store};
use steadfast::supervision::ChildSpec;
use steadfast_sim::fault::{Episode, Fault, Target, Trigger};
use steadfast_sim::{Plan, Scenario, Simulated as _, TestError, World};

use crate::common::tree::{one_for_one, start_top, top_supervisor};
use crate::common::{
    Accepts as _, Checks as _, Handles, Rng, await_safety_end, cues, fault_profiles, on_event,
    panics, retry_start,
};
use crate::store::reference::{Note, RESTARTS, StoreResponses};
use crate::store::workload::{
    CRASH, CUT, Recoverable, lease_lifecycle_works, run_api_client, small_limits, watch_all_keys,
};

/// Number of replicas. Single-node runs use the in-memory store.
const NODES: u32 = 3;

/// Client request timeout.
const TIMEOUT: Duration = Duration::from_millis(800);

/// Delay before a failed node start is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Watch limit of the in-memory store: the clients' watches plus one on all keys.
const WATCHES: usize = 3;

/// The only action.
const RESTART: &str = "restart";

/// The way to restart the store, which a plan stores as the value of that action.
enum Restart {
    /// Has no effect while the store runs.
    Child,
    /// Restarts it as an operator would.
    Group,
    Kill,
}

impl Restart {
    const fn of(value: u64) -> Self {
        match value {
            0 => Self::Child,
            2 => Self::Group,
            _ => Self::Kill,
        }
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "store_operations",
        "clients exercise the whole store API up to its limits; responses are checked against a \
         model",
    )
    .plan(plan)
    .checker(Recoverable::default)
    .boot(|node, plan| async move { retry_start(&node, RETRY_DELAY, || start(&node, &plan)).await })
    .accepts(cues::or(|action| action == RESTART))
    .drive(drive)
    .settle(|world| async move {
        let works = |_, (runtime, store)| lease_lifecycle_works(runtime, store);
        Handles::retry_on_quorum(&world, works).await;
        Ok(())
    })
    .checker(StoreResponses::default)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "store");
    plan.topology.nodes = if rng.chance(0.2) { 1 } else { NODES };
    plan.episodes = match plan.topology.nodes {
        1 => fault_profiles::clocks(plan),
        _ => fault_profiles::replicas_and_disks(plan),
    };
    if plan.topology.nodes > 1 {
        plan.episodes.extend(event_triggered_faults(plan));
    }
    // The model checks lease durations.
    fault_profiles::limit_drift(&mut plan.episodes);
    let restarts = rng.between(0, 4).saturating_sub(1);
    let until = plan.limits.safety;
    plan.operations = rng.operations(restarts, until, plan.topology.nodes, &[RESTART], 3);
    cues::add_cues(plan);
}

fn store(node: &Node, plan: &Plan) -> (ChildSpec, Store) {
    let limits = small_limits(plan.seed);
    let mut rng = Rng::new(plan.seed, "options");
    node.simulator().fact(Note::Limits(limits.clone()));
    if plan.topology.nodes == 1 {
        let options = LocalOptions::default().limits(limits).watches_max(WATCHES);
        return LocalStore::child_spec(node.runtime(), "store", options);
    }
    let mut options = RaftOptions::new((1..=plan.topology.nodes).map(NodeId))
        .limits(limits)
        .snapshot_after(rng.one_of(&[15, 60]), rng.one_of(&[1, 20]));
    options.in_flight_max = rng.one_of(&[3, 512, 512]);
    let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let store = raft.store();
    Handles::publish(node.simulator(), raft);
    (child, store)
}

async fn start(node: &Node, plan: &Plan) -> Result<(), TestError> {
    let (child, store) = store(node, plan);
    let store = store.within(TIMEOUT);
    let mut spec = one_for_one(100).child(child);
    let watched = store.clone();
    let watcher = move |context| watch_all_keys(context, watched.clone());
    spec = spec.child(ChildSpec::worker("watcher", watcher));
    for name in ["a", "b"] {
        let store = store.clone();
        let body = move |context| run_api_client(context, name, store.clone());
        spec = spec.child(ChildSpec::worker(name, body));
    }
    let runtime = node.simulator();
    start_top(node, spec).await?;
    Handles::publish(runtime, (runtime.clone(), store));
    Ok(())
}

/// Occasionally restarts or kills the store process; its supervisor starts it again.
async fn drive(world: World) -> Result<(), TestError> {
    for planned in cues::planned(world.plan()) {
        let operation = planned.due(&world).await;
        let node = operation.node;
        let Some(top) = top_supervisor(&world, node) else {
            continue;
        };
        world.note(RESTARTS);
        match Restart::of(operation.value) {
            Restart::Child => {
                if let Some(result) = world.within(TIMEOUT, top.restart_child("store")).await {
                    world.check_error("restart_child", &result);
                }
            }
            Restart::Group => {
                if let Some(result) = world.within(TIMEOUT, top.restart_group("store")).await {
                    world.check_error("restart_group", &result);
                }
            }
            Restart::Kill => {
                if let Some(Ok(child)) = world.within(TIMEOUT, top.which_child("store")).await
                    && let (Some(process), Some(node)) = (child.process, world.node(node))
                {
                    node.kill(process);
                }
            }
        }
    }
    await_safety_end(world).await
}

/// The trigger events, each with the highest occurrence count at which it may trigger a
/// fault.
const EVENTS: [(&str, u64); 10] = [
    ("disk.replace store/snapshot", 6),
    ("disk.sync store/snapshot", 6),
    ("disk.remove store/snapshot", 4),
    ("disk.replace store/log", 6),
    ("disk.sync store/log", 60),
    ("store.installed", 2),
    ("store.truncated", 2),
    ("store.voted", 6),
    ("store.led", 3),
    ("store.opened", 4),
];

/// Generates up to two event-triggered faults.
fn event_triggered_faults(plan: &Plan) -> Vec<Episode> {
    let mut rng = Rng::new(plan.seed, "windows");
    let count = rng.between(0, 2);
    let node = Target::Node(Target::EVENT_NODE);
    let faults = [
        (CRASH, node.clone()),
        (CRASH, node.clone()),
        (CUT, node),
        (Fault::Hold, Target::disk(Target::EVENT_NODE)),
    ];
    let episodes = (0..count).map(|_| {
        let (event, max) = rng.one_of(&EVENTS);
        let (fault, target) = faults[rng.between(0, 3) as usize].clone();
        let count = rng.between(1, max) as u32;
        let duration = Duration::from_millis(rng.between(20, 2_000));
        on_event(Trigger::event(event), count, fault, target, duration)
    });
    episodes.collect()
}

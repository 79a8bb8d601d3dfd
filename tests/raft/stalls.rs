//! Sessions, clients and leadership during a disk stall.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use steadfast::coordination::{Coordinator, CoordinatorOptions, Session, SessionOptions};
use steadfast::process::{Node, ProcessSpec};
use steadfast::runtime::{Clock as _, Identity as _, NodeId};
use steadfast::store::RaftOptions;
use steadfast_sim::fault::{Fault, Target};
use steadfast_sim::{Simulated as _, Test, TestError, World};

use crate::fixture::{
    Replica, Replicas, SECOND, bare_simulation, ensure, leader, lock, on_note, put, replica_of,
    store_of,
};

/// The note that triggers a stall of the leader's disk.
const STALL: &str = "stall";

/// Enough for several elections.
const ELECTIONS: Duration = SECOND;

type Coordinators = Mutex<BTreeMap<NodeId, Coordinator>>;

async fn boot(node: Node, nodes: u32) -> Result<(), TestError> {
    let options = RaftOptions::new((1..=nodes).map(NodeId));
    let replica = Replica::start(node.clone(), options).await?;
    let store = replica.raft.store();
    let options = CoordinatorOptions::default();
    let coordinator = Coordinator::start(&node, "coordination", store, options).await?;
    let runtime = node.simulator();
    runtime.shared_state::<Replicas>().add(replica);
    let coordinators = runtime.shared_state::<Coordinators>();
    lock(&coordinators).insert(runtime.node(), coordinator);
    Ok(())
}

/// Returns a test of `nodes` nodes. The leader's disk stalls for `stall` once `STALL` is
/// noted.
fn stalled(name: &'static str, nodes: u32, stall: Duration) -> Test {
    bare_simulation(name, 0..3)
        .nodes(nodes)
        .boot(move |node| boot(node, nodes))
        .faults(move |_| {
            let disk = Target::disk(Target::LEADER);
            vec![on_note(STALL, Fault::Hold, disk, stall)]
        })
        .plan(|plan| plan.limits.safety = SECOND * 40)
}

/// Starts a continuous writer on every node. An idle leader would not detect the stall.
fn writers(world: &World) -> Result<(), TestError> {
    for node in world.plan().topology.ids() {
        let replica = replica_of(world, node)?;
        let store = replica.raft.store().within(Duration::from_millis(500));
        let spec = ProcessSpec::new("writer");
        replica.node.start(spec, move |context| async move {
            for number in 0..250_u32 {
                // Some writes fail while there is no leader.
                drop(store.put("busy", number.to_string()).await);
                context.runtime().sleep(Duration::from_millis(100)).await;
            }
        })?;
    }
    Ok(())
}

/// Opens a session with this TTL on every node and keeps it alive throughout a stall.
async fn keep_sessions(world: World, ttl: Duration, stall: Duration) -> Result<(), TestError> {
    leader(&world).await?;
    let nodes: Vec<NodeId> = world.plan().topology.ids().collect();
    let mut sessions: Vec<(NodeId, Session)> = Vec::new();
    for node in nodes.iter().cycle().take(9) {
        let coordinators = world.shared_state::<Coordinators>();
        let coordinator = lock(&coordinators).get(node).cloned();
        let coordinator = coordinator.ok_or("the node has not booted")?;
        let session = coordinator.session(SessionOptions::ttl(ttl)).await?;
        sessions.push((*node, session));
    }
    writers(&world)?;
    world.sleep(Duration::from_millis(200)).await;
    world.note(STALL);
    world.sleep(stall + ttl * 3).await;
    for (node, session) in &sessions {
        assert_eq!(session.end(), None, "{node}");
    }
    Ok(())
}

#[test]
fn sessions_outlive_a_stalled_disk_of_the_leader() {
    for (name, nodes, ttl, stall) in [
        ("raft_stall", 3, SECOND * 5, SECOND * 10),
        ("raft_stall_short_sessions", 3, SECOND, SECOND * 2),
        // This stall is too short for an election.
        ("raft_short_stall", 3, SECOND, Duration::from_millis(150)),
        ("raft_stall_alone", 1, SECOND, SECOND * 2),
    ] {
        stalled(name, nodes, stall).run(move |world| keep_sessions(world, ttl, stall));
    }
}

/// Returns the leader reported by each node.
fn leaders(world: &World) -> Vec<Option<NodeId>> {
    let statuses = world.shared_state::<Replicas>().statuses().into_iter();
    statuses.map(|(_, status)| status.leader).collect()
}

async fn stay_available(world: World) -> Result<(), TestError> {
    let first = leader(&world).await?.node();
    writers(&world)?;
    world.sleep(Duration::from_millis(200)).await;
    world.note(STALL);
    let another = || {
        let led = leaders(&world);
        led.iter()
            .all(|leader| *leader == led[0] && leader.is_some_and(|leader| leader != first))
    };
    ensure!(
        world.until(ELECTIONS, another).await,
        "{first} is stalled, and the leaders are {:?}",
        leaders(&world)
    );
    for turn in 0..20 {
        for node in world.plan().topology.ids() {
            let store = store_of(&world, node)?.within(ELECTIONS);
            let key = format!("{node}");
            store.put(key.as_str(), turn.to_string()).await?;
            let found = store.get(key.as_str()).await?;
            let found = found.map(|entry| entry.value.to_string());
            assert_eq!(found, Some(turn.to_string()), "{node}");
        }
        let leaders = leaders(&world);
        ensure!(another(), "{first} is stalled, and leads: {leaders:?}");
    }
    world.sleep(SECOND * 10).await;
    put(&world, first, "after").await?;
    Ok(())
}

#[test]
fn stalled_leader_is_replaced_and_every_node_stays_available() {
    stalled("raft_stall_go_on", 3, SECOND * 10).run(stay_available);
}

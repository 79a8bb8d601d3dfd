//! Register workload on a store replicated over three nodes, accessed either through the
//! local replica or as an etcd cluster, under all faults except disk loss.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::store::etcd::{EtcdOptions, EtcdStore, Wire};
use steadfast::store::{RaftOptions, RaftStore, Store};
use steadfast::supervision::{ChildSpec, Supervisor, SupervisorSpec};
use steadfast_sim::check::linearizability::{Linearizable, Register};
use steadfast_sim::etcd::{Member, MemberWire};
use steadfast_sim::{Scenario, SimRuntime, Simulated as _, TestError, World};

use crate::common::tree::one_for_one;
use crate::common::{
    Handles, await_safety_end, fault_profiles, generate_latency, panics, retry_start,
};
use crate::store::workload::{
    ClientBehavior, Followers, HISTORY, MEMBER, RESPONSES, Recoverable, follow, register_client,
    with_short_history, with_single_changes,
};

/// Number of voters, unless the plan has more nodes.
const NODES: u32 = 3;

/// Client request timeout.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Delay before a failed node start is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Returns whether a write and a subsequent read succeed.
async fn accepts_writes(node: NodeId, store: Store) -> bool {
    store.put("settled", node.to_string()).await.is_ok() && store.get("settled").await.is_ok()
}

/// Adds a planted bug to the etcd transport.
pub(crate) trait WireWrapper: Sync {
    /// Wraps a transport whose members are the nodes numbered from 1.
    fn wrap(&self, runtime: SimRuntime, wire: MemberWire<SimRuntime>) -> Arc<dyn Wire>;
}

/// The way in which clients access the store.
#[derive(Clone, Copy)]
pub(crate) enum Access {
    /// Through the replica on the client's node.
    Embedded,
    /// Like `Embedded`, but each node is the only voter of its own cluster.
    Alone,
    /// Through any member of an etcd cluster formed by the replicas, optionally over a
    /// transport with a planted bug.
    Etcd(Option<&'static dyn WireWrapper>),
}

/// Returns the store handle for a node's clients and, in etcd mode, the child spec of its
/// member.
fn client_store(
    node: &Node,
    nodes: u32,
    raft: &RaftStore,
    access: Access,
) -> Result<(Store, Option<ChildSpec>), TestError> {
    let Access::Etcd(bug) = access else {
        return Ok((raft.store(), None));
    };
    let runtime = node.simulator();
    let member = Member::child_spec(runtime, "member", raft.store(), MEMBER);
    let members = (1..=nodes).map(NodeId);
    let wire = MemberWire::open(runtime, members, MEMBER, RESPONSES)?;
    let wire: Arc<dyn Wire> = match bug {
        Some(bug) => bug.wrap(runtime.clone(), wire),
        None => Arc::new(wire),
    };
    let store = EtcdStore::over(runtime.clone(), wire, EtcdOptions::default());
    Ok((store, Some(member)))
}

/// Starts a node's member of an etcd cluster, and returns a client of all members.
pub(crate) async fn start_etcd(node: &Node, nodes: u32) -> Result<Store, TestError> {
    let options = RaftOptions::new((1..=nodes).map(NodeId));
    let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let (store, member) = client_store(node, nodes, &raft, Access::Etcd(None))?;
    let spec = member
        .into_iter()
        .fold(one_for_one(100).child(child), SupervisorSpec::child);
    Supervisor::start(node, "etcd", spec).await?;
    Ok(store)
}

/// Starts a node's replica and its clients.
async fn start(
    node: &Node,
    nodes: u32,
    behavior: ClientBehavior,
    access: Access,
) -> Result<(), TestError> {
    let voters = match access {
        Access::Embedded | Access::Etcd(_) => (1..=nodes).map(NodeId).collect(),
        Access::Alone => vec![node.runtime().node()],
    };
    let options = with_short_history(RaftOptions::new(voters));
    let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let (store, member) = client_store(node, nodes, &raft, access)?;
    let store = store.within(TIMEOUT);
    let mut spec = one_for_one(100).child(child);
    if let Some(member) = member {
        let followed = store.clone();
        let follower = move |context| follow(context, followed.clone());
        spec = spec
            .child(member)
            .child(ChildSpec::worker("follower", follower));
    }
    // Further requests would shift the steps at which the capsules of faulty clients aim.
    if matches!(behavior, ClientBehavior::Correct) {
        spec = with_single_changes(spec, &store);
    }
    for name in ["a", "b"] {
        spec = spec.child(register_client(name, &store, behavior));
    }
    Supervisor::start(node, "top", spec).await?;
    Handles::publish(node.simulator(), raft);
    Handles::publish(node.simulator(), store);
    Ok(())
}

/// Builds the scenario in which clients use their local replica.
pub(crate) fn embedded() -> Arc<dyn Scenario> {
    build(
        "store_registers",
        "register workload on a Raft store under faults; the history is checked for \
         linearizability",
        ClientBehavior::Correct,
        Access::Embedded,
    )
}

/// Builds the scenario in which clients use the etcd engine.
pub(crate) fn etcd() -> Arc<dyn Scenario> {
    build(
        "etcd_registers",
        "etcd members crash and are partitioned; registers are linearizable and watches miss \
         no event",
        ClientBehavior::Correct,
        Access::Etcd(None),
    )
}

/// Builds the scenario or one of its specimens.
pub(crate) fn build(
    name: &'static str,
    description: &'static str,
    behavior: ClientBehavior,
    access: Access,
) -> Arc<dyn Scenario> {
    let scenario = panics::builder(name, description)
        .plan(|plan| {
            generate_latency(plan);
            plan.episodes = fault_profiles::replicas_and_disks(plan);
        })
        .checker(Recoverable::default)
        .boot(move |node, plan| async move {
            let nodes = plan.topology.nodes.max(NODES);
            retry_start(&node, RETRY_DELAY, || start(&node, nodes, behavior, access)).await
        })
        .drive(await_safety_end)
        .settle(settle)
        .checker(|| Linearizable::new(HISTORY, Register));
    match access {
        Access::Embedded | Access::Alone => scenario.build(),
        Access::Etcd(_) => scenario.checker(Followers::default).build(),
    }
}

async fn settle(world: World) -> Result<(), TestError> {
    Handles::retry_on_quorum(&world, accepts_writes).await;
    Ok(())
}

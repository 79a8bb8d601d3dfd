//! Clients of a store that is replicated over three nodes, asked on their own node or as
//! an etcd cluster, under everything that does not take a disk away.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{Clock as _, Identity as _, NodeId, Port};
use steadfast::store::etcd::{EtcdOptions, EtcdStore, Wire};
use steadfast::store::{Limits, RaftOptions, RaftStore, Store};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::check::linearizability::{Linearizable, Register};
use steadfast_sim::etcd::{Member, MemberWire};
use steadfast_sim::{Scenario, SimRuntime, TestError, World};

use crate::draw::network;
use crate::fault_profiles;
use crate::handles::Handles;
use crate::panics;
use crate::settle::safety_ends;
use crate::store::{
    BrokenWire, ClientBehavior, Followers, HISTORY, Registers, WireBug, client, follow,
};

/// How many nodes decide, unless a plan has more.
const NODES: u32 = 3;

/// How long a client waits for the store.
const LIMIT: Duration = Duration::from_secs(1);

/// After how long a node that could not start is started again.
const AGAIN: Duration = Duration::from_millis(100);

/// Whether a store takes something and still has it.
async fn keeps_what_is_put(node: NodeId, store: Store) -> bool {
    store.put("settled", node.to_string()).await.is_ok() && store.get("settled").await.is_ok()
}

/// Where members listen, and where their answers come in.
const MEMBER: Port = Port(2_379);
const ANSWERS: Port = Port(2_378);

/// How clients come by the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    /// Their own node's part of it is asked.
    Embedded,
    /// The same, but each node decides alone.
    Alone,
    /// Its parts are members of an etcd cluster, any of which is asked, perhaps by a wire
    /// with a bug.
    Etcd(Option<WireBug>),
}

/// What a node's clients ask, and its member, if it is one of a cluster.
fn asked(
    node: &Node<SimRuntime>,
    nodes: u32,
    raft: &RaftStore<SimRuntime>,
    way: Way,
) -> Result<(Store, Option<ChildSpec<SimRuntime>>), TestError> {
    let Way::Etcd(bug) = way else {
        return Ok((raft.store(), None));
    };
    let runtime = node.runtime();
    let member = Member::child_spec(runtime, "member", raft.store(), MEMBER);
    let members = (1..=nodes).map(NodeId);
    let wire = MemberWire::open(runtime, members, MEMBER, ANSWERS)?;
    let wire: Arc<dyn Wire> = match bug {
        Some(bug) => Arc::new(BrokenWire::new(runtime.clone(), wire, bug)),
        None => Arc::new(wire),
    };
    let store = EtcdStore::over(runtime.clone(), wire, EtcdOptions::default());
    Ok((store, Some(member)))
}

/// Starts a node's part of the store, and its clients.
async fn start(
    node: &Node<SimRuntime>,
    nodes: u32,
    behavior: ClientBehavior,
    way: Way,
) -> Result<(), TestError> {
    let voters = match way {
        Way::Embedded | Way::Etcd(_) => (1..=nodes).map(NodeId).collect(),
        Way::Alone => vec![node.runtime().node()],
    };
    // A short history and a short log: snapshots are made and sent.
    let options = RaftOptions::new(voters)
        .limits(Limits::default().history_len_max(150))
        .snapshot_after(60, 20);
    let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
    let (store, member) = asked(node, nodes, &raft, way)?;
    let store = store.within(LIMIT);
    let mut spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(100, Duration::from_secs(1))
        .child(child);
    if let Some(member) = member {
        let followed = store.clone();
        let follower = move |context| follow(context, followed.clone());
        spec = spec
            .child(member)
            .child(ChildSpec::worker("follower", follower));
    }
    for name in ["a", "b"] {
        let store = store.clone();
        spec = spec.child(ChildSpec::worker(name, move |context| {
            let registers = Registers::new(store.clone(), behavior);
            client(context, name.to_owned(), registers)
        }));
    }
    Supervisor::start(node, "top", spec).await?;
    Handles::offer(node.runtime(), raft);
    Handles::offer(node.runtime(), store);
    Ok(())
}

/// The scenario.
pub(crate) fn scenario(
    name: &'static str,
    story: &'static str,
    behavior: ClientBehavior,
    way: Way,
) -> Arc<dyn Scenario> {
    let scenario = panics::builder(name, story)
        .plan(|plan| {
            network(plan);
            plan.episodes = fault_profiles::of_replicas_and_disks(plan);
        })
        .takes_any_nodes()
        .boot(move |node, plan| boot(node, plan.topology.nodes.max(NODES), behavior, way))
        .drive(safety_ends)
        .settle(settle)
        .checker(|| Linearizable::new(HISTORY, Register));
    match way {
        Way::Embedded | Way::Alone => scenario.build(),
        Way::Etcd(_) => scenario.checker(Followers::default).build(),
    }
}

async fn boot(
    node: Node<SimRuntime>,
    nodes: u32,
    behavior: ClientBehavior,
    way: Way,
) -> Result<(), TestError> {
    // A node whose disk fails at its start is started again.
    while let Err(error) = start(&node, nodes, behavior, way).await {
        node.runtime().note(error.to_string());
        node.runtime().sleep(AGAIN).await;
    }
    Ok(())
}

async fn settle(world: World) -> Result<(), TestError> {
    Handles::works_somewhere(&world, keeps_what_is_put).await;
    Ok(())
}

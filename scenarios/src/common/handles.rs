//! Handles that the nodes of a run expose to its workload.

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use futures_util::future::{Either, select};
use steadfast::__private::system::raft_of;
use steadfast::runtime::{Identity as _, Incarnation, NodeId};
use steadfast::store::{RaftStatus, RaftStore};
use steadfast_sim::__private::host::heal_faults;
use steadfast_sim::{SimRuntime, Simulated as _, World};

use super::mutex::Mutex;

/// Polling interval, in simulated time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The interval at which a probe's node is checked for a restart.
const PROBE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time in which voters that reach each other bootstrap their cluster.
const BOOTSTRAP_TIME: Duration = Duration::from_secs(5);

/// The handle of each node's latest incarnation.
pub(crate) struct Handles<T>(Mutex<BTreeMap<NodeId, (Incarnation, T)>>);

impl<T> Default for Handles<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone + Send + 'static> Handles<T> {
    /// Publishes the handle of a node.
    pub(crate) fn publish(runtime: &SimRuntime, handle: T) {
        let handles = runtime.shared_state::<Self>();
        let entry = (runtime.incarnation(), handle);
        handles.0.lock().insert(runtime.node(), entry);
    }

    /// Returns the handle that a node has published last.
    pub(crate) fn latest(&self, node: NodeId) -> Option<T> {
        self.0.lock().get(&node).map(|(_, handle)| handle.clone())
    }

    /// Returns the handle that this incarnation of the node has published, if any.
    pub(crate) fn own(runtime: &SimRuntime) -> Option<T> {
        let handles = runtime.shared_state::<Self>();
        let (incarnation, handle) = handles.0.lock().get(&runtime.node()).cloned()?;
        (incarnation == runtime.incarnation()).then_some(handle)
    }

    /// Returns the handles of the running nodes, in ascending node order.
    pub(crate) fn running(world: &World) -> Vec<(NodeId, T)> {
        let handles = world.shared_state::<Self>();
        let known = handles.0.lock().clone();
        let running = known.into_iter().filter(|(node, (incarnation, _))| {
            world.is_up(*node) && world.incarnation(*node) == Some(*incarnation)
        });
        running.map(|(node, (_, handle))| (node, handle)).collect()
    }

    /// Calls `probe` on each node of the healed quorum in turn, until it succeeds on one.
    ///
    /// A probe fails when its incarnation ends, because its timeouts end with that.
    ///
    /// One success is enough: a leader outside the quorum may be connected to only one of
    /// its nodes, and the others can then neither reach nor replace that leader.
    ///
    /// A bootstrap needs every voter, so all faults end if the store has never had one.
    pub(crate) async fn retry_on_quorum<F>(world: &World, probe: impl Fn(NodeId, T) -> F + Send)
    where
        F: Future<Output = bool> + Send,
    {
        let handles = world.shared_state::<Self>();
        let mut has_healed = false;
        loop {
            if lacks_voters(world) {
                if has_healed || !heal_for_bootstrap(world) {
                    return;
                }
                has_healed = true;
                world.sleep(BOOTSTRAP_TIME).await;
                continue;
            }
            for node in world.core() {
                let handle = handles.0.lock().get(&node).cloned();
                let Some((incarnation, handle)) = handle else {
                    continue;
                };
                let is_current = || world.incarnation(node) == Some(incarnation);
                if !is_current() {
                    continue;
                }
                let replaced = async {
                    while is_current() {
                        world.sleep(PROBE_CHECK_INTERVAL).await;
                    }
                };
                let probed = pin!(probe(node, handle));
                if let Either::Left((true, _)) = select(probed, pin!(replaced)).await {
                    return;
                }
            }
            world.sleep(POLL_INTERVAL).await;
        }
    }
}

/// Ends all faults if no node of the healed quorum belongs to a cluster. Returns `true` in that case.
fn heal_for_bootstrap(world: &World) -> bool {
    let core = world.core();
    let is_empty =
        |node: &NodeId| status_of(world, *node).is_some_and(|status| status.cluster.is_none());
    let node = core.first().and_then(|node| world.node(*node));
    let Some(node) = node.filter(|_| core.iter().all(is_empty)) else {
        return false;
    };
    heal_faults(node.simulator());
    true
}

/// Returns the status of a node's replicated store, if it has one.
fn status_of(world: &World, node: NodeId) -> Option<RaftStatus> {
    let stores = world.shared_state::<Handles<RaftStore>>();
    match stores.latest(node) {
        Some(store) => store.status(),
        None => raft_of(&world.node(node)?)?.status(),
    }
}

/// Returns `true` if the healed quorum cannot elect a leader for its replicated store. A
/// node that has been unreachable since bootstrap has no data and does not vote until a
/// leader sends it some. The same holds for a node that crashed just after receiving its
/// first snapshot. The quorum is a bare majority, so it needs every vote.
fn lacks_voters(world: &World) -> bool {
    let core = world.core().into_iter();
    let quorum = Vec::from_iter(core.filter_map(|node| status_of(world, node)));
    let is_empty = |status: &&RaftStatus| {
        status.cluster.is_none() && status.last_index <= status.snapshot_index
    };
    // An empty node reports a problem once it knows of a cluster, whose only member may be down.
    let has_cluster = quorum.iter().any(|status| status.cluster.is_some());
    let mut empty = quorum.iter().filter(is_empty);
    empty.any(|status| has_cluster || status.problem.is_some())
}

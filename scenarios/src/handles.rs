//! What the nodes of a run offer to its workload.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use steadfast::runtime::{Identity as _, Incarnation, NodeId};
use steadfast::store::RaftStore;
use steadfast_sim::{SimRuntime, World};

/// How often a condition is looked at, in simulated time.
const PACE: Duration = Duration::from_millis(100);

/// A handle of each node, as it was started last.
pub(crate) struct Handles<T>(Mutex<BTreeMap<NodeId, (Incarnation, T)>>);

impl<T> Default for Handles<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T: Clone + Send + 'static> Handles<T> {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Incarnation, T)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes the handle of a node known.
    pub(crate) fn offer(runtime: &SimRuntime, handle: T) {
        runtime
            .board::<Self>()
            .lock()
            .insert(runtime.node(), (runtime.incarnation(), handle));
    }

    /// The handles of the nodes that are up, in ascending order of these.
    pub(crate) fn present(world: &World) -> Vec<(NodeId, T)> {
        let handles = world.board::<Self>();
        let known = handles.lock().clone();
        let present = known.into_iter().filter(|(node, (incarnation, _))| {
            world.is_up(*node) && world.incarnation(*node) == Some(*incarnation)
        });
        present.map(|(node, (_, handle))| (node, handle)).collect()
    }

    /// Tries something at one node of the core after the other, until it works at one.
    ///
    /// A handle of an incarnation that is gone is not tried: it could wait for ever.
    ///
    /// One is enough. A leader outside of the core may be heard by one node of it and
    /// not by the others: these can neither reach nor replace it.
    pub(crate) async fn works_somewhere<F>(world: &World, works: impl Fn(NodeId, T) -> F + Send)
    where
        F: Future<Output = bool> + Send,
    {
        let handles = world.board::<Self>();
        while !lacks_voters(world) {
            for node in world.core() {
                let handle = handles.lock().get(&node).cloned();
                if let Some((incarnation, handle)) = handle
                    && world.incarnation(node) == Some(incarnation)
                    && works(node, handle).await
                {
                    return;
                }
            }
            world.sleep(PACE).await;
        }
    }
}

/// Whether the core cannot elect a leader of its replicated store: a node that nobody had
/// reached since the others founded it has no data, and does not vote before it gets some from
/// a leader; nor does one that crashed just after it got its first snapshot.
/// The core is no more than a majority.
fn lacks_voters(world: &World) -> bool {
    let stores = world.board::<Handles<RaftStore<SimRuntime>>>();
    let stores = stores.lock();
    let core = world.core();
    let status = || core.iter().filter_map(|node| stores.get(node)?.1.status());
    status().any(|status| status.cluster.is_some())
        && status()
            .any(|status| status.cluster.is_none() && status.last_index <= status.snapshot_index)
}

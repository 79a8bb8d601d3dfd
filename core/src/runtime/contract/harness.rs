//! The interface that an adapter implements to be tested.

use std::future::Future;
use std::time::Duration;

use crate::runtime::{NodeId, Runtime};

/// The nodes that a harness must be able to run.
pub const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// A node that no harness runs and no adapter has an address for.
pub const STRANGER: NodeId = NodeId(99);

/// Runs the nodes of one case. Each case gets a fresh harness, whose nodes have empty
/// storage and can reach each other.
pub trait Harness: Send + Sync + 'static {
    /// The runtime under test.
    type Runtime: Runtime;

    /// Returns the runtime of `node`, one of [`NODES`], starting it if necessary. Returns
    /// the same incarnation until the node crashes.
    fn runtime(&self, node: NodeId) -> impl Future<Output = Self::Runtime> + Send;

    /// Crashes the current incarnation of `node` and starts the next one on the same
    /// storage. Unsynced data may be lost. Completes once no task of the old incarnation is
    /// running.
    fn crash_and_restart(&self, node: NodeId) -> impl Future<Output = Self::Runtime> + Send;

    /// Waits for `duration` on a clock that is not under test.
    fn pass(&self, duration: Duration) -> impl Future<Output = ()> + Send;
}

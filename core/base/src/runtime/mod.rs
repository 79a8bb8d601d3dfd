//! The traits for tasks, time, randomness, networking and storage.
//!
//! `steadfast::runtime` re-exports these items, and adds the production runtime and the conformance
//! test suite for adapters.
//!
//! | item | provides | file |
//! |---|---|---|
//! | [`Spawner`] | tasks whose outcome is always reported | `spawner.rs`, `task.rs` |
//! | [`Clock`] | node-local time and timers | `clock.rs` |
//! | [`Entropy`] | labelled streams of random numbers | `entropy.rs` |
//! | [`Network`] | messages between nodes, lossy and bounded | `network.rs`, `inbox.rs` |
//! | [`Storage`] | files of which only synced data survives a crash | `storage.rs` |
//! | [`Identity`], [`Observer`] | the ID of the node, and the receiver of its events | `identity.rs` |
//! | [`AnyRuntime`] | any runtime, with its type erased | `any.rs` |
//!
//! `audit.rs` has the evidence that the simulator audits, and `result.rs` detects errors for it.

mod any;
#[doc(hidden)]
pub mod audit;
mod clock;
mod entropy;
mod identity;
mod inbox;
mod network;
mod result;
mod spawner;
mod storage;
pub(crate) mod task;

pub use any::{AnyRuntime, BoxFuture};
pub use clock::{Clock, Elapsed, Timestamp, timeout};
pub use entropy::{Entropy, EntropyStream};
pub use identity::{Identity, Incarnation, NodeId, Observer};
pub use inbox::{Inbox, InboxSender, Offer};
pub use network::{BindError, Message, Network, Port, SendError};
pub use spawner::Spawner;
pub use storage::{FileName, Storage, StorageError, StorageOperation};
pub use task::{TaskEnd, TaskHandle, supervised_boxed_task, supervised_task};

/// All the capabilities that a node needs.
///
/// Implemented automatically for every type that satisfies the bounds.
pub trait Runtime:
    Identity + Observer + Spawner + Clock + Entropy + Network + Storage + Clone + Send + Sync + 'static
{
}

impl<T> Runtime for T where
    T: Identity
        + Observer
        + Spawner
        + Clock
        + Entropy
        + Network
        + Storage
        + Clone
        + Send
        + Sync
        + 'static
{
}

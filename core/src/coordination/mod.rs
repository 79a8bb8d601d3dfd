//! Distributed coordination over a store: sessions, locks, leader elections, barriers,
//! counters, consensus.
//!
//! A [`Coordinator`] opens [`Session`]s. Locks, leaderships and barriers are held under a
//! session, which is like an etcd lease or a ZooKeeper session, and are lost when it ends.
//! Each grant has a [`FencingToken`]. A process that keeps a lost lock or leadership is
//! [stopped](LockGuard#lost-locks) before the next grant, unless the session was
//! [revoked in the store](Session#lost-sessions).
//!
//! A waiting request keeps its place in the queue until its future completes or is dropped, as with
//! tokio's `Mutex`. One that is no longer polled therefore blocks later ones, even after its timeout.
//!
//! All primitives work on any [`Store`](crate::store::Store), regardless of its engine.
//!
//! # Source layout
//!
//! Each row uses only the rows above it.
//!
//! | path | contents |
//! |---|---|
//! | `keyspace.rs`, `excerpt.rs` | store keys; stored bytes as text |
//! | `resource.rs` | the events of a lock, election or barrier request |
//! | `client.rs`, `retry.rs` | access to the store, and retries with backoff |
//! | `session/` | [`Session`], and the cleanup of everything held under one |
//! | `coordinator.rs` | [`Coordinator`] |
//! | `queue/` | the FIFO queue that locks, elections and barriers share |
//! | `lock/`, `election/`, `barrier/` | the primitives that need a session |
//! | `counter/`, `consensus.rs`, `crdt/` | those that do not |
//! | `overview.rs` | a listing of sessions, holders and waiters for operators |

mod barrier;
mod client;
mod consensus;
mod coordinator;
mod counter;
mod crdt;
mod election;
mod excerpt;
mod keyspace;
mod lock;
mod overview;
mod queue;
mod resource;
mod retry;
mod session;
#[cfg(test)]
mod tests;

pub use crate::types::{FencingToken, LossCause, SessionEnd};
pub use crate::types::{LockKind, PermitRequest};
pub use barrier::{Barrier, BarrierError, BarrierGuard, DoubleBarrier, DoubleBarrierGuard};
pub use consensus::{Consensus, ConsensusError, Decision};
pub use coordinator::{Coordinator, CoordinatorOptions};
pub use counter::{Counter, CounterError};
pub use crdt::{Causality, PnCounter, PnCounterError, VectorClock, VectorClockError};
pub use election::{
    Election, ElectionError, Leader, LeaderChange, LeaderRecord, Leadership,
    Observer as LeaderObserver,
};
pub use lock::{LockError, LockGuard, MultiLock, Mutex, ReadWriteLock, Semaphore, WriteGuard};
#[cfg(all(unix, feature = "control"))]
pub(crate) use overview::Selection;
pub(crate) use overview::{EntryView, Overview, QueueView, SessionView};
pub use queue::ReleaseError;
#[cfg(all(unix, feature = "control"))]
pub(crate) use session::GRACE_MAX;
pub use session::{CloseError, Session, SessionError, SessionOptions};

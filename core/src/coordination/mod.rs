//! Distributed coordination over a store: sessions, locks, leader elections, barriers,
//! counters, consensus.
//!
//! A [`Coordinator`] opens [`Session`]s. Locks, leaderships and barriers are held under a
//! session, which is like an etcd lease or a ZooKeeper session, and are lost when it ends.
//! Each grant has a [`FencingToken`]. A holder is notified of a loss before the next grant,
//! unless the session was [revoked in the store](Session#lost-sessions).
//!
//! All primitives work on any [`Store`](crate::store::Store), regardless of its engine.
//!
//! | file | contents |
//! |---|---|
//! | `coordinator.rs`, `coordinator_state.rs` | [`Coordinator`] and the state shared by its sessions |
//! | `session/` | [`Session`] |
//! | `mutex.rs`, `read_write_lock.rs`, `semaphore.rs`, `multi_lock.rs` | the kinds of locks |
//! | `locking.rs`, `guard.rs`, `kind.rs` | code shared by all locks: acquisition, [`LockGuard`], permits |
//! | `election/` | leader election |
//! | `barrier.rs` | a barrier that one session holds |
//! | `double_barrier.rs`, `participation.rs` | a barrier that participants enter and leave together |
//! | `barrier_keys.rs`, `barrier_state.rs` | its stored format and decision logic (pure) |
//! | `counter/` | a linearizable counter |
//! | `consensus.rs` | consensus on a single value |
//! | `vector_clock.rs`, `pn_counter.rs` | replicated values (pure) |
//! | `error/` | errors, one file per kind of primitive |
//!
//! Locks, elections and barriers share one queue implementation. In identifiers, a *place*
//! is a queue entry.
//!
//! | file | contents |
//! |---|---|
//! | `keyspace.rs` | the keys of a recipe |
//! | `queue.rs` | a request: entering queues, waiting |
//! | `place.rs` | queue entries and the grant rule (pure) |
//! | `held.rs` | a granted request: losing, changing, releasing it |
//! | `held_places.rs` | the entries that this coordinator holds |
//! | `withdrawal.rs` | background removal of entries |
//! | `lock_events.rs` | the events of a request |
//! | `patience.rs`, `attempts.rs`, `retry_until_known.rs` | backoff, retries within a timeout, retries of idempotent transactions |
//! | `overview.rs` | a listing of sessions, holders and waiters for operators |
//! | `latch.rs`, `excerpt.rs` | a value that is set once; stored bytes as text |

mod attempts;
mod barrier;
mod barrier_keys;
mod barrier_state;
mod consensus;
mod coordinator;
mod coordinator_state;
mod counter;
mod double_barrier;
mod election;
mod error;
mod excerpt;
mod guard;
mod held;
mod held_places;
mod keyspace;
mod kind;
mod latch;
mod lock_events;
mod locking;
mod multi_lock;
mod mutex;
mod overview;
mod participation;
mod patience;
mod place;
mod pn_counter;
mod queue;
mod read_write_lock;
mod retry_until_known;
mod semaphore;
mod session;
#[cfg(test)]
mod tests;
mod vector_clock;
mod withdrawal;

pub use crate::types::{FencingToken, LossCause, SessionEnd};
pub use barrier::{Barrier, BarrierGuard};
pub use consensus::{Consensus, Decision};
pub use coordinator::{Coordinator, CoordinatorOptions};
pub use counter::Counter;
pub use double_barrier::{DoubleBarrier, DoubleBarrierGuard};
pub use election::{
    Election, Leader, LeaderChange, LeaderRecord, Leadership, Observer as LeaderObserver,
};
pub use error::{
    BarrierError, CloseError, ConsensusError, CounterError, ElectionError, LockError,
    PnCounterError, ReleaseError, SessionError, VectorClockError,
};
pub use guard::LockGuard;
pub use kind::{LockKind, PermitRequest};
pub use multi_lock::MultiLock;
pub use mutex::Mutex;
pub(crate) use overview::{Overview, PlaceView, QueueView, SessionView};
pub use pn_counter::PnCounter;
pub use read_write_lock::{ReadWriteLock, WriteGuard};
pub use semaphore::Semaphore;
pub use session::{Session, SessionOptions};
pub use vector_clock::{Causality, VectorClock};

/// The old name of [`DoubleBarrierGuard`].
#[deprecated(note = "renamed to `DoubleBarrierGuard`")]
pub type Inside<R> = DoubleBarrierGuard<R>;
/// The old name of [`LeaderChange`].
#[deprecated(note = "renamed to `LeaderChange`")]
pub type Sighting = LeaderChange;
/// The old name of [`PermitRequest`].
#[deprecated(note = "renamed to `PermitRequest`")]
pub type Share = PermitRequest;

/// Renamed to [`LeaderObserver`].
#[deprecated(note = "renamed to `LeaderObserver`")]
pub type Observer<R> = LeaderObserver<R>;

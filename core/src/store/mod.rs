//! An etcd-style linearizable key-value store with revisions, leases, transactions and
//! watches. It runs in memory, replicated by Raft, or on an etcd cluster.
//!
//! Code that uses a [`Store`] is independent of its engine. Terminology and semantics
//! follow etcd v3: every change creates a new [`Revision`], a [`Transaction`] compares and
//! writes atomically, keys attached to a lease are deleted when it expires or is revoked,
//! and a [`Watch`] delivers every change from a given revision exactly once.
//!
//! ```
//! use std::time::Duration;
//! use steadfast::process::Node;
//! use steadfast::runtime::{NodeId, tokio::TokioRuntime};
//! use steadfast::store::{Compare, KeyRange, LocalStore, Operation, Transaction};
//!
//! # let executor = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
//! # executor.block_on(async {
//! let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
//! let store = LocalStore::start(&node, "store", Default::default())?;
//!
//! let lease = store.grant(Duration::from_secs(10)).await?.lease;
//! let acquire = Transaction::when([Compare::missing("locks/a")])
//!     .then([Operation::put_leased("locks/a", "me", lease)])
//!     .otherwise([Operation::read("locks/a")]);
//! let result = store.transact(acquire).await?;
//! assert!(result.succeeded);
//!
//! let mut watch = store.watch_from(KeyRange::prefix("locks/"), result.revision).await?;
//! assert_eq!(watch.next().await?.revision, result.revision);
//! store.revoke(lease).await?;
//! assert_eq!(store.get("locks/a").await?, None);
//! # node.stop(Duration::from_secs(1)).await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! | file | contents |
//! |---|---|
//! | `handle.rs`, `engine.rs` | [`Store`], and the trait of its engines |
//! | `bytes.rs`, `range.rs`, `entry.rs`, `read.rs`, `transaction.rs`, `lease.rs`, `watch.rs` | requests and responses |
//! | `limits.rs`, `check.rs` | limits and request validation |
//! | `error.rs` | errors, which distinguish definite from indeterminate failures |
//! | `keep_alive.rs`, `renewal.rs` | renewing leases |
//! | `machine/` | the replicated state machine, without I/O |
//! | `lease_clock.rs`, `watchers.rs`, `response.rs` | I/O-free code shared by engines that use the state machine |
//! | `readiness.rs` | tracking and awaiting an engine's readiness |
//! | `evidence.rs` | descriptions of calls, for the simulator's reports |
//! | `budgets.rs`, `permit.rs` | the bounds on concurrent requests and watches |
//! | `paging.rs` | completing the reads that an engine has truncated |
//! | `splitting.rs` | splitting the long reads that precede a change in a transaction |
//! | `reserve.rs` | space beyond the quota |
//! | `clock.rs` | the type-erased clock |
//! | `prefixed.rs` | the key prefix of an etcd-backed store |
//! | `local/` | the single-node, in-memory engine |
//! | `raft/` | the replicated engine (feature `raft`) |
//! | [`etcd`] | the engine backed by an etcd cluster |
//! | [`contract`] | the tests that every engine passes |

mod budgets;
mod bytes;
mod check;
mod clock;
pub mod contract;
pub(crate) mod engine;
mod entry;
mod error;
pub mod etcd;
pub(crate) mod evidence;
mod handle;
mod injected;
#[cfg(test)]
pub(crate) mod interceptor;
mod keep_alive;
mod lease;
mod lease_clock;
mod limits;
mod local;
#[doc(hidden)]
pub mod machine;
mod outage;
mod paging;
mod permit;
mod prefixed;
#[cfg(feature = "raft")]
mod raft;
mod range;
mod read;
mod readiness;
mod renewal;
mod reserve;
mod response;
mod splitting;
mod transaction;
mod watch;
mod watchers;

pub(crate) use budgets::Class;
pub use bytes::{Key, Value};
pub(crate) use engine::EngineKind;
pub use engine::{Engine, Pending};
pub use entry::{Entry, Revision};
pub use error::{
    CompactError, Invalid, LeaseError, ReadError, TransactError, Unavailable, Unknown, WatchError,
};
pub use handle::Store;
pub use keep_alive::{KeepAlive, LeaseHandle};
pub use lease::{Granted, LeaseId, LeaseInfo, Revoked};
pub use limits::Limits;
pub use local::{LocalOptions, LocalStore};
pub(crate) use outage::is_full;
pub(crate) use permit::{Permit, Permits};
#[cfg(fuzzing)]
pub(crate) use raft::{Affiliation, LogContent, Manifest, is_damaged, rpc};
#[cfg(feature = "raft")]
pub use raft::{
    Backup, BackupError, ChangeMembersError, ClusterId, FoundError, RaftOptions, RaftStatus,
    RaftStore, TransferError,
};
#[cfg(feature = "raft")]
pub(crate) use raft::{MemberChange, Vacate, dry_run};
pub use range::KeyRange;
pub use read::{Consistency, Order, Read, Reading};
pub use renewal::{LeaseEnd, LeaseState};
pub(crate) use reserve::Reserve;
#[cfg(test)]
pub(crate) use reserve::is_coordination_key;
pub use transaction::{Compare, Done, Operand, Operation, Relation, Transacted, Transaction};
pub use watch::{Change, Changes, Watch, WatchFrom, WatchSource};

//! The replicated engine: openraft on this crate's runtime.
//!
//! Every node runs one store process. Its child processes run openraft's tasks, serve
//! requests from other nodes, and expire leases while the node is the leader. If a child
//! fails, the store process exits with the child's reason. Its supervisor then restarts it,
//! and it recovers its vote and log from disk.
//!
//! Each directory imports only those above it in this table, and the single files below.
//!
//! | directory | contents |
//! |---|---|
//! | `adapter/` | openraft on the runtime of this crate |
//! | `storage/` | the log, snapshots and the mark; recovery |
//! | `state/` | the applied state and its waiters |
//! | `transport/` | requests between nodes; chunking and congestion control |
//! | `replication/` | the requests that openraft sends |
//! | `replica/` | the state of one run; proposals, applying entries, compaction, lease expiry |
//! | `election/` | pre-vote, leadership transfer and CheckQuorum |
//! | `membership/` | bootstrap, joins, voter changes, and repair of nodes without data |
//! | `server/` | request handlers |
//! | `client/` | store operations: forwarding to the leader, retries and timeouts |
//! | `lifecycle/` | the store process, which starts all of the above |
//! | `api/` | the public handle, backups and explicit bootstrap |
//!
//! | file | contents |
//! |---|---|
//! | `options.rs` | options and timeouts |
//! | `identity.rs` | the cluster ID, and the cluster that a node belongs to |
//! | `log_events.rs` | the events that the engine emits |
//! | `quorum.rs`, `codec.rs`, `semaphore.rs` | majorities; encoding; a resizable semaphore |
//!
//! # Design notes
//!
//! - **openraft 0.9, at least 0.9.25.** Earlier releases could acknowledge a commit without
//!   a quorum. raft-rs was rejected because it leaves replication and snapshots to the user.
//!   openraft also depends on a command-line parser and a date library, so it is behind the
//!   `raft` feature.
//! - **What a move to openraft 0.10 must preserve.** Its `VoteRequest` has a new field, and
//!   postcard is positional. It can change the voters with one entry, but the spare vote of
//!   `replication/ballot.rs` assumes joint consensus. The mark assumes that disk writes run one
//!   at a time. A vote request must be able to outlast the leader lease.
//! - **Votes follow openraft's rule without exception.** `membership/rules.rs` restricts what a
//!   leader appends instead.
//! - **It runs on this crate's runtime**, including in simulations. The runtime provides
//!   time, tasks, random numbers, network and storage; only channels come from tokio.
//! - **A term may have several successive leaders**, each with a higher node ID than the
//!   previous one. Two candidates in one term therefore do not split the vote.
//! - **This module starts elections.** openraft has no pre-vote, without which a node with
//!   a bad connection would disrupt every leader. See `election/pre_vote.rs`.
//! - **Stale replication tasks.** openraft does not stop the tasks of a leader whose term
//!   has ended; `replication/network.rs` suppresses their requests.
//! - **Only the leader decides commits.** With three voters, a follower could treat an
//!   entry as committed once it has stored it, which would save four of the ten messages of
//!   a write. But a read on that follower would return the entry before the leader knows of
//!   the commit, and a later read on another node would miss it, violating linearizability.

mod adapter;
mod api;
mod client;
mod codec;
mod election;
mod identity;
mod lifecycle;
mod log_events;
mod membership;
mod options;
mod quorum;
mod replica;
mod replication;
mod semaphore;
mod server;
mod state;
mod storage;
mod transport;

pub use api::{Backup, BackupError, FoundError, RaftStatus, RaftStore};
pub(crate) use client::removal::{MemberChange, Vacate};
pub use election::TransferError;
pub use identity::ClusterId;
pub use membership::ChangeMembersError;
pub use options::RaftOptions;
pub(crate) use storage::dry_run;
#[cfg(fuzzing)]
pub(crate) use {
    identity::Affiliation,
    storage::{LogContent, Manifest, is_damaged},
    transport::rpc,
};

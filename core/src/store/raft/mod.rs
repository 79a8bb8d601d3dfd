//! The replicated engine: openraft on this crate's runtime.
//!
//! Every node runs one store process. Its child processes run openraft's tasks, serve
//! requests from other nodes, and expire leases while the node is the leader. If a child
//! fails, the store process exits with the child's reason. Its supervisor then restarts it,
//! and it recovers its vote and log from disk.
//!
//! | file | contents |
//! |---|---|
//! | `store.rs`, `options.rs` | the public handle and its options |
//! | `engine.rs`, `operations.rs` | operations: forwarding to the leader, retries, timeouts |
//! | `members.rs` | membership changes |
//! | `join.rs`, `admission.rs` | joining a cluster; leader-side admission, promotion and removal |
//! | `admin.rs`, `new_cluster.rs`, `backup.rs` | administration: bootstrap, backup, restore, node removal |
//! | `transfer.rs`, `leadership.rs` | leadership transfer and leader tracking |
//! | `driver.rs`, `upkeep.rs` | the store process, and its periodic work |
//! | `opening.rs`, `recovery.rs`, `mark.rs` | opening the files; telling a crash from damage |
//! | `health.rs`, `state_hashes.rs` | conditions under which a node stops voting or serving |
//! | `running.rs`, `server.rs` | serving requests from other nodes |
//! | `proposals.rs` | writing proposals into the log, in batches |
//! | `lease_expiry.rs` | expiring leases, and checkpoints of their TTLs |
//! | `state.rs`, `state_machine.rs` | the state of the store, and the tasks that wait for it |
//! | `files.rs` | the names of the files |
//! | `record.rs`, `log_file.rs`, `log_store.rs`, `log_reader.rs` | the log and its files |
//! | `snapshot_file.rs`, `snapshot_progress.rs`, `compaction.rs` | snapshots, and purging the log |
//! | `snapshot_sender.rs`, `snapshot_receiver.rs` | snapshot transfers |
//! | `log_events.rs` | events about the log |
//! | `rpc.rs`, `peer_client.rs`, `network.rs`, `followers.rs` | requests between nodes |
//! | `bulk.rs`, `bodies.rs`, `window.rs`, `gate.rs` | large messages: chunks and congestion control |
//! | `cluster.rs` | the identity of the cluster |
//! | `bootstrap.rs`, `restore.rs` | voters with empty disks: automatic bootstrap, or recovery from a snapshot |
//! | `pre_vote.rs`, `ballot.rs` | pre-vote, election timing, and counting votes |
//! | `check_quorum.rs` | silencing a leader without a quorum |
//! | `current_runtime.rs`, `async_runtime.rs`, `tasks.rs`, `consensus.rs` | running openraft on the runtime of this crate |
//!
//! # Design notes
//!
//! - **openraft 0.9, at least 0.9.25.** Earlier releases could acknowledge a commit without
//!   a quorum. 0.10 was rejected because its API is unstable, and raft-rs because it leaves
//!   replication and snapshots to the user. openraft also depends on a command-line parser
//!   and a date library, so it is behind the `raft` feature.
//! - **It runs on this crate's runtime**, including in simulations. The runtime provides
//!   time, tasks, random numbers, network and storage; only channels come from tokio.
//! - **A term may have several successive leaders**, each with a higher node ID than the
//!   previous one. Two candidates in one term therefore do not split the vote.
//! - **This module starts elections.** openraft has no pre-vote, without which a node with
//!   a bad connection would disrupt every leader. See `pre_vote.rs`.
//! - **Stale replication tasks.** openraft does not stop the tasks of a leader whose term
//!   has ended; `network.rs` suppresses their requests.
//! - **Only the leader decides commits.** With three voters, a follower could treat an
//!   entry as committed once it has stored it, which would save four of the ten messages of
//!   a write. But a read on that follower would return the entry before the leader knows of
//!   the commit, and a later read on another node would miss it, violating linearizability.

mod admin;
mod admission;
mod async_runtime;
mod backup;
mod ballot;
mod bodies;
mod bootstrap;
mod bulk;
mod check_quorum;
mod cluster;
mod codec;
mod compaction;
mod consensus;
mod current_runtime;
mod dispatch;
mod driver;
mod engine;
mod files;
mod followers;
mod gate;
mod health;
mod join;
mod joining;
mod leader_calls;
mod leadership;
mod lease_expiry;
mod log_events;
mod log_file;
mod log_reader;
mod log_store;
mod mark;
mod members;
mod network;
mod new_cluster;
mod opening;
mod operations;
mod options;
mod peer_client;
mod pre_vote;
mod proposals;
mod quorum;
mod record;
mod recovery;
mod restore;
mod rpc;
mod running;
mod server;
mod snapshot_file;
mod snapshot_progress;
mod snapshot_receiver;
mod snapshot_sender;
mod state;
mod state_hashes;
mod state_machine;
#[cfg(test)]
mod storage_tests;
mod store;
mod tasks;
mod transfer;
mod upkeep;
mod window;

pub use backup::{Backup, BackupError};
pub use cluster::ClusterId;
pub use members::ChangeMembersError;
pub use new_cluster::FoundError;
pub use options::RaftOptions;
pub use store::{RaftStatus, RaftStore};
pub use transfer::TransferError;

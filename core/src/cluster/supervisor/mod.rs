//! The cluster supervisor, which runs each child on one node.
//!
//! There is no leader. The store holds one record per child, and one leased key per node
//! that runs children (a *host*). A record names its owner by lease, so all children of a
//! lost node become unowned when its one key expires. Every node follows these keys, and
//! each host changes the records that concern it with batched compare-and-set
//! transactions.
//!
//! Each file uses only those that are listed before it. The first group performs no I/O.
//!
//! | file | contents |
//! |---|---|
//! | `mail.rs` | the messages that an actor takes along after a failed start |
//! | `record.rs`, `records.rs` | the stored format, and the newest known record of each child |
//! | `placement.rs`, `plan.rs` | the policy: a child's node, and its next record |
//! | `activity.rs`, `exit.rs` | what a body reports to its host, and what its exit has lost |
//! | `handover.rs`, `rounds.rs`, `moves.rs`, `contacts.rs` | the timeline of one handover, the order and pace of many, and the links to other hosts |
//! | `closing.rs`, `last_voter.rs` | the state machines of the handovers before a node stops, and before the store loses its quorum |
//! | `mode.rs`, `slot/` | the state machines of a host, and of one child on it |
//! | `lost_hosts.rs`, `removals.rs` | the losses that the end of a lease, and the deletion of a record, show |
//! | `alarms.rs`, `listing.rs`, `view.rs` | the times of actors' reminders, the public description of a child, and a node's knowledge of the store |
//! | | |
//! | `senders.rs` | the policy for the blocked messages of children |
//! | `directory.rs` | that view, as the node's processes share it |
//! | `activation.rs`, `waking.rs`, `refresh.rs` | the creation of actors for messages and for reminders, and the reads that replace a lagging watch |
//! | `shutdown.rs`, `suspension.rs` | the drivers of `closing.rs` and `last_voter.rs` |
//! | `follow.rs` | the process that updates the view |
//! | `states.rs`, `child.rs` | the states and the types of children |
//! | `requests.rs`, `drain.rs`, `repair.rs` | starting, stopping and moving a child, draining a node, and repairing an actor |
//! | `writes.rs`, `instances.rs`, `children.rs` | the effects of the slots: transactions and processes |
//! | `host.rs`, `tenure.rs` | the driver of a host under one lease, and its successive leases |
//!
//! Every host computes the same placement from its view, so each rebalances or drains by handing
//! over its own children, at a bounded rate. Children are located through that view, not through
//! the replicated registry, which keeps a dead node's names for seconds and would terminate the
//! successor.

mod activation;
mod activity;
mod alarms;
mod child;
mod children;
mod closing;
mod contacts;
mod directory;
mod drain;
mod exit;
mod follow;
mod handover;
mod host;
mod instances;
mod last_voter;
mod listing;
mod lost_hosts;
mod mail;
mod mode;
mod moves;
mod placement;
mod plan;
mod record;
mod records;
mod refresh;
mod removals;
#[cfg(all(unix, feature = "control"))]
mod repair;
mod requests;
mod rounds;
mod senders;
mod shutdown;
mod slot;
mod states;
mod suspension;
mod tenure;
mod view;
mod waking;
mod writes;

pub(crate) use activity::{Activity, Messages, Origin, Packer, Remains, Report};
pub(crate) use alarms::{Alarm, AlarmTime, DueTime};
pub(crate) use child::{Body, StartArgs};
pub use child::{Child, ChildType};
pub(crate) use closing::Limits;
pub(crate) use directory::{Directory, batch_len_max, transact_batch};
pub(crate) use exit::Ending;
pub(super) use follow::run_directory;
pub(crate) use handover::STOP_GRACE;
pub(super) use instances::HostSettings;
pub use listing::{ChildLocation, ClusterChild};
pub(crate) use mail::Mail;
#[cfg(fuzzing)]
pub(crate) use record::{HostRecord, Record};
#[cfg(all(unix, feature = "control"))]
pub(crate) use repair::{Hold, RetireError};
pub(super) use requests::{Requests, initial_state};
pub(super) use senders::Senders;
pub use states::StateReport;
#[cfg(test)]
pub(crate) use states::encode_loadable;
pub(crate) use states::{Deployment, Fence, STATE_LEN_MAX, Survey, Visit};
pub(crate) use suspension::SharedVoter;
pub(super) use tenure::run_host;
#[cfg(feature = "raft")]
pub(crate) use {follow::depart_early, last_voter::Quorum, suspension::Voter};

//! Code that the store scenarios share.
//!
//! - `registers` records a history for the linearizability checker, and `follower` watches
//!   the registers.
//! - `api_client` generates calls for the reference model, and `execute` performs them.
//! - `sampled_requests` applies that model to a few keys of a store that has other users.
//! - `replicas` and `writers` form a cluster whose driver starts faults step by step.
//! - `availability` bounds the gaps between writes, and `quorum_progress` requires commits
//!   whenever a quorum is connected.
//! - `etcd` starts the members of a simulated etcd, and connects clients to them.
//! - `recoverable` runs recovery on each `disk_image` that a power failure could leave.

mod api_client;
mod availability;
mod cluster_admin;
mod disk_image;
mod etcd;
mod execute;
mod follower;
mod quorum_progress;
mod recoverable;
mod registers;
mod replicas;
mod sampled_requests;
mod writers;

pub(crate) use api_client::{lease_lifecycle_works, run_api_client, small_limits, watch_all_keys};
pub(crate) use availability::{Availability, WRITES_COMPLETE, hold_session};
pub(crate) use cluster_admin::{Change, ClusterAdmin, LeaderCalls};
pub(crate) use etcd::{MEMBER, RESPONSES, connect_etcd, start_member};
pub(crate) use follower::{EVERY_CHANGE, Followers, follow, with_single_changes};
pub(crate) use quorum_progress::{AdminCall, QuorumProgress};
pub(crate) use recoverable::Recoverable;
pub(crate) use registers::{ClientBehavior, HISTORY, register_client};
pub(crate) use replicas::{
    CRASH, CUT, Cue, Replicas, SAFETY, VOTERS, WIPE, boot_replica, frequent_snapshots, scripted,
    shuffled_voters, with_short_history,
};
pub(crate) use sampled_requests::Sampler;
pub(crate) use writers::{Acknowledged, Load};

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[
    Names::new("service", "store availability", &[availability::INVARIANTS]),
    Names::new("followers", "store watches", &[follower::INVARIANTS]),
    Names::new(
        "raft_progress",
        "Raft progress",
        &[quorum_progress::INVARIANTS],
    ),
    Names::new("raft_recovery", "Raft recovery", &[recoverable::INVARIANTS]),
    claims(&[
        api_client::INVARIANTS,
        availability::claims::INVARIANTS,
        sampled_requests::INVARIANTS,
        writers::INVARIANTS,
    ]),
];

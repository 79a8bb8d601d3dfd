//! Shared code for the store scenarios: register clients that record every operation,
//! followers that watch the registers, a workload for the whole store API with its
//! reference model, an administrator that changes the membership, a broken etcd transport,
//! and a cluster whose driver starts faults step by step.

mod answers;
mod asking;
mod broken_wire;
mod call;
mod client;
mod client_behavior;
mod cluster_admin;
mod cue;
mod everything;
mod follower;
mod leases;
mod model;
mod registers;
mod replicas;
#[cfg(test)]
mod tests;
mod windows;
mod writers;

pub(crate) use answers::{RESTARTS, StoreAnswers};
pub(crate) use broken_wire::{BrokenWire, WireBug};
pub(crate) use client::client;
pub(crate) use client_behavior::ClientBehavior;
pub(crate) use cluster_admin::{CHANGES, ClusterAdmin};
pub(crate) use cue::{CRASH, CUT, Cue, WIPE};
pub(crate) use everything::{Bounded, hear_everything, keeps_its_promises, use_everything};
pub(crate) use follower::{Followers, follow};
pub(crate) use registers::{HISTORY, Registers};
pub(crate) use replicas::{
    Replicas, SAFETY, VOTERS, boot_replica, frequent_snapshots, scripted, shuffled_voters,
};
pub(crate) use windows::windows;
pub(crate) use writers::{Acknowledged, Load};

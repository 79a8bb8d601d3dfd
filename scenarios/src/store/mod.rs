//! Shared code for the store scenarios: register clients that record every operation,
//! followers that watch the registers, a workload for the whole store API with its
//! reference model, an administrator that changes the membership, and a broken etcd
//! transport.

mod answers;
mod asking;
mod broken_wire;
mod call;
mod client;
mod client_behavior;
mod cluster_admin;
mod everything;
mod follower;
mod leases;
mod model;
mod registers;
#[cfg(test)]
mod tests;
mod windows;

pub(crate) use answers::{RESTARTS, StoreAnswers};
pub(crate) use broken_wire::{BrokenWire, WireBug};
pub(crate) use client::client;
pub(crate) use client_behavior::ClientBehavior;
pub(crate) use cluster_admin::{CHANGES, ClusterAdmin};
pub(crate) use everything::{Bounded, hear_everything, keeps_its_promises, use_everything};
pub(crate) use follower::{Followers, follow};
pub(crate) use registers::{HISTORY, Registers};
pub(crate) use windows::windows;

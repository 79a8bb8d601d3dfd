//! Code that the coordination scenarios and specimens share.
//!
//! `fixture` starts a node with a store and a coordinator. `fenced_resources` has the
//! resources that the locks protect. The other modules are the clients of each primitive.

mod barrier_client;
mod consensus;
mod counter;
mod election_client;
mod fenced_resources;
mod fixture;
mod lock;
mod lock_client;

pub(crate) use barrier_client::{barriers_available, use_barriers};
pub(crate) use consensus::{BrokenConsensus, ConsensusImpl, decisions_available, use_consensus};
pub(crate) use counter::{
    BrokenCounter, COUNTERS, CounterImpl, Outcome, Request, counters_available, use_counters,
};
pub(crate) use election_client::{BrokenElection, ELECTION, ElectionImpl, use_election};
pub(crate) use fenced_resources::FencedResources;
pub(crate) use fixture::{FINAL_TIMEOUT, Fixture, NODES, TTL, builder, close, millis};
pub(crate) use lock::{BrokenGuard, BrokenLock, LOCKS, LockImpl, LockRequest};
pub(crate) use lock_client::LockClient;

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[claims(&[
    super::calls::INVARIANTS,
    super::calls::values::INVARIANTS,
    consensus::INVARIANTS,
    election_client::INVARIANTS,
    lock::INVARIANTS,
    lock_client::INVARIANTS,
])];

//! Code that the coordination scenarios and specimens share.
//!
//! `fixture` starts a node with a store and a coordinator. `fenced_resources` is what the
//! locks protect. The other modules are the clients of each primitive.

mod barrier_client;
mod consensus;
mod counter;
mod crdt_replicas;
mod election_client;
mod election_edge_cases;
mod fenced_resources;
mod fixture;
mod lock;
mod lock_client;
mod lock_edge_cases;

pub(crate) use barrier_client::{barriers_work, use_barriers};
pub(crate) use consensus::{BrokenConsensus, ConsensusImpl, all_can_be_learned, use_consensus};
pub(crate) use counter::{
    Ask, BrokenCounter, COUNTERS, CounterImpl, Told, all_can_be_read, use_counters,
};
pub(crate) use election_client::{BrokenElection, ELECTION, ElectionImpl, candidate};
pub(crate) use fenced_resources::FencedResources;
pub(crate) use fixture::{Fixture, LAST, NODES, TTL, builder, millis};
pub(crate) use lock::{BrokenGuard, BrokenLock, LOCKS, LockImpl, Wanted};
pub(crate) use lock_client::LockClient;

//! Shared code for the coordination scenarios: nodes with a replicated store and a
//! coordinator; clients for locks, elections, counters, consensus and barriers; broken
//! implementations of these; and resources that check fencing tokens.

mod barrier_client;
mod broken_barrier;
mod broken_double_barrier;
mod broken_election;
mod broken_lock;
mod candidate;
mod consensus;
mod consensus_client;
mod counter;
mod counter_client;
mod fenced_resources;
mod fixture;
mod lock;
mod lock_client;
mod merged;
mod rare_elections;
mod rare_requests;
mod service;
mod session_holder;

pub(crate) use barrier_client::{barriers_work, use_barriers};
pub(crate) use broken_barrier::{BarrierBug, use_broken_barrier};
pub(crate) use broken_double_barrier::{DoubleBarrierBug, use_broken_double_barrier};
pub(crate) use broken_election::ElectionBug;
pub(crate) use broken_lock::LockBug;
pub(crate) use candidate::{ELECTION, ElectionImpl, candidate};
pub(crate) use consensus::{ConsensusBug, ConsensusImpl};
pub(crate) use consensus_client::{all_can_be_learned, use_consensus};
pub(crate) use counter::{CounterBug, CounterImpl};
pub(crate) use counter_client::{COUNTERS, all_can_be_read, use_counters};
pub(crate) use fixture::{Fixture, LAST, NODES, scenario};
pub(crate) use lock::{LOCKS, LockImpl, Wanted};
pub(crate) use lock_client::{LockClient, TTL};
pub(crate) use service::Service;
pub(crate) use session_holder::hold_session;

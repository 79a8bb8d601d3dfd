//! Code that the coordination scenarios and specimens share.
//!
//! `fixture` starts a node with a store and a coordinator, and `clients` makes calls on it.
//! `fenced_resources` has the resources that the locks protect. `counter` records the history that
//! the checkers of counters read. `holders` has workers that never check for the loss of a lock.

mod clients;
mod counter;
mod fenced_resources;
mod fixture;
mod holders;

pub(crate) use clients::{Primitive, draw_round, probe_in_session};
pub(crate) use counter::{COUNTERS, CounterBug, CounterImpl, counters_available, use_counters};
pub(crate) use fenced_resources::FencedResources;
pub(crate) use fixture::{
    FINAL_TIMEOUT, NODES, TTL, builder, close_and_probe, millis, pause, start_node,
};
pub(crate) use holders::{is_lock_available, visit_critical_section};

#[cfg(test)]
use crate::manual::{Names, claims};

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[claims(&[
    super::calls::INVARIANTS,
    super::calls::values::INVARIANTS,
    super::calls::preset::INVARIANTS,
    holders::INVARIANTS,
])];

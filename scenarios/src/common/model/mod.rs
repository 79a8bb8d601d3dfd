//! The harness of the model-based scenarios: one client performs random operations, one at a
//! time, and compares each result and its timing with a model.
//!
//! Under random faults, almost any error or delay is valid. Here each fault is an
//! operation, so exactly one result is correct. A run takes a few milliseconds.
//!
//! - `harness` has the scenario builder and the assertions.
//! - `expected_events` checks the events of an operation, and `attribution` names the
//!   operation in a violation.
//! - `host`, `faulty_runtime`, `faulty_store` and `database` fail on demand, and `link` at random.
//! - `disturbance` adds the simulator's faults to some plans.
//! - `polled` keeps a call in flight and detects lost wake-ups.

mod attribution;
pub(crate) mod database;
mod disturbance;
mod expected_events;
mod faulty_runtime;
pub(crate) mod faulty_store;
mod harness;
mod host;
mod link;
mod polled;

pub(crate) use expected_events::{expect_counts, expect_emitted, expect_some};
pub(crate) use faulty_store::{Fault, FaultyStore};
pub(crate) use harness::{
    Checked, LONG, Workload, builder, compare, expect_child_exit, expect_eq, expect_matches,
    expect_within, idle, kill, mismatch, ms, node, operations, promptly, standard_except,
    start_idle, supervise,
};
pub(crate) use host::{Host, NODES, Service, checkers_without_membership};
pub(crate) use link::Link;
pub(crate) use polled::{Polled, Woken};

#[cfg(test)]
use crate::manual::Names;

#[cfg(test)]
pub(crate) const INVARIANT_NAMES: &[Names] = &[Names::new(
    "expected_events",
    "expected events",
    &[expected_events::INVARIANTS],
)];

//! Model-based scenarios: one client performs random operations, one at a time, and compares
//! each result and its timing with a model.
//!
//! Under random faults nearly every error and delay is allowed. Here a fault is an operation, so
//! that exactly one result is right. A run takes a few milliseconds.

mod adapter;
mod barriers;
mod boot;
mod expected_events;
mod failures;
mod faulty_store;
mod fixture;
mod locks;
mod mailboxes;
mod membership;
mod polled;
mod raft;
mod raft_start;
mod registry;
mod requests;
mod state_machine;
mod store_restarts;
mod supervision;

use std::sync::Arc;

use steadfast_sim::Scenario;

pub(crate) fn scenarios() -> [Arc<dyn Scenario>; 14] {
    [
        adapter::scenario(),
        failures::scenario(),
        mailboxes::scenario(),
        requests::scenario(),
        supervision::scenario(),
        boot::scenario(),
        membership::scenario(),
        state_machine::scenario(),
        store_restarts::scenario(),
        raft_start::scenario(),
        raft::scenario(),
        registry::scenario(),
        locks::scenario(),
        barriers::scenario(),
    ]
}

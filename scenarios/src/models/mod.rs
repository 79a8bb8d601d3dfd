//! Model-based scenarios: one client performs random operations, one at a time, and compares
//! each result and its timing with a model.
//!
//! Under random faults nearly every error and delay is allowed. Here a fault is an operation, so
//! that exactly one result is right. A run takes a few milliseconds.

mod barriers;
mod boot;
mod expected_failures;
mod failures;
mod faulty_store;
mod fixture;
mod locks;
mod mailboxes;
mod membership;
mod polled;
mod raft;
mod requests;
mod state_machine;
mod store_restarts;
mod supervision;

use std::sync::Arc;

use steadfast_sim::Scenario;

pub(crate) fn scenarios() -> [Arc<dyn Scenario>; 11] {
    [
        failures::scenario(),
        mailboxes::scenario(),
        requests::scenario(),
        supervision::scenario(),
        boot::scenario(),
        membership::scenario(),
        state_machine::scenario(),
        store_restarts::scenario(),
        raft::scenario(),
        locks::scenario(),
        barriers::scenario(),
    ]
}

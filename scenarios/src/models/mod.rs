//! Model-based scenarios: one client performs random operations, one at a time, and compares
//! each result and its timing with a model.
//!
//! Under random faults, almost any error or delay is valid. Here each fault is an
//! operation, so exactly one result is correct. A run takes a few milliseconds.

mod adapter;
mod attribution;
mod barriers;
mod boot;
mod consistent_names;
mod crdts;
mod etcd;
mod expected_events;
mod failures;
mod faulty_runtime;
mod faulty_store;
mod fixture;
mod host;
mod locks;
mod mailboxes;
mod membership;
mod membership_faults;
mod polled;
mod raft;
mod raft_faults;
mod raft_start;
mod registry;
mod replication;
mod requests;
mod sessions;
mod state_machine;
mod status;
mod store_restarts;
mod subscriptions;
mod supervision;
mod supervisor_calls;
mod task_streams;

use std::sync::Arc;

use steadfast_sim::Scenario;

pub(crate) fn scenarios() -> [Arc<dyn Scenario>; 25] {
    [
        adapter::scenario(),
        failures::scenario(),
        mailboxes::scenario(),
        requests::scenario(),
        supervision::scenario(),
        supervisor_calls::scenario(),
        task_streams::scenario(),
        boot::scenario(),
        membership::scenario(),
        membership_faults::scenario(),
        state_machine::scenario(),
        store_restarts::scenario(),
        raft_start::scenario(),
        raft::scenario(),
        raft_faults::scenario(),
        etcd::scenario(),
        registry::scenario(),
        subscriptions::scenario(),
        replication::scenario(),
        consistent_names::scenario(),
        sessions::scenario(),
        locks::scenario(),
        barriers::scenario(),
        crdts::scenario(),
        status::scenario(),
    ]
}

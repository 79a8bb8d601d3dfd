//! The list of scenarios that the library must pass.

use std::sync::Arc;

use steadfast_sim::Scenario;

use crate::registry::scenarios::{local, replicated};
use crate::{cluster, coordination, membership, registry, runtime, store, supervision, system};

/// Returns all scenarios, in the order in which they are listed and run.
#[must_use]
pub fn catalogue() -> Vec<Arc<dyn Scenario>> {
    let mut scenarios = Vec::from(supervision::scenarios::supervisors::presets::storms());
    scenarios.extend([
        supervision::scenarios::programs::processes(),
        supervision::scenarios::supervisors::presets::restart_loop(),
        supervision::scenarios::flapping::scenario(),
        supervision::scenarios::supervisors::presets::shutdown_under_load(),
        supervision::scenarios::supervisors::presets::supervisors(),
        supervision::scenarios::programs::tasks(),
        supervision::scenarios::ownership::scenario(),
        supervision::scenarios::boot::scenario(),
        runtime::scenarios::node_crash::scenario(),
        membership::scenarios::scenario(),
        runtime::scenarios::journal::scenario(),
    ]);
    scenarios.extend([
        local::RACE.build(),
        local::GROUPS.build(),
        local::HANDOVER.build(),
        local::MASS_DEATH.build(),
        local::MIGRATION.build(),
        local::SERVICES.build(),
        replicated::SHARING.build(),
        replicated::MOVING.build(),
        replicated::SPLIT.build(),
        replicated::FLAPPING.build(),
        replicated::CLUSTER.build(),
        replicated::LATE_JOIN.build(),
        replicated::WINNER_CRASH.build(),
    ]);
    scenarios.extend([
        registry::scenarios::consistent::scenario(),
        registry::scenarios::systems::scenario(),
        store::scenarios::registers::embedded(),
        store::scenarios::registers::etcd(),
        store::scenarios::members::scenario(),
        store::scenarios::voters::scenario(),
        store::scenarios::operations::scenario(),
        store::scenarios::corruption::scenario(),
        store::scenarios::power_loss::scenario(),
        store::scenarios::disk_loss::scenario(),
        store::scenarios::lagging_node::scenario(),
        store::scenarios::slow_link::scenario(),
        store::scenarios::slow_disk::scenario(),
        store::scenarios::large_state::scenario(),
        store::scenarios::lease_churn::scenario(),
        store::scenarios::outages::scenario(),
        coordination::scenarios::locks(),
        coordination::scenarios::fencing(),
        coordination::scenarios::lock_loss(),
        coordination::scenarios::elections(),
        coordination::scenarios::counters(),
        coordination::scenarios::agreements(),
        coordination::scenarios::barriers(),
        store::scenarios::rolling_restart::scenario(),
        cluster::scenarios::remote_messaging::scenario(),
        cluster::scenarios::supervisor::scenario(),
        system::scenario(),
        system::tuned::stops::scenario(),
        system::tuned::waits::scenario(),
        runtime::scenarios::contract::scenario(),
        store::scenarios::contract::scenario(),
    ]);
    scenarios.extend(models());
    scenarios
}

/// Returns the model-based scenarios.
pub(crate) fn models() -> Vec<Arc<dyn Scenario>> {
    vec![
        runtime::models::adapter::scenario(),
        supervision::models::failures::scenario(),
        supervision::models::mailboxes::scenario(),
        runtime::models::requests::scenario(),
        supervision::models::supervisors::scenario(),
        supervision::models::supervisor_calls::scenario(),
        supervision::models::task_streams::scenario(),
        supervision::models::boot::scenario(),
        membership::models::lifecycle::scenario(),
        membership::models::faults::scenario(),
        store::models::state_machine::scenario(),
        store::models::restarts::scenario(),
        store::models::raft_start::scenario(),
        store::models::raft::scenario(),
        store::models::raft_faults::scenario(),
        store::models::etcd::scenario(),
        registry::models::backends::scenario(),
        registry::models::subscriptions::scenario(),
        registry::models::replication::scenario(),
        registry::models::consistent::scenario(),
        registry::models::churn::scenario(),
        coordination::models::sessions::scenario(),
        coordination::models::locks::scenario(),
        coordination::models::barriers::scenario(),
        coordination::races::scenario(),
        coordination::models::crdts::scenario(),
        coordination::models::status::scenario(),
        cluster::models::actors::scenario(),
        cluster::models::local_actors::scenario(),
        cluster::models::states::scenario(),
        cluster::models::handovers::scenario(),
        cluster::models::reminders::scenario(),
        cluster::models::published::scenario(),
        cluster::models::children::scenario(),
        cluster::models::remote::scenario(),
        system::model::scenario(),
    ]
}

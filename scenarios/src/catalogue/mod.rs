//! The catalogue of scenarios that the library must pass, one per file.

pub(crate) mod agreements;
mod barriers;
mod boot;
mod cluster_supervisor;
pub(crate) mod counters;
pub(crate) mod elections;
pub(crate) mod flapping;
pub(crate) mod journal;
pub(crate) mod locks;
mod membership;
mod node_crash;
mod outages;
mod ownership;
mod processes;
pub(crate) mod registry_cluster;
mod registry_consistent;
mod registry_flapping;
pub(crate) mod registry_groups;
pub(crate) mod registry_handover;
mod registry_late_join;
mod registry_mass_death;
pub(crate) mod registry_migration;
mod registry_moving;
pub(crate) mod registry_race;
mod registry_services;
mod registry_sharing;
pub(crate) mod registry_split;
mod registry_winner_crash;
mod remote_messaging;
mod restart_loop;
pub(crate) mod rolling_restart;
mod runtime_contract;
mod shutdown;
mod store_contract;
mod store_corruption;
mod store_disk_loss;
mod store_lagging_node;
mod store_large_state;
mod store_lease_churn;
pub(crate) mod store_members;
mod store_operations;
mod store_power_loss;
pub(crate) mod store_registers;
mod store_slow_link;
mod storm;
mod supervisors;
mod tasks;

use std::sync::Arc;

use steadfast_sim::Scenario;

use flapping::Limits;
use journal::Acknowledge;
use rolling_restart::Operator;
use store_members::Newcomer;
use store_registers::Way;

use crate::coordination::{ConsensusImpl, CounterImpl, ElectionImpl, LockClient, LockImpl, TTL};
use crate::fault_profiles;
use crate::registry::RegistryScenario;
use crate::store::ClientBehavior;

/// Returns all scenarios, in the order in which they are listed and run.
#[must_use]
pub fn catalogue() -> Vec<Arc<dyn Scenario>> {
    let mut scenarios = Vec::from(storm::scenarios());
    scenarios.extend([
        processes::scenario(),
        restart_loop::scenario(),
        flapping::scenario(
            "flapping_agent",
            "one agent fails repeatedly; its own restart limit stops it and its siblings keep \
             running",
            Limits::Own,
        ),
        shutdown::scenario(),
        supervisors::scenario(),
        tasks::scenario(),
        ownership::scenario(),
        boot::scenario(),
        node_crash::scenario(),
        membership::scenario(),
        journal::scenario(
            "journal",
            "a writer acknowledges after fsync; crashes and disk faults lose no acknowledged entry",
            Acknowledge::AfterSync,
        ),
    ]);
    let registries = [
        registry_race::SCENARIO,
        registry_groups::SCENARIO,
        registry_handover::SCENARIO,
        registry_mass_death::SCENARIO,
        registry_migration::SCENARIO,
        registry_services::SCENARIO,
        registry_sharing::SCENARIO,
        registry_moving::SCENARIO,
        registry_split::SCENARIO,
        registry_flapping::SCENARIO,
        registry_cluster::SCENARIO,
        registry_late_join::SCENARIO,
        registry_winner_crash::SCENARIO,
    ];
    scenarios.extend(registries.map(RegistryScenario::build));
    scenarios.push(registry_consistent::scenario());
    scenarios.extend(stores());
    scenarios.extend(coordination());
    scenarios.extend([remote_messaging::scenario(), cluster_supervisor::scenario()]);
    scenarios.extend([runtime_contract::scenario(), store_contract::scenario()]);
    scenarios.extend(crate::models::scenarios());
    scenarios
}

/// Returns the store scenarios.
fn stores() -> [Arc<dyn Scenario>; 12] {
    [
        store_registers::scenario(
            "store_registers",
            "register workload on a Raft store under faults; the history is checked for \
             linearizability",
            ClientBehavior::Correct,
            Way::Embedded,
        ),
        store_registers::scenario(
            "etcd_registers",
            "etcd members crash and are partitioned; registers are linearizable and watches miss \
             no event",
            ClientBehavior::Correct,
            Way::Etcd(None),
        ),
        store_members::scenario(
            "store_members",
            "Raft nodes join, become voters and leave, including the leader; the history stays \
             linearizable",
            Newcomer::Joins,
        ),
        store_operations::scenario(),
        store_corruption::scenario(),
        store_power_loss::scenario(),
        store_disk_loss::scenario(),
        store_lagging_node::scenario(),
        store_slow_link::scenario(),
        store_large_state::scenario(),
        store_lease_churn::scenario(),
        outages::scenario(),
    ]
}

/// Returns the scenarios for coordination over a replicated store.
fn coordination() -> [Arc<dyn Scenario>; 7] {
    let client = LockClient {
        implementation: LockImpl::Library,
        ttl: TTL,
        hold_max: 250,
        looks: true,
        strict: true,
    };
    let lenient = LockClient {
        strict: false,
        ..client
    };
    [
        locks::scenario(
            "locks",
            "clients on three nodes contend for mutexes, read-write locks and semaphores; \
             exclusion holds",
            fault_profiles::of_punctual_replicas,
            client,
        ),
        locks::scenario(
            "fencing",
            "lock holders are paused and their clocks drift; the resource rejects stale fencing \
             tokens",
            fault_profiles::of_replicas,
            lenient,
        ),
        elections::scenario(
            "elections",
            "leader election on three nodes; at most one leader at a time, and observers see \
             terms in order",
            fault_profiles::of_punctual_replicas,
            ElectionImpl::Library,
        ),
        counters::scenario(
            "counters",
            "clients on three nodes update counters; no acknowledged increment is lost or \
             applied twice",
            CounterImpl::Library,
        ),
        agreements::scenario(
            "agreements",
            "proposers on three nodes decide one value per round, even when responses are lost",
            ConsensusImpl::Library,
        ),
        barriers::scenario(),
        rolling_restart::scenario(
            "rolling_restart",
            "repeated rolling restarts of all nodes; writes stay available and leases do not \
             expire",
            Operator::Patient,
        ),
    ]
}

#[cfg(test)]
fn assert_passes(scenario: &dyn Scenario, seeds: impl Iterator<Item = u64>) {
    use steadfast_sim::isolation::{Ending, on_fresh_thread};
    use steadfast_sim::trace::Capture;
    use steadfast_sim::{Outcome, run_plan};

    for seed in seeds {
        let run = || run_plan(scenario, &scenario.plan(seed), Capture::Nothing);
        let ending = on_fresh_thread(|| run().report.outcome).unwrap();
        assert_eq!(ending, Ending::Returned(Outcome::Passed), "seed {seed}");
    }
}

//! The catalogue of scenarios that the library must pass, one per file.

pub(crate) mod agreements;
mod barriers;
mod boot;
pub(crate) mod counters;
pub(crate) mod elections;
pub(crate) mod flapping;
pub(crate) mod journal;
pub(crate) mod locks;
mod membership;
mod node_crash;
mod outages;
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
mod restart_loop;
pub(crate) mod rolling_restart;
mod runtime_contract;
mod shutdown;
mod store_contract;
pub(crate) mod store_members;
mod store_operations;
pub(crate) mod store_registers;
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
            "one agent fails again and again; its own limit ends it, and nobody else",
            Limits::Own,
        ),
        shutdown::scenario(),
        supervisors::scenario(),
        tasks::scenario(),
        boot::scenario(),
        node_crash::scenario(),
        membership::scenario(),
        journal::scenario(
            "journal",
            "a writer acknowledges what it has synced; crashes and bad disks take none of it back",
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
    scenarios.extend([runtime_contract::scenario(), store_contract::scenario()]);
    scenarios.extend(crate::models::scenarios());
    scenarios
}

/// Returns the store scenarios.
fn stores() -> [Arc<dyn Scenario>; 5] {
    [
        store_registers::scenario(
            "store_registers",
            "clients of a replicated store; every history of its registers has an order",
            ClientBehavior::Correct,
            Way::Embedded,
        ),
        store_registers::scenario(
            "etcd_registers",
            "clients of an etcd cluster whose members crash and are cut off; \
             every history of its registers has an order, and watches miss nothing",
            ClientBehavior::Correct,
            Way::Etcd(None),
        ),
        store_members::scenario(
            "store_members",
            "nodes join a replicated store, decide and leave, the leader too; no history breaks",
            Newcomer::Joins,
        ),
        store_operations::scenario(),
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
            "players on three nodes take locks of all kinds; holders are as many as may be",
            fault_profiles::of_punctual_replicas,
            client,
        ),
        locks::scenario(
            "fencing",
            "players stand still and lose time while they hold locks; what is guarded knows",
            fault_profiles::of_replicas,
            lenient,
        ),
        elections::scenario(
            "elections",
            "candidates on three nodes lead one after the other; observers see them in order",
            fault_profiles::of_punctual_replicas,
            ElectionImpl::Library,
        ),
        counters::scenario(
            "counters",
            "clients on three nodes count; nothing confirmed is lost, and nothing counts twice",
            CounterImpl::Library,
        ),
        agreements::scenario(
            "agreements",
            "proposers on three nodes agree on one value a round, whatever becomes of answers",
            ConsensusImpl::Library,
        ),
        barriers::scenario(),
        rolling_restart::scenario(
            "rolling_restart",
            "every node is restarted in turn, again and again; writes go on and leases last",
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

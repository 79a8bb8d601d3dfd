//! Scenarios in which each node has a registry of its own.

use std::time::Duration;

use steadfast_sim::Plan;

use crate::common::{PlanAction, Rng, cues, fault_profiles};
use crate::registry::workload::{Action, Mode, RegistryScenario, VALUES};

/// Clients on one node race to register the same names, and update and lose them.
pub(crate) const RACE: RegistryScenario = RegistryScenario {
    name: "registry_race",
    description: "processes race to register a few names; each name has one holder, which is \
        reported to losers",
    nodes: (1, 2),
    clients: (2, 6),
    late_node: None,
    plan: plan_race,
    mode: Mode::Local,
    bug: None,
};

fn plan_race(plan: &mut Plan) {
    let actions = [
        Action::RegisterOnNode,
        Action::RegisterOnNode,
        Action::Register,
        Action::Unregister,
        Action::Unregister,
        Action::Update,
        Action::CompareAndSet,
        Action::Increment,
        Action::RegisterAll,
        Action::UnregisterMatching,
        Action::UnregisterAny,
        Action::Query,
        Action::Panic,
        Action::Exit,
        Action::KillClient,
        Action::CloseScope,
        Action::InvalidRequests,
        Action::SetMeta,
        Action::AwaitName,
        Action::FillSmallRegistry,
        Action::ClearScope,
    ];
    generate(plan, "race", (10, 70), &actions);
}

/// Processes join and leave registry groups.
pub(crate) const GROUPS: RegistryScenario = RegistryScenario {
    name: "registry_groups",
    description: "processes join groups repeatedly, leave and exit; each join is counted exactly \
        once",
    nodes: (1, 1),
    clients: (2, 8),
    plan: plan_groups,
    ..RACE
};

fn plan_groups(plan: &mut Plan) {
    let actions = [
        Action::Join,
        Action::Join,
        Action::Join,
        Action::Join,
        Action::Leave,
        Action::Leave,
        Action::Leave,
        Action::Query,
        Action::Register,
        Action::Panic,
        Action::Exit,
        Action::KillClient,
    ];
    generate(plan, "groups", (10, 70), &actions);
}

/// Names pass from a process to its restarted successor.
pub(crate) const HANDOVER: RegistryScenario = RegistryScenario {
    name: "registry_handover",
    description: "children fail and restart; each finds its name free and no lookup returns its \
        predecessor",
    nodes: (1, 3),
    clients: (1, 4),
    plan: plan_handover,
    ..RACE
};

fn plan_handover(plan: &mut Plan) {
    let actions = [
        Action::Panic,
        Action::Exit,
        Action::KillClient,
        Action::KillClient,
        Action::Register,
        Action::Join,
        Action::KillAllClients,
        Action::Query,
    ];
    generate(plan, "handover", (8, 50), &actions);
}

/// All clients of a node exit at once while they hold names.
pub(crate) const MASS_DEATH: RegistryScenario = RegistryScenario {
    name: "registry_mass_death",
    description: "processes that hold many names all exit at once; all their entries are removed",
    nodes: (1, 1),
    clients: (8, 8),
    plan: plan_mass_death,
    ..RACE
};

/// Generates several rounds in which the clients register names and are then all
/// terminated.
fn plan_mass_death(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "mass death");
    let rounds = rng.between(1, 4);
    let actions = [
        Action::RegisterMany,
        Action::RegisterAll,
        Action::Join,
        Action::Register,
    ];
    let share = Duration::from_secs(9) / rounds as u32;
    for round in 0..rounds {
        let begin = share * round as u32;
        let count = rng.between(4, 16);
        let mut operations = rng.operations(count, share * 3 / 4, 1, &actions, VALUES);
        for operation in &mut operations {
            operation.at += begin;
        }
        let mut kill = operations[0].clone();
        kill.at = begin + share - Duration::from_millis(rng.between(1, 200));
        kill.action = Action::KillAllClients.name().into();
        operations.push(kill);
        plan.operations.extend(operations);
    }
    plan.episodes = fault_profiles::clocks(plan);
}

/// The registry backend is switched under load.
pub(crate) const MIGRATION: RegistryScenario = RegistryScenario {
    name: "registry_migration",
    description: "the backend is switched under load; no registration is lost and watchers are \
        unaffected",
    nodes: (1, 2),
    clients: (2, 6),
    plan: plan_migration,
    ..RACE
};

fn plan_migration(plan: &mut Plan) {
    let actions = [
        Action::SwitchBackend,
        Action::SwitchBackend,
        Action::RegisterOnNode,
        Action::Register,
        Action::Unregister,
        Action::Update,
        Action::Join,
        Action::Leave,
        Action::RegisterAll,
        Action::UnregisterMatching,
        Action::RegisterMany,
        Action::CloseScope,
        Action::Panic,
        Action::KillClient,
        Action::SetMeta,
        Action::AwaitName,
        Action::ClearScope,
    ];
    generate(plan, "migration", (10, 60), &actions);
}

/// Clients send messages by name, and the registry backend is replaced when it becomes
/// unhealthy.
pub(crate) const SERVICES: RegistryScenario = RegistryScenario {
    name: "registry_services",
    description: "processes send by name, broadcast to groups and lock names; an unhealthy \
        backend is replaced",
    nodes: (1, 1),
    clients: (2, 6),
    plan: plan_services,
    mode: Mode::Monitored,
    ..RACE
};

fn plan_services(plan: &mut Plan) {
    let actions = [
        Action::Send,
        Action::Send,
        Action::Send,
        Action::Dispatch,
        Action::Dispatch,
        Action::Lock,
        Action::Lock,
        Action::Lock,
        Action::Join,
        Action::Leave,
        Action::Register,
        Action::RegisterOnNode,
        Action::Unregister,
        Action::RegisterAll,
        Action::CloseScope,
        Action::Panic,
        Action::KillClient,
        Action::MarkUnhealthy,
        Action::MarkHealthy,
        Action::SwitchBackend,
    ];
    generate(plan, "services", (15, 90), &actions);
}

/// Generates node faults, and between `min` and `max` operations from the stream `label`.
fn generate(plan: &mut Plan, label: &str, (min, max): (u64, u64), actions: &[Action]) {
    let mut rng = Rng::new(plan.seed, label);
    let count = rng.between(min, max);
    let until = Duration::from_secs(9);
    plan.operations = rng.operations(count, until, plan.topology.nodes, actions, VALUES);
    cues::add_cues(plan);
    plan.episodes = fault_profiles::nodes(plan);
}

//! The fixture of the cases on complete systems with default settings.

use std::future::pending;
use std::time::Duration;

use steadfast::SystemBuilder;
use steadfast::process::{ProcessId, ProcessSpec};
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::{
    BackendConfig, Notice, Registration, Registry, RegistryChange, RegistryConfig, RegistryError,
    RegistrySubscription,
};
use steadfast::runtime::NodeId;
use steadfast_sim::{Test, World};

use crate::conformance::harness::SECOND;

pub(super) const SCOPE: &str = "s";
pub(super) const GROUPS: &str = "g";

pub(super) fn cluster(nodes: u32) -> Test {
    let test = steadfast_sim::this_test()
        .no_faults()
        .seeds(steadfast_tests::seeds(0..2));
    test.shrink(Duration::ZERO)
        .nodes(nodes)
        .duration(SECOND * 200)
        .end_early()
}

pub(super) fn consistent_config() -> RegistryConfig {
    RegistryConfig::new().backend(BackendConfig::consistent(ConsistentConfig::default()))
}

pub(super) fn with_default_backend(system: SystemBuilder) -> SystemBuilder {
    system
        .names(SCOPE)
        .groups(GROUPS)
        .worker("idle", |_| pending::<()>())
}

pub(super) fn replicated(system: SystemBuilder) -> SystemBuilder {
    with_default_backend(system).replicated_names()
}

pub(super) fn with_store(system: SystemBuilder) -> SystemBuilder {
    replicated(system.store())
}

pub(super) fn consistent(system: SystemBuilder) -> SystemBuilder {
    with_store(system).registry(consistent_config())
}

pub(super) async fn registry(world: &World, node: u32) -> Registry {
    world.system(NodeId(node)).await.registry().unwrap().clone()
}

/// Returns the registries of three nodes, not before they have run for two seconds.
pub(super) async fn registries(world: &World) -> [Registry; 3] {
    world.sleep_until(SECOND * 2).await;
    [
        registry(world, 1).await,
        registry(world, 2).await,
        registry(world, 3).await,
    ]
}

pub(super) fn idle(registry: &Registry) -> ProcessId {
    let spec = ProcessSpec::new("holder");
    registry.node().start(spec, |_| pending::<()>()).unwrap()
}

/// Registers a new process.
pub(super) async fn register(registry: &Registry, name: &str) -> Result<ProcessId, RegistryError> {
    let registration = Registration::new(SCOPE, name, idle(registry));
    Ok(registry.register(registration).await?.entry.process)
}

/// Asserts that a new process cannot register `name`, and returns its holder.
pub(super) async fn assert_held(registry: &Registry, name: &str) -> ProcessId {
    let result = register(registry, name).await;
    let Err(RegistryError::AlreadyRegistered { holder, .. }) = result else {
        panic!("{name} is not held: {result:?}");
    };
    holder
}

/// Returns the queued changes.
pub(super) fn changes(watch: &mut RegistrySubscription) -> Vec<RegistryChange> {
    let mut all = Vec::new();
    while let Some(notice) = watch.try_next() {
        match notice {
            Notice::Changes(changes) => all.extend(changes),
            Notice::Snapshot(_) => {}
            Notice::Resync { .. } => panic!("the watch has missed changes"),
        }
    }
    all
}

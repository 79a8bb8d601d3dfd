//! Setup of a registry that is replicated across nodes.

use std::time::Duration;

use steadfast::membership::{Membership, MembershipConfig};
use steadfast::process::Node;
use steadfast::registry::replicated::{OnConflict, Replicated, ReplicatedConfig, Resolver};
use steadfast::registry::{Backend, Registry, SharedHost};
use steadfast::runtime::NodeId;
use steadfast_sim::SimRuntime;

use super::setup::{NAMES, OpenedRegistry, Setup};

/// Opens a registry with the `replicated` backend over the cluster's members.
pub(crate) fn replicated(node: &Node<SimRuntime>, setup: &Setup) -> Result<OpenedRegistry, String> {
    replicated_with(node, setup, None)
}

/// Opens a replicated registry with an optional conflict resolver.
pub(crate) fn replicated_with(
    node: &Node<SimRuntime>,
    setup: &Setup,
    resolver: Option<Resolver>,
) -> Result<OpenedRegistry, String> {
    replicated_wrapped(node, setup, setup.keeps_losers, resolver, |host, make| {
        make(host)
    })
}

/// Returns the replication settings for a scenario.
pub(super) fn replication(setup: &Setup, keeps_losers: bool) -> ReplicatedConfig {
    let mut config = ReplicatedConfig::default()
        .sync_timing(Duration::from_millis(500), Duration::from_millis(500))
        .owner_only(setup.owner_only);
    for field in &setup.indexed {
        config = config.index(*field);
    }
    if setup.small_batches {
        config = config.log(6, 1_000);
        config.apply_batch_max = 3;
        config.pending_max = 4;
        config.pulls_max = 1;
    }
    if keeps_losers {
        config = config.on_conflict(OnConflict::Tell);
    }
    config
}

/// Opens a replicated registry behind a wrapper. `wrap` receives the host and a
/// constructor for the backend.
pub(crate) fn replicated_wrapped<B: Backend + 'static>(
    node: &Node<SimRuntime>,
    setup: &Setup,
    keeps_losers: bool,
    resolver: Option<Resolver>,
    wrap: impl FnOnce(SharedHost, &mut dyn FnMut(SharedHost) -> Replicated) -> B,
) -> Result<OpenedRegistry, String> {
    let runtime = node.runtime();
    let seeds = (1..=setup.nodes.min(3)).map(NodeId);
    let config = MembershipConfig::fast("stories").seeds(seeds);
    let membership = Membership::new(runtime, config).map_err(|e| e.to_string())?;
    let mut config = replication(setup, keeps_losers);
    if let Some(resolver) = resolver {
        config = config.resolver(resolver);
    }
    config.validate().map_err(|e| e.to_string())?;
    let mut driver = None;
    let mut make = |host| {
        let config = config.clone();
        let backend = Replicated::new(host, runtime, config).expect("the configuration is valid");
        let members = membership.clone();
        driver = Some(backend.child_spec("replication", move || members.subscribe()));
        backend
    };
    let registry = Registry::with_backend(node, NAMES, |host| wrap(host, &mut make));
    let children = std::iter::once(membership.child_spec("membership"))
        .chain(driver)
        .collect();
    Ok(OpenedRegistry { registry, children })
}

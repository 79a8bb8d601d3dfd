//! Supervised registries that switch between backends.

use std::sync::Arc;
use std::time::Duration;

use steadfast::membership::{Membership, MembershipConfig};
use steadfast::process::Node;
use steadfast::registry::consistent::{Consistent, ConsistentConfig};
use steadfast::registry::replicated::Replicated;
use steadfast::registry::{BackendConfig, BackendSpec, FailOver, MonitorConfig, RegistryConfig};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::store::{RaftOptions, RaftStore};
use steadfast::supervision::ChildSpec;
use steadfast_sim::SimRuntime;

use super::fixture::Fixture;
use super::replicated::replication;
use super::setup::{BackendSelector, LocalBackend, RegistryParts, Setup};
use super::unhealthy_backend::UnhealthyBackend;

/// The operation value that selects a local backend.
pub(super) const TO_LOCAL: u64 = 0;
/// The operation value that selects the shared backend.
pub(super) const TO_SHARED: u64 = 2;
/// The kind of the store-backed backend.
pub(super) const CONSISTENT: &str = "consistent";
/// Time for which the names of an unreachable node stay in the store.
const TTL: Duration = Duration::from_secs(3);

fn config(setup: &Setup) -> RegistryConfig {
    let config = RegistryConfig::new().watch_capacity(setup.watch_capacity);
    if setup.owner_only {
        config.owner_only()
    } else {
        config
    }
}

/// Configures a local backend that can be marked unhealthy, and a monitor that then
/// replaces it. A switch selects either this backend again, healthy or not, or another
/// local one.
pub(crate) fn monitored(node: &Node<SimRuntime>, setup: &Setup) -> Result<RegistryParts, String> {
    let id = node.runtime().node();
    let fixture = node.runtime().shared_state::<Fixture>();
    // The backend of the previous incarnation may have been marked unhealthy.
    fixture.set_unhealthy(id, false);
    let base = setup.clone();
    let switches: BackendSelector = Arc::new(move |value| {
        let mut setup = base.clone();
        let fixture = fixture.clone();
        match value % 4 {
            0 | 1 => BackendSpec::new(move |node, host| UnhealthyBackend {
                inner: setup.backend(node, host),
                node: id,
                fixture,
            }),
            _ => {
                setup.local_backend = LocalBackend::with_partitions(1 + value as usize % 5);
                BackendSpec::new(move |node, host| setup.backend(node, host))
            }
        }
    });
    let to = match setup.local_backend {
        LocalBackend::Memory => BackendConfig::memory(),
        LocalBackend::Partitioned(count) => BackendConfig::partitioned(count),
    };
    let monitor = MonitorConfig::new()
        .interval_ms(100)
        .threshold(2)
        .fail_over(FailOver::to(to));
    Ok(RegistryParts {
        backend: switches(TO_LOCAL),
        config: config(setup).monitor(monitor),
        children: Vec::new(),
        switches,
        shared_backend_kind: "replicated",
    })
}

/// Configures a registry that switches between the replicated backend and node-local
/// backends.
pub(crate) fn switching_to_replicated(
    node: &Node<SimRuntime>,
    setup: &Setup,
) -> Result<RegistryParts, String> {
    let (membership, replicated) = replicated(node, setup)?;
    let base = setup.clone();
    let switches: BackendSelector = Arc::new(move |value| match value % 4 {
        0 | 1 => local_backend(&base, 1 + value as usize % 2 * 3),
        _ => replicated(),
    });
    Ok(RegistryParts {
        backend: switches(if setup.keeps_losers {
            TO_SHARED
        } else {
            TO_LOCAL
        }),
        config: config(setup),
        children: vec![membership],
        switches,
        shared_backend_kind: "replicated",
    })
}

/// Configures a registry that switches between a Raft-backed, a replicated and a node-local
/// backend.
pub(crate) fn switching_to_consistent(
    node: &Node<SimRuntime>,
    setup: &Setup,
) -> Result<RegistryParts, String> {
    let voters = (1..=setup.nodes).map(NodeId);
    let (store, raft) = RaftStore::child_spec(node.runtime(), "store", RaftOptions::new(voters));
    let (membership, replicated) = replicated(node, setup)?;
    let mut session = ConsistentConfig::default().ttl(TTL);
    session.owner_only = setup.owner_only;
    session.indexes = setup.indexed.iter().map(|field| (*field).into()).collect();
    session.validate().map_err(|e| e.to_string())?;
    let base = setup.clone();
    let switches: BackendSelector = Arc::new(move |value| match value % 4 {
        0 => local_backend(&base, 1 + value as usize / 4 % 2 * 3),
        1 => replicated(),
        _ => Consistent::spec(session.clone(), raft.store()).expect("the configuration is valid"),
    });
    Ok(RegistryParts {
        backend: switches(TO_LOCAL),
        config: config(setup),
        children: vec![store, membership],
        switches,
        shared_backend_kind: CONSISTENT,
    })
}

/// Returns a node-local backend.
fn local_backend(setup: &Setup, partitions: usize) -> BackendSpec<SimRuntime> {
    let setup = Setup {
        local_backend: LocalBackend::with_partitions(partitions),
        ..setup.clone()
    };
    BackendSpec::new(move |node, host| setup.backend(node, host))
}

/// Returns the membership child of a node and a factory for its replicated backend.
fn replicated(
    node: &Node<SimRuntime>,
    setup: &Setup,
) -> Result<
    (
        ChildSpec<SimRuntime>,
        impl Fn() -> BackendSpec<SimRuntime> + Send + Sync + use<>,
    ),
    String,
> {
    let seeds = (1..=setup.nodes.min(3)).map(NodeId);
    let members = MembershipConfig::fast("stories").seeds(seeds);
    let members = Membership::new(node.runtime(), members).map_err(|e| e.to_string())?;
    let replication = replication(setup, setup.keeps_losers);
    replication.validate().map_err(|e| e.to_string())?;
    let child = members.child_spec("membership");
    let make = move || {
        let members = members.clone();
        let feed = move || members.subscribe();
        Replicated::spec(replication.clone(), feed).expect("the configuration is valid")
    };
    Ok((child, make))
}

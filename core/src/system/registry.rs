//! The registry of a system, and its place in the cluster.

use std::collections::BTreeSet;

use super::components::Components;
use super::config::SystemConfig;
use super::error::SystemError;
use crate::failure::Severity;
use crate::label::Label;
use crate::membership::MembershipConfig;
use crate::process::Node;
use crate::registry::backend::DefaultStore;
use crate::registry::consistent::ConsistentConfig;
use crate::registry::replicated::ReplicatedConfig;
use crate::registry::{self, BackendConfig, Peers, StartRegistryError};
use crate::runtime::{Identity as _, NodeId};
use crate::store::{EngineKind, Store};

#[derive(Debug, thiserror::Error)]
#[error(
    "the registry uses the backend {chosen}, to which its cluster has switched, instead of the \
     configured {configured}: update the configuration, or call `switch_cluster`"
)]
struct Overridden {
    configured: &'static str,
    chosen: &'static str,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "the registry uses the backend replicated, like the rest of its cluster, so a name can have two \
     holders in a partition: run `steadfastctl registry switch consistent`, or accept that with \
     `replicated_names` on the builder"
)]
struct InheritedReplicated;

/// Returns the backend of a node that has the setting `configured`. `seeds` is `None` if the node
/// has no peers, and `is_standalone` means that no other node can use its store either.
fn complete(
    configured: BackendConfig,
    cluster: &Label,
    seeds: Option<&BTreeSet<NodeId>>,
    is_standalone: bool,
) -> BackendConfig {
    let default = if is_standalone {
        BackendConfig::memory()
    } else {
        BackendConfig::consistent(ConsistentConfig::default())
    };
    match (configured, seeds) {
        (BackendConfig::Memory {}, _) => default,
        // The node has no peer to replicate to.
        (BackendConfig::Replicated { membership, .. }, None) if membership.cluster.is_empty() => {
            default
        }
        (
            BackendConfig::Replicated {
                mut membership,
                replication,
            },
            Some(seeds),
        ) if membership.cluster.is_empty() => {
            membership.cluster = cluster.clone();
            if membership.seeds.is_empty() {
                membership.seeds.extend(seeds);
            }
            BackendConfig::Replicated {
                membership,
                replication,
            }
        }
        (configured, _) => configured,
    }
}

fn default_replicated(cluster: &Label, seeds: &BTreeSet<NodeId>) -> BackendConfig {
    let members = MembershipConfig::lan(cluster.clone()).seeds(seeds.iter().copied());
    BackendConfig::replicated(members, ReplicatedConfig::default())
}

impl Components {
    /// Starts the registry, if one is configured. The errors of `store` do not count as an outage
    /// of the application. `is_supplied` means that it comes from the application. `seeds` is `None`
    /// if the node has no peers.
    pub(super) async fn start_registry(
        &mut self,
        node: &Node,
        config: &SystemConfig,
        seeds: Option<&BTreeSet<NodeId>>,
        store: Option<Store>,
        is_supplied: bool,
    ) -> Result<(), SystemError> {
        if config.registry.is_none() && config.scopes.is_empty() {
            return Ok(());
        }
        let mut settings = config.registry.clone().unwrap_or_default();
        settings.scopes.extend(config.scopes.clone());
        let has_peers = seeds.is_some();
        let is_external = |store: &Store| is_supplied || store.engine_kind() == EngineKind::Etcd;
        let has_external_store = store.as_ref().is_some_and(is_external);
        let cluster = has_external_store.then(|| config.cluster.clone());
        let shared = store.filter(|store| match store.engine_kind() {
            EngineKind::Local => is_supplied,
            EngineKind::Raft => is_supplied || has_peers,
            EngineKind::Etcd | EngineKind::Other => true,
        });
        let is_in_memory = |store: &Store| store.engine_kind() == EngineKind::Local;
        let is_standalone = !has_peers && shared.as_ref().is_none_or(is_in_memory);
        let is_default = !is_standalone && settings.backend == BackendConfig::memory();
        settings.backend = complete(settings.backend, &config.cluster, seeds, is_standalone);
        settings.validate().map_err(|error| failed(error.into()))?;
        if is_default && shared.is_none() {
            return Err(needs_a_choice());
        }
        let default_store = match &self.coordinator {
            _ if has_peers && shared.is_none() => DefaultStore::Missing,
            Some(coordinator) => DefaultStore::System(coordinator.store().clone(), cluster),
            None => DefaultStore::Private,
        };
        let shares_names =
            has_peers || matches!(settings.backend, BackendConfig::Consistent { .. });
        let mut peers = shared.filter(|_| shares_names).map(|store| Peers {
            store,
            cluster: config.cluster.clone(),
            configured: settings.backend.clone(),
            is_default,
            start_limit: config.start_limit,
            replicated: seeds.map(|seeds| default_replicated(&config.cluster, seeds)),
            members: Box::new(self.members(node, seeds.cloned().unwrap_or_default())),
        });
        let backend = match &mut peers {
            Some(peers) => peers
                .join(node.runtime(), config.start_limit)
                .await
                .map_err(failed)?,
            None => settings.backend.clone(),
        };
        report_override(node, settings.backend.kind(), backend.kind(), is_default);
        let backend = settings.backend_spec_for(&backend);
        let created = registry::create(
            node.clone(),
            "names".into(),
            backend,
            settings,
            default_store,
        );
        let registry = created.await.map_err(failed)?;
        if let Some(peers) = peers {
            registry.set_peers(peers);
        }
        // The call must outlast the driver's own timeout, which is the start limit.
        let supervisor = self.supervisor.clone();
        let supervisor = supervisor.with_limit(config.start_limit.saturating_mul(2));
        let started = supervisor.start_child(registry.child_spec()).await;
        started.map_err(|error| SystemError::start("registry", error))?;
        self.sources.set_registry(&registry);
        self.registry = Some(registry);
        Ok(())
    }

    /// Returns a function for the cluster's nodes: the members of a Raft store, or else the
    /// configured nodes, and those that the membership has found.
    fn members(
        &self,
        node: &Node,
        configured: BTreeSet<NodeId>,
    ) -> impl Fn() -> BTreeSet<NodeId> + use<> {
        let node = node.clone();
        #[cfg(feature = "raft")]
        let raft = self.raft.clone();
        move || {
            let peers = node.reporter().peers(node.runtime()).into_iter();
            let up = peers
                .filter(|peer| peer.presence.is_up())
                .map(|peer| peer.node);
            let found = up.chain([node.runtime().node()]);
            #[cfg(feature = "raft")]
            if let Some(status) = raft.as_ref().and_then(crate::store::RaftStore::status) {
                return found.chain(status.voters).chain(status.learners).collect();
            }
            found.chain(configured.iter().copied()).collect()
        }
    }
}

/// Warns if the cluster has chosen another backend than this node's configuration.
fn report_override(node: &Node, configured: &'static str, chosen: &'static str, is_default: bool) {
    if configured != chosen && is_default {
        node.failure(InheritedReplicated).report(Severity::Warning);
    } else if configured != chosen {
        node.failure(Overridden { configured, chosen })
            .report(Severity::Warning);
    }
}

/// Returns the error for a cluster that has neither a store nor an explicit backend.
fn needs_a_choice() -> SystemError {
    SystemError::Config {
        field: "registry",
        problem: "needs a `store` that the nodes share, so that a name has one holder: add one \
                  with `.store()`, or select the backend `replicated`, under which a name can have \
                  two holders in a partition, with `.replicated_names()`"
            .into(),
    }
}

fn failed(error: StartRegistryError) -> SystemError {
    if error != StartRegistryError::NoStore {
        return SystemError::start("registry", error);
    }
    SystemError::Config {
        field: "registry",
        problem: "has the backend `consistent`, but there is no `store` that the nodes share"
            .into(),
    }
}

//! The components that a node's status is read from.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use super::certificate::ReadCertificate;
use super::probes::LivenessProbe;
use super::report::{NetworkStatus, ProbeResult, Status};
use super::{collect, probes};
use crate::actor::Watch;
use crate::cluster::Cluster;
use crate::coordination::Coordinator;
use crate::label::Label;
use crate::process::Node;
use crate::registry::Registry;
use crate::runtime::{BoxFuture, Clock as _, NodeId, Timestamp};
#[cfg(feature = "raft")]
use crate::store::RaftStore;
use crate::supervision::SupervisorRef;

/// The node's configuration, as far as the status depends on it.
pub(crate) struct NodeSettings {
    /// The name of the cluster.
    pub(crate) cluster: Label,
    /// The configured addresses of the cluster's nodes.
    pub(crate) addresses: BTreeMap<NodeId, Label>,
    /// Whether a store is configured.
    pub(crate) store: bool,
    /// Whether a registry is configured.
    pub(crate) registry: bool,
    /// Returns the message counters, if the network provides them.
    pub(crate) network: fn(&Node) -> Option<NetworkStatus>,
    pub(crate) certificate: ReadCertificate,
    /// Returns the network's links to other nodes.
    pub(crate) links: fn(&Node) -> BTreeMap<NodeId, Link>,
}

/// The link to another node.
pub(crate) struct Link {
    pub(crate) address: Label,
    /// Whether the link is currently connected.
    pub(crate) connected: bool,
}

/// The components of a node, each set once it has started.
pub(crate) struct Sources {
    pub(crate) node: Node,
    pub(crate) settings: NodeSettings,
    pub(super) started_at: Timestamp,
    pub(super) liveness: LivenessProbe,
    /// The supervisor of the system components.
    pub(super) system: SupervisorRef,
    pub(super) actors: Arc<Watch>,
    pub(crate) coordinator: OnceLock<Coordinator>,
    #[cfg(feature = "raft")]
    pub(crate) raft: OnceLock<RaftStore>,
    pub(crate) registry: OnceLock<Registry>,
    pub(crate) cluster: OnceLock<Cluster>,
    pub(crate) application: OnceLock<SupervisorRef>,
}

impl Sources {
    pub(crate) fn new(node: &Node, system: SupervisorRef, settings: NodeSettings) -> Arc<Self> {
        node.reporter().keep_incidents();
        Arc::new(Self {
            node: node.clone(),
            settings,
            started_at: node.runtime().now(),
            liveness: LivenessProbe::default(),
            actors: Watch::new(node, system.clone()),
            system,
            coordinator: OnceLock::new(),
            #[cfg(feature = "raft")]
            raft: OnceLock::new(),
            registry: OnceLock::new(),
            cluster: OnceLock::new(),
            application: OnceLock::new(),
        })
    }

    /// Collects the full status.
    pub(crate) fn status(&self) -> BoxFuture<'_, Status> {
        self.filtered("")
    }

    /// Collects the full status, and lists only the cluster children that match `filter`.
    pub(super) fn filtered<'a>(&'a self, filter: &'a str) -> BoxFuture<'a, Status> {
        Box::pin(collect::status(self, filter))
    }

    /// Collects the status without supervision trees and names.
    #[cfg(any(feature = "http", all(unix, feature = "control")))]
    pub(crate) fn summary(&self) -> BoxFuture<'_, Status> {
        Box::pin(collect::summary(self, ""))
    }

    /// Runs the readiness probe.
    pub(crate) fn ready(&self) -> BoxFuture<'_, ProbeResult> {
        Box::pin(probes::ready(self))
    }

    /// Runs the liveness probe.
    pub(crate) fn alive(&self) -> BoxFuture<'_, ProbeResult> {
        Box::pin(probes::alive(self))
    }

    /// Records that the store is usable.
    pub(crate) fn set_coordinator(&self, coordinator: &Coordinator) {
        self.coordinator.get_or_init(|| coordinator.clone());
    }

    /// Records that the replicated store is running, though it may still await a quorum.
    #[cfg(feature = "raft")]
    pub(crate) fn set_raft(&self, raft: &RaftStore) {
        self.raft.get_or_init(|| raft.clone());
    }

    /// Records that the registry is usable.
    pub(crate) fn set_registry(&self, registry: &Registry) {
        self.registry.get_or_init(|| registry.clone());
    }

    /// Records that messaging is running.
    pub(crate) fn set_cluster(&self, cluster: &Cluster) {
        self.cluster.get_or_init(|| cluster.clone());
    }

    /// Records that the application is running.
    pub(crate) fn set_application(&self, application: &SupervisorRef) {
        self.application.get_or_init(|| application.clone());
    }
}

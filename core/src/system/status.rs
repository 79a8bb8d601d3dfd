//! The status and health probes of a system.

use std::collections::BTreeMap;
#[cfg(feature = "http")]
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::config::SystemConfig;
use super::handle::System;
use crate::process::Node;
use crate::runtime::NodeId;
#[cfg(feature = "tokio")]
use crate::runtime::tokio::{PeerState, TokioRuntime};
use crate::status::{
    CertificateStatus, Link, NetworkStatus, NodeSettings, ProbeResult, Sources, Status,
};
use crate::supervision::SupervisorRef;
use crate::telemetry;

impl System {
    /// Returns this node's view of itself and its cluster. Takes at most a few seconds;
    /// components that time out are listed in [`Status::missing`].
    pub async fn status(&self) -> Status {
        self.0.components.sources.status().await
    }

    /// Runs the readiness probe, which checks that all configured components, including the
    /// store, are usable.
    ///
    /// With etcd, each probe sends a transaction with a put that never runs, to detect that etcd is
    /// full. It adds an entry to etcd's Raft log, but changes neither a key nor the revision.
    pub async fn ready(&self) -> ProbeResult {
        self.0.components.sources.ready().await
    }

    /// Runs the liveness probe, which checks that the node still schedules processes. A
    /// busy node is alive; one that has run no process for 30 seconds fails the probe and
    /// should be restarted.
    pub async fn alive(&self) -> ProbeResult {
        self.0.components.sources.alive().await
    }

    /// Logs the started components, the address and the data directory.
    pub(super) fn log_start(&self, took: Duration) {
        let config = self.config();
        let components = &self.0.components;
        let has = [
            (components.coordinator.is_some(), "store"),
            (components.registry.is_some(), "registry"),
            (true, "application"),
        ];
        let has = has.iter().filter(|(has, _)| *has).map(|(_, part)| *part);
        let own = config.peers.get(&config.id);
        let start = telemetry::system::Start {
            cluster: &config.cluster,
            address: config.listen.as_ref().or(own).map(String::as_str),
            data: config.data.as_deref(),
            parts: &has.collect::<Vec<_>>().join(", "),
            took,
        };
        telemetry::system::started(self.node().runtime(), &start);
    }

    /// Returns the address of the HTTP status server, if it is enabled.
    #[cfg(feature = "http")]
    #[must_use]
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.0.components.http.as_ref()?.get()
    }
}

/// Creates the status sources of a node, before any component has started.
pub(super) fn sources(
    node: &Node,
    config: &SystemConfig,
    store: bool,
    system: SupervisorRef,
) -> Arc<Sources> {
    let addresses = config.peers.iter();
    let addresses = addresses.map(|(node, address)| (*node, address.as_str().into()));
    let settings = NodeSettings {
        cluster: config.cluster.clone(),
        addresses: addresses.collect(),
        store,
        registry: config.registry.is_some() || !config.scopes.is_empty(),
        network,
        certificate,
        links,
    };
    #[cfg(feature = "tokio")]
    if has_sockets(node) {
        crate::process::panic_location::install_hook();
    }
    Sources::new(node, system, settings)
}

/// Returns `true` if the node runs on the tokio runtime with real sockets.
#[cfg(feature = "tokio")]
pub(super) fn has_sockets(node: &Node) -> bool {
    node.runtime().downcast_ref::<TokioRuntime>().is_some()
}

#[cfg(not(feature = "tokio"))]
pub(super) const fn has_sockets(_node: &Node) -> bool {
    false
}

#[cfg(feature = "tokio")]
fn network(node: &Node) -> Option<NetworkStatus> {
    let runtime = node.runtime().downcast_ref::<TokioRuntime>()?;
    let counts = runtime.network_counts();
    Some(NetworkStatus {
        received: counts.delivered,
        inbox_full: counts.inbox_full,
        unbound: counts.unbound,
        link_lost: counts.link_lost,
    })
}

#[cfg(feature = "tokio")]
fn certificate(node: &Node) -> Option<CertificateStatus> {
    let runtime = node.runtime().downcast_ref::<TokioRuntime>()?;
    let state = runtime.certificate()?;
    Some(CertificateStatus {
        renew_at: state.renew_at,
        expires_at: state.expires_at,
        reload_error: state.reload_error.map(Into::into),
    })
}

#[cfg(feature = "tokio")]
fn links(node: &Node) -> BTreeMap<NodeId, Link> {
    let runtime = node.runtime().downcast_ref::<TokioRuntime>();
    let peers = runtime.and_then(TokioRuntime::peers);
    let peers = peers.map_or_else(BTreeMap::new, |peers| peers.list());
    let link = |(node, peer): (NodeId, PeerState)| {
        let address = peer.address.into();
        let connected = peer.connected;
        (node, Link { address, connected })
    };
    peers.into_iter().map(link).collect()
}

#[cfg(not(feature = "tokio"))]
const fn network(_node: &Node) -> Option<NetworkStatus> {
    None
}

#[cfg(not(feature = "tokio"))]
const fn certificate(_node: &Node) -> Option<CertificateStatus> {
    None
}

#[cfg(not(feature = "tokio"))]
const fn links(_node: &Node) -> BTreeMap<NodeId, Link> {
    BTreeMap::new()
}

//! The builder that configures and starts a node.

use std::collections::BTreeSet;
use std::fmt;
use std::future::Future;
#[cfg(all(feature = "tokio", feature = "raft"))]
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use super::config::{StartMode, StoreSettings, SystemConfig};
use super::error::SystemError;
use super::handle::System;
use super::parts::Parts;
use crate::label::Label;
use crate::process::{Context, IntoExit, Node};
use crate::registry::RegistryConfig;
use crate::runtime::{BoxFuture, Clock as _, Identity as _, Runtime};
#[cfg(all(feature = "tokio", feature = "raft"))]
use crate::store::ClusterId;
use crate::store::Store;
use crate::supervision::{ChildSpec, Supervisor, SupervisorRef, SupervisorSpec};
use crate::types::{Keys, NodeId, Strategy};

type MakeStore = Arc<dyn Fn(&Node) -> Store + Send + Sync>;

/// The name of the supervisor above the application.
pub(super) const APPLICATION: &str = "app";

/// A builder for a complete node. Nothing is started until [`start`](Self::start),
/// [`run`](Self::run) or [`start_on`](Self::start_on) is called.
#[must_use = "a builder does nothing until it is started"]
#[derive(Clone)]
pub struct SystemBuilder {
    pub(super) config: SystemConfig,
    /// Cluster nodes configured without an address.
    nodes: BTreeSet<NodeId>,
    /// Whether [`store`](Self::store) chose the engine, which then follows the cluster's size.
    is_store_inferred: bool,
    store: Option<MakeStore>,
    tree: SupervisorSpec,
    children: Vec<ChildSpec>,
}

impl SystemBuilder {
    pub(super) fn new(config: SystemConfig) -> Self {
        Self {
            config,
            nodes: BTreeSet::new(),
            is_store_inferred: false,
            store: None,
            tree: SupervisorSpec::new(Strategy::OneForOne).intensity(3, Duration::from_secs(5)),
            children: Vec::new(),
        }
    }

    /// Sets the ID of this node, which must be unique in the cluster. Defaults to 1.
    pub const fn id(mut self, id: u32) -> Self {
        self.config.id = NodeId(id);
        self
    }

    /// Sets the ID and address (`host:port`) of every node in the cluster, including this
    /// one. The node listens on its own address.
    pub fn peers<A: Into<String>>(mut self, peers: impl IntoIterator<Item = (u32, A)>) -> Self {
        let peers = peers.into_iter();
        self.config.peers = peers
            .map(|(id, address)| (NodeId(id), address.into()))
            .collect();
        self.infer_store()
    }

    /// Sets the IDs of the cluster's nodes, for [`start_on`](Self::start_on), where the
    /// runtime provides the addresses.
    pub fn nodes(mut self, nodes: impl IntoIterator<Item = u32>) -> Self {
        self.nodes = nodes.into_iter().map(NodeId).collect();
        self.infer_store()
    }

    /// Sets this node's data directory.
    pub fn data(mut self, directory: impl Into<PathBuf>) -> Self {
        self.config.data = Some(directory.into());
        self
    }

    /// Makes this node join an existing cluster. It never bootstraps one, so a lost disk
    /// cannot create a second cluster. `peers` must include this node and one running
    /// member.
    ///
    /// A node without data is added as a member automatically and receives a copy of the
    /// store. It becomes a voter if there are fewer than five and their number stays odd.
    /// The first node's data is created by [`bootstrap`](Self::bootstrap).
    pub fn join(mut self) -> Self {
        self.config.start = StartMode::Join;
        self.store()
    }

    /// Adds a cluster-wide registry scope in which each name has at most one holder.
    pub fn names(mut self, scope: impl Into<Label>) -> Self {
        self.config.scopes.insert(scope.into(), Keys::Unique);
        self
    }

    /// Adds a cluster-wide registry scope of process groups, in which a name can have any
    /// number of holders.
    pub fn groups(mut self, scope: impl Into<Label>) -> Self {
        self.config.scopes.insert(scope.into(), Keys::Duplicate);
        self
    }

    /// Adds a registry with the given configuration.
    pub fn registry(mut self, config: RegistryConfig) -> Self {
        self.config.registry = Some(config);
        self
    }

    /// Adds a store for locks, elections and other coordination. It is replicated across
    /// the cluster, or in memory for a standalone node, regardless of the order of the
    /// builder's calls. Raft settings from the configuration are kept.
    pub fn store(mut self) -> Self {
        self.is_store_inferred |= !matches!(self.config.store, Some(StoreSettings::Raft { .. }));
        self.infer_store()
    }

    fn infer_store(mut self) -> Self {
        if self.is_store_inferred {
            let alone = self.config.peers.is_empty() && self.nodes.is_empty();
            self.config.store = Some(if alone && self.config.start != StartMode::Join {
                StoreSettings::Memory {}
            } else {
                StoreSettings::raft()
            });
        }
        self
    }

    /// Adds coordination through an etcd cluster, with endpoints of the form
    /// `http://host:2379`. Requires the `etcd` feature.
    pub fn etcd<E: Into<String>>(mut self, endpoints: impl IntoIterator<Item = E>) -> Self {
        let endpoints = endpoints.into_iter().map(Into::into).collect();
        self.config.store = Some(StoreSettings::Etcd { endpoints });
        self.is_store_inferred = false;
        self
    }

    /// Adds coordination over a custom store, such as an etcd cluster with authentication
    /// and TLS. `make` is called when the node starts.
    pub fn store_from(mut self, make: impl Fn(&Node) -> Store + Send + Sync + 'static) -> Self {
        self.store = Some(Arc::new(make));
        self
    }

    /// Serves the node's status over read-only HTTP: `/` is the status page, `/status`
    /// returns the same data as JSON, `/metrics` is for Prometheus, and `/ready` and
    /// `/alive` are the readiness and liveness probes.
    ///
    /// `address` is `host:port`, or a port on the loopback interface such as `"7180"`. With
    /// port 0, [`System::http_address`] returns the assigned port. There is no
    /// authentication, so bind a non-loopback address only on a private network. Requires
    /// the `http` feature. Simulated nodes ignore this setting.
    pub fn http(mut self, address: impl Into<String>) -> Self {
        self.config.http = Some(address.into());
        self
    }

    /// Adds a worker to the application's supervision tree. `body` is called on every start
    /// and restart.
    pub fn worker<B, F>(self, id: impl Into<Label>, body: B) -> Self
    where
        B: Fn(Context) -> F + Send + Sync + 'static,
        F: Future + Send + 'static,
        F::Output: IntoExit,
    {
        self.child(ChildSpec::worker(id, body))
    }

    /// Adds a child to the application's supervision tree.
    pub fn child(mut self, child: ChildSpec) -> Self {
        self.children.push(child);
        self
    }

    /// Sets the application's top supervisor: its strategy, restart intensity and first
    /// children. Defaults to `one_for_one` with at most 3 restarts in 5 seconds.
    pub fn supervisor(mut self, spec: SupervisorSpec) -> Self {
        self.tree = spec;
        self
    }

    /// Starts the configured components on an existing node and waits until they are ready.
    /// The node's runtime provides the addresses and the storage.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError`] if a setting is invalid or a component fails to start.
    /// Components already started are stopped.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future kills the components already started.
    pub async fn start_on<R: Runtime>(self, node: &Node<R>) -> Result<System, SystemError> {
        self.start_parts(node.erased()).await
    }

    /// Bootstraps a cluster in this node's data directory, which must be empty, and returns
    /// the cluster ID. Does not start the node. Call it once per cluster, on one node; then
    /// start all nodes, including this one, with [`join`](Self::join).
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Found`], with the existing cluster's ID, if the directory
    /// already has data.
    #[cfg(all(feature = "tokio", feature = "raft"))]
    pub async fn bootstrap(self) -> Result<ClusterId, SystemError> {
        super::offline::found(&self.config, None).await
    }

    /// Like [`bootstrap`](Self::bootstrap), but restores the data from a backup written by
    /// [`System::backup`], or from the data directory of a stopped node. Does not start the
    /// node.
    ///
    /// The restored cluster has a new ID, and the other nodes must join it with empty
    /// directories. Fencing tokens resume 10^12 above those in the backup, so that tokens
    /// issued after the backup are not reused.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Found`] if this node's directory already has data, or the
    /// backup cannot be read.
    #[cfg(all(feature = "tokio", feature = "raft"))]
    pub async fn restore(self, backup: impl AsRef<Path>) -> Result<ClusterId, SystemError> {
        super::offline::found(&self.config, Some(backup.as_ref())).await
    }

    pub(super) fn start_parts(self, node: Node) -> BoxFuture<'static, Result<System, SystemError>> {
        Box::pin(async move {
            let limit = self.config.stop_limit;
            let mut started = Started(node.clone(), None);
            let result = self.start_each(&node, &mut started).await;
            if let (Err(_), Some(supervisor)) = (&result, &started.1) {
                // The supervisor is killed if it does not stop in time.
                drop(supervisor.stop(limit).await);
            }
            started.1 = None;
            result
        })
    }

    async fn start_each(self, node: &Node, started: &mut Started) -> Result<System, SystemError> {
        let began = node.runtime().now();
        let cluster = self.cluster(node.runtime().node());
        let store = self.store.map(|make| make(node));
        let parts = Parts::start(node, &self.config, &cluster, store, started).await?;
        let system = System::new(node.clone(), self.config, parts);
        let tree = self
            .children
            .into_iter()
            .fold(self.tree, SupervisorSpec::child);
        let tree = tree.listener(Arc::new(system.clone()));
        let application = Supervisor::start(node, APPLICATION, tree).await;
        application.map_err(|error| SystemError::start("application", error))?;
        system.announce_start(node.runtime().now().since(began));
        Ok(system)
    }

    /// Returns the nodes of the cluster, including this one.
    fn cluster(&self, own: NodeId) -> BTreeSet<NodeId> {
        let mut cluster: BTreeSet<_> = self.config.peers.keys().copied().collect();
        cluster.extend(&self.nodes);
        cluster.insert(own);
        cluster
    }
}

impl fmt::Debug for SystemBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SystemBuilder")
            .field("config", &self.config)
            .field("children", &self.children)
            .finish_non_exhaustive()
    }
}

/// A guard that kills the system supervisor if the start is cancelled.
pub(super) struct Started(Node, Option<SupervisorRef>);

impl Started {
    pub(super) fn add(&mut self, supervisor: SupervisorRef) {
        self.1 = Some(supervisor);
    }
}

impl Drop for Started {
    fn drop(&mut self) {
        if let Some(supervisor) = &self.1 {
            self.0.kill(supervisor.id());
        }
    }
}

//! The builder that configures and starts a node.

use std::collections::BTreeSet;
use std::fmt;
#[cfg(all(feature = "tokio", feature = "raft"))]
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::components::Components;
use super::config::{StartMode, StoreSettings, SystemConfig, merge_registry};
use super::error::SystemError;
use super::handle::System;
use super::lifecycle::{self, Parts};
use super::{etcd, store_checks};
use crate::actor::{ActorType, AddActorType, ClusterActor};
use crate::cluster::{Child, ChildType, Cluster, ClusterSpec, Limits, Message, Task};
use crate::label::Label;
use crate::membership::MembershipConfig;
use crate::process::{Context, ExitReason, IntoExit, Node};
use crate::registry::replicated::ReplicatedConfig;
use crate::registry::{BackendConfig, RegistryConfig};
use crate::runtime::Identity as _;
#[cfg(all(feature = "tokio", feature = "raft"))]
use crate::store::ClusterId;
use crate::store::{EngineKind, Store};
use crate::supervision::{ChildSpec, SupervisorSpec};
use crate::telemetry::spans::Propagator;
use crate::types::{Keys, NodeId, Strategy};

type MakeStore = Arc<dyn Fn(&Node) -> Store + Send + Sync>;

/// The name of the supervisor above the application.
pub(super) const APPLICATION: &str = "app";

/// The origin of the setting `store`.
#[derive(Clone, Copy, PartialEq, Eq)]
enum StoreChoice {
    /// The configuration, or a method that names an engine.
    Explicit,
    /// [`SystemBuilder::store`]. The engine follows the other settings.
    Inferred,
}

/// A builder for a complete node. Nothing is started until [`start`](Self::start),
/// [`run`](Self::run) or [`start_on`](Self::start_on) is called.
///
/// A value that is passed to a method replaces that of the configuration or of an earlier call. A
/// default, such as the engine that [`store`](Self::store) selects, replaces neither.
///
/// # Examples
///
/// This node has a scope of names, and a supervised worker that registers one:
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::{Context, System, SystemError};
///
/// async fn shop(context: Context) -> Result<(), SystemError> {
///     context.register("shops", "tea").await?;
///     std::future::pending().await
/// }
///
/// #[tokio::main]
/// async fn main() -> Result<(), SystemError> {
///     let system = System::builder().names("shops").worker("shop", shop).start().await?;
///
///     let registry = system.registry()?;
///     let entry = registry.await_registered("shops", "tea", Duration::from_secs(5)).await?;
///     println!("the shop is {}", entry.process);
///
///     system.stop().await?;
///     Ok(())
/// }
/// ```
#[must_use = "a builder does nothing until it is started"]
#[derive(Clone)]
pub struct SystemBuilder {
    pub(super) config: SystemConfig,
    /// Cluster nodes configured without an address.
    nodes: BTreeSet<NodeId>,
    store_choice: StoreChoice,
    /// Whether the node's runtime has a disk of its own, which takes the place of `data`.
    has_own_disk: bool,
    store: Option<MakeStore>,
    tree: SupervisorSpec,
    children: Vec<ChildSpec>,
    /// The task types and child types, if messaging is enabled.
    messaging: Option<ClusterSpec>,
    actor_types: Vec<AddActorType>,
    propagator: Option<Propagator>,
}

impl SystemBuilder {
    pub(super) fn new(config: SystemConfig) -> Self {
        Self {
            config,
            nodes: BTreeSet::new(),
            store_choice: StoreChoice::Explicit,
            has_own_disk: false,
            store: None,
            tree: SupervisorSpec::new(Strategy::OneForOne).default_intensity(3),
            children: Vec::new(),
            messaging: None,
            actor_types: Vec::new(),
            propagator: None,
        }
    }

    /// Changes the configuration, for settings that have no method of their own. In `change`,
    /// `store` is `None` while it only defaults to memory.
    ///
    /// ```
    /// let builder = steadfast::System::builder()
    ///     .store()
    ///     .configure(|config| config.snapshot_entries = Some(50));
    /// ```
    pub fn configure(mut self, change: impl FnOnce(&mut SystemConfig)) -> Self {
        // Otherwise an explicit `memory` would be indistinguishable from the default.
        if self.store_choice == StoreChoice::Inferred
            && self.config.store == Some(StoreSettings::Memory {})
        {
            self.config.store = None;
        }
        let store = self.config.store.clone();
        change(&mut self.config);
        if self.config.store != store {
            self.store_choice = StoreChoice::Explicit;
        }
        self.infer_store()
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

    /// Sets this node's data directory, in which its [`store`](Self::store) is kept.
    pub fn data(mut self, directory: impl Into<PathBuf>) -> Self {
        self.config.data = Some(directory.into());
        self.infer_store()
    }

    /// Makes this node join an existing cluster. It never bootstraps one, so a lost disk
    /// cannot create a second cluster. `peers` must include this node and one running
    /// member. The node fails to start if an engine other than Raft is configured.
    ///
    /// A node without data is added as a member automatically and receives a copy of the
    /// store. It becomes a voter if there are fewer than five and their number stays odd.
    /// The first node's data is created by [`bootstrap`](Self::bootstrap).
    pub fn join(mut self) -> Self {
        self.config.start = StartMode::Join;
        self.store()
    }

    /// Keeps this node out of the quorum of a Raft store, so that it can stop at any time without
    /// reducing the cluster's fault tolerance. Adds a [`store`](Self::store) unless one is
    /// configured. Other engines ignore the setting.
    ///
    /// The node [joins](Self::join) the cluster and replicates the store, but is never promoted.
    /// The other nodes need no setting. If it is a voter already, it gives up its vote as soon as
    /// the other voters have a quorum without it.
    pub fn learner(mut self) -> Self {
        self.config.learner = true;
        self.store()
    }

    /// Adds a cluster-wide registry scope in which each name has at most one holder.
    ///
    /// In a cluster, the registry is kept in the [`store`](Self::store), so that this also holds
    /// during a partition. A node with peers and no store fails to start, unless it chooses
    /// [`replicated_names`](Self::replicated_names).
    pub fn names(mut self, scope: impl Into<Label>) -> Self {
        self.config.scopes.insert(scope.into(), Keys::Unique);
        self
    }

    /// Adds a cluster-wide registry scope of process groups, in which a name can have any
    /// number of holders. It is in the same registry as the [`names`](Self::names).
    pub fn groups(mut self, scope: impl Into<Label>) -> Self {
        self.config.scopes.insert(scope.into(), Keys::Duplicate);
        self
    }

    /// Selects the registry backend [`replicated`](BackendConfig::Replicated), which needs no store
    /// and stays available during a partition. A name can then have a holder on each side of it.
    /// Call it on all nodes of a cluster.
    pub fn replicated_names(self) -> Self {
        let backend =
            BackendConfig::replicated(MembershipConfig::nameless(), ReplicatedConfig::default());
        self.registry(RegistryConfig::new().backend(backend))
    }

    /// Adds a registry with the given configuration. Scopes that are already configured are
    /// kept, and so is every setting that has its default value in `config`.
    pub fn registry(mut self, config: RegistryConfig) -> Self {
        let earlier = self.config.registry.take().unwrap_or_default();
        self.config.registry = Some(merge_registry(earlier, config));
        self
    }

    /// Adds a store for locks, elections and other coordination, unless one is configured.
    ///
    /// It is kept in the [`data`](Self::data) directory and replicated across the cluster, which
    /// requires the `raft` feature. Only a standalone node without a data directory keeps it in
    /// memory. The order of the builder's calls does not matter.
    ///
    /// In a simulated test, each node has a disk. With the `raft` feature, it therefore has the store
    /// that it would have with a data directory.
    pub fn store(mut self) -> Self {
        if self.config.store.is_none() {
            self.store_choice = StoreChoice::Inferred;
        }
        self.infer_store()
    }

    /// Declares that the node will [start on](Self::start_on) a runtime with a disk of its own.
    pub(crate) fn with_own_disk(mut self) -> Self {
        self.has_own_disk = true;
        self.infer_store()
    }

    fn infer_store(mut self) -> Self {
        if self.store_choice != StoreChoice::Inferred {
            return self;
        }
        // Without Raft, no engine could use a disk, and a node with `data` would refuse to start.
        let is_durable = self.config.data.is_some() || self.has_own_disk && cfg!(feature = "raft");
        let is_alone = !self.has_peers();
        self.config.store = match self.config.start {
            StartMode::Found if self.store.is_some() => None,
            StartMode::Found if is_alone && !is_durable => Some(StoreSettings::Memory {}),
            StartMode::Found | StartMode::Join => Some(StoreSettings::raft()),
        };
        self
    }

    /// Adds a Raft store, even on a standalone node, whose keys and fencing tokens then survive a
    /// restart. Raft settings from the configuration are kept. Requires the `raft` feature and,
    /// except in a simulation, a [`data`](Self::data) directory.
    pub fn raft(mut self) -> Self {
        if !matches!(self.config.store, Some(StoreSettings::Raft { .. })) {
            self.config.store = Some(StoreSettings::raft());
        }
        self.store_choice = StoreChoice::Explicit;
        self
    }

    /// Adds coordination through an etcd cluster, with endpoints of the form
    /// `http://host:2379`. Requires the `etcd` feature, and a [`cluster`](Self::cluster) name or an
    /// [`etcd_prefix`](Self::etcd_prefix).
    pub fn etcd<E: Into<String>>(mut self, endpoints: impl IntoIterator<Item = E>) -> Self {
        let endpoints = endpoints.into_iter().map(Into::into).collect();
        self.config.store = Some(StoreSettings::Etcd { endpoints });
        self.store_choice = StoreChoice::Explicit;
        self
    }

    /// Sets the name of the cluster. On etcd, a new cluster gets the key prefix `NAME/`.
    pub fn cluster(mut self, name: impl Into<Label>) -> Self {
        self.config.cluster = name.into();
        self
    }

    /// Sets the prefix of all keys in etcd, in place of the one that is derived from the
    /// [`cluster`](Self::cluster) name. It also applies to an etcd from [`store_from`](Self::store_from), after that
    /// store's own prefix. Other engines ignore it.
    ///
    /// # Without this setting
    ///
    /// A node refuses to start if etcd has keys of no known cluster, or was written to before the first
    /// cluster derived its prefix. That does not detect a cluster of 0.1.7 or earlier that first wrote
    /// to etcd after that, and has no keys while it is idle.
    ///
    /// The key `steadfast-prefix:NAME`, outside the prefix, records a derived prefix, so the cluster
    /// still starts after it has deleted all its keys. A user who is restricted to the prefix does not
    /// need that key.
    ///
    /// # Clusters with the same prefix
    ///
    /// The first node that can run cluster children or actors writes its cluster name to the key
    /// `steadfast-cluster/name`, and such a node of another cluster fails to start. That does not detect
    /// two clusters with the same name, nor a cluster whose release does not write the key.
    ///
    /// Other nodes are not checked. They also share the names and values of a `consistent` registry, for
    /// which all their nodes need different IDs; see
    /// [`Registry::switch_cluster`](crate::registry::Registry::switch_cluster).
    pub fn etcd_prefix(mut self, prefix: impl Into<String>) -> Self {
        self.config.etcd_prefix = Some(prefix.into());
        self
    }

    /// Adds coordination over a custom store, such as an etcd cluster with options of its
    /// own. `make` is called when the node starts. It takes precedence over the setting
    /// `store`, regardless of the order of the builder's calls.
    pub fn store_from(mut self, make: impl Fn(&Node) -> Store + Send + Sync + 'static) -> Self {
        self.store = Some(Arc::new(make));
        self.infer_store()
    }

    /// Serves the node's status over read-only HTTP: `/` is the status page, `/status`
    /// returns the same data as JSON, `/metrics` is for Prometheus, and `/ready` and
    /// `/alive` are the readiness and liveness probes.
    ///
    /// `address` is `host:port`, or a port on the loopback interface such as `"7180"`. With
    /// port 0, [`System::http_address`] returns the assigned port. Other machines get only the
    /// probes and the metrics, unless they send [`SystemConfig::http_token`]. Requires the `http`
    /// feature. Simulated nodes ignore this setting.
    pub fn http(mut self, address: impl Into<String>) -> Self {
        self.config.http = Some(address.into());
        self
    }

    /// Serves `steadfastctl` on a Unix socket at `path`, which only this program's user and root
    /// can open. Missing directories are created, and the socket of a crashed node is replaced.
    /// Requires the default feature `control`. Simulated nodes ignore this setting.
    pub fn control(mut self, path: impl Into<PathBuf>) -> Self {
        self.config.control = Some(path.into());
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

    /// Enables messages, monitors and tasks between nodes; see [`System::cluster`]. Both
    /// the sending and the receiving node need it.
    pub fn messaging(mut self) -> Self {
        self.messaging.get_or_insert_default();
        self
    }

    /// Adds the body of a task that any node can [run](Cluster::run) on this one. Enables
    /// [`messaging`](Self::messaging).
    pub fn task<T, B, F, E>(mut self, body: B) -> Self
    where
        T: Task,
        B: Fn(Context, T) -> F + Send + Sync + 'static,
        F: Future<Output = Result<T::Output, E>> + Send + 'static,
        E: Into<ExitReason>,
    {
        self.messaging.get_or_insert_default().add_task(body);
        self
    }

    /// Lets this node run cluster children of the given type; see
    /// [`Cluster::start_child`]. Enables [`messaging`](Self::messaging), and adds a
    /// [`store`](Self::store) unless one is configured.
    pub fn child_type(mut self, child_type: ChildType) -> Self {
        let spec = self.messaging.get_or_insert_default();
        spec.child_types.push(child_type);
        self.store_unless_configured()
    }

    /// Lets this node run the [cluster actors](ClusterActor) of type `A`; see [`System::actor`].
    /// Enables [`messaging`](Self::messaging), and adds a [`store`](Self::store) unless one is
    /// configured.
    pub fn actors<A: ClusterActor>(self) -> Self {
        self.actors_with(ActorType::<A>::new())
    }

    /// Like [`actors`](Self::actors), with other settings.
    pub fn actors_with<A: ClusterActor>(mut self, settings: ActorType<A>) -> Self {
        self.actor_types.push(settings.into_adder());
        self.messaging().store_unless_configured()
    }

    /// Returns `true` if the node runs cluster actors.
    pub(crate) const fn has_actors(&self) -> bool {
        !self.actor_types.is_empty()
    }

    /// Continues a distributed trace in the actors of other nodes. `export` returns up to 512 bytes
    /// that identify the span of a call, such as a W3C `traceparent`. On the actor's node, `import`
    /// makes that text the parent of the handler's span.
    ///
    /// Without this, the two spans only have the same field `steadfast.call`.
    pub fn trace_context(
        mut self,
        export: fn(&tracing::Span) -> String,
        import: fn(&tracing::Span, &str),
    ) -> Self {
        self.propagator = Some((export, import));
        self
    }

    fn store_unless_configured(self) -> Self {
        match (&self.config.store, &self.store) {
            (None, None) => self.store(),
            _ => self,
        }
    }

    /// Runs `body` on exactly one of the nodes that add this singleton, starting with the
    /// default state. It is a cluster child (see [`ChildType::new`]) that is also restarted
    /// if it returns on its own. [`Cluster::singleton`] returns its address. For other settings,
    /// use [`ChildType::singleton`].
    pub fn singleton<M, S, B, F, E>(self, name: impl Into<Label>, body: B) -> Self
    where
        M: Message,
        S: Serialize + DeserializeOwned + Default + Send + 'static,
        B: Fn(Context, Child<M, S>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<S, E>> + Send + 'static,
        E: Into<ExitReason>,
    {
        self.child_type(ChildType::singleton(name, body))
    }

    /// Sets the application's top supervisor: its strategy, restart intensity and first
    /// children. Defaults to `one_for_one` with at most 3 restarts in 5 seconds.
    ///
    /// While the store is full or unavailable, a restart above the limit is delayed by 5 seconds
    /// instead of ending the node, unless the spec has an explicit
    /// [`intensity`](SupervisorSpec::intensity).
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
    /// Components already started are stopped. Before another attempt on the same node, drop the
    /// handles that the failed one has passed to its workers, because they keep Raft's port bound.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future kills the components already started.
    pub async fn start_on(self, node: &Node) -> Result<System, SystemError> {
        lifecycle::start(self, node.clone()).await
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
        super::offline::bootstrap(&self.config, None).await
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
        super::offline::bootstrap(&self.config, Some(backup.as_ref())).await
    }

    /// Starts the components that run none of the application's code.
    pub(super) async fn start_components(
        &mut self,
        node: &Node,
        parts: &mut Parts,
    ) -> Result<System, SystemError> {
        let cluster = self.cluster_nodes(node.runtime().node());
        for add in &self.actor_types {
            add(self.messaging.get_or_insert_default());
        }
        if let Some(propagator) = self.propagator.take() {
            node.reporter().tracer.propagator.get_or_init(|| propagator);
        }
        self.config.validate_components()?;
        self.validate_messaging()?;
        if self.store.is_none() {
            store_checks::refuse_unused_raft_data(node, &self.config).await?;
        }
        let store = self.store.take().map(|make| make(node));
        store_checks::refuse_unshared_store(&self.config, store.as_ref(), cluster.len())?;
        store_checks::refuse_token_reset(&self.config, store.as_ref(), self.has_database())?;
        let election = match &self.config.store {
            Some(StoreSettings::Raft { election, .. }) => *election,
            Some(_) | None => Duration::ZERO,
        };
        let limits = Limits::new(self.config.stop_limit, election);
        parts.cluster_limits = self.messaging.is_some().then_some(limits);
        let has_peers = self.has_peers();
        let components =
            Components::start(node, &self.config, &cluster, has_peers, store, parts).await?;
        if let Some(coordinator) = &components.coordinator {
            let store = coordinator.store();
            let messaging = self.messaging.as_ref();
            let has_children = messaging.is_some_and(|spec| !spec.child_types.is_empty());
            if has_children && store.engine_kind() == EngineKind::Etcd {
                let claimed = etcd::claim(node, &self.config, store, &components.etcd_prefix).await;
                claimed.map_err(|error| SystemError::start("store", error))?;
            }
            let has_actors = !self.actor_types.is_empty();
            store_checks::warn(node, &self.config, store, has_actors);
        }
        let cluster = self.messaging.as_ref().map(|spec| {
            let registry = components.registry.clone();
            let coordinator = components.coordinator.clone();
            Cluster::new(node, spec, registry, coordinator, limits)
        });
        #[cfg(feature = "raft")]
        if let Some((cluster, raft)) = cluster.as_ref().zip(components.raft.as_ref()) {
            cluster.vacate_removed_members(raft);
        }
        let config = self.config.clone();
        Ok(System::new(node.clone(), config, components, cluster))
    }

    /// Returns the parts that run the application's code: the cluster supervisor's, and the tree.
    pub(super) fn into_application(self, system: &System) -> (Option<ClusterSpec>, SupervisorSpec) {
        let children = self.children.into_iter();
        let tree = children.fold(self.tree, SupervisorSpec::child);
        (self.messaging, tree.listener(Arc::new(system.clone())))
    }

    fn validate_messaging(&self) -> Result<(), SystemError> {
        let Some(spec) = &self.messaging else {
            return Ok(());
        };
        let registry = self.config.registry.iter();
        let configured = registry.flat_map(|registry| registry.scopes.keys());
        let scopes = self.config.scopes.keys().chain(configured).collect();
        spec.validate(&scopes).map_err(|(field, problem)| {
            let problem = problem.into();
            SystemError::Config { field, problem }
        })
    }

    /// Returns the nodes of the cluster, including this one.
    fn cluster_nodes(&self, own: NodeId) -> BTreeSet<NodeId> {
        let mut cluster: BTreeSet<_> = self.config.peers.keys().copied().collect();
        cluster.extend(&self.nodes);
        cluster.insert(own);
        cluster
    }

    /// Returns `true` if a type of actors has a `CheckpointStore`, once the types have been added.
    fn has_database(&self) -> bool {
        let mut child_types = self.messaging.iter().flat_map(|spec| &spec.child_types);
        child_types.any(|child_type| child_type.has_database)
    }

    /// Returns `true` if the node lists any node, even only itself.
    fn has_peers(&self) -> bool {
        !self.config.peers.is_empty() || !self.nodes.is_empty()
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

//! The handle to a running node and its components.

use std::fmt;
#[cfg(all(feature = "tokio", feature = "raft"))]
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use super::builder::{APPLICATION, SystemBuilder};
use super::components::{Components, SYSTEM};
use super::config::SystemConfig;
use super::error::SystemError;
use super::lifecycle::{self, tree_ended, tree_result};
use crate::actor::{self, Actor, ActorRef, ClusterActor, Spawned};
use crate::cluster::{Cluster, ClusterSpec, Message, SharedVoter};
use crate::coordination::{Coordinator, LockGuard, Mutex, Session, SessionOptions};
use crate::event::SupervisionEvent;
use crate::label::Label;
use crate::process::{Address, Context, Extent, Node, ProcessId, StopHook};
use crate::registry::{Registration, Registry};
use crate::runtime::{BoxFuture, Clock as _};
#[cfg(feature = "raft")]
use crate::store::RaftStore;
use crate::store::Store;
use crate::supervision::{
    ChildSpec, DynamicSupervisorRef, Listener, StartChildError, StartError, SupervisorRef,
};
use crate::sync::{Latch, first};
#[cfg(feature = "raft")]
use crate::types::NodeId;

/// The name of the supervisor of spawned actors.
const ACTORS: &str = "actors";

/// The least time that the components have to stop. Each bounds its own wait for other nodes, so a
/// short `stop_limit` would only make a stop without a quorum unclean.
const COMPONENTS_STOP_MIN: Duration = Duration::from_secs(10);

pub(super) struct Shared {
    node: Node,
    config: SystemConfig,
    pub(super) components: Components,
    cluster: Option<Cluster>,
    /// The application's top supervisor, once it is running.
    application: OnceLock<SupervisorRef>,
    /// Set if its start fails while the workers that have started keep running.
    failed_start: Latch<StartError>,
    /// The supervisor of spawned actors, once there is one.
    actors: OnceLock<DynamicSupervisorRef>,
    spawned: Arc<Spawned>,
}

impl StopHook for Shared {
    fn before_stop(&self, root: ProcessId, limit: Duration) -> BoxFuture<'_, Duration> {
        let close_again = async || {
            if let Some(cluster) = &self.cluster {
                cluster.close_again().await;
            }
        };
        Box::pin(async move {
            if let Some(cluster) = &self.cluster {
                cluster.close().await;
            }
            if root != self.components.supervisor.id() {
                return limit;
            }
            close_again().await;
            self.spawned.stop(&self.node, limit).await;
            close_again().await;
            limit.max(COMPONENTS_STOP_MIN)
        })
    }
}

#[cfg(feature = "raft")]
impl crate::cluster::Voter for RaftStore {
    fn depart(&self, limit: Duration) -> BoxFuture<'_, bool> {
        Box::pin(self.depart(limit))
    }

    fn probe(&self, limit: Duration) -> BoxFuture<'_, crate::cluster::Quorum> {
        use crate::cluster::Quorum;
        Box::pin(async move {
            let responders = self.probe_voters(limit).await;
            match responders.lasting {
                Some(_) => Quorum::Lasting,
                None if responders.is_quorum => Quorum::Departing,
                None => Quorum::Lost,
            }
        })
    }
}

/// A running node with its configured components. Cheap to clone.
///
/// Dropping the handle does not stop the node; call [`stop`](Self::stop).
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::System;
///
/// #[tokio::main]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let system = System::builder().store().start().await?;
///
///     let guard = system.lock("report", Duration::from_secs(5)).await?;
///     system.store()?.put("report/status", "done").await?;
///     guard.release().await?;
///
///     system.stop().await?;
///     Ok(())
/// }
/// ```
#[derive(Clone)]
pub struct System(pub(super) Arc<Shared>);

impl System {
    /// Returns a builder with the default configuration.
    pub fn builder() -> SystemBuilder {
        SystemBuilder::new(SystemConfig::default())
    }

    /// Returns a builder initialized from `config`.
    pub fn from_config(config: SystemConfig) -> SystemBuilder {
        SystemBuilder::new(config)
    }

    /// Creates the system and makes it accessible to the node's processes.
    pub(super) fn new(
        node: Node,
        config: SystemConfig,
        components: Components,
        cluster: Option<Cluster>,
    ) -> Self {
        let shared = Arc::new(Shared {
            spawned: Spawned::new(&node),
            node,
            config,
            components,
            cluster,
            application: OnceLock::new(),
            failed_start: Latch::default(),
            actors: OnceLock::new(),
        });
        let weak: Weak<Shared> = Arc::downgrade(&shared);
        shared.node.stopping().set_hook(weak.clone());
        shared.node.set_extension(weak);
        Self(shared)
    }

    /// Starts messaging and the cluster supervisor as the last system components, so that
    /// they stop after the application and before the store.
    pub(super) async fn start_cluster(&self, spec: ClusterSpec) -> Result<(), SystemError> {
        let session_ttl = self.0.config.session_ttl;
        let child = self
            .cluster()?
            .child_spec(spec, session_ttl, self.voter(), self.0.clone());
        let started = self.0.components.supervisor.start_child(child).await;
        started.map_err(|error| SystemError::start("messaging", error))?;
        self.0.components.sources.set_cluster(self.cluster()?);
        Ok(())
    }

    #[cfg(feature = "raft")]
    fn voter(&self) -> Option<SharedVoter> {
        Some(Arc::new(self.0.components.raft.clone()?))
    }

    #[cfg(not(feature = "raft"))]
    const fn voter(&self) -> Option<SharedVoter> {
        None
    }

    pub(super) async fn failed_start(&self) -> StartError {
        self.0.failed_start.wait().await
    }

    /// Returns the error of the application's start, if that has failed.
    pub(super) fn start_error(&self) -> Option<StartError> {
        self.0.failed_start.get()
    }

    /// Returns the system that started a node.
    fn of(node: &Node) -> Result<Self, SystemError> {
        node.extension().map(Self).ok_or(SystemError::NoSystem)
    }

    /// Returns the configuration.
    #[must_use]
    pub fn config(&self) -> &SystemConfig {
        &self.0.config
    }

    /// Returns the node.
    #[must_use]
    pub fn node(&self) -> &Node {
        &self.0.node
    }

    /// Returns the application's top supervisor, for example to add children.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Missing`] if the application was never started.
    pub fn supervisor(&self) -> Result<&SupervisorRef, SystemError> {
        required(self.0.application.get(), "supervision tree", "worker(…)")
    }

    /// Starts a supervised [actor](Actor) on this node, and returns its address, which can be used
    /// at once. `new` creates the state of each instance.
    ///
    /// After a failure the actor restarts, with a backoff from 50 milliseconds to 5 seconds, and
    /// keeps its mailbox. It runs until it [stops](ActorRef::stop), or the application has stopped.
    ///
    /// If a worker or an actor calls this and later fails, the new actor also stops once all its
    /// addresses are dropped, so that restarts leave no actors behind. The same holds for a worker that
    /// its supervisor stops. As in any stop, the actor first handles the messages that it has accepted,
    /// and its timers are cancelled. It keeps running if by then it has
    /// [published](crate::actor::ActorContext::publish) a name, or keeps an address from its own context.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Start`] if the node is stopping or has too many processes.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the actor may or may not be started.
    pub async fn spawn<A: Actor>(
        &self,
        new: impl Fn() -> A + Send + Sync + 'static,
    ) -> Result<ActorRef<A>, SystemError> {
        let (spec, address) = self.0.spawned.child_spec(&self.0.node, new);
        self.start_actor(spec).await?;
        Ok(address)
    }

    async fn start_actor(&self, spec: ChildSpec) -> Result<(), SystemError> {
        let actors = match self.0.actors.get() {
            Some(actors) => actors,
            None => {
                let actors = Box::pin(self.start_actors()).await?;
                self.0.actors.get_or_init(|| actors)
            }
        };
        let started = actors.start_child(spec).await;
        started
            .map(drop)
            .map_err(|error| SystemError::start("actor", error))
    }

    /// Starts the supervisor of spawned actors as the last system component.
    async fn start_actors(&self) -> Result<DynamicSupervisorRef, SystemError> {
        let system = &self.0.components.supervisor;
        let spec = ChildSpec::dynamic_supervisor(ACTORS, actor::supervisor_spec());
        match system.start_child(spec).await {
            Ok(_) | Err(StartChildError::AlreadyStarted(_)) => {}
            Err(error) => return Err(SystemError::start("actor", error)),
        }
        let actors = system.child_dynamic_supervisor(ACTORS).await;
        actors.map_err(|error| SystemError::start("actor", error))
    }

    /// Returns the address of the [cluster actor](ClusterActor) of type `A` with this key. Its first
    /// message activates it on one of the nodes that [run the type](SystemBuilder::actors).
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Missing`] if this node has no messaging or no store.
    pub fn actor<A: ClusterActor>(
        &self,
        key: impl Into<Label>,
    ) -> Result<ActorRef<A>, SystemError> {
        self.store()?;
        Ok(ActorRef::in_cluster(self.cluster()?, key.into()))
    }

    /// Returns the registry of process names and groups.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Missing`] if the system has no registry.
    pub fn registry(&self) -> Result<&Registry, SystemError> {
        required(self.0.components.registry.as_ref(), "registry", "names(…)")
    }

    /// Returns the handle for messages, monitors, tasks and children on all nodes.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Missing`] if messaging is not enabled.
    pub fn cluster(&self) -> Result<&Cluster, SystemError> {
        required(self.0.cluster.as_ref(), "messaging", "messaging()")
    }

    /// Returns the coordinator, which creates the sessions for locks and elections.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Missing`] if the system has no store.
    pub fn coordinator(&self) -> Result<&Coordinator, SystemError> {
        required(self.0.components.coordinator.as_ref(), "store", "store()")
    }

    /// Returns the store that the nodes use for coordination.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Missing`] if the system has no store.
    pub fn store(&self) -> Result<&Store, SystemError> {
        Ok(self.coordinator()?.store())
    }

    /// Returns the Raft store, which exposes its status, voters and leader.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Missing`] if the system has no replicated store.
    #[cfg(feature = "raft")]
    pub fn raft(&self) -> Result<&RaftStore, SystemError> {
        required(
            self.0.components.raft.as_ref(),
            "replicated store",
            "raft()`, or `.store()` with `.peers(…)",
        )
    }

    /// Returns the Raft store of a node whose system may still be starting.
    #[cfg(feature = "raft")]
    pub(crate) fn raft_of(node: &Node) -> Option<RaftStore> {
        let sources = node.extension::<crate::status::Sources>()?;
        sources.raft.get().cloned()
    }

    /// Removes a node from the replicated store's cluster. It may be this node, or the
    /// leader, which first transfers leadership. Succeeds if the node is not a member.
    /// Times out after [`SystemConfig::start_limit`].
    ///
    /// If the node is running, its cluster children and actors move to other nodes first. Stop it
    /// afterwards: the other nodes refuse its store requests, messages and tasks.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Members`] if the change fails, for example because the node
    /// is the only voter. If the handover loses work, the node stays a drained member, and a second
    /// call removes it.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the node may or may not be removed.
    #[cfg(feature = "raft")]
    pub async fn remove_node(&self, id: u32) -> Result<(), SystemError> {
        let limit = self.0.config.start_limit;
        Ok(self.raft()?.remove_node(NodeId(id), limit).await?)
    }

    /// Writes a backup of the replicated store to a file. It contains everything committed
    /// before this call, and the store stays available meanwhile. An existing file is
    /// replaced once the backup is complete. [`SystemBuilder::restore`] bootstraps a
    /// cluster from it.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Backup`] if the backup cannot be taken or written.
    #[cfg(all(feature = "tokio", feature = "raft"))]
    pub async fn backup(&self, file: impl AsRef<Path>) -> Result<(), SystemError> {
        let backup = self.raft()?.backup(self.0.config.start_limit).await;
        let backup = backup.map_err(SystemError::backup)?;
        let written = super::offline::write(file.as_ref(), backup).await;
        written.map_err(SystemError::backup)
    }

    /// Opens a session, under which locks, elections and barriers are held. Everything held
    /// under it is lost at once if the store is unreachable for
    /// [`SystemConfig::session_ttl`].
    ///
    /// # Errors
    ///
    /// Returns [`SystemError`] if the system has no store or the session cannot be opened.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future closes the session if it was already opened.
    pub async fn session(&self) -> Result<Session, SystemError> {
        let options = SessionOptions::ttl(self.0.config.session_ttl);
        Ok(self.coordinator()?.session(options).await?)
    }

    /// Acquires the named cluster-wide lock, waiting up to `within`. The lock is exclusive
    /// until the guard is released, dropped or [lost](LockGuard::lost).
    ///
    /// Each call opens its own session. To acquire many locks, a [`Mutex`] with one shared
    /// [`session`](Self::session) is faster.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError`] if no session can be opened or the lock is not acquired in
    /// time.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the request.
    pub async fn lock(
        &self,
        name: impl Into<Label>,
        within: Duration,
    ) -> Result<LockGuard, SystemError> {
        let session = self.session().await?;
        Ok(Mutex::new(&session, name).lock(within).await?)
    }

    /// Sleeps for `duration` on the node's clock, which is virtual in a simulation.
    pub async fn sleep(&self, duration: Duration) {
        self.0.node.runtime().sleep(duration).await;
    }

    /// Waits until the node stops on its own. Returns `Ok` if the application's supervision
    /// tree exited normally.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::GaveUp`] if a supervision tree exited abnormally, and
    /// [`SystemError::UncleanStop`] if a stop has killed it at its limit.
    pub async fn ended(&self) -> Result<(), SystemError> {
        let application = async {
            let Some(application) = self.0.application.get() else {
                return std::future::pending().await;
            };
            (APPLICATION, tree_ended(application).await)
        };
        let system = async { (SYSTEM, tree_ended(&self.0.components.supervisor).await) };
        let (tree, reason) = first(application, system).await;
        if lifecycle::is_overdue(&self.0.node, &reason) {
            return Err(SystemError::UncleanStop);
        }
        tree_result(tree, reason)
    }

    /// Stops the node in four steps: it hands over its cluster children and actors, and then stops
    /// the application, the spawned actors, and the system components. A process that exceeds
    /// [`SystemConfig::stop_limit`] is killed, except that a handover continues for as long as it
    /// makes progress.
    ///
    /// Succeeds if nothing was lost: every state is stored, every message that an actor or a
    /// cluster child had accepted is handled or, after a failed start, stored, and no process failed or
    /// was killed while it stopped.
    ///
    /// A worker may call this. It ends with the application, and the call returns before that only if
    /// the worker traps exits. [`run`](SystemBuilder::run) then takes the remaining steps.
    ///
    /// # Queued messages
    ///
    /// Messages to cluster children are delivered in rounds, before and after the spawned actors
    /// stop. All rounds share a limit of `stop_limit` plus the failover time, which is extended in
    /// three ways:
    ///
    /// - Both before and after the actors stop, up to eight rounds may run past the limit, because
    ///   a single handler may take the whole `stop_limit`.
    /// - The time in successful `start` hooks is added to the limit, which can thus grow to six
    ///   times its value.
    /// - The time for which a message waits for a handover on another node does not count, up to
    ///   600 s.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::StateLost`] if a state or an accepted message was lost, or else
    /// [`SystemError::UncleanStop`] if a process failed or was killed. The node has stopped in
    /// either case.
    pub async fn stop(&self) -> Result<(), SystemError> {
        let (_, result) = self.stop_within(self.0.config.stop_limit).await;
        result
    }

    /// Stops the node with `limit` in place of `stop_limit`. Returns whether it stopped in time, and
    /// the losses.
    pub(crate) async fn stop_within(&self, limit: Duration) -> (bool, Result<(), SystemError>) {
        let ending = lifecycle::stop(&self.0.node, Extent::Node, limit).await;
        (ending.is_in_time(), ending.result())
    }
}

/// Returns a component, or an error that names the builder method that adds it.
fn required<T>(
    component: Option<T>,
    part: &'static str,
    method: &'static str,
) -> Result<T, SystemError> {
    component.ok_or(SystemError::Missing { part, method })
}

/// The application's supervisor holds this listener, which keeps the system alive for as
/// long as the application's processes run.
impl Listener for System {
    fn on_start(&self, _context: &Context, supervisor: &SupervisorRef) {
        self.0.application.get_or_init(|| supervisor.clone());
        self.0.components.sources.set_application(supervisor);
    }

    fn on_event(&self, _context: &Context, _event: &SupervisionEvent) {}

    /// The workers stop as in any other stop: within its limit, and after the handover of the cluster
    /// children, which may need them.
    fn outlasts_failed_start(&self) -> bool {
        true
    }

    fn on_failed_start(&self, error: StartError) {
        self.0.failed_start.set(error);
    }

    /// A restart of the node would not repair the store, and could cost the quorum that the
    /// repair needs.
    fn has_outage(&self) -> bool {
        // A worker can fail because of a write that another node has attempted.
        #[cfg(feature = "raft")]
        if let Some(status) = self.0.components.raft.as_ref().and_then(RaftStore::status)
            && crate::store::is_full(status.bytes as u64, status.bytes_max as u64)
        {
            return true;
        }
        self.store().is_ok_and(Store::has_outage)
    }
}

impl fmt::Debug for System {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("System").field(&self.0.node).finish()
    }
}

impl Context {
    /// Returns the system that this process belongs to.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::NoSystem`] if the node was not started by
    /// [`System::builder`].
    pub fn system(&self) -> Result<System, SystemError> {
        System::of(self.node())
    }

    /// Registers this process under a name in its system's registry. The name is released
    /// when the process exits. A cluster child may first wait for the name of its earlier
    /// instance; see [`Registry::register`].
    ///
    /// # Errors
    ///
    /// Returns [`SystemError`] if there is no registry or the registration fails, for
    /// example with
    /// [`AlreadyRegistered`](crate::registry::RegistryError::AlreadyRegistered) if another
    /// process holds the name.
    pub async fn register(
        &self,
        scope: impl Into<Label>,
        name: impl Into<Label>,
    ) -> Result<(), SystemError> {
        let registration = Registration::new(scope, name, self.id());
        let system = self.system()?;
        system.registry()?.register(registration).await?;
        Ok(())
    }

    /// Like [`register`](Self::register), and also lets all nodes send to the mailbox
    /// through [`Cluster::address`]. In a scope of groups, the process joins the group.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError`] if messaging is not enabled, there is no registry, or the
    /// registration fails.
    pub async fn serve<M: Message>(
        &self,
        scope: impl Into<Label>,
        name: impl Into<Label>,
        address: &Address<M>,
    ) -> Result<(), SystemError> {
        let system = self.system()?;
        let registration = Registration::new(scope, name, self.id()).address(address);
        let cluster = system.cluster()?;
        let registry = system.registry()?;
        cluster.open_endpoint::<M, M>(registration.key.clone(), self.id(), address);
        registry.register(registration).await?;
        Ok(())
    }
}

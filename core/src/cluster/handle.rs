//! A node's handle to the processes of its cluster.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use serde::Serialize;

use super::address::ClusterAddress;
use super::deadline::Deadline;
use super::error::{ChildError, Rejection, RemoteError};
use super::liveness::Probe;
use super::message::Message;
use super::messaging::{
    Counts, Endpoint, Hub, Lane, LinkLimit, Task, TaskType, inlet, request_task, run_driver,
};
use super::monitor::Monitor;
use super::supervisor::{
    self, ChildType, ClusterChild, Directory, HostSettings, Requests, SharedVoter, StateReport,
};
use super::wire;
use crate::coordination::Coordinator;
use crate::label::Label;
use crate::process::{Address, Context, ExitReason, Node, ProcessId};
use crate::registry::{ClusterLiveness, Registry};
use crate::runtime::NodeId;
use crate::runtime::audit::{ClusterEvidence, Evidence};
use crate::supervision::{ChildSpec, ShutdownPolicy, Strategy, SupervisorSpec};
use crate::types::Key;

/// The time that messaging has to bind its port.
const BIND_LIMIT: Duration = Duration::from_secs(10);

/// The task types and child types that a node can run.
#[derive(Clone, Default)]
pub(crate) struct ClusterSpec {
    tasks: Vec<TaskType>,
    pub(crate) child_types: Vec<ChildType>,
    /// The processes that must run for as long as any child does.
    pub(crate) services: Vec<ChildSpec>,
}

impl ClusterSpec {
    pub(crate) fn add_task<T, B, F, E>(&mut self, body: B)
    where
        T: Task,
        B: Fn(Context, T) -> F + Send + Sync + 'static,
        F: Future<Output = Result<T::Output, E>> + Send + 'static,
        E: Into<ExitReason>,
    {
        self.tasks.push(TaskType::new(body));
    }

    /// Returns the builder method that was given an invalid argument, and the problem.
    pub(crate) fn validate(&self, scopes: &BTreeSet<&Label>) -> Result<(), (&'static str, String)> {
        let mut names = BTreeSet::new();
        if let Some(task) = self.tasks.iter().find(|task| !names.insert(task.name)) {
            return Err(("task", format!("has two bodies for {:?}", task.name)));
        }
        let mut names = scopes.clone();
        for child_type in &self.child_types {
            let name = child_type.name();
            let problem = match child_type.problem() {
                Some(problem) => problem,
                None if names.insert(name) => continue,
                None => "has the name of a registry scope or of another child type",
            };
            return Err(("child_type", format!("{name:?} {problem}")));
        }
        Ok(())
    }
}

/// The state of a link to another node.
pub(crate) struct LinkState {
    pub(crate) node: NodeId,
    pub(crate) queued_bytes: usize,
    pub(crate) unconfirmed: usize,
    pub(crate) pending: usize,
}

pub(super) struct Shared {
    pub(super) hub: Arc<Hub>,
    pub(super) senders: Arc<supervisor::Senders>,
    pub(super) registry: Option<Registry>,
    /// The cluster children, if the node has a store.
    pub(super) directory: Option<Arc<Directory>>,
    /// The types that this node can run.
    pub(super) child_types: BTreeMap<Label, ChildType>,
    /// The node refers to its extensions weakly.
    _liveness: Arc<ClusterLiveness>,
}

/// A node's access to the processes of all nodes. Cheap to clone.
///
/// Obtain it from [`System::cluster`](crate::System::cluster).
///
/// # Examples
///
/// This node runs a task on itself. Any other node of its cluster could send the same task.
///
/// ```
/// use std::time::Duration;
///
/// use serde::{Deserialize, Serialize};
/// use steadfast::cluster::{Message, Task};
/// use steadfast::process::ExitReason;
/// use steadfast::runtime::NodeId;
/// use steadfast::{Context, System};
///
/// #[derive(Serialize, Deserialize)]
/// struct CountWords(String);
///
/// impl Message for CountWords {
///     const NAME: &str = "count_words";
/// }
///
/// impl Task for CountWords {
///     type Output = usize;
/// }
///
/// async fn count_words(_context: Context, task: CountWords) -> Result<usize, ExitReason> {
///     Ok(task.0.split_whitespace().count())
/// }
///
/// #[tokio::main]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let system = System::builder().id(1).task(count_words).start().await?;
///
///     let task = CountWords("let it crash".into());
///     let words = system.cluster()?.run(NodeId(1), Duration::from_secs(5), task).await?;
///     assert_eq!(words, 3);
///
///     system.stop().await?;
///     Ok(())
/// }
/// ```
#[derive(Clone)]
pub struct Cluster(pub(super) Arc<Shared>);

impl Cluster {
    pub(crate) fn new(
        node: &Node,
        spec: &ClusterSpec,
        registry: Option<Registry>,
        coordinator: Option<Coordinator>,
        limits: supervisor::Limits,
    ) -> Self {
        let types = spec.child_types.iter();
        let child_types = BTreeMap::from_iter(types.map(|ty| (ty.name().clone(), ty.clone())));
        let names = child_types.keys().cloned().collect();
        let directory = |coordinator| Directory::new(coordinator, names, limits);
        let hub = Hub::new(node.clone());
        let senders = Arc::new(supervisor::Senders::new(node.clone()));
        let probe = Probe(hub.clone(), senders.clone());
        let liveness = Arc::new(ClusterLiveness(Box::new(probe)));
        node.set_extension(Arc::<ClusterLiveness>::downgrade(&liveness));
        Self(Arc::new(Shared {
            hub,
            senders,
            registry,
            directory: coordinator.map(directory),
            child_types,
            _liveness: liveness,
        }))
    }

    /// Returns the spec of the supervisor of this module's processes. They keep `owner`
    /// alive.
    pub(crate) fn child_spec(
        &self,
        spec: ClusterSpec,
        session_ttl: Duration,
        voter: Option<SharedVoter>,
        owner: Arc<dyn Any + Send + Sync>,
    ) -> ChildSpec {
        let mut tree =
            SupervisorSpec::new(Strategy::OneForOne).intensity(5, Duration::from_secs(10));
        // The directory and the host bound their own stops, which may make progress for long.
        let stops_itself =
            |spec: ChildSpec| spec.trap_exit(true).shutdown(ShutdownPolicy::Infinite);
        if let Some(directory) = self.0.directory.clone() {
            let body =
                move |context| supervisor::run_directory(context, directory.clone(), voter.clone());
            tree = tree.child(stops_itself(ChildSpec::worker("directory", body)));
        }
        let hub = self.0.hub.clone();
        let links = ChildSpec::worker("messaging", move |context| {
            let _owner = &owner;
            run_driver(context, hub.clone(), spec.tasks.clone())
        });
        tree = tree.child(links.trap_exit(true).system(true).acknowledged(BIND_LIMIT));
        tree = spec.services.into_iter().fold(tree, SupervisorSpec::child);
        if let Some(directory) = &self.0.directory
            && !spec.child_types.is_empty()
        {
            let settings = Arc::new(HostSettings {
                cluster: self.clone(),
                directory: directory.clone(),
                session_ttl,
            });
            let host = move |context| supervisor::run_host(context, settings.clone());
            tree = tree.child(stops_itself(ChildSpec::worker("children", host)));
        }
        ChildSpec::supervisor("cluster", tree)
    }

    /// Makes a process's mailbox reachable from all nodes, which send its messages as `M`.
    ///
    /// This must precede the registration of the name. The endpoint stays until the process exits,
    /// because a registration that fails with a timeout may still take effect.
    pub(crate) fn open_endpoint<M: Message + Into<I>, I: Send + 'static>(
        &self,
        key: Key,
        process: ProcessId,
        address: &Address<I>,
    ) {
        let endpoint = Endpoint::new(key, process, inlet::<M, I>(address.clone()));
        let endpoints = &self.0.hub.endpoints;
        endpoints.insert(Lane::of_process(process), Arc::new(endpoint));
    }

    /// Returns the address of a name or group in a registry scope, or of the child `name`
    /// of the [child type](ChildType) `scope`.
    pub fn address<M: Message>(
        &self,
        scope: impl Into<Label>,
        name: impl Into<Label>,
    ) -> ClusterAddress<M> {
        ClusterAddress::new(self.clone(), Key::new(scope, name), false)
    }

    /// Returns the address of a child that a message starts.
    pub(crate) fn on_demand<M: Message>(&self, key: Key) -> ClusterAddress<M> {
        ClusterAddress::new(self.clone(), key, true)
    }

    /// Returns the address of a [singleton](crate::SystemBuilder::singleton), which is the
    /// child `name` of the type `name`.
    pub fn singleton<M: Message>(&self, name: impl Into<Label>) -> ClusterAddress<M> {
        let name = name.into();
        self.address(name.clone(), name)
    }

    /// Monitors a process on any node. The monitor takes effect before any message that the
    /// caller sends afterwards.
    ///
    /// It fires with [`Down::Unreachable`](super::Down::Unreachable) within 3.5 seconds of
    /// the node becoming unreachable.
    ///
    /// A node has at most 65,536 monitors and actors' watches of processes on each other node. A
    /// further one fires at once with [`Down::Refused`](super::Down::Refused), as does one that finds
    /// 16 MiB waiting for the link. Both raise an incident.
    pub fn monitor(&self, process: ProcessId) -> Monitor {
        self.try_monitor(process)
            .unwrap_or_else(|limit| Monitor::refused(&self.0.hub, process, limit))
    }

    /// Like [`monitor`](Self::monitor), but returns a refusal as an error.
    pub(crate) fn try_monitor(&self, process: ProcessId) -> Result<Monitor, LinkLimit> {
        Monitor::start(&self.0.hub, process)
    }

    /// Runs a task in a new process on `node`, which may be this node, and returns its
    /// result.
    ///
    /// The failure of a task is also reported as an incident on the task's node.
    ///
    /// # Errors
    ///
    /// See [`RemoteError`]. If the task fails, the error contains its exit reason.
    ///
    /// # Cancel safety
    ///
    /// The task is killed if this future is dropped or times out, or this node is lost. If
    /// the nodes cannot communicate, that takes at most 7 seconds on the task's node.
    pub async fn run<T: Task>(
        &self,
        node: NodeId,
        limit: Duration,
        mut task: T,
    ) -> Result<T::Output, RemoteError> {
        crate::process::gate::stored().await;
        let hub = &self.0.hub;
        let mut deadline = Deadline::new(hub.runtime(), limit);
        loop {
            let result = match request_task(&hub.transport, node, &mut task, &deadline).await {
                Ok(pending) => pending.result::<T, _>(&deadline, wire::decode_reply).await,
                Err(cause) => Err(RemoteError::NotDelivered(cause)),
            };
            let is_unreachable = matches!(
                result,
                Err(RemoteError::NotDelivered(Rejection::Unreachable(_)))
            );
            if !is_unreachable || !deadline.back_off().await {
                return result;
            }
        }
    }

    fn directory(&self) -> Result<&Directory, ChildError> {
        self.0.directory.as_deref().ok_or(ChildError::NoStore)
    }

    /// Runs an operation on children within a timeout.
    async fn request<'a, T, F>(
        &'a self,
        limit: Duration,
        operation: impl FnOnce(Requests<'a>) -> F,
    ) -> Result<T, ChildError>
    where
        F: Future<Output = Result<T, ChildError>>,
    {
        let operation = Box::pin(operation(Requests::new(self.directory()?, limit)));
        let deadline = Deadline::new(self.0.hub.runtime(), limit);
        let outcome = deadline.run(operation).await;
        outcome.unwrap_or(Err(ChildError::TimedOut(limit)))
    }

    /// Adds a child with an initial state to the cluster. Returns once the child is stored;
    /// messages wait until it runs.
    ///
    /// A child that is given up is restarted with its stored state, and `state` is ignored. To
    /// replace the state, [stop](Self::stop_child) the child first.
    ///
    /// # Errors
    ///
    /// See [`ChildError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the child may or may not be added.
    pub async fn start_child<S: Serialize + 'static>(
        &self,
        child_type: impl Into<Label>,
        name: impl Into<Label>,
        limit: Duration,
        state: S,
    ) -> Result<(), ChildError> {
        let key = Key::new(child_type, name);
        self.directory()?;
        let state = supervisor::initial_state(self.0.child_types.get(&key.scope), &key, &state)?;
        self.request(limit, |requests| requests.start_child(&key, state))
            .await
    }

    /// Stops a child and deletes its state. Returns once it has exited, or at once if there
    /// is no such child. The child first handles the messages in its mailbox. One that makes no
    /// progress is killed before `limit` ends, if that exceeds 5 seconds and half of `stop_limit`.
    ///
    /// The kill happens at nine tenths of `limit`. It is never earlier than 5 seconds or half of
    /// `stop_limit`, and never later than the limit of an ordinary handover. A child that still
    /// makes progress after one second plus a twentieth of `limit` keeps that ordinary limit,
    /// because its kill would come too late for the caller.
    ///
    /// A later call replaces the timeout of an earlier one only if its own is shorter, or once the
    /// earlier one has elapsed.
    ///
    /// A cluster actor is passivated instead, and keeps its state.
    ///
    /// # Errors
    ///
    /// Returns [`ChildError::WorkLost`] if the child has stopped, but has lost a change or an accepted
    /// message, or has not finished its `stop` hook. Only an incident shows such a loss if the child's
    /// node runs release 0.1.7 or earlier, or if the store compacts it before this node has read it.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the child may or may not be stopped.
    pub async fn stop_child(
        &self,
        child_type: impl Into<Label>,
        name: impl Into<Label>,
        limit: Duration,
    ) -> Result<(), ChildError> {
        let key = Key::new(child_type, name);
        let child_type = self.0.child_types.get(&key.scope);
        self.request(limit, |requests| requests.stop_child(child_type, &key))
            .await
    }

    /// Returns a child, or `None` if it does not exist. Unlike a message, this does not wait for
    /// the child to appear, and unlike [`children`](Self::children), it is linearizable.
    ///
    /// # Errors
    ///
    /// See [`ChildError`].
    pub async fn find_child(
        &self,
        child_type: impl Into<Label>,
        name: impl Into<Label>,
        limit: Duration,
    ) -> Result<Option<ClusterChild>, ChildError> {
        let key = Key::new(child_type, name);
        self.request(limit, |requests| requests.find_child(&key))
            .await
    }

    /// Restarts a child with its state, and resets its restart count. A running child first hands
    /// over, and one that is given up starts at once. This undoes [`move_child`](Self::move_child).
    /// Returns once a node has taken the child. A hung one is killed as by [`stop_child`](Self::stop_child).
    ///
    /// # Errors
    ///
    /// Returns [`ChildError::NotFound`] if there is no such child, and [`ChildError::StoreFull`] if
    /// the store rejects an actor's state before its mailbox closes. If only the remaining messages
    /// or the `stop` hook make the state too large, the handover waits for room instead.
    ///
    /// Returns [`ChildError::WorkLost`] if the child has restarted, but its previous instance has lost
    /// work.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the child may or may not be restarted.
    pub async fn restart_child(
        &self,
        child_type: impl Into<Label>,
        name: impl Into<Label>,
        limit: Duration,
    ) -> Result<(), ChildError> {
        let key = Key::new(child_type, name);
        self.restart(&key, None, limit).await
    }

    /// Restarts a child, or moves it to `node`.
    pub(crate) async fn restart(
        &self,
        key: &Key,
        node: Option<NodeId>,
        limit: Duration,
    ) -> Result<(), ChildError> {
        self.request(limit, |requests| requests.restart_child(key, node))
            .await
    }

    /// Like [`restart_child`](Self::restart_child), but places the child on `node` from now on,
    /// whenever that is available. Returns once the child has started there.
    ///
    /// It also returns if the child is stopped or passivated meanwhile. The placement lasts until
    /// `restart_child`, or until an actor is passivated.
    ///
    /// A node that accepts no children may just have started. The call waits for it for ten election
    /// timeouts and at least 2 seconds, but at most for half of `limit`.
    ///
    /// # Errors
    ///
    /// Also returns [`ChildError::UnavailableNode`] if the node cannot run the child, and
    /// [`ChildError::CannotStart`] if the start fails there. The child then runs on another node.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the child may or may not be moved.
    pub async fn move_child(
        &self,
        child_type: impl Into<Label>,
        name: impl Into<Label>,
        node: NodeId,
        limit: Duration,
    ) -> Result<(), ChildError> {
        let key = Key::new(child_type, name);
        self.restart(&key, Some(node), limit).await
    }

    /// Makes a node hand over its children and actors, and returns once each has started elsewhere.
    /// Until [`undrain`](Self::undrain), also after a restart, it runs only those that no other node can.
    ///
    /// # Waiting for starts
    ///
    /// An actor has started when its `start` hook has returned, and a plain child when its node has
    /// decoded its state. A child that cannot start on any other node returns to the drained one.
    /// Each further drain tries those nodes again.
    ///
    /// The call keeps waiting while all nodes with a child's type are starting, suspended or down.
    /// It does not wait for the start of a child in these cases:
    ///
    /// - The child is given up.
    /// - It could not start on the drained node either.
    /// - It left before the node was drained, and no node accepts its type.
    /// - It left before this call, no node accepts its type, and the drained node is running again.
    ///   If that has no child type at all, make the call on it, or undrain it first.
    ///
    /// # Lost work
    ///
    /// It counts as lost work if the node crashes with children while the call waits, or if one of
    /// its actors drops messages on a node on which it cannot start. In contrast, the stop of a
    /// node does not wait for the next start, so only an incident on the other node shows such a
    /// loss.
    ///
    /// A failure before the drain is only an incident. So is a loss in a child that remains on a
    /// drained node because no other node can run it: it does not fail a later drain.
    ///
    /// # Errors
    ///
    /// Returns [`ChildError::NoOtherNode`] if the node must keep a child or take one back, and
    /// [`ChildError::HandoverFailed`] if a child has lost work. After these or a timeout, the node
    /// stays drained.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the node may or may not be drained.
    pub async fn drain(&self, node: NodeId, limit: Duration) -> Result<(), ChildError> {
        self.request(limit, |requests| requests.drain(node)).await
    }

    /// Lets a drained node run children again. It receives its share through
    /// [rebalancing](ChildType::rebalance). Succeeds if the node is not drained.
    ///
    /// # Errors
    ///
    /// Returns [`ChildError::BeingRemoved`] while a call is removing the node from the cluster.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the node may or may not stay drained.
    pub async fn undrain(&self, node: NodeId, limit: Duration) -> Result<(), ChildError> {
        self.end_drain(node, limit).await.map(drop)
    }

    /// Prevents each undrain of `nodes` for as long as the returned lease lasts.
    #[cfg(feature = "raft")]
    pub(super) async fn announce_removal(
        &self,
        nodes: &[NodeId],
        limit: Duration,
    ) -> Result<Option<crate::store::KeepAlive>, ChildError> {
        self.request(limit, |requests| requests.announce_removal(nodes))
            .await
    }

    /// Moves the children off a node before its removal. If it drains the node, it sets `own_mark`.
    #[cfg(feature = "raft")]
    pub(super) async fn vacate(
        &self,
        node: NodeId,
        limit: Duration,
        own_mark: &mut Option<crate::store::Revision>,
    ) -> Result<(), ChildError> {
        self.request(limit, |requests| requests.vacate(node, own_mark))
            .await
    }

    /// Ends the drain that [`vacate`](Self::vacate) has begun, unless another one has begun since.
    #[cfg(feature = "raft")]
    pub(super) async fn undo_vacate(
        &self,
        node: NodeId,
        limit: Duration,
        own_mark: crate::store::Revision,
    ) -> Result<(), ChildError> {
        self.request(limit, |requests| requests.undo_vacate(node, own_mark))
            .await
    }

    /// Like [`undrain`](Self::undrain), and returns whether the node was drained.
    pub(crate) async fn end_drain(
        &self,
        node: NodeId,
        limit: Duration,
    ) -> Result<bool, ChildError> {
        self.request(limit, |requests| requests.undrain(node)).await
    }

    /// Reads every stored state of a type of [actors](crate::actor::ClusterActor) that this node
    /// runs, and counts those that are outdated or unreadable. It activates no actor.
    ///
    /// # Errors
    ///
    /// Returns [`ChildError::States`] if this node does not run the type, or its database fails,
    /// and [`ChildError::ListUnsupported`] if that cannot list the states.
    pub async fn check_states(
        &self,
        actor_type: impl Into<Label>,
        limit: Duration,
    ) -> Result<StateReport, ChildError> {
        self.survey(&actor_type.into(), false, limit).await
    }

    /// Like [`check_states`](Self::check_states), but first stores each outdated state as this node
    /// would. This is safe while the actors run. Earlier releases may be unable to read the result,
    /// so call it once a deployment is final.
    ///
    /// # Errors
    ///
    /// Also returns [`ChildError::States`] while another node has a release before 0.1.7, or
    /// lacks this node's database.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, each state is either converted or unchanged.
    pub async fn convert_states(
        &self,
        actor_type: impl Into<Label>,
        limit: Duration,
    ) -> Result<StateReport, ChildError> {
        self.survey(&actor_type.into(), true, limit).await
    }

    pub(crate) async fn survey(
        &self,
        actor_type: &Label,
        converts: bool,
        limit: Duration,
    ) -> Result<StateReport, ChildError> {
        let directory = self.0.directory.as_ref().ok_or(ChildError::NoStore)?;
        let child_type = self.0.child_types.get(actor_type);
        let Some(survey) = child_type.and_then(|child_type| child_type.survey.as_ref()) else {
            let known = self.actor_types();
            let problem =
                format!("this node runs the actor types {known:?}, and not {actor_type:?}");
            return Err(ChildError::States(problem.into()));
        };
        self.request(limit, |requests| async move {
            requests.load_view().await;
            (survey.visit)(self.clone(), directory.clone(), converts).await
        })
        .await
    }

    /// Requests the activation of an actor without a message. Returns the error with which a
    /// message would fail if it found no instance.
    pub(crate) fn activate(&self, actor: &Key) -> Option<Rejection> {
        let directory = self.0.directory.as_ref()?;
        let cause = directory.locate(actor, Some(Waker::noop())).err();
        Some(directory.explain(actor, cause.unwrap_or(Rejection::NoReceiver)))
    }

    pub(crate) fn actor_types(&self) -> Vec<Label> {
        let types = self.0.child_types.values();
        let actors = types.filter(|child_type| child_type.survey.is_some());
        actors.map(ChildType::name).cloned().collect()
    }

    /// Returns the drained nodes in ascending order. This node's view may lag behind the store.
    #[must_use]
    pub fn drained(&self) -> Vec<NodeId> {
        self.directory().map(Directory::drained).unwrap_or_default()
    }

    /// Returns the numbers of children that are pending and that are given up.
    pub(crate) fn count_not_running(&self) -> (usize, usize) {
        self.directory()
            .map(Directory::count_not_running)
            .unwrap_or_default()
    }

    /// Returns `true` if this node leaves its children to others that it cannot reach.
    pub(crate) fn is_isolated(&self) -> bool {
        self.directory().is_ok_and(Directory::is_isolated)
    }

    /// Lets this node receive children from others, because its application has started.
    pub(crate) fn set_started(&self) {
        if let Some(directory) = &self.0.directory {
            directory.set_started();
        }
    }

    /// Hands over the children of this stopping node.
    pub(crate) async fn close(&self) {
        if let Some(directory) = &self.0.directory {
            if let Some(host) = self.0.senders.host() {
                let stops = Evidence::Cluster(ClusterEvidence::HostStops(host));
                directory.runtime().attest(|| stops);
            }
            directory.close().await;
        }
    }

    /// Hands over the children that this node's processes have needed since.
    pub(crate) async fn close_again(&self) {
        if let Some(directory) = &self.0.directory {
            directory.close_again(&self.0.hub).await;
        }
    }

    /// Returns the cluster's children, sorted by type and name. This node's view may lag
    /// behind the store.
    #[must_use]
    pub fn children(&self) -> Vec<ClusterChild> {
        let directory = self.0.directory.as_ref();
        directory.map_or_else(Vec::new, |directory| directory.list())
    }

    /// Returns the message counts and the established links.
    pub(crate) fn traffic(&self) -> (Counts, Vec<LinkState>) {
        let state = self.0.hub.transport.lock();
        let peers = state.peers.iter();
        let established = peers.filter(|(_, peer)| peer.link.established().is_some());
        let links = established.map(|(node, peer)| LinkState {
            node: *node,
            queued_bytes: peer.link.queued(),
            unconfirmed: peer.unsettled(),
            pending: peer.pending(),
        });
        (state.counts, links.collect())
    }
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Cluster").field(&self.0.hub.node).finish()
    }
}

//! Child types, and the handle that a child's body receives.

use std::any::{Any, TypeId, type_name};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::activity::{Activity, Packer, Report};
use super::directory::Directory;
use super::exit::{Ending, Kind};
use super::mail::Mail;
use super::plan::Policy;
use super::record::EncodedState;
use super::states::{Fence, Survey, decode_state, encode_loadable};
use crate::cluster::handle::Cluster;
use crate::cluster::message::Message;
use crate::cluster::messaging::{Inlet, inlet};
use crate::label::Label;
use crate::process::{Address, Context, ExitReason, FullPolicy, Mailbox};
use crate::registry::Validate as _;
use crate::runtime::{BoxFuture, NodeId};
use crate::types::{FencingToken, Key};

/// One instance of a cluster child, with messages of type `M` and a state of type `S`.
///
/// A state has at most 128 KiB and is encoded like a message, so make it an enum if it may change.
/// A state that could not be decoded again is not stored: the handover fails, as does `start_child`
/// on a node that runs the type. A node that cannot decode a stored state, or whose type has
/// reordered, renamed or retyped fields or variants, reports a warning and leaves the child to another.
/// If none can decode it, the child waits for one.
///
/// A child that returns on its own should first close its mailbox and receive the remaining
/// messages. Otherwise they are dropped, which is reported.
///
/// # Pauses
///
/// A node never resumes a child's body after its session has run out on its own clock, even after a
/// pause. It kills the child and the child's descendants. After a pause, the descendants may run
/// briefly before they are killed, and a write that was already on its way to another system can
/// arrive late. Use [`token`](Self::token) to reject such writes.
#[non_exhaustive]
pub struct Child<M = (), S = ()> {
    /// The child's name within its type.
    pub name: Label,
    /// A token that is greater than that of every earlier instance of this child. Pass it
    /// to external resources, so that they can reject the writes of a stale instance.
    pub token: FencingToken,
    /// The state from the last handover, or else from
    /// [`start_child`](crate::cluster::Cluster::start_child).
    pub state: S,
    /// Whether the previous instance failed, was killed or lost its node. Its changes to `state`
    /// are then lost.
    pub was_interrupted: bool,
    /// The child's mailbox. It is closed when the child must move or stop; the body then
    /// receives the remaining messages and returns its state.
    pub mailbox: Mailbox<M>,
}

impl<M, S> fmt::Debug for Child<M, S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Child")
            .field("name", &self.name)
            .field("token", &self.token)
            .finish_non_exhaustive()
    }
}

/// The settings of each child's mailbox.
#[derive(Clone, Copy)]
pub(super) struct MailboxSettings {
    capacity: usize,
    policy: FullPolicy,
}

/// The arguments of one start.
pub(crate) struct StartArgs {
    pub(crate) cluster: Cluster,
    pub(crate) name: Label,
    pub(crate) token: FencingToken,
    pub(crate) directory: Arc<Directory>,
    pub(crate) fence: Fence,
    pub(crate) was_interrupted: bool,
    pub(crate) activity: Arc<Activity>,
    pub(crate) mail: Option<Box<Mail>>,
    pub(super) state: EncodedState,
    pub(super) mailbox: MailboxSettings,
}

/// A running body.
pub(crate) type Body = BoxFuture<'static, Result<Ending, ExitReason>>;
type Start = dyn Fn(Context, StartArgs) -> (Box<dyn Inlet>, Body) + Send + Sync;
/// Encodes an initial state, or returns `None` if it has another type.
type Encode = fn(&dyn Any) -> Option<Result<EncodedState, Label>>;
type Placement = dyn Fn(&str, &[NodeId]) -> NodeId + Send + Sync;

/// The body and settings shared by a family of cluster children.
///
/// Add it to the builder of each node that may run them, with
/// [`SystemBuilder::child_type`](crate::SystemBuilder::child_type).
///
/// Prefer a [`ClusterActor`](crate::actor::ClusterActor), unless the process needs its own receive
/// loop, or an explicit start and stop.
///
/// # Handovers
///
/// A child hands over when its node stops or is drained, and when it is rebalanced or moved. Its
/// state is kept even if the whole cluster stops, or if a store other than etcd is full. If the
/// child makes no progress and is killed, the incident states whether it was in its start, a
/// handler, its `stop` hook or a save. It also names any receiver that had yet to accept the
/// child's message.
///
/// A child also hands over if its node keeps its lease while its view of the store stops advancing,
/// or if the node is isolated from its peers. An isolated node gets a child only if all others are
/// drained or isolated too. Only nodes that run children detect isolation, so a child does not move
/// because a node without child types cannot reach it.
#[must_use = "a child type does nothing until it is added to a builder"]
#[derive(Clone)]
pub struct ChildType {
    name: Label,
    pub(super) start: Arc<Start>,
    /// `None` if a message starts the children, which have no state in their records.
    pub(super) state_type: Option<(Encode, &'static str)>,
    /// Set for a type of actors, like `packer` and `has_database`.
    pub(crate) survey: Option<Survey>,
    pub(crate) packer: Option<Packer>,
    pub(crate) has_database: bool,
    /// Whether the children have neither messages nor state, and so nothing to hand over.
    pub(super) is_passive: bool,
    pub(super) mailbox: MailboxSettings,
    pub(super) policy: Policy,
    /// The number of children per second that a node gives up to even out the load.
    pub(super) rebalance_rate: u32,
    pub(super) placement: Option<Arc<Placement>>,
    /// The initial state, if this is the type of a singleton.
    pub(super) singleton: Option<Result<EncodedState, Label>>,
}

impl ChildType {
    /// Creates a child type. `name` must not contain `/`.
    ///
    /// If `body` fails or panics, the child is restarted from its stored state. If it
    /// returns `Ok` after its mailbox was closed for a move, the next instance starts with
    /// the returned state. If it returns `Ok` at any other time, the child is removed.
    ///
    /// A child with neither messages nor state need not read its mailbox: it is stopped
    /// with an exit signal, like any worker.
    pub fn new<M, S, B, F, E>(name: impl Into<Label>, body: B) -> Self
    where
        M: Message,
        S: Serialize + DeserializeOwned + Send + 'static,
        B: Fn(Context, Child<M, S>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<S, E>> + Send + 'static,
        E: Into<ExitReason>,
    {
        let body = Arc::new(body);
        let is_passive = TypeId::of::<(M, S)>() == TypeId::of::<((), ())>();
        let start = move |context: Context, args: StartArgs| -> (Address<M>, Body) {
            let (address, mailbox) =
                context.unreported_mailbox::<M>(args.mailbox.capacity, args.mailbox.policy);
            let state = match decode_state(&args.state) {
                Ok(state) => state,
                Err(problem) => {
                    let problem = format!("it is not a {}: {problem}", type_name::<S>());
                    let ending = Ending::Undecodable(problem.into());
                    return (address, Box::pin(async { Ok(ending) }));
                }
            };
            if !is_passive {
                // Only the body knows whether it changes its state.
                args.activity.report(Report::Changed);
            }
            args.activity.report(Report::Started);
            let child = Child {
                name: args.name,
                token: args.token,
                state,
                was_interrupted: args.was_interrupted,
                mailbox,
            };
            let body = body.clone();
            let run = async move {
                let state = body(context, child).await.map_err(Into::into)?;
                Ok(Ending::Returned(encode_loadable(&state)))
            };
            (address, Box::pin(run))
        };
        Self {
            state_type: Some((
                |state| state.downcast_ref::<S>().map(encode_loadable),
                type_name::<S>(),
            )),
            is_passive,
            ..Self::on_demand(name.into()).with_start(start)
        }
    }

    /// Creates the type of a singleton: one child with the type's name and the default state, which
    /// the cluster starts by itself, and also restarts if it returns on its own.
    ///
    /// [`SystemBuilder::singleton`](crate::SystemBuilder::singleton) adds one with the default
    /// settings.
    pub fn singleton<M, S, B, F, E>(name: impl Into<Label>, body: B) -> Self
    where
        M: Message,
        S: Serialize + DeserializeOwned + Default + Send + 'static,
        B: Fn(Context, Child<M, S>) -> F + Send + Sync + 'static,
        F: Future<Output = Result<S, E>> + Send + 'static,
        E: Into<ExitReason>,
    {
        Self {
            singleton: Some(encode_loadable(&S::default())),
            rebalance_rate: 0,
            ..Self::new(name, body)
        }
    }

    /// Creates a type whose children a message starts. It needs [`with_start`](Self::with_start).
    pub(crate) fn on_demand(name: Label) -> Self {
        Self {
            name,
            start: Arc::new(|_, _| unreachable!("each type is given a body")),
            state_type: None,
            survey: None,
            packer: None,
            has_database: false,
            is_passive: false,
            mailbox: MailboxSettings {
                capacity: 1_024,
                policy: FullPolicy::Wait,
            },
            policy: Policy::DEFAULT,
            rebalance_rate: 500,
            placement: None,
            singleton: None,
        }
    }

    /// Sets the function that creates the mailbox and the body of an instance. It runs on the
    /// host's task.
    pub(crate) fn with_start<M: Message>(
        mut self,
        start: impl Fn(Context, StartArgs) -> (Address<M>, Body) + Send + Sync + 'static,
    ) -> Self {
        self.start = Arc::new(move |context, args| {
            let (address, body) = start(context, args);
            (inlet::<M, M>(address), body)
        });
        self
    }

    /// Sets the capacity and policy of each child's mailbox. Defaults to 1,024 and
    /// [`FullPolicy::Wait`].
    pub const fn mailbox(mut self, capacity: usize, policy: FullPolicy) -> Self {
        self.mailbox = MailboxSettings { capacity, policy };
        self
    }

    /// Gives up on a child that fails again after `restarts` consecutive restarts without running
    /// for `period`. Moves and lost nodes do not count. Defaults to 3 restarts and 5 seconds.
    ///
    /// Messages to a child that is given up fail at once. It gets another attempt after `period` or
    /// its [`backoff`](Self::backoff), whichever is longer, and so on until it runs for `period`.
    ///
    /// Each such attempt selects a node again. The restart count is stored with the child.
    ///
    /// # Lost nodes
    ///
    /// Lost nodes have a count of their own, which identifies a child that crashes its node. It is
    /// also reset after `period`, and omits a node that lost its lease but kept running. A child is
    /// given up after 6 lost nodes in a row. With more children, it takes more crashes to identify
    /// the culprit, so the threshold is 7 from 1,000 children in the cluster, 8 from 10,000, and so
    /// on.
    ///
    /// Repeated crashes of the whole cluster, each within `period` of a child's start, count as
    /// lost nodes, and can delay or give up a healthy child.
    pub const fn intensity(mut self, restarts: u32, period: Duration) -> Self {
        self.policy.intensity = restarts;
        self.policy.period = period;
        self
    }

    /// Sets the delay before the first restart of a child that fails, and the longest delay. It
    /// triples with each consecutive restart, and is randomly shortened by up to a quarter.
    /// Defaults to 200 milliseconds and 30 seconds.
    pub const fn backoff(mut self, first: Duration, longest: Duration) -> Self {
        self.policy.backoff.base = first;
        self.policy.backoff.cap = longest;
        self
    }

    /// Sets whether a child that is given up gets further attempts. Otherwise it waits for
    /// [`Cluster::restart_child`]. Defaults to `true`.
    pub const fn retry_given_up(mut self, retries: bool) -> Self {
        self.policy.retries = retries;
        self
    }

    /// Sets the number of running children per second that each node hands over to the nodes on
    /// which they are placed, after a node has joined. Zero turns this off. Defaults to 500, and to
    /// zero for a singleton.
    ///
    /// A node is available once its application has started. Rebalancing begins half of
    /// `session_ttl` after the set of available nodes has changed. A child that has not become idle
    /// 1 second after its turn stays where it is, and its node tries again 15 seconds later.
    pub const fn rebalance(mut self, children_per_second: u32) -> Self {
        self.rebalance_rate = children_per_second;
        self
    }

    /// Replaces consistent hashing with a function that selects a child's node, given its
    /// name and the available nodes in ascending order. The list is never empty.
    ///
    /// The function should return the same result on every node. If it panics or returns
    /// another node, or the selected node does not start the child within 3 seconds, any
    /// available node starts it.
    pub fn placement(
        mut self,
        place: impl Fn(&str, &[NodeId]) -> NodeId + Send + Sync + 'static,
    ) -> Self {
        self.placement = Some(Arc::new(place));
        self
    }

    pub(in crate::cluster) const fn name(&self) -> &Label {
        &self.name
    }

    pub(super) const fn kind(&self) -> Kind {
        Kind {
            is_on_demand: self.state_type.is_none(),
            is_passive: self.is_passive,
            is_singleton: self.singleton.is_some(),
        }
    }

    /// Returns the state with which a child is created, if it is the singleton of this type.
    pub(super) fn initial_state(&self, key: &Key) -> Option<&EncodedState> {
        let state = self.singleton.as_ref()?.as_ref().ok();
        state.filter(|_| key.name == key.scope)
    }

    pub(super) fn singleton_key(&self) -> Option<Key> {
        let key = || Key::new(&self.name, &self.name);
        self.singleton.is_some().then(key)
    }

    /// Returns the problem with the settings, if any.
    pub(in crate::cluster) fn problem(&self) -> Option<&'static str> {
        if self.name.contains('/') || Key::new(&self.name, "x").check().is_err() {
            Some("has a name that is empty, is too long, or contains `/`")
        } else if self.mailbox.capacity == 0 {
            Some("has a mailbox capacity of zero")
        } else if self.policy.period.is_zero() {
            Some("has a restart period of zero")
        } else if let Some(Err(_)) = self.singleton {
            Some("has a default state that is too large or cannot be encoded and decoded")
        } else {
            None
        }
    }
}

impl fmt::Debug for ChildType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChildType")
            .field("name", &self.name)
            .field("policy", &self.policy)
            .finish_non_exhaustive()
    }
}

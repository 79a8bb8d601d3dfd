//! Child types, and the handle that a child's body receives.

use std::any::{TypeId, type_name};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::record::encode_state;
use crate::cluster::message::{self, Message};
use crate::cluster::messaging::Inlet;
use crate::label::Label;
use crate::process::{Context, ExitReason, FullPolicy, Mailbox};
use crate::runtime::{BoxFuture, NodeId};
use crate::store::Value;
use crate::supervision::RestartLimit;
use crate::types::{FencingToken, Key};

/// One instance of a cluster child, with messages of type `M` and a state of type `S`.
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

/// The arguments of one start.
pub(super) struct StartArgs {
    pub(super) name: Label,
    pub(super) token: FencingToken,
    pub(super) state: Value,
    pub(super) mailbox: (usize, FullPolicy),
}

/// A running body. It returns its encoded state, or the reason why that cannot be stored.
pub(super) type Body = BoxFuture<'static, Result<Result<Value, Label>, ExitReason>>;
type Start = dyn Fn(Context, StartArgs) -> (Box<dyn Inlet>, Body) + Send + Sync;
type Placement = dyn Fn(&str, &[NodeId]) -> NodeId + Send + Sync;

/// The body and settings shared by a family of cluster children.
///
/// Add it to the builder of each node that may run them, with
/// [`SystemBuilder::child_type`](crate::SystemBuilder::child_type).
#[must_use = "a child type does nothing until it is added to a builder"]
#[derive(Clone)]
pub struct ChildType {
    name: Label,
    pub(super) start: Arc<Start>,
    pub(super) state_type: (TypeId, &'static str),
    /// Whether the children have neither messages nor state, and so nothing to hand over.
    pub(super) is_passive: bool,
    pub(super) mailbox: (usize, FullPolicy),
    pub(super) limit: RestartLimit,
    pub(super) placement: Option<Arc<Placement>>,
    /// The initial state, if this is the type of a singleton.
    pub(super) singleton: Option<Result<Value, Label>>,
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
        let start = move |context: Context, args: StartArgs| -> (Box<dyn Inlet>, Body) {
            let (address, mailbox) = context.mailbox::<M>(args.mailbox.0, args.mailbox.1);
            let body = body.clone();
            let run = async move {
                let state = message::decode(&args.state);
                let child = Child {
                    name: args.name,
                    token: args.token,
                    state: state.map_err(|it| format!("cannot decode the stored state: {it}"))?,
                    mailbox,
                };
                let state = body(context, child).await.map_err(Into::into)?;
                Ok(encode_state(&state))
            };
            (Box::new(address), Box::pin(run))
        };
        Self {
            name: name.into(),
            start: Arc::new(start),
            state_type: (TypeId::of::<S>(), type_name::<S>()),
            is_passive: TypeId::of::<(M, S)>() == TypeId::of::<((), ())>(),
            mailbox: (1_024, FullPolicy::Wait),
            limit: RestartLimit {
                intensity: 3,
                period: Duration::from_secs(5),
            },
            placement: None,
            singleton: None,
        }
    }

    /// Sets the capacity and policy of each child's mailbox. Defaults to 1,024 and
    /// [`FullPolicy::Wait`].
    pub const fn mailbox(mut self, capacity: usize, policy: FullPolicy) -> Self {
        self.mailbox = (capacity, policy);
        self
    }

    /// Gives up on a child that needs more than `restarts` consecutive restarts without
    /// running for `period`. Failures and lost nodes count; graceful moves do not. Defaults
    /// to 3 restarts and 5 seconds.
    pub const fn intensity(mut self, restarts: u32, period: Duration) -> Self {
        self.limit = RestartLimit {
            intensity: restarts,
            period,
        };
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

    /// Makes the cluster keep one child of this type, whose name is that of the type.
    pub(crate) fn singleton(mut self, state: &impl Serialize) -> Self {
        self.singleton = Some(encode_state(state));
        self
    }

    pub(in crate::cluster) const fn name(&self) -> &Label {
        &self.name
    }

    pub(super) fn singleton_key(&self) -> Option<Key> {
        let key = || Key::new(&self.name, &self.name);
        self.singleton.is_some().then(key)
    }

    /// Returns the problem with the settings, if any.
    pub(in crate::cluster) fn problem(&self) -> Option<&'static str> {
        if self.name.contains('/') || Key::new(&self.name, "x").check().is_err() {
            Some("has a name that is empty, is too long, or contains `/`")
        } else if self.mailbox.0 == 0 {
            Some("has a mailbox capacity of zero")
        } else if self.limit.period.is_zero() {
            Some("has a restart period of zero")
        } else if let Some(Err(_)) = self.singleton {
            Some("has a default state that is too large or cannot be encoded")
        } else {
            None
        }
    }
}

impl fmt::Debug for ChildType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ChildType")
            .field("name", &self.name)
            .field("limit", &self.limit)
            .finish_non_exhaustive()
    }
}

//! Sending to a name, on whichever node its holder runs.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::task::Waker;
use std::time::Duration;

use futures_util::future::join_all;
use serde::de::DeserializeOwned;

use super::deadline::Deadline;
use super::error::{Interruption, ReceiverError, Rejection, RemoteError};
use super::format::{Format, Payload};
use super::handle::Cluster;
use super::message::{DecodeError, Message};
use super::messaging::{
    Caller, Delivered, Destination, Envelope, Holder, Lane, Letter, Mode, Parcel, Policy, QueueId,
};
use super::wire;
use crate::process::gate::{self, HeldSend, Receiver};
use crate::process::{DeliveryError, Node, ProcessId, Reply};
use crate::registry::RegistryError;
use crate::runtime::{AnyRuntime, Identity as _};
use crate::types::Key;

/// The address of a name, a group or a cluster child. Cheap to clone.
///
/// The name is resolved on each use. While it has no holder, or the holder's node is
/// unreachable, an operation waits within its timeout. A message for a process on the same
/// node is not serialized.
///
/// Delivery is at most once. The messages of a process arrive in the order in which its operations
/// were first polled, even if they are concurrent or the receiver moves.
///
/// In a handler of a cluster actor, a `send` or `cast` returns at once, and its message
/// [waits for the actor's state to be stored](crate::actor::ClusterActor#the-output-gate).
///
/// To call an actor, use its `ActorRef` instead. For an example of this type, see
/// the [module](crate::cluster).
///
/// A message that was addressed to a process never reaches a later holder of the name or a later
/// incarnation of its node. A message that a cluster child has accepted is never repeated for its
/// next instance.
///
/// # Flow control
///
/// - The receiver's mailbox policy applies. Under `Wait`, a node queues up to 2,048 messages or
///   256 KiB for each remote receiver, and then its senders wait. Other receivers are unaffected.
/// - At most 64 KiB are in flight to each node, so messages do not delay Raft and membership by
///   more than that. This also limits throughput to 64 KiB per round trip.
///
/// A remote call takes one packet in each direction. Messages pass through the dedicated thread of
/// both nodes, which keeps links alive while a worker blocks its thread and adds four thread
/// handoffs to each call. For throughput, use `cast` or concurrent calls.
pub struct ClusterAddress<M> {
    name: Arc<Name>,
    messages: PhantomData<fn(M)>,
}

struct Name {
    cluster: Cluster,
    key: Key,
    child_lane: Lane,
    queue: QueueId,
    /// Whether the name is that of a child that a message starts.
    is_on_demand: bool,
}

impl Destination for Name {
    fn key(&self) -> &Key {
        &self.key
    }

    fn child_lane(&self) -> Lane {
        self.child_lane
    }

    fn awaits_activation(&self) -> bool {
        let directory = self.cluster.0.directory.as_ref();
        self.is_on_demand
            && directory.is_some_and(|directory| directory.awaits_activation(&self.key))
    }

    fn resolve(&self, task: Option<&Waker>) -> Result<Holder, Rejection> {
        let shared = &self.cluster.0;
        let key = &self.key;
        let problem = match &shared.registry {
            Some(registry) if !self.is_on_demand => match registry.whereis(&key.scope, &key.name) {
                Ok(Some(process)) => return Ok(Holder::Process(process)),
                Ok(None) => return Err(Rejection::NotFound(key.clone())),
                Err(error @ RegistryError::UnknownScope { .. }) => Some(error),
                Err(error) => return Err(invalid_name(Some(error))),
            },
            Some(_) | None => None,
        };
        let directory = shared.directory.as_ref();
        let directory = directory.ok_or_else(|| invalid_name(problem))?;
        match directory.locate(key, task.filter(|_| self.is_on_demand)) {
            Ok(node) => Ok(Holder::Child(node)),
            // Such a node can neither activate a child, nor receive its record.
            Err(Rejection::NotFound(_)) if shared.hub.transport.is_removed() => {
                Err(Rejection::Removed)
            }
            Err(cause) => Err(cause),
        }
    }

    fn policy(&self, sender: ProcessId) -> Policy {
        self.cluster.0.senders.policy(sender)
    }
}

fn invalid_name(error: Option<RegistryError>) -> Rejection {
    Rejection::InvalidName(match error {
        Some(error) => error.to_string().into(),
        None => "this system has no registry: add `.names(…)` to its builder".into(),
    })
}

impl<M: Message> ClusterAddress<M> {
    pub(crate) fn runtime(&self) -> &AnyRuntime {
        self.name.cluster.0.hub.runtime()
    }

    pub(crate) fn node(&self) -> &Node {
        &self.name.cluster.0.hub.node
    }

    /// Returns the reason why an actor has had no instance, in place of a rejection that only
    /// implies that.
    pub(crate) fn explain(&self, error: RemoteError) -> RemoteError {
        match (error, &self.name.cluster.0.directory) {
            (RemoteError::NotDelivered(Rejection::Full), _) if self.is_loading_here() => {
                let cause = "it is still loading its state".into();
                RemoteError::NotDelivered(Rejection::CannotStart(self.key().clone(), cause))
            }
            (RemoteError::NotDelivered(cause), Some(directory)) => {
                RemoteError::NotDelivered(directory.explain(self.key(), cause))
            }
            (error, _) => error,
        }
    }

    /// Names the suspension of the cluster, if that is why a cluster child has rejected a message.
    fn explain_suspension(&self, error: RemoteError) -> RemoteError {
        match (&error, &self.name.cluster.0.directory) {
            (RemoteError::NotDelivered(cause), Some(directory))
                if directory.is_suspended_child(self.key(), cause) =>
            {
                RemoteError::NotDelivered(Rejection::Suspended)
            }
            _ => error,
        }
    }

    fn is_loading_here(&self) -> bool {
        let holder = Holder::Child(self.runtime().node());
        let envelope = Envelope::new(&*self.name, holder, Mode::Locate, (M::NAME, M::VERSION));
        let endpoint = self.name.cluster.0.hub.endpoints.find(&envelope);
        endpoint.is_ok_and(|endpoint| endpoint.inlet.status().is_held)
    }

    pub(crate) fn is_on_demand(&self) -> bool {
        self.name.is_on_demand
    }

    pub(crate) fn key(&self) -> &Key {
        &self.name.key
    }

    pub(super) fn new(cluster: Cluster, key: Key, is_on_demand: bool) -> Self {
        let name = Name {
            cluster,
            child_lane: Lane::of_child(&key),
            queue: QueueId::new(&key, None),
            key,
            is_on_demand,
        };
        Self {
            name: Arc::new(name),
            messages: PhantomData,
        }
    }

    /// Sends a message, and waits until the receiver's mailbox has accepted it.
    ///
    /// If a cluster child sends to a child that is moving, the message is queued like a
    /// [`cast`](Self::cast) instead, so that the two cannot wait for each other.
    ///
    /// Such a message can still be lost. The same applies to the descendants of a cluster child.
    /// While a child itself hands over, all its sends that have no receiver are queued.
    ///
    /// # Errors
    ///
    /// See [`RemoteError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message may or may not be delivered.
    pub async fn send(&self, limit: Duration, message: M) -> Result<(), RemoteError> {
        let sent = self.send_to(None, limit, message).await;
        sent.map_err(|error| self.explain_suspension(error))
    }

    /// Like [`send`](Self::send), to `member` or else to the holder of the name. The receiver's mailbox
    /// has the type `I`, which is converted for other nodes.
    pub(crate) async fn send_to<I: Send + 'static>(
        &self,
        member: Option<ProcessId>,
        limit: Duration,
        message: I,
    ) -> Result<(), RemoteError>
    where
        M: From<I> + Into<I>,
    {
        self.post(limit, member, Mode::Send, message).await
    }

    /// Sends a message without waiting for another node to confirm it. Waits only while the
    /// receiver has too many unconfirmed messages from this node.
    ///
    /// A message that a cluster child rejects because it is moving or restarting waits on this
    /// node for the next instance, for `limit` or 15 seconds, whichever is longer.
    ///
    /// If the message is rejected or lost afterwards, this node reports an incident.
    ///
    /// While the child's node keeps rejecting a queued message, as during a long handover, the
    /// message waits up to 10 minutes more. If it expires, that is a loss of the sending node: it
    /// fails a stop of that node, but not a drain.
    ///
    /// # Errors
    ///
    /// See [`RemoteError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message may or may not be delivered.
    pub async fn cast(&self, limit: Duration, message: M) -> Result<(), RemoteError> {
        self.post(limit, None, Mode::Cast, message).await
    }

    /// Sends the message that `message` builds from a [`Reply`], and waits for the reply.
    ///
    /// # Errors
    ///
    /// See [`RemoteError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message may still be handled. Its reply is dropped.
    pub async fn call<T: DeserializeOwned>(
        &self,
        limit: Duration,
        message: impl FnOnce(Reply<T>) -> M,
    ) -> Result<T, RemoteError> {
        gate::before_call(|| Receiver::Name(self.key().clone())).await;
        self.call_as(None, None, limit, message, wire::decode_any)
            .await
            .map_err(|error| self.explain_suspension(error))
    }

    /// Like [`call`](Self::call) and [`send_to`](Self::send_to). Another node also receives `caller`,
    /// for the message to contain.
    pub(crate) async fn call_as<I: Send + 'static, T>(
        &self,
        member: Option<ProcessId>,
        caller: Option<Caller>,
        limit: Duration,
        message: impl FnOnce(Reply<T>) -> I,
        decode: impl FnOnce(&Payload, Format) -> Result<T, DecodeError>,
    ) -> Result<T, RemoteError>
    where
        M: From<I> + Into<I>,
    {
        let deadline = self.deadline(limit);
        let (reply, local_reply) = Reply::channel();
        let sent = self.deliver(&deadline, member, Mode::Call, Some(message(reply)), caller);
        match sent.await? {
            Delivered::Remote(pending) => pending.result::<M, T>(&deadline, decode).await,
            Delivered::Queued => unreachable!("only a send or a cast is queued"),
            Delivered::Local(_) => {
                // It may own the reply channel, whose drop must end the call.
                drop(decode);
                match deadline.run(local_reply).await {
                    Some(reply) => reply.ok_or(RemoteError::Failed(ReceiverError::NoReply)),
                    None => Err(RemoteError::Unknown(Interruption::TimedOut(limit))),
                }
            }
        }
    }

    /// Sends a clone of the message to every member of a group concurrently, as
    /// [`send`](Self::send) does. Returns the result for each member, sorted by process.
    ///
    /// # Errors
    ///
    /// Returns [`Rejection::InvalidName`] if the registry has no such scope.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, any subset of the members may receive the message.
    pub async fn dispatch(
        &self,
        limit: Duration,
        message: M,
    ) -> Result<Vec<(ProcessId, Result<(), RemoteError>)>, RemoteError>
    where
        M: Clone,
    {
        let key = &self.name.key;
        let invalid = |error| RemoteError::NotDelivered(invalid_name(error));
        let Some(registry) = &self.name.cluster.0.registry else {
            return Err(invalid(None));
        };
        let members = registry.members(&key.scope, &key.name);
        let members = members.map_err(|error| invalid(Some(error)))?;
        let mut sends = Vec::new();
        for member in members {
            let (process, message) = (member.process, message.clone());
            sends.push(async move { (process, self.send_to(Some(process), limit, message).await) });
        }
        let mut results = join_all(sends).await;
        results.sort_by_key(|(process, _)| *process);
        Ok(results)
    }

    /// Returns the process that serves the name, for example to
    /// [monitor](Cluster::monitor) it.
    ///
    /// # Errors
    ///
    /// See [`RemoteError`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn process(&self, limit: Duration) -> Result<ProcessId, RemoteError> {
        let deadline = self.deadline(limit);
        let delivery = self.deliver::<M>(&deadline, None, Mode::Locate, None, None);
        match delivery.await? {
            Delivered::Local(process) => Ok(process),
            Delivered::Queued => unreachable!("only a send or a cast is queued"),
            Delivered::Remote(pending) => {
                let decode = |reply: &Payload, _| super::decode(&reply.body);
                pending.result::<M, _>(&deadline, decode).await
            }
        }
    }

    fn deadline(&self, limit: Duration) -> Deadline<'_> {
        Deadline::new(self.runtime(), limit)
    }

    /// Delivers a message that has no reply, or leaves that to the gate of the calling actor.
    async fn post<I: Send + 'static>(
        &self,
        limit: Duration,
        member: Option<ProcessId>,
        mode: Mode,
        message: I,
    ) -> Result<(), RemoteError>
    where
        M: From<I> + Into<I>,
    {
        let Some(gate) = gate::current() else {
            return self.post_now(limit, member, mode, message).await;
        };
        let address = self.clone();
        let delivery = Box::pin(async move {
            let posted = address.post_now(limit, member, mode, message).await;
            posted.map_err(|error| format!("a send to {}: {error}", address.key()).into())
        });
        let held = gate.hold_send(HeldSend {
            to: Receiver::Name(self.key().clone()),
            limit,
            delivery,
        });
        held.map_err(|_| RemoteError::NotDelivered(Rejection::Full))
    }

    async fn post_now<I: Send + 'static>(
        &self,
        limit: Duration,
        member: Option<ProcessId>,
        mode: Mode,
        message: I,
    ) -> Result<(), RemoteError>
    where
        M: From<I> + Into<I>,
    {
        let deadline = &self.deadline(limit);
        let delivery = self.deliver(deadline, member, mode, Some(message), None);
        match delivery.await? {
            Delivered::Queued | Delivered::Local(_) => Ok(()),
            Delivered::Remote(pending) => pending.until(deadline).await.map(drop),
        }
    }

    /// Delivers to `member`, or else to the holder of the name.
    async fn deliver<I: Send + 'static>(
        &self,
        deadline: &Deadline<'_>,
        member: Option<ProcessId>,
        mode: Mode,
        mut message: Option<I>,
        caller: Option<Caller>,
    ) -> Result<Delivered, RemoteError>
    where
        M: From<I> + Into<I>,
    {
        let name = &self.name;
        let hub = &name.cluster.0.hub;
        let (queue, holder) = match member {
            Some(member) => (
                QueueId::new(&name.key, Some(member)),
                Some(Holder::Process(member)),
            ),
            None => (name.queue, name.resolve(None).ok()),
        };
        let is_remote = holder.is_some_and(|holder| holder.node() != hub.runtime().node());
        if let Some(holder) = holder
            && !is_remote
            && hub.outbox.is_clear(queue)
            && let Some(receiver) = self.try_locally(holder, mode, &mut message)
        {
            return Ok(Delivered::Local(receiver));
        }
        let mut letter = Letter::new(name.clone(), member, mode, Parcel::<M, I>::new(message));
        letter.caller = caller;
        if let Some(holder) = holder.filter(|_| is_remote) {
            // Encoding it here keeps the outbox unlocked.
            let encoded = letter.encode(&hub.transport, holder.node());
            encoded.map_err(RemoteError::NotDelivered)?;
        }
        let outcome = hub.outbox.deliver(queue, letter, deadline).await;
        if let Err(RemoteError::NotDelivered(Rejection::Full)) = outcome {
            self.report_full();
        }
        outcome
    }

    #[cold]
    fn report_full(&self) {
        let (messages, bytes) = (Lane::MESSAGES_MAX, Lane::BYTES_MAX);
        let problem = format_args!(
            "the mailbox of {} is full, or {messages} messages or {bytes} bytes wait for it or for \
             its link",
            self.key()
        );
        self.node().refuse("unaccepted messages", problem);
    }

    /// Takes the message if a mailbox of this node accepts it at once, and returns the receiver.
    fn try_locally<I: 'static>(
        &self,
        holder: Holder,
        mode: Mode,
        slot: &mut Option<I>,
    ) -> Option<ProcessId> {
        let envelope = Envelope::new(&*self.name, holder, mode, (M::NAME, M::VERSION));
        let endpoint = self.name.cluster.0.hub.endpoints.find(&envelope).ok()?;
        if slot.is_some() {
            let address = endpoint.address::<M, I>().ok()?;
            let sent = address.try_send(slot.take()?);
            *slot = sent.err().map(DeliveryError::into_message);
        }
        slot.is_none().then_some(endpoint.process)
    }
}

impl<M> Clone for ClusterAddress<M> {
    fn clone(&self) -> Self {
        Self {
            name: self.name.clone(),
            messages: PhantomData,
        }
    }
}

impl<M> fmt::Debug for ClusterAddress<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("ClusterAddress")
            .field(&self.name.key)
            .finish()
    }
}

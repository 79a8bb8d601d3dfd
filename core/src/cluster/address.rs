//! Sending to a name, on whichever node its holder runs.

use std::fmt;
use std::future::poll_fn;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use serde::de::DeserializeOwned;

use super::deadline::Deadline;
use super::error::{Interruption, ReceiverError, Rejection, RemoteError};
use super::handle::Cluster;
use super::jobs::Jobs;
use super::message::{self, Message};
use super::messaging::{Envelope, Lane, Mode, Request, rejection};
use crate::process::{ProcessId, Reply};
use crate::registry::RegistryError;
use crate::runtime::{Identity as _, NodeId};
use crate::types::Key;

/// The address of a name, a group or a cluster child. Cheap to clone.
///
/// The name is resolved on each use. While it has no holder, or the holder's node is
/// unreachable, an operation waits within its timeout. A message for a process on the same
/// node is not serialized.
///
/// Delivery is at most once, and in order for each pair of sender and receiver.
pub struct ClusterAddress<M> {
    name: Arc<Name>,
    messages: PhantomData<fn(M)>,
}

struct Name {
    cluster: Cluster,
    key: Key,
    child_lane: Lane,
    /// The last [`Holder::Child`] revision at which the child accepted a message.
    confirmed: AtomicU64,
}

/// The result of resolving a name.
#[derive(Clone, Copy)]
enum Holder {
    Process(ProcessId),
    /// The node of a cluster child, and the store revision that assigned it.
    Child(NodeId, u64),
}

/// The result of a successful request.
enum Delivered {
    Local(ProcessId),
    /// Contains the encoded response.
    Remote(Vec<u8>),
}

/// A message, with its encoding once that has been needed.
struct Outgoing<M> {
    mode: Mode,
    message: Option<M>,
    body: Option<Vec<u8>>,
}

impl Name {
    fn resolve(&self) -> Result<Holder, Rejection> {
        let (shared, key) = (&self.cluster.0, &self.key);
        let directory = shared.directory.as_ref();
        let problem = match &shared.registry {
            Some(registry) => match registry.whereis(&key.scope, &key.name) {
                Ok(Some(process)) => return Ok(Holder::Process(process)),
                Ok(None) => return Err(Rejection::NotFound(key.clone())),
                Err(error @ RegistryError::UnknownScope { .. }) => Some(error),
                Err(error) => return Err(invalid_name(Some(error))),
            },
            None => None,
        };
        let (node, revision) = directory
            .ok_or_else(|| invalid_name(problem))?
            .locate(key)?;
        Ok(Holder::Child(node, revision.0))
    }
}

fn invalid_name(error: Option<RegistryError>) -> Rejection {
    Rejection::InvalidName(match error {
        Some(error) => error.to_string().into(),
        None => "this system has no registry: add `.names(…)` to its builder".into(),
    })
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T, RemoteError> {
    message::decode(body).map_err(|error| RemoteError::Failed(ReceiverError::InvalidResult(error)))
}

impl<M: Message> ClusterAddress<M> {
    pub(super) fn new(cluster: Cluster, key: Key) -> Self {
        let name = Name {
            cluster,
            child_lane: Lane::of_child(&key),
            key,
            confirmed: AtomicU64::new(0),
        };
        Self {
            name: Arc::new(name),
            messages: PhantomData,
        }
    }

    /// Sends a message, and waits until the receiver's mailbox has accepted it.
    ///
    /// # Errors
    ///
    /// See [`RemoteError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message may or may not be delivered.
    pub async fn send(&self, limit: Duration, message: M) -> Result<(), RemoteError> {
        let mut deadline = self.deadline(limit);
        let sent = self.deliver(&mut deadline, None, Mode::Send, Some(message));
        sent.await.map(drop)
    }

    /// Sends a message without waiting for another node to confirm it. Waits only while the
    /// receiver has too many unconfirmed messages from this node.
    ///
    /// If the message is rejected or lost afterwards, this node reports an incident.
    ///
    /// # Errors
    ///
    /// See [`RemoteError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the message may or may not be delivered.
    pub async fn cast(&self, limit: Duration, message: M) -> Result<(), RemoteError> {
        let mut deadline = self.deadline(limit);
        let sent = self.deliver(&mut deadline, None, Mode::Cast, Some(message));
        sent.await.map(drop)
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
        let mut deadline = self.deadline(limit);
        let (reply, local_reply) = Reply::channel();
        let sent = self.deliver(&mut deadline, None, Mode::Call, Some(message(reply)));
        match sent.await? {
            Delivered::Remote(body) => decode(&body),
            Delivered::Local(_) => match deadline.run(local_reply).await {
                Some(reply) => reply.ok_or(RemoteError::Failed(ReceiverError::NoReply)),
                None => Err(RemoteError::Unknown(Interruption::TimedOut(limit))),
            },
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
        let (registry, key) = (self.name.cluster.0.registry.as_ref(), &self.name.key);
        let members = registry.ok_or(None).and_then(|registry| {
            let members = registry.members(&key.scope, &key.name);
            members.map_err(Some)
        });
        let members = members.map_err(|error| RemoteError::NotDelivered(invalid_name(error)))?;
        let (mut jobs, mut results) = (Jobs::new(), Vec::new());
        for (id, member) in (0..).zip(members) {
            let (address, process, message) = (self.clone(), member.process, message.clone());
            let send = async move {
                let mut deadline = address.deadline(limit);
                let sent = address.deliver(&mut deadline, Some(process), Mode::Send, Some(message));
                (process, sent.await.map(drop))
            };
            jobs.insert(id, Box::pin(send));
        }
        poll_fn(|task| {
            results.extend(std::iter::from_fn(|| Some(jobs.next(task.waker())?.1)));
            match jobs.len() {
                0 => Poll::Ready(()),
                _ => Poll::Pending,
            }
        })
        .await;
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
        let mut deadline = self.deadline(limit);
        match self
            .deliver(&mut deadline, None, Mode::Locate, None)
            .await?
        {
            Delivered::Local(process) => Ok(process),
            Delivered::Remote(body) => decode(&body),
        }
    }

    fn deadline(&self, limit: Duration) -> Deadline<'_> {
        Deadline::new(self.name.cluster.0.hub.runtime(), limit)
    }

    /// Delivers to `member`, or else to the holder of the name. An attempt is repeated only
    /// if it is known to have had no effect.
    async fn deliver(
        &self,
        deadline: &mut Deadline<'_>,
        member: Option<ProcessId>,
        mode: Mode,
        message: Option<M>,
    ) -> Result<Delivered, RemoteError> {
        let mut outgoing = Outgoing {
            mode,
            message,
            body: None,
        };
        loop {
            let holder = member.map_or_else(|| self.name.resolve(), |it| Ok(Holder::Process(it)));
            let cause = match holder {
                Ok(holder) => match self.attempt(deadline, holder, &mut outgoing).await {
                    Err(RemoteError::NotDelivered(cause)) => cause,
                    outcome @ (Ok(_) | Err(_)) => return outcome,
                },
                Err(ref cause) => cause.clone(),
            };
            // A child that rejects a message is moving or restarting.
            let is_transient = matches!(cause, Rejection::NotFound(_) | Rejection::Unreachable(_))
                || matches!(holder, Ok(Holder::Child(..))) && cause == Rejection::NoReceiver;
            if !is_transient || !deadline.back_off().await {
                return Err(RemoteError::NotDelivered(cause));
            }
        }
    }

    async fn attempt(
        &self,
        deadline: &Deadline<'_>,
        holder: Holder,
        outgoing: &mut Outgoing<M>,
    ) -> Result<Delivered, RemoteError> {
        let Name {
            key,
            child_lane,
            confirmed,
            cluster,
        } = &*self.name;
        let (hub, mut mode) = (&cluster.0.hub, outgoing.mode);
        let (node, lane, process) = match holder {
            Holder::Process(process) => (process.node, Lane::of_process(process), Some(process)),
            Holder::Child(node, revision) => {
                // The child's node may not have started it yet, and would drop a cast.
                if mode == Mode::Cast && confirmed.load(Ordering::Relaxed) != revision {
                    mode = Mode::Send;
                }
                (node, *child_lane, None)
            }
        };
        let envelope = Envelope {
            lane,
            mode,
            process,
            scope: &key.scope,
            name: &key.name,
            type_name: M::NAME,
            version: M::VERSION,
        };
        if node == hub.runtime().node() {
            let sent = self.send_locally(deadline, &envelope, &mut outgoing.message);
            return sent.await.map_err(RemoteError::NotDelivered);
        }
        if let (Some(message), None) = (&outgoing.message, &outgoing.body) {
            let body = message::encode(message, usize::from(mode == Mode::Call));
            outgoing.body = Some(body.map_err(RemoteError::NotDelivered)?);
        }
        let body = outgoing.body.as_deref().unwrap_or_default();
        let response = hub.request(node, Request::Message(envelope), body, deadline);
        let response = response.await?;
        if let Holder::Child(_, revision) = holder {
            confirmed.store(revision, Ordering::Relaxed);
        }
        Ok(Delivered::Remote(response))
    }

    /// Takes the message, and puts it back if the mailbox rejects it.
    async fn send_locally(
        &self,
        deadline: &Deadline<'_>,
        envelope: &Envelope<'_>,
        slot: &mut Option<M>,
    ) -> Result<Delivered, Rejection> {
        let hub = &self.name.cluster.0.hub;
        let endpoint = hub.endpoints.find(envelope)?;
        if let Some(message) = slot.take() {
            let address = endpoint.address()?;
            let sent = address.send_within(hub.runtime(), deadline.remaining(), message);
            if let Err(error) = sent.await {
                let cause = rejection(&error);
                *slot = Some(error.into_message());
                return Err(cause);
            }
        }
        Ok(Delivered::Local(endpoint.process))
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

//! The mailboxes on this node that are reachable by name.

use std::any::Any;
use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::frame::{Envelope, Lane, Mode};
use crate::cluster::error::Rejection;
use crate::cluster::message::{self, Message};
use crate::cluster::remote_reply::EncodedReply;
use crate::cluster::wire;
use crate::process::{Address, DeliveryError, ExitHook, ExitReason, ProcessId, QueueStatus};
use crate::runtime::BoxFuture;
use crate::sync::Mutex;
use crate::types::Key;

/// A decoded message that was offered to a mailbox.
pub(crate) struct Offered {
    /// The remainder of the send, if the mailbox was full.
    pub(crate) waiting: Option<BoxFuture<'static, Result<(), Rejection>>>,
    pub(crate) reply: Option<EncodedReply>,
}

/// A mailbox address with its message type erased.
pub(crate) trait Inlet: Send + Sync {
    /// Returns the [`Address`].
    fn address(&self) -> &dyn Any;

    fn offer(&self, envelope: &Envelope<'_>, body: &[u8]) -> Result<Offered, Rejection>;

    /// See [`Address::hand_over`].
    fn hand_over(&self);

    /// See [`Address::hand_over_when_idle`].
    fn hand_over_when_idle(&self, is_requested: bool);

    fn status(&self) -> QueueStatus;
}

/// Returns the inlet of a mailbox whose messages other nodes send as `M`.
pub(crate) fn inlet<M: Message + Into<I>, I: Send + 'static>(
    address: Address<I>,
) -> Box<dyn Inlet> {
    Box::new(Typed::<M, I>(address, PhantomData))
}

struct Typed<M, I>(Address<I>, PhantomData<fn(M)>);

impl<M: Message + Into<I>, I: Send + 'static> Inlet for Typed<M, I> {
    fn address(&self) -> &dyn Any {
        &self.0
    }

    fn offer(&self, envelope: &Envelope<'_>, body: &[u8]) -> Result<Offered, Rejection> {
        message::check_type::<M>(envelope.type_name, envelope.version)?;
        let (message, reply) =
            wire::decode_message::<M>(body, envelope.format, envelope.mode == Mode::Call)?;
        let waiting = self.0.start_send(message.into());
        let waiting = waiting.map_err(|error| rejection(&error))?;
        let waiting = waiting.map(|waiting| -> BoxFuture<'static, _> {
            Box::pin(async { waiting.await.map_err(|error| rejection(&error)) })
        });
        Ok(Offered { waiting, reply })
    }

    fn hand_over(&self) {
        self.0.hand_over();
    }

    fn hand_over_when_idle(&self, is_requested: bool) {
        self.0.hand_over_when_idle(is_requested);
    }

    fn status(&self) -> QueueStatus {
        self.0.status()
    }
}

pub(crate) const fn rejection<M>(error: &DeliveryError<M>) -> Rejection {
    match error {
        DeliveryError::Full(_) => Rejection::Full,
        DeliveryError::Closed(_) => Rejection::NoReceiver,
    }
}

/// A mailbox that a process serves under a name.
pub(crate) struct Endpoint {
    pub(crate) key: Key,
    pub(crate) process: ProcessId,
    pub(crate) inlet: Box<dyn Inlet>,
    /// Whether another node has requested its process, which it does when it has several messages.
    pub(crate) is_located: AtomicBool,
}

impl Endpoint {
    pub(crate) fn new(key: Key, process: ProcessId, inlet: Box<dyn Inlet>) -> Self {
        Self {
            key,
            process,
            inlet,
            is_located: AtomicBool::new(false),
        }
    }

    pub(crate) fn address<M: Message, I: 'static>(&self) -> Result<&Address<I>, Rejection> {
        let address = self.inlet.address().downcast_ref();
        address.ok_or_else(|| Rejection::UnknownType(M::NAME.into()))
    }
}

/// The endpoints of a node.
#[derive(Default)]
pub(crate) struct Endpoints(Mutex<BTreeMap<Lane, Vec<Arc<Endpoint>>>>);

impl Endpoints {
    /// Adds an endpoint, which replaces any other with the same lane and name.
    pub(crate) fn insert(&self, lane: Lane, endpoint: Arc<Endpoint>) {
        self.remove(lane, &endpoint.key);
        self.0.lock().entry(lane).or_default().push(endpoint);
    }

    pub(crate) fn remove(&self, lane: Lane, key: &Key) {
        let mut lanes = self.0.lock();
        if let Some(endpoints) = lanes.get_mut(&lane) {
            endpoints.retain(|endpoint| endpoint.key != *key);
            if endpoints.is_empty() {
                lanes.remove(&lane);
            }
        }
    }

    /// Returns the endpoint that a message is addressed to.
    pub(crate) fn find(&self, to: &Envelope<'_>) -> Result<Arc<Endpoint>, Rejection> {
        let lanes = self.0.lock();
        let found = lanes.get(&to.lane).into_iter().flatten().find(|endpoint| {
            to.process.is_none_or(|process| process == endpoint.process)
                && endpoint.key.name == to.name
                && endpoint.key.scope == to.scope
        });
        found.cloned().ok_or(Rejection::NoReceiver)
    }
}

impl ExitHook for Endpoints {
    fn process_exited(&self, process: ProcessId, _: &ExitReason) {
        let removed = self.0.lock().remove(&Lane::of_process(process));
        drop(removed);
    }
}

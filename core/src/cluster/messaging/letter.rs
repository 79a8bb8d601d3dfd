//! A message on its way to the holder of a name.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use super::caller::Caller;
use super::endpoint::{Endpoint, Endpoints, rejection};
use super::frame::{Envelope, Lane, Mode};
use super::queue::{Holder, Policy};
use super::transport::{PendingRequest, Transport};
use crate::cluster::error::Rejection;
use crate::cluster::format::Format;
use crate::cluster::message::{Encoding, Message};
use crate::cluster::wire;
use crate::process::{DeliveryError, ProcessId, Waiting};
use crate::runtime::NodeId;
use crate::types::Key;

/// The sender's address of a name.
pub(crate) trait Destination: Send + Sync {
    fn key(&self) -> &Key;

    /// Returns [`Lane::of_child`] of the key.
    fn child_lane(&self) -> Lane;

    /// Returns `true` if it is an actor whose activation will wake the task of `resolve`.
    fn awaits_activation(&self) -> bool;

    /// Returns the holder. Given a task, it requests the activation of an actor that has none.
    fn resolve(&self, task: Option<&Waker>) -> Result<Holder, Rejection>;

    /// Returns the current policy of a process for its blocked messages.
    fn policy(&self, sender: ProcessId) -> Policy;
}

/// The result of a successful delivery.
pub(crate) enum Delivered {
    /// The cast is queued.
    Queued,
    /// The message is in the mailbox of this process.
    Local(ProcessId),
    /// Another node has settled the message, and this future returns its response.
    Remote(PendingRequest),
}

/// A message with its type erased. It is encoded only if it must leave the node.
pub(crate) trait Payload: Send {
    /// Returns the name and version of its type.
    fn message_type(&self) -> (&'static str, u32);

    /// Returns the encoding that its type prefers.
    fn encoding(&self) -> Encoding;

    fn encode(&self, replies: usize, format: Format) -> Result<Vec<u8>, Rejection>;

    /// Offers the message to a mailbox. While that is pending, the endpoint is ignored.
    fn poll_offer(&mut self, to: &Endpoint, task: &Waker) -> Poll<Result<(), Rejection>>;

    /// Ends a pending offer. Returns `false` if the mailbox has accepted the message.
    fn withdraw(&mut self) -> bool;
}

/// The [`Payload`] of a message that is sent as `M`, for a mailbox of `I`.
pub(crate) struct Parcel<M, I> {
    /// `None` for [`Mode::Locate`], and while a mailbox has the message.
    message: Option<M>,
    waiting: Option<Waiting<I>>,
}

impl<M: From<I>, I> Parcel<M, I> {
    pub(crate) fn new(message: Option<I>) -> Self {
        Self {
            message: message.map(M::from),
            waiting: None,
        }
    }

    fn take_back(&mut self, error: DeliveryError<I>) -> Rejection {
        let cause = rejection(&error);
        self.message = Some(error.into_message().into());
        cause
    }
}

impl<M: Message + From<I> + Into<I>, I: Send + 'static> Payload for Parcel<M, I> {
    fn message_type(&self) -> (&'static str, u32) {
        (M::NAME, M::VERSION)
    }

    fn encoding(&self) -> Encoding {
        M::ENCODING
    }

    fn encode(&self, replies: usize, format: Format) -> Result<Vec<u8>, Rejection> {
        let Some(message) = &self.message else {
            return Ok(Vec::new());
        };
        wire::encode_message(message, replies, format)
    }

    fn poll_offer(&mut self, to: &Endpoint, task: &Waker) -> Poll<Result<(), Rejection>> {
        if let Some(message) = self.message.take() {
            let started = to.address::<M, I>()?.start_send(message.into());
            self.waiting = started.map_err(|error| self.take_back(error))?;
        }
        let Some(waiting) = &mut self.waiting else {
            return Poll::Ready(Ok(()));
        };
        let sent = ready!(Pin::new(waiting).poll(&mut Context::from_waker(task)));
        self.waiting = None;
        Poll::Ready(sent.map_err(|error| self.take_back(error)))
    }

    fn withdraw(&mut self) -> bool {
        self.message = self
            .waiting
            .take()
            .and_then(|mut waiting| waiting.withdraw())
            .map(M::from);
        self.message.is_some()
    }
}

/// The last encoding of a message, which is kept while it waits.
#[derive(Default)]
pub(super) struct Body(Option<(Format, Vec<u8>)>);

impl Body {
    /// Calls `encode` unless it has this format.
    pub(super) fn update(
        &mut self,
        format: Format,
        encode: impl FnOnce() -> Result<Vec<u8>, Rejection>,
    ) -> Result<(), Rejection> {
        if self.0.as_ref().is_none_or(|(own, _)| *own != format) {
            self.0 = Some((format, encode()?));
        }
        Ok(())
    }

    /// Returns the bytes, which are empty before [`update`](Self::update).
    pub(super) fn bytes(&self) -> &[u8] {
        self.0.as_ref().map_or(&[], |(_, bytes)| bytes)
    }
}

/// A message and its address.
pub(crate) struct Letter {
    pub(super) to: Arc<dyn Destination>,
    /// The receiver, if the name is that of a group.
    member: Option<ProcessId>,
    pub(super) mode: Mode,
    /// Set for a call to an actor.
    pub(crate) caller: Option<Caller>,
    payload: Box<dyn Payload>,
    pub(super) body: Body,
    /// The full mailbox of this node in which the message waits for room.
    waits_at: Option<(Holder, Arc<Endpoint>)>,
}

impl Letter {
    pub(crate) fn new(
        to: Arc<dyn Destination>,
        member: Option<ProcessId>,
        mode: Mode,
        parcel: impl Payload + 'static,
    ) -> Self {
        Self {
            to,
            member,
            mode,
            caller: None,
            payload: Box::new(parcel),
            body: Body::default(),
            waits_at: None,
        }
    }

    pub(super) fn resolve(&self, task: &Waker) -> Result<Holder, Rejection> {
        match (&self.waits_at, self.member) {
            (Some((holder, _)), _) => Ok(*holder),
            (None, Some(member)) => Ok(Holder::Process(member)),
            (None, None) => self.to.resolve(Some(task)),
        }
    }

    /// Encodes the message for a node, unless that has been done, and returns the format.
    pub(crate) fn encode(
        &mut self,
        transport: &Transport,
        node: NodeId,
    ) -> Result<Format, Rejection> {
        let format = transport.format_for(node, self.payload.encoding());
        let replies = usize::from(self.mode == Mode::Call);
        self.body
            .update(format, || self.payload.encode(replies, format))?;
        Ok(format)
    }

    pub(super) fn envelope(&self, holder: Holder) -> Envelope<'_> {
        Envelope::new(&*self.to, holder, self.mode, self.payload.message_type())
    }

    /// Offers the message to a mailbox of this node, and returns the receiver.
    pub(super) fn poll_offer(
        &mut self,
        endpoints: &Endpoints,
        holder: Holder,
        task: &Waker,
    ) -> Poll<Result<ProcessId, Rejection>> {
        let endpoint = match self.waits_at.take() {
            Some((_, endpoint)) => endpoint,
            None => endpoints.find(&self.envelope(holder))?,
        };
        let offered = self.payload.poll_offer(&endpoint, task);
        let receiver = endpoint.process;
        if offered.is_pending() {
            self.waits_at = Some((holder, endpoint));
        }
        offered.map_ok(|()| receiver)
    }

    /// Ends the wait for room in a mailbox. Returns the receiver if it has accepted the message.
    pub(super) fn withdraw(&mut self) -> Option<ProcessId> {
        let (_, endpoint) = self.waits_at.take()?;
        (!self.payload.withdraw()).then_some(endpoint.process)
    }
}

impl<'a> Envelope<'a> {
    /// Returns the header of a message for the holder of a name.
    pub(crate) fn new(
        to: &'a dyn Destination,
        holder: Holder,
        mode: Mode,
        (type_name, version): (&'a str, u32),
    ) -> Self {
        let (lane, process) = match holder {
            Holder::Process(process) => (Lane::of_process(process), Some(process)),
            Holder::Child(_) => (to.child_lane(), None),
        };
        Self {
            lane,
            mode,
            process,
            scope: &to.key().scope,
            name: &to.key().name,
            type_name,
            version,
            format: Format::Bare,
        }
    }
}

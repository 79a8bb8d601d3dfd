//! Typed replies, which an actor can defer.
//!
//! A [`ReplyTo`] is somewhere inside the user's message, where the library cannot reach it. The
//! envelope therefore has a second handle, [`Asked`], through which an instance rejects or fails the
//! call. The reply's type is erased between the two.

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::marker::PhantomData;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use serde::de::{DeserializeOwned, Error as _};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::evidence::{Step, check_named, check_positional};
use crate::cluster::{DecodeError, Encoding, Format, Payload, remote_reply, truncated, wire};
use crate::label::Label;
use crate::process::{ExitReason, ProcessId, Reply};
use crate::runtime::AnyRuntime;
use crate::runtime::audit::StepPart;
use crate::sync::Mutex;

/// The reason why a call that a mailbox has accepted has no reply.
// Sent between nodes: the order and the names of the variants are part of the protocol.
#[derive(Clone, Serialize, Deserialize)]
pub(super) enum NoResult {
    /// The actor failed after it had begun to handle the call.
    Failed(Box<ExitReason>),
    /// The actor exited before it reached the call.
    Unhandled,
    /// The reply would have been late. Only a caller that has sent its deadline gets this.
    Overloaded,
    /// The instance had deferred the reply, and has stopped.
    Stopped,
    /// The handler has dropped the `ReplyTo` of its own message.
    Ignored,
    /// The `ReplyTo` was passed from or to a cluster actor.
    Forwarded,
    /// The change is too large to store. Release 0.1.7 cannot decode this, and returns `InvalidResult`.
    Refused(Label),
}

impl NoResult {
    pub(super) fn failed(reason: &ExitReason) -> Self {
        let text = reason.to_string();
        Self::Failed(Box::new(if text.len() > 1_024 {
            ExitReason::failed(truncated(&text))
        } else {
            reason.clone()
        }))
    }
}

/// The `T` of a [`ReplyTo<T>`].
pub(super) type AnyValue = Box<dyn Any + Send>;
pub(super) type AnyResponse = Result<AnyValue, NoResult>;

pub(super) fn downcast<T: 'static>(value: AnyValue) -> T {
    let value = value.downcast();
    *value.unwrap_or_else(|_| unreachable!("a call has one `ReplyTo`, which fixes the type"))
}

/// The functions that need the reply's type to be serializable, which that of a local actor need not
/// be. They are known once the message has been serialized or deserialized.
struct Codec {
    decode: wire::Decode<AnyResponse>,
    /// Checks the encoding of a value for the simulator, and describes it. Takes the actor's type.
    inspect: fn(&AnyValue, &AnyRuntime, &'static str, Encoding) -> Step,
}

impl Codec {
    fn of<T: Serialize + DeserializeOwned + Send + 'static>() -> Self {
        Self {
            decode: |payload, format| {
                let response: Result<T, NoResult> = wire::decode_reply(payload, format)?;
                Ok(response.map(|value| Box::new(value) as AnyValue))
            },
            inspect: |value, runtime, actor, encoding| {
                let Some(value) = value.downcast_ref::<T>() else {
                    return Step::on(runtime);
                };
                match encoding {
                    Encoding::Positional => check_positional(runtime, actor, value),
                    Encoding::Named => check_named(runtime, actor, value, 0),
                }
                Step::on(runtime).value(StepPart::Replies, value)
            },
        }
    }
}

#[derive(Default)]
struct Call {
    /// `None` before the call is sent, and after its response.
    reply: Mutex<Option<Reply<AnyResponse>>>,
    codec: OnceLock<Codec>,
    /// The instance that was asked, if it is a cluster actor. Another actor's reply would not wait for
    /// its checkpoint.
    owner: OnceLock<ProcessId>,
    /// Whether the `ReplyTo` was dropped or used.
    is_dropped: AtomicBool,
    has_value: AtomicBool,
}

impl Call {
    fn is_awaited(&self) -> bool {
        self.reply.lock().as_ref().is_some_and(Reply::is_awaited)
    }

    fn take_reply(&self) -> Option<Reply<AnyResponse>> {
        self.reply.lock().take()
    }

    fn respond(&self, response: AnyResponse) {
        if let Some(reply) = self.take_reply() {
            reply.answer(response);
        }
    }
}

/// The caller of an [`ask`](super::ActorRef::ask), which waits for a `T`.
///
/// Pass it to [`ActorContext::reply`](super::ActorContext::reply), in the same handler or in a later
/// one. While a caller waits, its cluster actor is neither passivated for being idle nor rebalanced.
///
/// If no reply can follow, the caller immediately gets [`Failed`](crate::cluster::RemoteError::Failed)
/// with one of these causes:
///
/// | event | [`ReceiverError`](crate::cluster::ReceiverError) |
/// |---|---|
/// | The instance stops or moves. Its `stop` hook can still reply. | `Stopped` |
/// | The actor fails. | `Exited` |
/// | The handler of its message drops this value. | `Ignored` |
/// | It is dropped later, as it also is by a kill or by a panic in a later handler. | `NoReply` |
///
/// Keep it in a field with `#[serde(skip)]`: one that is stored with a state has no caller when it is
/// loaded.
///
/// Local actors on one node can pass it to each other, as long as the first instance runs. If it is passed
/// from or to a cluster actor, or to another node, the call fails. To delegate such a request, ask the
/// other actor in a child process, and send the result back as a message.
#[must_use = "dropping it fails the call"]
pub struct ReplyTo<T>(Arc<Call>, PhantomData<fn(T)>);

impl<T> ReplyTo<T> {
    pub(super) fn new() -> (Self, Asked) {
        let call = Arc::<Call>::default();
        (Self(call.clone(), PhantomData), Asked(call))
    }

    /// Returns `false` once the caller has stopped waiting, for example at its timeout. Use it to
    /// remove such callers from a list.
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        self.0.is_awaited()
    }
}

impl<T> Drop for ReplyTo<T> {
    fn drop(&mut self) {
        self.0.is_dropped.store(true, Ordering::Release);
    }
}

impl<T> fmt::Debug for ReplyTo<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReplyTo").finish_non_exhaustive()
    }
}

thread_local! {
    /// The call of the last `ReplyTo` that was deserialized, for the rest of its envelope.
    static RECEIVED: Cell<Weak<Call>> = const { Cell::new(Weak::new()) };
}

impl<T: Serialize + DeserializeOwned + Send + 'static> Serialize for ReplyTo<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.codec.get_or_init(Codec::of::<T>);
        // This succeeds outside a call too, so that a waiting caller never prevents a checkpoint.
        remote_reply::count();
        [(); 0].serialize(serializer)
    }
}

impl<'de, T: Serialize + DeserializeOwned + Send + 'static> Deserialize<'de> for ReplyTo<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <[(); 0]>::deserialize(deserializer)?;
        let reply = remote_reply::open(|response: AnyResponse, format| {
            wire::encode_typed_reply(&response.map(downcast::<T>), format)
        });
        let call = Arc::new(Call {
            reply: Mutex::new(reply),
            codec: Codec::of::<T>().into(),
            ..Call::default()
        });
        RECEIVED.set(Arc::downgrade(&call));
        Ok(Self(call, PhantomData))
    }
}

/// The library's handle to the call of a [`ReplyTo`]. It is encoded as nothing, after the message.
#[derive(Clone)]
pub(super) struct Asked(Arc<Call>);

impl Asked {
    pub(super) fn connect(&self, reply: Reply<AnyResponse>) {
        *self.0.reply.lock() = Some(reply);
    }

    pub(super) fn is_awaited(&self) -> bool {
        self.0.is_awaited()
    }

    pub(super) fn set_owner(&self, instance: ProcessId) {
        self.0.owner.get_or_init(|| instance);
    }

    pub(super) fn is_ignored(&self) -> bool {
        self.0.is_dropped.load(Ordering::Acquire) && !self.0.has_value.load(Ordering::Relaxed)
    }

    pub(super) fn fail(&self, cause: NoResult) {
        self.0.respond(Err(cause));
    }

    /// Decodes the response of another node.
    pub(super) fn decode(
        &self,
        reply: &Payload,
        format: Format,
    ) -> Result<AnyResponse, DecodeError> {
        let codec = self.0.codec.get().ok_or_else(|| Label::from(MISSING))?;
        (codec.decode)(reply, format)
    }
}

const MISSING: &str = "the message of an `ask` must contain its `ReplyTo`";

impl Serialize for Asked {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_unit()
    }
}

impl<'de> Deserialize<'de> for Asked {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <()>::deserialize(deserializer)?;
        let call = RECEIVED.take().upgrade();
        call.map(Self).ok_or_else(|| D::Error::custom(MISSING))
    }
}

/// The typed replies of a handler that has succeeded.
#[derive(Default)]
pub(super) struct Ready(Vec<(Arc<Call>, AnyValue)>);

impl Ready {
    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Sends the replies, or else the failure.
    pub(super) fn send(self, failure: Option<&NoResult>) {
        for (call, value) in self.0 {
            call.respond(failure.cloned().map_or(Ok(value), Err));
        }
    }
}

/// The typed replies that an instance owes.
#[derive(Default)]
pub(super) struct Replies {
    /// The replies that wait for the end of the current handler or hook, and for its checkpoint.
    ready: Vec<(Arc<Call>, AnyValue)>,
    deferred: Vec<Weak<Call>>,
}

impl Replies {
    /// `by` is the replying instance, if it is a cluster actor.
    pub(super) fn push<T: Send + 'static>(
        &mut self,
        by: Option<ProcessId>,
        to: ReplyTo<T>,
        value: T,
    ) {
        let call = to.0.clone();
        call.has_value.store(true, Ordering::Relaxed);
        drop(to);
        if call.owner.get().copied() == by {
            self.ready.push((call, Box::new(value)));
        } else {
            call.respond(Err(NoResult::Forwarded));
        }
    }

    /// Checks and describes the ready replies for the simulator.
    pub(super) fn inspect(
        &self,
        runtime: &AnyRuntime,
        actor: &'static str,
        encoding: Encoding,
    ) -> Vec<Step> {
        let steps = self.ready.iter().filter_map(|(call, value)| {
            Some((call.codec.get()?.inspect)(value, runtime, actor, encoding))
        });
        steps.collect()
    }

    pub(super) fn take_ready(&mut self) -> Ready {
        Ready(std::mem::take(&mut self.ready))
    }

    pub(super) fn send_ready(&mut self) {
        for (call, value) in self.ready.drain(..) {
            call.respond(Ok(value));
        }
    }

    /// Remembers a call whose handler has returned without a reply.
    pub(super) fn defer(&mut self, asked: &Asked) {
        // This bounds the list by a multiple of the waiting callers, in constant amortized time.
        if self.deferred.len() == self.deferred.capacity() {
            self.deferred.retain(is_awaited);
            self.deferred.reserve(self.deferred.len());
        }
        self.deferred.push(Arc::downgrade(&asked.0));
    }

    pub(super) fn has_waiting_caller(&self) -> bool {
        // A reply that waits in the gate leaves before the instance exits.
        let mut calls = self.deferred.iter().filter_map(Weak::upgrade);
        calls.any(|call| call.is_awaited() && !call.has_value.load(Ordering::Relaxed))
    }

    /// Fails all calls, because the instance is about to exit.
    pub(super) fn fail(&mut self, cause: &NoResult) {
        let ready = self.ready.drain(..).map(|(call, _)| call);
        for call in ready.chain(self.deferred.drain(..).filter_map(|call| call.upgrade())) {
            call.respond(Err(cause.clone()));
        }
    }
}

fn is_awaited(call: &Weak<Call>) -> bool {
    call.upgrade().is_some_and(|call| call.is_awaited())
}

/// A `ReplyTo` can outlive a killed instance, for example in a list that its instances share.
impl Drop for Replies {
    fn drop(&mut self) {
        for call in self.deferred.iter().filter_map(Weak::upgrade) {
            drop(call.take_reply());
        }
    }
}

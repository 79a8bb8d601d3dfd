//! The contents of an actor's mailbox.

use std::any::type_name;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize};

use super::definition::{Actor, ClusterActor};
use super::reply::{AnyResponse, Asked, NoResult};
use crate::cluster::{Caller, Encoding, Message, remote_reply, wire};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Loss, Node, ProcessId, Reply, Unhandled};
use crate::runtime::audit::Concern;

/// The contents of an actor's mailbox.
// Sent between nodes: the order and the names of the variants are part of the protocol.
#[derive(Serialize, Deserialize)]
#[serde(bound = "A: ClusterActor")]
pub(super) enum Envelope<A: Actor> {
    Call(
        A::Message,
        #[serde(deserialize_with = "checked_reply::<Envelope<A>, _, _>")] Reply<Response<A>>,
        Caller,
    ),
    Send(A::Message),
    Stop,
    /// A call whose message contains a [`ReplyTo`](super::ReplyTo).
    Ask(A::Message, Asked, Caller),
}

impl<A: Actor> Envelope<A> {
    pub(super) fn ask(
        message: A::Message,
        asked: Asked,
        reply: Reply<AnyResponse>,
        caller: Caller,
    ) -> Self {
        asked.connect(reply);
        Self::Ask(message, asked, caller)
    }

    pub(super) const fn caller(&self) -> Option<&Caller> {
        match self {
            Self::Call(.., caller) | Self::Ask(.., caller) => Some(caller),
            Self::Send(_) | Self::Stop => None,
        }
    }

    /// Returns `true` if dropping it is a loss, because no caller would receive an error.
    pub(super) const fn must_be_kept(&self) -> bool {
        matches!(self, Self::Send(_))
    }

    /// Drops the message, and fails it if it is a call.
    pub(super) fn fail(self, cause: NoResult) {
        match self {
            Self::Call(_, reply, _) => reply.answer(Err(cause)),
            Self::Ask(_, asked, _) => asked.fail(cause),
            Self::Send(_) | Self::Stop => {}
        }
    }
}

impl<A: ClusterActor> Message for Envelope<A> {
    const NAME: &'static str = A::NAME;
    const VERSION: u32 = A::VERSION;
    const ENCODING: Encoding = A::ENCODING;

    fn __type_name() -> &'static str {
        type_name::<A::Message>()
    }
}

/// Decodes the reply channel of a call. Unlike that of other messages, its type can be decoded, so
/// each reply can be checked before it is sent.
pub(super) fn checked_reply<'de, M, T, D>(input: D) -> Result<Reply<T>, D::Error>
where
    M: Message,
    T: Serialize + DeserializeOwned + Send + 'static,
    D: Deserializer<'de>,
{
    remote_reply::receive(input, wire::encode_reply::<M, T>)
}

pub(super) type Response<A> = Result<<A as Actor>::Reply, NoResult>;

/// Fails the calls among messages that will never be handled, and reports the others together with
/// `more`. Returns their number.
pub(super) fn reject<A: Actor>(
    node: Option<&Node>,
    actor: impl FnOnce() -> Label,
    instance: Option<ProcessId>,
    envelopes: impl Iterator<Item = Envelope<A>>,
    more: usize,
) -> usize {
    let mut count = more;
    for envelope in envelopes {
        count += usize::from(envelope.must_be_kept());
        envelope.fail(NoResult::Unhandled);
    }
    if let Some(node) = node
        && count > 0
    {
        let actor = actor();
        let concern = instance.map_or_else(|| Concern::Unstarted(actor.clone()), Concern::Process);
        node.lose(concern.clone(), Loss::messages(count));
        node.failure(Unhandled::Actor(actor, count))
            .about([concern])
            .report(Severity::Warning);
    }
    count
}

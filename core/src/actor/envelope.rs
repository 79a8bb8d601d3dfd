//! The contents of an actor's mailbox.

use std::any::type_name;

use serde::{Deserialize, Deserializer, Serialize};

use super::definition::{Actor, ClusterActor};
use crate::cluster::{Caller, Encoding, Message, remote_reply, wire};
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{ExitReason, Loss, Node, ProcessId, Reply};
use crate::runtime::audit::Concern;

/// The contents of an actor's mailbox.
// Sent between nodes: the order and the names of the variants are part of the protocol.
#[derive(Serialize, Deserialize)]
#[serde(bound = "A: ClusterActor")]
pub(super) enum Envelope<A: Actor> {
    Call(
        A::Message,
        #[serde(deserialize_with = "reply::<A, _>")] Reply<Response<A>>,
        Caller,
    ),
    Send(A::Message),
    Stop,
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
fn reply<'de, A: ClusterActor, D: Deserializer<'de>>(
    input: D,
) -> Result<Reply<Response<A>>, D::Error> {
    remote_reply::receive(input, wire::encode_reply::<Envelope<A>, _>)
}

pub(super) type Response<A> = Result<<A as Actor>::Reply, NoResult>;

/// The reason why a call that a mailbox has accepted has no reply.
// Sent between nodes: the order and the names of the variants are part of the protocol.
#[derive(Serialize, Deserialize)]
pub(super) enum NoResult {
    /// The actor failed while it handled the call.
    Failed(Box<ExitReason>),
    /// The actor exited before it reached the call.
    Unhandled,
    /// The reply would have been late. Only a caller that has sent its deadline gets this.
    Overloaded,
}

#[derive(Debug, thiserror::Error)]
#[error("the actor {0} exited without handling {1} messages that it had accepted")]
struct Unhandled(Label, usize);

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
        match envelope {
            Envelope::Call(_, reply, _) => reply.answer(Err(NoResult::Unhandled)),
            Envelope::Send(_) => count += 1,
            Envelope::Stop => {}
        }
    }
    if let Some(node) = node
        && count > 0
    {
        let actor = actor();
        let concern = instance.map_or_else(|| Concern::Unstarted(actor.clone()), Concern::Process);
        node.lose(concern.clone(), Loss::messages(count));
        node.failure(Unhandled(actor, count))
            .about([concern])
            .report(Severity::Warning);
    }
    count
}

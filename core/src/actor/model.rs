//! A cluster actor as the sequential model of a simulated test.

use std::pin::pin;
use std::task::{self, Poll, Waker};

use super::context::{ActorContext, Identity, Resumed, Save};
use super::definition::ClusterActor;
use super::format;
use super::reply::{ReplyTo, downcast};
use super::request::dispatch;
use crate::label::Label;
use crate::process::Reply;
use crate::store::Revision;
use crate::types::FencingToken;

/// Decodes a state that [`replay`] has returned.
pub fn replayed<A: ClusterActor>(state: &[u8]) -> Option<A> {
    format::decode(state).ok().map(|(actor, _)| actor)
}

/// Runs a handler outside any process, as the sequential model of a simulated test. Takes and
/// returns an encoded state, which is `None` for a new actor. Returns `None` if the handler fails.
///
/// # Panics
///
/// Panics if the handler waits or uses its process.
pub fn replay<A: ClusterActor>(
    key: Label,
    state: Option<&[u8]>,
    message: A::Message,
) -> Option<(Option<Vec<u8>>, A::Reply)> {
    let mut actor = state.map_or_else(|| Some(A::default()), replayed)?;
    let identity = Identity {
        key,
        token: FencingToken(Revision::NONE),
        resumed: Resumed::New,
        storage: None,
    };
    let mut context = ActorContext::new(None, Some(identity));
    let mut task = task::Context::from_waker(Waker::noop());
    let polled = pin!(dispatch(&mut actor, message, &mut context, &mut false)).poll(&mut task);
    let Poll::Ready(reply) = polled else {
        panic!("an actor that waits cannot be its own model: use `Clients` instead");
    };
    context.send_replies();
    let state = format::encode(&actor).ok()?.to_vec();
    Some(((context.save != Save::Delete).then_some(state), reply.ok()?))
}

/// Runs `ask` with a `ReplyTo`, and returns its output and the reply that it has sent.
pub fn with_reply<T: 'static, R>(ask: impl FnOnce(ReplyTo<T>) -> R) -> (R, Option<T>) {
    let (to, asked) = ReplyTo::new();
    let (reply, mut response) = Reply::channel();
    asked.connect(reply);
    let output = ask(to);
    (output, response.close().and_then(Result::ok).map(downcast))
}

//! The requests that clients send to an actor, and that its model handles again.

use std::fmt;
use std::sync::Arc;

use steadfast::__private::{replay, with_reply};
use steadfast::Label;
use steadfast::actor::{ActorError, ActorRef, ClusterActor, ReplyTo};
use steadfast::cluster::ReceiverError;

use crate::run::BoxFuture;

/// The name of a request in the history.
pub(super) const OPERATION: &str = "call";

/// An encoded state, and the `Debug` text of a reply.
pub(super) type Replayed = (Option<Vec<u8>>, String);

/// The requests of a test, each of which is built from a number.
pub(in crate::testing) trait Requests<A: ClusterActor>: Send + Sync {
    fn message(&self, number: u64) -> A::Message;

    /// Returns the `Debug` text of the reply.
    fn send(
        self: Arc<Self>,
        to: ActorRef<A>,
        number: u64,
    ) -> BoxFuture<'static, Result<String, ActorError>>;

    /// Runs the handler as a model.
    fn replay(&self, key: Label, state: Option<&[u8]>, number: u64) -> Option<Replayed>;
}

pub(in crate::testing) struct Calls<M>(pub(in crate::testing) Box<dyn Fn(u64) -> M + Send + Sync>);

impl<A: ClusterActor<Reply: fmt::Debug>> Requests<A> for Calls<A::Message> {
    fn message(&self, number: u64) -> A::Message {
        self.0(number)
    }

    fn send(
        self: Arc<Self>,
        to: ActorRef<A>,
        number: u64,
    ) -> BoxFuture<'static, Result<String, ActorError>> {
        Box::pin(async move {
            to.call(self.0(number))
                .await
                .map(|reply| format!("{reply:?}"))
        })
    }

    fn replay(&self, key: Label, state: Option<&[u8]>, number: u64) -> Option<Replayed> {
        let (next, reply) = replay::<A>(key, state, self.0(number))?;
        Some((next, format!("{reply:?}")))
    }
}

pub(in crate::testing) struct Asks<M, T>(
    pub(in crate::testing) Box<dyn Fn(u64, ReplyTo<T>) -> M + Send + Sync>,
);

impl<A: ClusterActor, T: fmt::Debug + Send + 'static> Requests<A> for Asks<A::Message, T> {
    fn message(&self, number: u64) -> A::Message {
        with_reply(|reply| self.0(number, reply)).0
    }

    fn send(
        self: Arc<Self>,
        to: ActorRef<A>,
        number: u64,
    ) -> BoxFuture<'static, Result<String, ActorError>> {
        Box::pin(async move {
            match to.ask(|reply| self.0(number, reply)).await {
                // The checker could omit such a call as indeterminate.
                Err(error @ ActorError::Failed(ReceiverError::Ignored)) => panic!("{error}"),
                reply => Ok(format!("{:?}", reply?)),
            }
        })
    }

    fn replay(&self, key: Label, state: Option<&[u8]>, number: u64) -> Option<Replayed> {
        let (handled, reply) = with_reply(|reply| replay::<A>(key, state, self.0(number, reply)));
        let (next, _) = handled?;
        let Some(reply) = reply else {
            panic!("an actor that defers or drops a reply cannot be its own model: use `Clients`");
        };
        Some((next, format!("{reply:?}")))
    }
}

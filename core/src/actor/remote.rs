//! The addresses of actors that may run on another node: cluster actors, and published ones.

use std::any::type_name;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::address::{ActorRef, Remote, Route, Sending, Target, short_name};
use super::context::ActorContext;
use super::definition::{Actor, ClusterActor};
use super::envelope::{Envelope, Response, checked_reply};
use super::error::ActorError;
use super::evidence::check_encoding;
use super::reply::{AnyResponse, Asked};
use crate::cluster::{Caller, Cluster, ClusterAddress, Encoding, Message, wire};
use crate::label::Label;
use crate::process::{ProcessId, Reply};
use crate::runtime::{Clock as _, Timestamp};
use crate::types::Key;

/// An actor whose messages and replies can be sent to other nodes.
trait Reachable:
    Actor<Message: Serialize + DeserializeOwned, Reply: Serialize + DeserializeOwned>
{
}

impl<A> Reachable for A where
    A: Actor<Message: Serialize + DeserializeOwned, Reply: Serialize + DeserializeOwned>
{
}

/// An [`Envelope`] for a published actor. Its type has the name, version and encoding of the messages,
/// because the actor need not be a [`ClusterActor`].
// Sent between nodes: the order and the names of the variants are part of the protocol.
#[derive(Serialize, Deserialize)]
#[serde(bound = "A: Reachable<Message: Message>")]
enum Published<A: Actor> {
    Call(
        A::Message,
        #[serde(deserialize_with = "checked_reply::<A::Message, _, _>")] Reply<Response<A>>,
        Caller,
    ),
    Send(A::Message),
    Stop,
    Ask(A::Message, Asked, Caller),
}

/// Precedes the name of the type, so that a node cannot mistake a plain message for an envelope.
const PREFIX: &str = "actor:";

impl<A: Actor<Message: Message>> Published<A> {
    const PADDED_NAME: &[u8; 256] = &{
        let name = A::Message::NAME.as_bytes();
        let mut padded = [0; 256];
        let (prefix, rest) = padded.split_at_mut(PREFIX.len());
        assert!(
            name.len() <= rest.len(),
            "`Message::NAME` exceeds 250 bytes"
        );
        prefix.copy_from_slice(PREFIX.as_bytes());
        rest.split_at_mut(name.len()).0.copy_from_slice(name);
        padded
    };
}

impl<A: Reachable<Message: Message>> Message for Published<A> {
    const NAME: &'static str = {
        let (name, _) = Self::PADDED_NAME.split_at(PREFIX.len() + A::Message::NAME.len());
        match str::from_utf8(name) {
            Ok(name) => name,
            Err(_) => unreachable!(),
        }
    };
    const VERSION: u32 = A::Message::VERSION;
    const ENCODING: Encoding = A::Message::ENCODING;

    fn __type_name() -> &'static str {
        type_name::<A::Message>()
    }
}

impl<A: Actor> From<Envelope<A>> for Published<A> {
    fn from(envelope: Envelope<A>) -> Self {
        match envelope {
            Envelope::Call(message, reply, caller) => Self::Call(message, reply, caller),
            Envelope::Send(message) => Self::Send(message),
            Envelope::Stop => Self::Stop,
            Envelope::Ask(message, asked, caller) => Self::Ask(message, asked, caller),
        }
    }
}

impl<A: Actor> From<Published<A>> for Envelope<A> {
    fn from(envelope: Published<A>) -> Self {
        match envelope {
            Published::Call(message, reply, caller) => Self::Call(message, reply, caller),
            Published::Send(message) => Self::Send(message),
            Published::Stop => Self::Stop,
            Published::Ask(message, asked, caller) => Self::Ask(message, asked, caller),
        }
    }
}

/// The address of an actor whose envelopes are sent as `M`.
struct Link<M> {
    address: ClusterAddress<M>,
    /// The only process that may receive the messages.
    process: Option<ProcessId>,
    actor_type: &'static str,
}

impl<A: Reachable, M: Message + From<Envelope<A>> + Into<Envelope<A>>> Remote<A> for Link<M> {
    fn call(
        &self,
        limit: Duration,
        message: A::Message,
        caller: Caller,
    ) -> Sending<'_, Response<A>> {
        check_encoding::<A, M, _>(self.address.runtime(), &message, 0);
        let sent = Some(caller.clone());
        let envelope = |reply| Envelope::<A>::Call(message, reply, caller);
        Box::pin(
            self.address
                .call_as(self.process, sent, limit, envelope, wire::decode_reply),
        )
    }

    fn ask(
        &self,
        limit: Duration,
        message: A::Message,
        asked: Asked,
        caller: Caller,
    ) -> Sending<'_, AnyResponse> {
        check_encoding::<A, M, _>(self.address.runtime(), &message, 1);
        let (sent, decoder) = (Some(caller.clone()), asked.clone());
        let envelope = |reply| Envelope::<A>::ask(message, asked, reply, caller);
        let decode = move |reply: &_, encoding| decoder.decode(reply, encoding);
        Box::pin(
            self.address
                .call_as(self.process, sent, limit, envelope, decode),
        )
    }

    fn send(&self, limit: Duration, envelope: Envelope<A>) -> Sending<'_, ()> {
        if let Envelope::Send(message) = &envelope {
            check_encoding::<A, M, _>(self.address.runtime(), message, 0);
        }
        Box::pin(self.address.send_to(self.process, limit, envelope))
    }

    fn name(&self) -> &Key {
        self.address.key()
    }

    fn now(&self) -> Timestamp {
        self.address.runtime().now()
    }

    fn explain(&self, error: ActorError) -> ActorError {
        self.address.explain(error)
    }

    fn target(&self) -> Target<'_> {
        Target {
            node: Some(self.address.node()),
            actor_type: self.actor_type,
            key: &self.address.key().name,
            is_cluster_actor: self.address.is_on_demand(),
        }
    }
}

impl<A: ClusterActor> ActorRef<A> {
    pub(crate) fn in_cluster(cluster: &Cluster, key: Label) -> Self {
        Self::new(Route::Remote(Arc::new(Link {
            address: cluster.on_demand::<Envelope<A>>(Key::new(A::NAME, key)),
            process: None,
            actor_type: A::NAME,
        })))
    }
}

impl<A: Actor<Message: Message, Reply: Serialize + DeserializeOwned>> ActorRef<A> {
    /// Returns the address of `process`, or else of whichever actor has published the name.
    pub(crate) fn published(cluster: &Cluster, name: Key, process: Option<ProcessId>) -> Self {
        Self::new(Route::Remote(Arc::new(Link {
            address: cluster.address::<Published<A>>(name.scope, name.name),
            process,
            actor_type: short_name::<A>(),
        })))
    }
}

impl<A: Actor<Message: Message, Reply: Serialize + DeserializeOwned>> ActorContext<A> {
    /// Makes this instance accept the messages for a name, which it has yet to register.
    pub(crate) fn accept_as(&self, cluster: &Cluster, name: Key) {
        cluster.open_endpoint::<Published<A>, _>(name, self.id(), self.own_mailbox());
        // Its callers need no address.
        if let Some(tether) = self.address().tether() {
            tether.detach();
        }
    }
}

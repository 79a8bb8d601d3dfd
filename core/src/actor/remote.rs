//! The addresses of actors that may run on another node.

use std::sync::Arc;
use std::time::Duration;

use super::address::{ActorRef, Remote, Route, Sending, Target};
use super::definition::ClusterActor;
use super::envelope::{Envelope, Response};
use super::error::ActorError;
use super::evidence::check_encoding;
use crate::cluster::{Caller, Cluster, ClusterAddress, wire};
use crate::label::Label;
use crate::runtime::{Clock as _, Timestamp};
use crate::types::Key;

impl<A: ClusterActor> Remote<A> for ClusterAddress<Envelope<A>> {
    fn call(
        &self,
        limit: Duration,
        message: A::Message,
        caller: Caller,
    ) -> Sending<'_, Response<A>> {
        check_encoding::<A, Envelope<A>, _>(self.runtime(), &message);
        let sent = Some(caller.clone());
        let envelope = |reply| Envelope::Call(message, reply, caller);
        Box::pin(self.call_as(sent, limit, envelope, wire::decode_reply))
    }

    fn send(&self, limit: Duration, envelope: Envelope<A>) -> Sending<'_, ()> {
        if let Envelope::Send(message) = &envelope {
            check_encoding::<A, Envelope<A>, _>(self.runtime(), message);
        }
        Box::pin(self.send(limit, envelope))
    }

    fn now(&self) -> Timestamp {
        self.runtime().now()
    }

    fn explain(&self, error: ActorError) -> ActorError {
        self.explain(error)
    }

    fn target(&self) -> Target<'_> {
        Target {
            node: Some(self.node()),
            actor_type: A::NAME,
            key: &self.key().name,
        }
    }
}

impl<A: ClusterActor> ActorRef<A> {
    pub(crate) fn in_cluster(cluster: &Cluster, key: Label) -> Self {
        let address = cluster.on_demand::<Envelope<A>>(Key::new(A::NAME, key));
        Self::new(Route::Cluster(Arc::new(address)))
    }
}

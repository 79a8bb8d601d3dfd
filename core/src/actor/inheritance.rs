//! The messages that an instance of a cluster actor leaves to the next one.

use std::any::Any;

use super::definition::Actor;
use super::envelope::{Envelope, reject};
use crate::cluster::Activity;
use crate::label::Label;
use crate::process::{Address, DeliveryError, Node, ProcessId};

pub(super) struct Inheritance<A: Actor> {
    pub(super) node: Node,
    pub(super) path: Label,
    pub(super) instance: ProcessId,
    pub(super) envelopes: Vec<Envelope<A>>,
    /// The number of them that were already queued at the last failure that counted.
    pub(super) repeats: usize,
}

/// Puts the messages that a failed instance has left into a new mailbox, and returns
/// [`Inheritance::repeats`].
pub(super) fn inherit<A: Actor>(activity: &Activity, mailbox: &Address<Envelope<A>>) -> usize {
    let messages = activity.take_messages();
    let Some(Ok(mut inheritance)) = messages.map(Box::<dyn Any + Send>::downcast::<Inheritance<A>>)
    else {
        return 0;
    };
    let envelopes = std::mem::take(&mut inheritance.envelopes).into_iter();
    let rejected = envelopes.filter_map(|envelope| mailbox.try_send(envelope).err());
    inheritance.envelopes = rejected.map(DeliveryError::into_message).collect();
    inheritance.repeats
}

/// The host decides when they are dropped. Reporting them here covers a host that is killed too.
impl<A: Actor> Drop for Inheritance<A> {
    fn drop(&mut self) {
        let envelopes = self.envelopes.drain(..);
        reject(
            Some(&self.node),
            || self.path.clone(),
            Some(self.instance),
            envelopes,
            0,
        );
    }
}

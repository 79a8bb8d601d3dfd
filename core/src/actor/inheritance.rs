//! The messages that an instance of a cluster actor leaves to the next one.

use super::definition::{Actor, ClusterActor};
use super::envelope::{Envelope, reject};
use crate::cluster::{Mail, Messages, Packer, StartArgs};
use crate::label::Label;
use crate::process::{Address, Context, DeliveryError, Node, ProcessId};

pub(super) struct Inheritance<A: Actor> {
    pub(super) node: Node,
    pub(super) path: Label,
    pub(super) instance: ProcessId,
    pub(super) envelopes: Vec<Envelope<A>>,
    /// The number of them that were already queued at the last failure that counted.
    pub(super) repeats: usize,
}

pub(super) fn packer<A: ClusterActor>() -> Packer {
    Packer {
        pack: |messages, len_max| {
            let envelopes = &messages.downcast_ref::<Inheritance<A>>()?.envelopes;
            let sends = envelopes.iter().filter(|envelope| envelope.must_be_kept());
            Mail::pack(sends, len_max)
        },
        forget: |mut messages, stored| {
            if let Some(inheritance) = messages.downcast_mut::<Inheritance<A>>() {
                // The report has only a number, so it does not matter which ones remain.
                let sends = inheritance
                    .envelopes
                    .extract_if(.., |envelope| envelope.must_be_kept());
                sends.take(stored).for_each(drop);
            }
        },
    }
}

/// Puts the messages that a failed instance has left into a new mailbox, and returns
/// [`Inheritance::repeats`].
pub(super) fn inherit<A: ClusterActor>(
    context: &Context,
    args: &StartArgs,
    mailbox: &Address<Envelope<A>>,
) -> usize {
    if let Some(mail) = &args.mail {
        let sends = mail.unpack().into_iter();
        let queued = sends.filter_map(|send| mailbox.try_send(send).ok()).count();
        let (node, path) = (context.node(), || context.path().clone());
        let lost = mail.count() - queued;
        reject::<A>(
            Some(node),
            path,
            Some(context.id()),
            std::iter::empty(),
            lost,
        );
    }
    let messages = args.activity.take_messages();
    let Some(Ok(mut inheritance)) = messages.map(Messages::downcast::<Inheritance<A>>) else {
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

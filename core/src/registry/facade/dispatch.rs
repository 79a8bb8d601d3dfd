//! Sending to all members of a group.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::shared::Shared;
use crate::label::Label;
use crate::process::{Address, DeliveryError, ProcessId};
use crate::registry::data::RegistryEntry;
use crate::runtime::panic_text;

/// The outcome of sending a message to one group member.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// The member's mailbox accepted the message.
    Delivered,
    /// The member's mailbox is full.
    Full,
    /// The member's mailbox is closed, or the member has exited.
    Closed,
    /// The member registered no mailbox for this message type.
    NoHandle,
    /// The member is on another node. No message was sent.
    Elsewhere,
    /// Cloning the message panicked. Contains the panic message.
    Panicked(Label),
}

/// A group member and the outcome of sending to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dispatched {
    /// The member. It appears once per join.
    pub process: ProcessId,
    /// The delivery outcome.
    pub outcome: Outcome,
}

/// A group member and the result of the call for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CallResult<T> {
    /// The member.
    pub entry: RegistryEntry,
    /// The return value of the call, or its panic message.
    pub done: Result<T, Label>,
}

/// Sends a clone of the message to each local member.
pub(super) fn send<M: Clone + Send + 'static>(
    shared: &Shared,
    members: Vec<RegistryEntry>,
    message: &M,
) -> Vec<Dispatched> {
    let sent = members.into_iter().map(|entry| Dispatched {
        process: entry.process,
        outcome: if shared.host.is_local(entry.process) {
            send_one(&entry, message)
        } else {
            Outcome::Elsewhere
        },
    });
    sent.collect()
}

/// Calls `f` with each local member.
pub(super) fn call<T>(
    shared: &Shared,
    members: Vec<RegistryEntry>,
    mut f: impl FnMut(&RegistryEntry) -> T,
) -> Vec<CallResult<T>> {
    let members = members.into_iter();
    let local = members.filter(|entry| shared.host.is_local(entry.process));
    let called = local.map(|entry| {
        // A panic can only corrupt the state of `f`, and is reported to the caller.
        let done = catch_unwind(AssertUnwindSafe(|| f(&entry)));
        let done = done.map_err(|panic| panic_text(&*panic).into());
        CallResult { entry, done }
    });
    called.collect()
}

fn send_one<M: Clone + Send + 'static>(entry: &RegistryEntry, message: &M) -> Outcome {
    let handle = entry.handle.as_ref();
    let Some(address) = handle.and_then(|handle| handle.get::<Address<M>>()) else {
        return Outcome::NoHandle;
    };
    let copy = match catch_unwind(AssertUnwindSafe(|| message.clone())) {
        Ok(copy) => copy,
        Err(panic) => return Outcome::Panicked(panic_text(&*panic).into()),
    };
    match address.try_send(copy) {
        Ok(()) => Outcome::Delivered,
        Err(DeliveryError::Full(_)) => Outcome::Full,
        Err(DeliveryError::Closed(_)) => Outcome::Closed,
    }
}

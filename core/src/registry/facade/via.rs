//! Sending to the holder of a name.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use super::shared::Shared;
use crate::process::{Address, CallError, DeliveryError, ExitReason, Reply};
use crate::registry::data::{Key, RegistryError};

/// An address that resolves a name on each use, like `{via, Module, Name}` in Erlang. Cheap
/// to clone. Using it fails if the name is unregistered or is a group.
///
/// To call an actor, use its `ActorRef` instead. For an example of this type, see
/// the [module](crate::registry).
pub struct Via<M> {
    shared: Arc<Shared>,
    key: Key,
    types: PhantomData<fn(M)>,
}

impl<M: Send + 'static> Via<M> {
    pub(super) const fn new(shared: Arc<Shared>, key: Key) -> Self {
        Self {
            shared,
            key,
            types: PhantomData,
        }
    }

    /// Returns the key that this address resolves.
    #[must_use]
    pub const fn key(&self) -> &Key {
        &self.key
    }

    /// Returns the mailbox address of the name's current holder.
    ///
    /// # Errors
    ///
    /// Returns the errors of [`Registry::address`](super::Registry::address).
    pub fn resolve(&self) -> Result<Address<M>, RegistryError> {
        self.shared.address(&self.key.scope, &self.key.name)
    }

    /// Sends a message without waiting.
    ///
    /// # Errors
    ///
    /// Returns [`ViaError`] if the name cannot be resolved or the mailbox rejects the
    /// message.
    pub fn try_send(&self, message: M) -> Result<(), ViaError<M>> {
        match self.resolve() {
            Ok(address) => Ok(address.try_send(message)?),
            Err(error) => Err(ViaError::Registry { error, message }),
        }
    }

    /// Sends a message, waiting up to `limit` for capacity if the mailbox is full and its
    /// policy is to wait.
    ///
    /// # Errors
    ///
    /// Returns [`ViaError`] if the name cannot be resolved or the mailbox does not accept
    /// the message in time.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels a send that is still waiting.
    pub async fn send_within(&self, limit: Duration, message: M) -> Result<(), ViaError<M>> {
        let clock = self.shared.clock();
        match self.resolve() {
            Ok(address) => Ok(address.send_within(clock, limit, message).await?),
            Err(error) => Err(ViaError::Registry { error, message }),
        }
    }

    /// Sends the request that `message` builds from a [`Reply`] and waits for the response,
    /// all within `limit`. `message` is not called if the name cannot be resolved.
    ///
    /// # Errors
    ///
    /// Returns [`ViaCallError`] if the name cannot be resolved or the call fails.
    ///
    /// # Cancel safety
    ///
    /// Same as [`Address::call`].
    pub async fn call<T>(
        &self,
        limit: Duration,
        message: impl FnOnce(Reply<T>) -> M,
    ) -> Result<T, ViaCallError<M>> {
        let address = self.resolve()?;
        let clock = self.shared.clock();
        Ok(address.call(clock, limit, message).await?)
    }
}

impl<M> Clone for Via<M> {
    fn clone(&self) -> Self {
        Self {
            shared: self.shared.clone(),
            key: self.key.clone(),
            types: PhantomData,
        }
    }
}

impl<M> fmt::Debug for Via<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Via").field(&self.key).finish()
    }
}

/// An error from sending by name. Contains the undelivered message.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ViaError<M> {
    /// The name could not be resolved. Whether a retry can succeed depends on the cause.
    #[error("{error}")]
    Registry {
        /// The cause.
        error: RegistryError,
        /// The message.
        message: M,
    },
    /// The holder's mailbox rejected the message. Retryable if the mailbox was full, or
    /// once the name has another holder.
    #[error(transparent)]
    Delivery(#[from] DeliveryError<M>),
}

impl<M> ViaError<M> {
    /// Returns the undelivered message.
    pub fn into_message(self) -> M {
        match self {
            Self::Registry { message, .. } => message,
            Self::Delivery(error) => error.into_message(),
        }
    }
}

// Implemented manually so that `M` need not be `Debug`.
impl<M> fmt::Debug for ViaError<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registry { error, .. } => f.debug_tuple("Registry").field(error).finish(),
            Self::Delivery(error) => f.debug_tuple("Delivery").field(error).finish(),
        }
    }
}

impl<M: 'static> From<ViaError<M>> for ExitReason {
    fn from(error: ViaError<M>) -> Self {
        Self::error(&error)
    }
}

/// An error from a call by name.
#[derive(Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ViaCallError<M> {
    /// The name could not be resolved, and no request was built. Whether a retry can
    /// succeed depends on the cause.
    #[error(transparent)]
    Registry(#[from] RegistryError),
    /// The holder did not respond. A retry may succeed depending on the cause, or once the
    /// name has another holder.
    #[error(transparent)]
    Call(#[from] CallError<M>),
}

// Implemented manually so that `M` need not be `Debug`.
impl<M> fmt::Debug for ViaCallError<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registry(error) => f.debug_tuple("Registry").field(error).finish(),
            Self::Call(error) => f.debug_tuple("Call").field(error).finish(),
        }
    }
}

impl<M: 'static> From<ViaCallError<M>> for ExitReason {
    fn from(error: ViaCallError<M>) -> Self {
        Self::error(&error)
    }
}

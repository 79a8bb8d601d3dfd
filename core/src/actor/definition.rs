//! The traits that an actor implements.

use std::error::Error;
use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::address::Envelope;
use super::context::ActorContext;
use super::format::StoredState;
use crate::cluster::Encoding;
use crate::process::Address;

/// The result of a handler, a hook or a worker. `?` accepts any error, including those of this
/// library, an [`ExitReason`](crate::process::ExitReason) and [`anyhow::Error`].
pub type ActorResult<T = ()> = Result<T, Box<dyn Error + Send + Sync>>;

/// A state that handles one message at a time.
///
/// If a method returns an error or panics, the actor *fails*: this is reported, and it restarts
/// with a backoff. To return an expected error to the caller instead, make [`Reply`](Self::Reply) a
/// `Result`.
///
/// # Examples
///
/// This actor refuses an order in its reply, and keeps running:
///
/// ```
/// use steadfast::System;
/// use steadfast::actor::{Actor, ActorContext, ActorResult};
///
/// struct Stock(u32);
///
/// impl Actor for Stock {
///     type Message = u32;
///     type Reply = Result<u32, &'static str>;
///
///     async fn handle(
///         &mut self,
///         ordered: u32,
///         _: &mut ActorContext<Self>,
///     ) -> ActorResult<Self::Reply> {
///         let Some(left) = self.0.checked_sub(ordered) else {
///             return Ok(Err("out of stock"));
///         };
///         self.0 = left;
///         Ok(Ok(left))
///     }
/// }
///
/// #[tokio::main]
/// async fn main() -> ActorResult {
///     let system = System::builder().start().await?;
///
///     let stock = system.spawn(|| Stock(5)).await?;
///     assert_eq!(stock.call(9).await?, Err("out of stock"));
///     assert_eq!(stock.call(2).await?, Ok(3));
///
///     system.stop().await;
///     Ok(())
/// }
/// ```
pub trait Actor: Sized + Send + 'static {
    /// The type of its messages, usually an enum.
    type Message: Send + 'static;
    /// The type of its replies.
    type Reply: Send + 'static;

    /// Handles a message. The reply is dropped unless the message is a call.
    fn handle(
        &mut self,
        message: Self::Message,
        context: &mut ActorContext<Self>,
    ) -> impl Future<Output = ActorResult<Self::Reply>> + Send;

    /// Runs before the first message of each instance. Messages wait for it.
    fn start(
        &mut self,
        _context: &mut ActorContext<Self>,
    ) -> impl Future<Output = ActorResult> + Send {
        async { Ok(()) }
    }

    /// Runs after the last message of an instance that stops, moves or is passivated. It does not
    /// run after a failure.
    fn stop(
        &mut self,
        _context: &mut ActorContext<Self>,
    ) -> impl Future<Output = ActorResult> + Send {
        async { Ok(()) }
    }

    /// Returns the size at which senders wait. Defaults to 1,024 messages.
    #[must_use]
    fn mailbox() -> MailboxLimit<Self::Message> {
        MailboxLimit::messages(1_024)
    }
}

/// An actor of which the cluster has one for each key.
///
/// Its first message activates it on some node, with its stored state or else the default one. It
/// is passivated when it is idle. The state is stored then, whenever the actor moves, and at each
/// [checkpoint](ActorContext::checkpoint).
///
/// Messages and replies are encoded like a [`Message`](crate::cluster::Message), by default by
/// position. A state has at most 128 KiB, and is stored with the names of its fields and variants,
/// so these can be reordered, and a field with a default can be added. A node refuses a state with
/// a field that it does not know.
///
/// # Examples
///
/// This standalone node has no data directory, so its states end with the program:
///
/// ```
/// use serde::{Deserialize, Serialize};
/// use steadfast::System;
/// use steadfast::actor::{Actor, ActorContext, ActorResult, ClusterActor};
///
/// #[derive(Default, Serialize, Deserialize)]
/// struct Account {
///     balance: u64,
/// }
///
/// impl Actor for Account {
///     type Message = u64;
///     type Reply = u64;
///
///     async fn handle(
///         &mut self,
///         amount: u64,
///         context: &mut ActorContext<Self>,
///     ) -> ActorResult<u64> {
///         self.balance += amount;
///         context.checkpoint();
///         Ok(self.balance)
///     }
/// }
///
/// impl ClusterActor for Account {
///     const NAME: &str = "account";
/// }
///
/// #[tokio::main]
/// async fn main() -> ActorResult {
///     let system = System::builder().actors::<Account>().start().await?;
///
///     assert_eq!(system.actor::<Account>("alice")?.call(100).await?, 100);
///     assert_eq!(system.actor::<Account>("bob")?.call(5).await?, 5);
///
///     system.stop().await;
///     Ok(())
/// }
/// ```
pub trait ClusterActor:
    Actor<Message: Serialize + DeserializeOwned, Reply: Serialize + DeserializeOwned>
    + Serialize
    + DeserializeOwned
    + Default
{
    /// The name that identifies the type between nodes and in the store. It must not contain `/`.
    const NAME: &'static str;

    /// The version of its messages and replies. Nodes reject any other.
    const VERSION: u32 = 1;

    /// The encoding of its messages and replies. [`Encoding::Named`] lets them gain fields.
    const ENCODING: Encoding = Encoding::Positional;

    /// The version of its state. Raise it to remove a field, or to change one's type or meaning.
    const STATE_VERSION: u32 = 1;

    /// Converts a state that was stored with another [`STATE_VERSION`](Self::STATE_VERSION), which
    /// after a rollback is a higher one. It may run several times for one state.
    ///
    /// # Errors
    ///
    /// After an error, this node leaves the state unchanged, and the actor to another node.
    fn migrate_state(_stored: StoredState<'_>) -> ActorResult<Self> {
        Err("the type does not implement `migrate_state`".into())
    }

    /// Returns whether a state may be stored although it would load as `decoded`, which serde shows
    /// to be different. Use it for a type that normalizes its values when it is deserialized, for
    /// example with `self == decoded`.
    fn is_equivalent(&self, _decoded: &Self) -> bool {
        false
    }
}

/// The size of an actor's mailbox.
pub struct MailboxLimit<M> {
    pub(super) messages: usize,
    bytes: Option<(usize, SizeOf<M>)>,
}

type SizeOf<M> = fn(&M) -> usize;

impl<M> MailboxLimit<M> {
    /// Limits the number of messages, to at least one.
    #[must_use]
    pub fn messages(max: usize) -> Self {
        Self {
            messages: max.max(1),
            bytes: None,
        }
    }

    /// Also limits the sum of `size_of` over the messages, as
    /// [`Mailbox::limit_bytes`](crate::process::Mailbox::limit_bytes) does.
    #[must_use]
    pub const fn bytes(mut self, max: usize, size_of: fn(&M) -> usize) -> Self {
        self.bytes = Some((max, size_of));
        self
    }

    pub(super) fn limit_bytes<A: Actor<Message = M>>(&self, mailbox: &Address<Envelope<A>>)
    where
        M: 'static,
    {
        if let Some((max, size_of)) = self.bytes {
            mailbox.limit_bytes(max, move |envelope| match envelope {
                Envelope::Call(message, ..) | Envelope::Send(message) => size_of(message),
                Envelope::Stop => 0,
            });
        }
    }
}

impl<M> fmt::Debug for MailboxLimit<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MailboxLimit")
            .field("messages", &self.messages)
            .field("bytes", &self.bytes.map(|(max, _)| max))
            .finish()
    }
}

//! The traits that an actor implements.

use std::fmt;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::context::ActorContext;
use super::envelope::Envelope;
use super::error::ActorResult;
use super::stored::StoredState;
use crate::cluster::Encoding;
use crate::process::Address;

/// A state that handles one message at a time.
///
/// If a method returns an error or panics, the actor *fails*: this is reported, and it restarts
/// with a backoff. To return an expected error to the caller instead, make [`Reply`](Self::Reply) a
/// `Result`.
///
/// # Failures
///
/// An actor also fails if a linked process or one of its child processes fails. It notices that
/// before its next message. Further failures, and those during its `stop` hook, are reported as
/// incidents.
///
/// One client's bad messages do not make a spawned or cluster actor unavailable to other clients:
///
/// - Handling a message from the mailbox resets the backoff and the restart count.
/// - If a message from the mailbox fails while a call is waiting, a spawned actor restarts after
///   the shortest delay of its backoff. A cluster actor restarts at once, and the failure does not
///   count towards its restart limit.
/// - Once a failure counts towards the limit, failures on messages that were queued by then do not
///   count.
/// - An actor that was given up has its whole restart limit again once it starts. If it has never
///   started, its next message triggers the next attempt.
///
/// A local actor that fails after a request to stop is restarted only if it has messages left. If
/// it cannot start, it drops and reports them after five attempts.
///
/// # While the node stops
///
/// The handler of a spawned or cluster actor must not await [`System::stop`](crate::System::stop),
/// which would wait for that handler.
///
/// Cluster actors hand over before the workers and local actors stop, and can still be called as
/// long as the store has a quorum. If no other node can run an actor, the stopping node starts it
/// again, and it hands over a second time. The workers have stopped by then, so its last handlers
/// and its second `stop` hook fail if they need one. Such an actor stores its state after each
/// message, which a plain cluster child does not.
///
/// A handler that fails loses nothing if the state was saved before it began. It then does not fail
/// a drain, but it makes a stop unclean, unless it is that of a reminder, which stays stored.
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
///     system.stop().await?;
///     Ok(())
/// }
/// ```
pub trait Actor: Sized + Send + 'static {
    /// The type of its messages, usually an enum.
    type Message: Send + 'static;
    /// The type of its replies to [`call`](super::ActorRef::call). Use `()` if each request has its own,
    /// in a [`ReplyTo`](super::ReplyTo).
    type Reply: Send + 'static;

    /// Handles a message. The reply is dropped unless the message is a call.
    fn handle(
        &mut self,
        message: Self::Message,
        context: &mut ActorContext<Self>,
    ) -> impl Future<Output = ActorResult<Self::Reply>> + Send;

    /// Handles a message that only reads the state, or passes it on to [`handle`](Self::handle).
    ///
    /// After `handle`, a cluster actor encodes its state to find out whether that has changed. After
    /// this method, it does not. A change through a `Mutex` or another shared reference is therefore
    /// stored only with a later one. The reply still waits for the changes of earlier messages.
    ///
    /// # Examples
    ///
    /// ```
    /// use steadfast::actor::{Actor, ActorContext, ActorResult, ReadOutcome};
    ///
    /// enum Request {
    ///     Deposit(u64),
    ///     Balance,
    /// }
    ///
    /// struct Account(u64);
    ///
    /// impl Actor for Account {
    ///     type Message = Request;
    ///     type Reply = u64;
    ///
    ///     fn handle_read(&self, request: Request, _: &mut ActorContext<Self>) -> ReadOutcome<Self> {
    ///         match request {
    ///             Request::Balance => ReadOutcome::Reply(self.0),
    ///             other => ReadOutcome::Pass(other),
    ///         }
    ///     }
    ///
    ///     async fn handle(&mut self, request: Request, _: &mut ActorContext<Self>) -> ActorResult<u64> {
    ///         if let Request::Deposit(amount) = request {
    ///             self.0 += amount;
    ///         }
    ///         Ok(self.0)
    ///     }
    /// }
    /// ```
    fn handle_read(
        &self,
        message: Self::Message,
        _context: &mut ActorContext<Self>,
    ) -> ReadOutcome<Self> {
        ReadOutcome::Pass(message)
    }

    /// Runs before the first message of each instance. Messages wait for it.
    ///
    /// # Failed starts of a cluster actor
    ///
    /// An actor that cannot load its state, or whose hook fails, tries each node before it is given
    /// up, whatever its restart limit. A hook that is killed for being slow never causes the actor
    /// to be given up.
    ///
    /// The actor avoids a node on which it has failed to start, until that node restarts or the
    /// actor is passivated, moved or drained. If only such nodes remain, it prefers the one with
    /// the oldest failure.
    ///
    /// The mailbox accepts messages once the hook has run for 100 ms, because the hook may be
    /// waiting for their senders. If the actor then leaves the node, is given up, or the cluster
    /// stops, the calls fail with `NotDelivered`. The other messages are stored, and the next
    /// instance on any node handles them first, in order and at most once.
    ///
    /// A message is instead dropped and reported if it cannot be encoded or decoded, if it exceeds a
    /// total of 128 KiB, or if `stop_child` or a repair ends the attempts. So is a stored one whose node
    /// is lost during a later start, and one that exceeds the store's quota or the eighth of it that all
    /// stored messages share.
    ///
    /// The actor first restarts on the same node, up to three times, if it has messages that cannot
    /// be stored, or has any after a start of less than 1 s. Unless the hook was killed, these
    /// restarts also stay below its restart limit.
    ///
    /// # Changes to a stored state
    ///
    /// So that a canary can be rolled back, the changes of this hook and of
    /// [`prepare`](super::ActorType::prepare) are not stored before the first message in two cases:
    ///
    /// - The stored state has an outdated layout.
    /// - They replace an enum variant that has data with another such variant, as a conversion from
    ///   `V1(…)` to `V2(…)` does. A node cannot distinguish that from `Paid(…)` becoming
    ///   `Refunded(…)`, so it warns once for each type.
    ///
    /// Call [`checkpoint`](ActorContext::checkpoint) for a change that must be stored. The changes of
    /// a hook that sends a message are stored before it leaves, unless the type may lose changes.
    fn start(
        &mut self,
        _context: &mut ActorContext<Self>,
    ) -> impl Future<Output = ActorResult> + Send {
        async { Ok(()) }
    }

    /// Runs after the last message of an instance that stops, moves or is passivated. It does not
    /// run after a failure.
    ///
    /// A cluster actor's state is stored before this hook, and again if the hook changes it. Unless
    /// the node or the cluster stops, the actor is not killed during a save, and its last save is
    /// retried for an hour.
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

/// The result of [`Actor::handle_read`].
pub enum ReadOutcome<A: Actor> {
    /// The message is handled, with this reply.
    Reply(A::Reply),
    /// The message may change the state, so [`Actor::handle`] gets it.
    Pass(A::Message),
}

impl<A: Actor> fmt::Debug for ReadOutcome<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reply(_) => "Reply(..)",
            Self::Pass(_) => "Pass(..)",
        })
    }
}

/// The time at which a cluster actor stores its changes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Durability {
    /// Each change is stored before a reply or a send can show it. This is the default.
    BeforeReply,
    /// The state is stored only at a [checkpoint](ActorContext::checkpoint), a move or a passivation.
    /// Replies and sends leave at once, so a crash or a failure loses acknowledged changes. A state
    /// that is too large fails the checkpoint and the actor. This suits a cache.
    MayLoseChanges,
}

/// An actor of which the cluster has one for each key.
///
/// Its first message activates it on some node, with its stored state or else the default one. It
/// is passivated when it is idle. Each change of its state is stored before the reply.
///
/// Messages and replies are encoded like a [`Message`](crate::cluster::Message), by default by
/// position. A state has at most 128 KiB, and is stored with the names of its fields and variants,
/// so these can be reordered, and a field with a default can be added. A node refuses a state with
/// a field that it does not know.
///
/// Its node is chosen by consistent hashing. An inactive actor has no process and no entry in the
/// nodes' view of the cluster, only its stored state. With Raft, every node replicates all states,
/// even a learner that runs no actors.
///
/// # The output gate
///
/// When a handler returns `Ok` with a changed state, the actor starts a write, and continues with its
/// next messages. One write then covers all their changes. A message that changes nothing writes
/// nothing. Outputs wait for these writes:
///
/// | operation in a handler or hook | leaves once the store has |
/// |---|---|
/// | A reply, also a deferred one, or one to a message that only reads | the state at the end of this handler |
/// | `send`, `cast`, `dispatch` or `stop`, through an [`ActorRef`](super::ActorRef) or a [`ClusterAddress`](crate::cluster::ClusterAddress) | the state at the end of this handler, or at its next [`checkpoint_now`](ActorContext::checkpoint_now) |
/// | `call`, `ask`, a task on a node, a write to the store or the registry, or an awaited send to a process's [`Address`] | the state at the *start* of this handler |
/// | `try_send`, the start of a child process, or I/O outside this library | nothing: it does not wait |
///
/// A handler borrows the state, so the library cannot store its changes while it waits for a result.
/// If an operation of the last two rows shows a change, call `checkpoint_now` before it.
///
/// - A send returns `Ok` at once, unless its local receiver has stopped or the handler already holds
///   65,536. If it is dropped or fails later, that is reported as an incident.
/// - A handler that waits for an effect of its own send must call `checkpoint_now` in between.
/// - Messages to one receiver keep their order. A call therefore releases the handler's earlier sends
///   to the same receiver, which then leave under the rule of the call.
/// - A lock or leadership lasts until the earlier sends are accepted. A `release` or `resign`
///   therefore releases all of them under that rule. A dropped guard waits for them instead, unless
///   the handler then makes a call or waits for a lock.
/// - A send inside `while_held` or `while_leading` is dropped and reported if the lock is lost before
///   the send leaves.
/// - A reply also waits until the earlier sends are accepted or reported as lost.
/// - A send leaves once its receiver has accepted the previous one. Those to different receivers can
///   overtake each other.
/// - The timeout of an operation starts when it leaves. Shorten that of a send with
///   [`within`](super::ActorRef::within), because dropping its future does not withdraw it.
/// - The actor takes no input while 1,024 outputs or changes are waiting. A receiver may in turn be
///   waiting for this actor, so each second in which no send is accepted admits another 1,024 outputs,
///   up to 65,536.
/// - Timers and messages to itself belong to the instance, and do not wait. A reminder, a deletion
///   and a [`checkpoint`](ActorContext::checkpoint) are stored before the next message is handled.
/// - If a handler fails, its changes and sends are discarded. Those of the earlier handlers are still
///   stored and sent before the actor restarts.
/// - If a write fails or takes more than 10 seconds, the actor fails, even in the middle of a handler.
///   No output that waits for the write leaves, and the callers get
///   [`Failed`](crate::cluster::RemoteError::Failed). The write may still have taken effect.
/// - A reply that needs no write does not confirm that its instance is still the only one. A
///   `checkpoint` does.
///
/// # A change that is too large
///
/// If a handler makes the state or the reminders exceed their limit, its caller gets
/// [`Refused`](crate::cluster::RemoteError::Refused), and an incident is reported. The actor undoes
/// the change by restarting from the state before it, or from the handler's last `checkpoint_now`.
/// It keeps its mailbox, and the restart does not count towards its limit. As in any restart, its
/// timers and deferred replies end. In the handler of a timer or of a message to itself, such a change
/// is an ordinary failure.
///
/// # The format of a state
///
/// A state is stored as MessagePack, with the names of its fields and variants. Ordinary serde
/// types and attributes work, including `serde_json::Value`, `flatten`, `tag`, `untagged`,
/// `skip_serializing_if`, and maps with any type of key.
///
/// Each state is decoded again before it is stored, and compared with the original through serde.
/// If it would load as another value, the save fails with the name of the field, and the last
/// stored state remains. That happens if `Deserialize` changes a value that the state can hold, or
/// if an `untagged` variant would load as an earlier one. If such a difference has no meaning,
/// accept it in `ClusterActor::is_equivalent`. A write is skipped only if the store already has the
/// same values.
///
/// The comparison leaves out fields with `skip` or `skip_deserializing`, and values that serialize
/// differently each time, as encrypted ones do. It ignores the order of a set, also inside a
/// string, and the sign of a decimal zero.
///
/// - The size limit applies to the shorter of this encoding and the positional one, which has no
///   names. The stored value has at most 256 KiB, and is compressed above 200 bytes.
/// - Types use their human-readable serde form. If that is inexact, as the `"1.2 MiB"` of a size
///   is, the whole state uses the *compact* forms instead, still with names. Serde reads only the
///   readable form inside `flatten`, `tag` and `untagged`. A compact state therefore cannot be
///   stored if one of those contains a type with two forms, such as `IpAddr`.
/// - MessagePack cannot distinguish `Some(None)` or `Some(())` from `None`. A state with such a
///   value, or one that is too large even when compressed, is stored *by position*, with a digest
///   of its type. Any change of that type then needs a migration.
/// - A state that needs both names and such a value, as `Some(serde_json::Value::Null)` does,
///   cannot be stored. Use a plain `Value` or an enum instead.
/// - A state can be nested 8,192 deep, or 128 if it is stored by position. Each container, `Some`
///   and variant counts.
/// - Serde's own limits apply. A 128-bit integer cannot be inside `flatten`, `tag` or `untagged`.
///   No check can distinguish two `untagged` variants that serialize alike, or detect what
///   `Serialize` itself omits.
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
///         _: &mut ActorContext<Self>,
///     ) -> ActorResult<u64> {
///         self.balance += amount;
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
///     system.stop().await?;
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
    ///
    /// A node cannot detect these changes, so they always need a migration or a new variant:
    ///
    /// - Reordering a tuple, or making it a struct.
    /// - Changing the unit or the meaning of a value.
    /// - Replacing a 128-bit integer or, in a compact state, a type with two serde forms.
    /// - Any conversion that serde accepts although it loses data, such as a list to a set, or a
    ///   number to an `f32` or an enum.
    const STATE_VERSION: u32 = 1;

    /// Returns the time at which its changes are stored. Defaults to [`Durability::BeforeReply`].
    #[must_use]
    fn durability() -> Durability {
        Durability::BeforeReply
    }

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
                Envelope::Call(message, ..)
                | Envelope::Ask(message, ..)
                | Envelope::Send(message) => size_of(message),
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

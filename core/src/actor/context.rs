//! The context of an actor's handler and hooks.

use std::fmt;
use std::ops::{Deref, Range};
use std::task::{self, Poll};
use std::time::Duration;

use super::address::ActorRef;
use super::definition::Actor;
use super::envelope::Envelope;
use super::evidence::Step;
use super::reply::{NoResult, Replies, ReplyTo};
use super::storage::Storage;
use super::timers::{TIMERS_MAX, TimerId, Timers, TooManyTimers};
use crate::label::Label;
use crate::process::{Address, Context, ExitReason, ProcessId};
use crate::runtime::{BoxFuture, Clock as _, Timestamp};
use crate::types::FencingToken;

/// The origin of the state with which an instance starts.
///
/// If no state has been stored yet, or it was deleted, the origin is always `New`. After a failed
/// `start` hook, the next instance gets the same value as the one that failed. After a failed
/// `stop` hook, it gets `Checkpoint`.
///
/// `stop_child` or `steadfastctl actor retire` can remove an actor whose last instance has not
/// handed over. A key in the store then records that until a later instance hands over, and each
/// node keeps the key in memory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Resumed {
    /// There was no stored state. A local actor always starts like this.
    New,
    /// The previous instance stored its final state when it moved or was passivated.
    Handover,
    /// The previous instance failed, was killed or lost its node. Changes that it had not stored
    /// are lost. An instance that fails to start does not count.
    Checkpoint,
}

/// The change of the stored state that a handler has requested.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Save {
    Nothing,
    Checkpoint,
    Delete,
}

/// The identity of an instance of a cluster actor.
pub(super) struct Identity {
    pub(super) key: Label,
    pub(super) token: FencingToken,
    pub(super) resumed: Resumed,
    /// `None` while a handler serves as the model of a test.
    pub(super) storage: Option<Storage>,
}

/// The process of an instance.
pub(super) struct Process<A: Actor> {
    pub(super) context: Context,
    pub(super) address: ActorRef<A>,
    pub(super) mailbox: Address<Envelope<A>>,
}

/// An actor's access to its timers, its stored state and its process. It dereferences to the
/// process's [`Context`], and so gives access to the [system](Context::system).
///
/// # Examples
///
/// This actor refills its tokens on a timer:
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::System;
/// use steadfast::actor::{Actor, ActorContext, ActorResult};
///
/// enum Command {
///     Take,
///     Refill,
/// }
///
/// struct Limiter {
///     tokens: u32,
/// }
///
/// impl Actor for Limiter {
///     type Message = Command;
///     type Reply = bool;
///
///     async fn handle(
///         &mut self,
///         command: Command,
///         context: &mut ActorContext<Self>,
///     ) -> ActorResult<bool> {
///         match command {
///             Command::Take if self.tokens == 0 => return Ok(false),
///             Command::Take => {
///                 self.tokens -= 1;
///                 context.send_after(Duration::from_secs(60), Command::Refill)?;
///             }
///             Command::Refill => self.tokens += 1,
///         }
///         Ok(true)
///     }
/// }
///
/// #[tokio::main]
/// async fn main() -> ActorResult {
///     let system = System::builder().start().await?;
///
///     let limiter = system.spawn(|| Limiter { tokens: 1 }).await?;
///     assert!(limiter.call(Command::Take).await?);
///     assert!(!limiter.call(Command::Take).await?);
///
///     system.stop().await?;
///     Ok(())
/// }
/// ```
pub struct ActorContext<A: Actor> {
    /// `None` while a handler serves as the model of a test.
    process: Option<Process<A>>,
    pub(super) identity: Option<Box<Identity>>,
    pub(super) timers: Option<Box<Timers<A::Message>>>,
    pub(super) replies: Option<Box<Replies>>,
    pub(super) save: Save,
    pub(super) is_stopping: bool,
}

impl<A: Actor> ActorContext<A> {
    pub(super) fn new(process: Option<Process<A>>, identity: Option<Identity>) -> Self {
        Self {
            process,
            identity: identity.map(Box::new),
            timers: None,
            replies: None,
            save: Save::Nothing,
            is_stopping: false,
        }
    }

    fn process(&self) -> &Process<A> {
        let Some(process) = &self.process else {
            panic!("an actor that uses its process cannot be its own model: use `Clients` instead");
        };
        process
    }

    pub(super) fn own_mailbox(&self) -> &Address<Envelope<A>> {
        &self.process().mailbox
    }

    pub(super) fn has_storage(&self) -> bool {
        let identity = self.identity.as_ref();
        identity.is_some_and(|identity| identity.storage.is_some())
    }

    pub(super) fn storage(&mut self) -> &mut Storage {
        let identity = self.identity.as_mut();
        let storage = identity.and_then(|identity| identity.storage.as_mut());
        storage.unwrap_or_else(|| unreachable!("only an instance of a cluster actor saves"))
    }

    pub(super) fn set_resumed(&mut self, resumed: Resumed) {
        if let Some(identity) = &mut self.identity {
            identity.resumed = resumed;
        }
    }

    /// Returns the actor's own address. A call to it from a handler times out.
    #[must_use]
    pub fn address(&self) -> ActorRef<A> {
        self.process().address.shared()
    }

    /// Returns the key of a cluster actor. It is empty for a local actor.
    #[must_use]
    pub fn key(&self) -> &str {
        self.identity.as_ref().map_or("", |identity| &identity.key)
    }

    /// Returns the token of a cluster actor's instance, which is greater than that of every earlier
    /// one. Pass it to external resources, so that they can reject the writes of a stale instance.
    #[must_use]
    pub fn token(&self) -> Option<FencingToken> {
        self.identity.as_ref().map(|identity| identity.token)
    }

    /// Returns the origin of the state with which this instance started.
    #[must_use]
    pub fn resumed(&self) -> Resumed {
        self.identity
            .as_ref()
            .map_or(Resumed::New, |identity| identity.resumed)
    }

    /// Stores the state when the handler or hook returns, and handles no further message until then.
    /// If that is not possible within 10 seconds, the actor fails. An unchanged state costs a read
    /// instead of a write. To store the state in the middle of a handler, use
    /// [`checkpoint_now`](Self::checkpoint_now).
    ///
    /// A cluster actor [stores each change before its reply](super::ClusterActor#the-output-gate)
    /// without this, and faster. Use it if the next handler has effects outside this library, if a
    /// read must not come from a stale instance, or if the type
    /// [may lose changes](super::Durability::MayLoseChanges).
    ///
    /// A local actor has no stored state, so this has no effect on it.
    ///
    /// The read for an unchanged state confirms that no later instance has started. Once one has,
    /// no write of an earlier instance takes effect. Each node batches the checkpoints of one type
    /// into shared transactions.
    ///
    /// Outside a call, a new actor may skip saving its default state. To remember that `start` ran,
    /// set a field.
    pub const fn checkpoint(&mut self) {
        if !matches!(self.save, Save::Delete) {
            self.save = Save::Checkpoint;
        }
    }

    /// Like [`checkpoint`](Self::checkpoint), but deletes the stored state, and resets the actor to
    /// its default. It takes precedence over a checkpoint in the same handler or hook.
    ///
    /// Its reminders are cancelled, but its timers continue. This has no effect on a local actor.
    /// [`stop_child`](crate::cluster::Cluster::stop_child) only passivates an actor, and does not
    /// delete its state.
    ///
    /// Later checkpoints of this instance store nothing until the state changes, unless each
    /// default state differs, as one with a random ID does. A later instance cannot distinguish a
    /// deleted state from a new one. It stores the default state if it makes a checkpoint during a
    /// call, or if it makes any checkpoint after the actor was passivated.
    ///
    /// A delayed activation can start the actor again after its deletion, even if the message for it
    /// has already failed. A `start` hook that always sets a reminder then keeps the actor alive.
    pub const fn delete(&mut self) {
        self.save = Save::Delete;
    }

    /// Stops the actor after the messages that it has accepted. A local actor is not restarted. A
    /// cluster actor is passivated.
    pub const fn stop(&mut self) {
        self.is_stopping = true;
    }

    /// Sends a message to this instance without waiting, even if its mailbox is full.
    ///
    /// When an actor stops, it still handles up to 2,048 such messages after the last one in its
    /// mailbox. If its node is stopping, it has `stop_limit` for them, which excludes the time of
    /// the successful saves that the node makes after each message. Any others count as lost. Drive
    /// an endless loop with [`send_after`](Self::send_after) instead, because a stop cancels
    /// timers.
    ///
    /// # Errors
    ///
    /// Fails if 65,536 timers, watches and such messages are pending.
    pub fn send_self(&mut self, message: A::Message) -> Result<(), TooManyTimers> {
        let now = self.now();
        self.add_timer(|timers| timers.send(now, message))
    }

    /// Sends a message to this instance after a delay.
    ///
    /// A pending timer keeps a cluster actor from being passivated. It is cancelled when the
    /// instance stops, moves or fails. For a deadline that must survive those, use
    /// [`remind`](Self::remind).
    ///
    /// # Errors
    ///
    /// See [`send_self`](Self::send_self).
    pub fn send_after(
        &mut self,
        delay: Duration,
        message: A::Message,
    ) -> Result<TimerId, TooManyTimers> {
        let at = self.now() + delay.max(Duration::from_nanos(1));
        self.add_timer(|timers| timers.send_at(at, message))
    }

    /// Cancels a timer, and returns its message unless that has been handled.
    pub fn cancel(&mut self, timer: TimerId) -> Option<A::Message> {
        self.timers.as_mut()?.cancel(timer)
    }

    pub(crate) fn add_watch(
        &mut self,
        process: ProcessId,
        message: BoxFuture<'static, A::Message>,
    ) -> Result<(), TooManyTimers> {
        self.add_timer(|timers| timers.watch(process, message))
    }

    fn add_timer<T>(
        &mut self,
        add: impl FnOnce(&mut Timers<A::Message>) -> Result<T, TooManyTimers>,
    ) -> Result<T, TooManyTimers> {
        let timers = self.timers.get_or_insert_default();
        if let Some(Process { context, .. }) = &self.process {
            timers.len_max = (context.runtime()).budget("steadfast.limit.timers", TIMERS_MAX);
        }
        let added = add(timers);
        if let (Err(error), Some(Process { context, .. })) = (&added, &self.process) {
            let error = format_args!("{}: {error}", context.path());
            context.node().refuse("timers and watches", error);
        }
        added
    }

    /// Cancels the [`watch`](Self::watch) of a process, if there is one. Its message is not handled, even
    /// if the process has already exited.
    pub fn unwatch(&mut self, process: ProcessId) {
        if let Some(timers) = &mut self.timers {
            timers.unwatch(process);
        }
    }

    /// Replies to an [`ask`](ActorRef::ask), of this message or of an earlier one.
    ///
    /// The reply is sent when the handler or hook returns `Ok`, once its
    /// changes are stored. If either fails, the caller gets an error instead. The reply is
    /// dropped if the caller has stopped waiting.
    pub fn reply<T: Send + 'static>(&mut self, to: ReplyTo<T>, value: T) {
        let by = self.has_storage().then(|| self.id());
        self.replies.get_or_insert_default().push(by, to, value);
    }

    pub(super) fn has_deferred_reply(&self) -> bool {
        self.replies
            .as_ref()
            .is_some_and(|replies| replies.has_waiting_caller())
    }

    /// Sends the replies of the handler or hook that has succeeded.
    pub(super) fn send_replies(&mut self) {
        if let Some(replies) = &mut self.replies {
            replies.send_ready();
        }
    }

    /// Responds to all remaining callers of an instance that ends with this result.
    pub(super) fn end_replies(&mut self, result: &Result<(), ExitReason>) {
        match (&mut self.replies, result) {
            (None, _) => {}
            (Some(replies), Err(reason)) => replies.fail(&NoResult::failed(reason)),
            (Some(replies), Ok(())) => {
                replies.send_ready();
                replies.fail(&NoResult::Stopped);
            }
        }
    }

    fn now(&self) -> Timestamp {
        let process = self.process.as_ref();
        process.map_or(Timestamp::ZERO, |process| process.context.runtime().now())
    }

    pub(super) fn has_timers(&self) -> bool {
        self.timers.as_ref().is_some_and(|timers| timers.len() > 0)
    }

    /// Takes the next message from [`send_self`](Self::send_self).
    pub(super) fn take_own_message(&mut self) -> Option<A::Message> {
        self.timers.as_mut()?.take_own_message()
    }

    /// See [`Timers::poll`].
    pub(super) fn poll_timers(
        &mut self,
        mailbox: impl Fn() -> Range<u64>,
        task: &mut task::Context<'_>,
    ) -> Poll<A::Message> {
        match (&mut self.timers, &self.process) {
            (Some(timers), Some(process)) => timers.poll(process.context.runtime(), mailbox, task),
            _ => Poll::Pending,
        }
    }
}

impl Step {
    pub(super) fn attest<A: Actor>(self, context: &ActorContext<A>) {
        self.attest_as::<A>(context.runtime(), context.key());
    }
}

impl<A: Actor> Deref for ActorContext<A> {
    type Target = Context;

    fn deref(&self) -> &Context {
        &self.process().context
    }
}

impl<A: Actor> fmt::Debug for ActorContext<A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ActorContext")
            .field("key", &self.key())
            .finish_non_exhaustive()
    }
}

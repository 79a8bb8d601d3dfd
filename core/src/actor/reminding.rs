//! The setting of reminders, and the waiting of an instance for the next one.

use std::collections::BTreeMap;
use std::task::{self, Poll};
use std::time::Duration;

use super::context::{ActorContext, Save};
use super::definition::ClusterActor;
use super::evidence::Step;
use super::format;
use super::reminders::{LEN_MAX, Reminder, ReminderError};
use crate::cluster::{DueTime, Timer, wire};
use crate::failure::Severity;
use crate::label::Label;
use crate::runtime::Clock as _;
use crate::runtime::audit::StepPart;
use crate::sync::Mutex;

/// The time after which an instance reads the wall clock again, because that can jump.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The interval at which a due reminder checks whether its node takes reminders.
const HELD_INTERVAL: Duration = Duration::from_millis(250);
/// The number of actors of one type whose retries or places a node remembers. The others retry once
/// without a delay, or wait for their queued messages again.
const FAILED_MAX: usize = 4_096;

#[derive(Debug, thiserror::Error)]
#[error(
    "the actor {0} keeps and retries a reminder that it cannot handle: {1}; deploy a release that \
     has this message, or run `steadfastctl actor cancel-reminder`"
)]
struct Undecodable(Label, Label);

/// The data that failed instances leave to their successors, which usually run on the same node.
#[derive(Default)]
pub(super) struct Successors<T>(Mutex<BTreeMap<Label, T>>);

impl<T: Default> Successors<T> {
    pub(super) fn insert(&self, actor: Label, data: T) {
        let mut all = self.0.lock();
        if all.len() >= FAILED_MAX {
            all.pop_first();
        }
        all.insert(actor, data);
    }

    pub(super) fn take(&self, actor: &Label) -> T {
        self.0.lock().remove(actor).unwrap_or_default()
    }
}

impl<A: ClusterActor> ActorContext<A> {
    /// Sets a *reminder*: a stored timer that delivers `message` after `delay`, and activates the actor
    /// if necessary. It replaces the actor's reminder of the same name. For a periodic one, set it again
    /// in its handler.
    ///
    /// This requests a [checkpoint](Self::checkpoint), which stores the reminder atomically with the
    /// state, also in a [`CheckpointStore`](super::CheckpointStore).
    ///
    /// In [`start`](super::Actor::start), a stored reminder of that name is kept, because each
    /// activation would otherwise postpone it. No checkpoint is requested then. Cancel it first to
    /// replace it there.
    ///
    /// # Delivery
    ///
    /// A reminder fires at least once. When its handler returns `Ok`, another checkpoint removes it, so
    /// the changes that this checkpoint stores take effect exactly once. Other effects may be repeated.
    ///
    /// - If the handler fails, the reminder is retried after 1 second, and then with a delay that
    ///   doubles up to 10 minutes. This does not count towards the restart limit, and the actor handles
    ///   other messages and reminders meanwhile. A handler that sets its own reminder again replaces it
    ///   only when it returns `Ok`. If the actor moves with the failure, the first retry is immediate.
    ///   A message that sets it again with a delay of up to a second restarts the backoff, but it
    ///   still counts as failing.
    /// - Otherwise, the reminders of one actor fire in the order of their times, after the messages that
    ///   it had accepted by then. None fires on a node that is starting or stopping. If the actor
    ///   stops while a reminder is due, that can take another second.
    /// - A due reminder keeps its turn if a message sets it again without a delay. Each message can thus
    ///   set a reminder without a delay to flush a buffer, or with one to detect inactivity. It also
    ///   keeps its turn if a message fails and the actor restarts on the same node.
    /// - During a handover, messages wait on their senders' nodes, and a [`send`](super::ActorRef::send)
    ///   from an actor returns meanwhile. After a move or restart, reminders wait 200 ms for them. A
    ///   reminder overtakes one that takes longer, or that waits for a passivation. Only the reply to a
    ///   call shows that a cancellation was in time.
    /// - In a backlog, each node activates 256 actors at a time, divided equally among the types. An
    ///   actor counts until it has handled a reminder, for at most 5 seconds, or 1 second if its start
    ///   fails. One that cannot start is activated again from a separate share, with a backoff of up
    ///   to 30 seconds.
    /// - An actor is not passivated for being idle while a reminder is due within
    ///   [`passivate_after`](super::ActorType::passivate_after). If none is, one that was activated only
    ///   for its reminders is passivated a second after them.
    ///
    /// # Clocks
    ///
    /// The time is stored as this node's wall-clock time plus `delay`, and compared with the wall clock
    /// of the node that runs the actor then. A reminder is therefore early or late by the difference
    /// between those clocks, but is never lost. The same applies to a retry. An active actor notices
    /// a jump within a minute.
    ///
    /// # Changes of the message type
    ///
    /// The message is stored as in [`Encoding::Named`](crate::cluster::Encoding::Named), whatever the
    /// type's `ENCODING` and `VERSION`. If a release cannot decode it, the reminder is reported and
    /// retried like a failed one, and [`check_states`](crate::cluster::Cluster::check_states) counts the
    /// state as unreadable. The actor stays on its node. A conversion of the states includes their reminders.
    ///
    /// # Errors
    ///
    /// See [`ReminderError`].
    #[expect(
        clippy::needless_pass_by_value,
        reason = "it has the signature of `send_after`"
    )]
    pub fn remind(
        &mut self,
        name: impl Into<Label>,
        delay: Duration,
        message: A::Message,
    ) -> Result<(), ReminderError> {
        if self.identity.is_none() {
            return Err(ReminderError::Local);
        } else if self.save == Save::Delete {
            // The deletion clears all reminders, so this one would be dropped without an error.
            return Err(ReminderError::Deleted);
        }
        let encoded = wire::encode_named(&message, 0);
        let encoded =
            encoded.map_err(|cause| ReminderError::Unencodable(cause.to_string().into()))?;
        if !self.has_storage() {
            // A model has no clock.
            return Ok(());
        }
        let name = name.into();
        let step = Step::new(self)
            .value(StepPart::SetsReminder, &name)
            .value(StepPart::ReminderDelay, &format_args!("{delay:.0?}"));
        let due = DueTime::after(self.runtime().unix_time(), delay);
        let reminder = Reminder {
            failures: self.storage().reminders.inherited_failures(&name, delay),
            name: name.clone(),
            due,
            message: encoded.into(),
        };
        // Only other reminders can exhaust a lowered budget, as in an overload.
        let lowered = reminder.size().clamp(128, LEN_MAX);
        let len_max = (self.runtime()).tuned("steadfast.limit.reminders", LEN_MAX, lowered);
        let is_set = self
            .storage()
            .reminders
            .set(reminder, len_max)
            .inspect_err(|error| {
                let error = format_args!("{}: {error}", self.path());
                self.node().refuse("reminders", error);
            })?;
        if is_set {
            self.storage().place.on_set(&name, delay, due);
            step.attest(self);
            self.checkpoint();
        }
        Ok(())
    }

    /// Cancels the reminder of this name, and requests a [checkpoint](Self::checkpoint), even if the
    /// reminder has fired or was never set. Once that is stored, the reminder does not fire.
    ///
    /// In [`start`](super::Actor::start), it requests one only if the reminder exists, so that an
    /// activation needs no write.
    pub fn cancel_reminder(&mut self, name: &str) {
        if self.has_storage() && self.storage().reminders.remove(name).is_some() {
            Step::new(self)
                .value(StepPart::CancelsReminder, &name)
                .attest(self);
        } else if self.has_storage() && self.storage().reminders.is_starting() {
            return;
        }
        self.checkpoint();
    }

    /// Returns the time until the first reminder, if there is one.
    pub(super) fn next_reminder(&mut self) -> Option<Duration> {
        let due = self.storage().reminders.first_due();
        (due != DueTime::NEVER).then(|| due.remaining(self.runtime().unix_time()))
    }

    /// Waits until the first reminder may fire.
    pub(super) fn poll_reminder(
        &mut self,
        timer: &mut Timer,
        task: &mut task::Context<'_>,
    ) -> Poll<()> {
        let reminds_from = self.storage().reminds_from;
        let wait = match self.next_reminder() {
            None => return Poll::Pending,
            Some(wait) if !wait.is_zero() => wait.min(WAIT_MAX),
            Some(_) if self.runtime().now() < reminds_from => {
                reminds_from.since(self.runtime().now())
            }
            Some(_) if self.storage().directory.takes_reminders() => return Poll::Ready(()),
            Some(_) => HELD_INTERVAL,
        };
        let runtime = self.runtime();
        // A shorter wait might not advance a coarse wall clock.
        let at = runtime.now() + wait.max(Duration::from_millis(1));
        if timer.poll(runtime, at, task).is_ready() {
            task.waker().wake_by_ref();
        }
        Poll::Pending
    }

    /// Returns the message of a reminder, or postpones it if this release cannot
    /// decode that. Requests a checkpoint in either case.
    pub(super) fn fire_reminder(&mut self, name: &Label) -> Option<A::Message> {
        let reminder = self.storage().reminders.fire(name)?;
        self.checkpoint();
        Step::new(self)
            .value(StepPart::FiresReminder, &reminder.name)
            .attest(self);
        let problem = match format::message_of::<A>(&reminder) {
            Ok(message) => return Some(message),
            Err(problem) => problem,
        };
        let error = Undecodable(self.path().clone(), problem);
        self.node().failure(error).report(Severity::Error);
        let now = self.runtime().unix_time();
        let reminders = &mut self.storage().reminders;
        reminders.fail(|| now);
        reminders.postpone();
        None
    }
}

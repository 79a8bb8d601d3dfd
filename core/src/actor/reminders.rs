//! The reminders of one actor, and their stored format. Performs no I/O.
//!
//! Reminders are part of the actor's stored value, so they are atomic with its checkpoint in any
//! store. A value with reminders is the byte `4`, a list of [`Reminder`] in postcard, and then the
//! state in one of the other versions. Earlier releases refuse it, instead of ignoring its reminders.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use crate::cluster::{AlarmTime, DueTime};
use crate::label::Label;
use crate::store::Value;
use crate::supervision::Backoff;

const FORMAT_V4: u8 = 4;
/// The maximum size of an actor's reminders, all of which each checkpoint writes.
pub(super) const LEN_MAX: usize = 64 << 10;
/// An upper bound on the size of a reminder without its name and its message.
const OVERHEAD: usize = 24;
/// The delay after the first failure of a reminder, which doubles up to the maximum.
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(600);

/// An error setting a [reminder](super::ActorContext::remind). The actor's reminders are unchanged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReminderError {
    /// The actor runs under a local supervisor.
    #[error("cannot set a reminder, because a local actor has no stored state: use `send_after`")]
    Local,
    /// The handler or hook has called [`delete`](super::ActorContext::delete).
    #[error("cannot set a reminder after `delete`, which cancels all: reset the fields instead")]
    Deleted,
    /// The message cannot be encoded, or would decode to another value.
    #[error("cannot set a reminder: {0}")]
    Unencodable(Label),
    /// The actor's reminders would exceed 64 KiB. Each counts with its name, its encoded message and
    /// 24 bytes.
    #[error(
        "cannot set a reminder, because those of this actor would exceed {LEN_MAX} bytes: keep the \
         schedule in the state, with one reminder for its next entry"
    )]
    TooLarge,
}

// Stored: the order of the fields is part of the format.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reminder {
    pub(crate) name: Label,
    pub(crate) due: DueTime,
    /// The number of attempts to handle it that have failed.
    pub(crate) failures: u32,
    /// The body of a named message, as `wire.rs` describes it.
    pub(crate) message: Value,
}

impl Reminder {
    pub(super) fn size(&self) -> usize {
        OVERHEAD + self.name.len() + self.message.len()
    }
}

/// The next attempt for a name whose last one has failed.
#[derive(Clone)]
pub(super) struct Retry {
    name: Label,
    failures: u32,
    due: DueTime,
}

/// An instance passes these to the next one, because the store may be the cause of the failures.
pub(super) type Retries = Vec<Retry>;

enum Phase {
    /// The `start` hook runs, and has set these reminders. It runs for each reminder that activates the
    /// actor, so it must not postpone a loaded one by setting it again.
    Starting(Vec<Label>),
    Running,
    Firing {
        name: Label,
        failures: u32,
        /// Whether the handler has cancelled the reminder.
        is_removed: bool,
        /// The reminder that replaces it if the handler succeeds.
        next: Option<Box<Reminder>>,
    },
}

impl Default for Phase {
    fn default() -> Self {
        Self::Starting(Vec::new())
    }
}

#[derive(Default)]
pub(super) struct Reminders {
    /// In the order in which they fire.
    pending: Vec<Reminder>,
    phase: Phase,
    pub(super) retries: Retries,
}

impl Reminders {
    /// Splits a stored value into its reminders and its state. A damaged list is left to the state's
    /// decoder, which refuses it.
    pub(super) fn split(value: &[u8]) -> (Self, &[u8]) {
        let list = value.strip_prefix(&[FORMAT_V4]);
        let parts = list.and_then(|list| postcard::take_from_bytes(list).ok());
        let (pending, state) = parts.unwrap_or((Vec::new(), value));
        let reminders = Self {
            pending,
            ..Self::default()
        };
        (reminders, state)
    }

    /// Returns the alarm for the reminders in a stored value.
    pub(super) fn first_in(value: Option<&[u8]>) -> AlarmTime {
        let (reminders, _) = Self::split(value.unwrap_or_default());
        let failures = reminders.pending.iter().map(|reminder| reminder.failures);
        AlarmTime {
            due: reminders.first_due(),
            failures: failures.max().unwrap_or(0),
        }
    }

    /// Returns the value that stores these reminders with a state.
    pub(super) fn join(&self, state: Value) -> Value {
        match self.encode() {
            Some(list) => [&list[..], &state[..]].concat().into(),
            None => state,
        }
    }

    fn encode(&self) -> Option<Vec<u8>> {
        self.pending.first()?;
        let list = postcard::serialize_with_flavor(&self.pending, vec![FORMAT_V4]);
        Some(list.unwrap_or_else(|_| unreachable!("a reminder consists of numbers and bytes")))
    }

    /// Returns a hash that changes with the reminders, or zero if there are none.
    pub(super) fn fingerprint(&self) -> u128 {
        self.encode().as_deref().map_or(0, xxh3_128)
    }

    /// Returns an upper bound on the bytes that they add to a stored value.
    pub(super) fn size(&self) -> usize {
        self.pending.iter().map(Reminder::size).sum()
    }

    pub(super) const fn is_starting(&self) -> bool {
        matches!(self.phase, Phase::Starting(_))
    }

    pub(super) fn pending(&self) -> &[Reminder] {
        &self.pending
    }

    pub(super) fn messages_mut(&mut self) -> impl Iterator<Item = &mut Value> {
        self.pending
            .iter_mut()
            .map(|reminder| &mut reminder.message)
    }

    pub(super) fn first_due(&self) -> DueTime {
        self.pending.first().map_or(DueTime::NEVER, |next| next.due)
    }

    /// Returns the reminders that are due at a wall-clock time.
    fn due_at(&self, now: Duration) -> impl Iterator<Item = &Reminder> {
        let pending = self.pending.iter();
        pending.take_while(move |reminder| reminder.due.remaining(now).is_zero())
    }

    /// Adds or replaces a reminder. Returns `false` if it keeps an existing one instead.
    pub(super) fn set(
        &mut self,
        reminder: Reminder,
        len_max: usize,
    ) -> Result<bool, ReminderError> {
        let replaced = self.pending.iter().find(|old| old.name == reminder.name);
        let reserved = match &self.phase {
            Phase::Starting(own) if replaced.is_some() && !own.contains(&reminder.name) => {
                return Ok(false);
            }
            Phase::Firing {
                next: Some(next), ..
            } if next.name != reminder.name => next.size(),
            Phase::Starting(_) | Phase::Running | Phase::Firing { .. } => 0,
        };
        if self.size() + reserved - replaced.map_or(0, Reminder::size) + reminder.size() > len_max {
            return Err(ReminderError::TooLarge);
        }
        match &mut self.phase {
            Phase::Starting(own) if replaced.is_none() => own.push(reminder.name.clone()),
            Phase::Firing {
                name,
                is_removed: false,
                next,
                ..
            } if *name == reminder.name => {
                *next = Some(Box::new(reminder));
                return Ok(true);
            }
            Phase::Starting(_) | Phase::Running | Phase::Firing { .. } => {}
        }
        self.remove(&reminder.name);
        self.insert(reminder);
        Ok(true)
    }

    /// Returns the failures of a reminder that is set now. A message that only brings its retry
    /// forward must not hide that it keeps failing, but restarts its backoff.
    pub(super) fn inherited_failures(&self, name: &Label, delay: Duration) -> u32 {
        let is_own = matches!(&self.phase, Phase::Firing { name: firing, .. } if firing == name);
        let replaced = self.pending.iter().find(|known| known.name == *name);
        let retried = replaced.filter(|_| !is_own && delay <= RETRY_DELAY);
        retried.map_or(0, |reminder| reminder.failures.min(1))
    }

    fn insert(&mut self, reminder: Reminder) {
        let position = self.pending.partition_point(|old| old.due <= reminder.due);
        self.pending.insert(position, reminder);
    }

    pub(super) fn remove(&mut self, name: &str) -> Option<Reminder> {
        if let Phase::Firing {
            name: firing,
            is_removed,
            ..
        } = &mut self.phase
        {
            *is_removed |= **firing == *name;
        }
        // A `start` hook that replaces a failing reminder must not end its backoff.
        if !self.is_starting() {
            self.retries.retain(|retry| *retry.name != *name);
        }
        let position = self.pending.iter().position(|old| *old.name == *name)?;
        Some(self.pending.remove(position))
    }

    pub(super) fn clear(&mut self) {
        self.pending.clear();
        self.retries.clear();
    }

    /// Begins to handle a reminder. It remains pending, so that a checkpoint in the middle of
    /// its handler does not consume it.
    pub(super) fn fire(&mut self, name: &Label) -> Option<Reminder> {
        let reminder = self.pending.iter().find(|known| known.name == *name)?;
        self.phase = Phase::Firing {
            name: name.clone(),
            failures: reminder.failures,
            is_removed: false,
            next: None,
        };
        Some(reminder.clone())
    }

    /// Returns `true` if a reminder is firing, and would be retried. `has_saved` is set if its handler
    /// has awaited a checkpoint, which may have stored its cancellation.
    pub(super) const fn survives_failure(&self, has_saved: bool) -> bool {
        matches!(self.phase, Phase::Firing { is_removed, .. } if !(is_removed && has_saved))
    }

    /// Removes or replaces the reminder whose handler has returned, if there is one.
    pub(super) fn consume(&mut self) {
        if let Phase::Firing {
            name,
            is_removed: false,
            next,
            ..
        } = &mut self.phase
        {
            self.pending.retain(|pending| pending.name != *name);
            if let Some(next) = next.take() {
                self.insert(*next);
            }
        }
    }

    /// Ends a handler or hook that has succeeded, together with its checkpoint.
    pub(super) fn succeed(&mut self) {
        if let Phase::Firing { name, .. } = std::mem::replace(&mut self.phase, Phase::Running) {
            self.retries.retain(|retry| retry.name != name);
        }
    }

    /// Schedules a retry, and returns `true`, if a reminder is firing. `now` reads the wall clock.
    pub(super) fn fail(&mut self, now: impl FnOnce() -> Duration) -> bool {
        let Phase::Firing { name, failures, .. } =
            std::mem::replace(&mut self.phase, Phase::Running)
        else {
            return false;
        };
        let is_pending = |failed: &Label| self.pending.iter().any(|other| other.name == *failed);
        self.retries
            .retain(|retry| retry.name != name && is_pending(&retry.name));
        let failures = failures.saturating_add(1);
        let delay = Backoff::doubling(RETRY_DELAY, RETRY_DELAY_MAX).ceiling(failures);
        self.retries.push(Retry {
            name,
            failures,
            due: DueTime::after(now(), delay),
        });
        true
    }

    /// Ends the backoff of the failed reminders, or only of one. A due one gets a new time too, which
    /// ends the backoff of its alarm. Returns `false` if there is no such reminder.
    #[cfg(all(unix, feature = "control"))]
    pub(super) fn retry_now(&mut self, name: Option<&Label>, due: DueTime) -> bool {
        let retried = Vec::from_iter(self.pending.extract_if(.., |reminder| {
            name.is_none_or(|name| reminder.name == *name)
                && (reminder.failures > 0 || reminder.due <= due)
        }));
        let is_found = !retried.is_empty();
        for reminder in retried {
            self.insert(Reminder { due, ..reminder });
        }
        is_found
    }

    /// Delays the reminders until their retries, so that they block neither messages nor other
    /// reminders. Returns `true` if that has changed one.
    pub(super) fn postpone(&mut self) -> bool {
        let mut has_changed = false;
        for Retry {
            name,
            failures,
            due,
        } in self.retries.clone()
        {
            let is_early = |other: &Reminder| other.name == name && other.due < due;
            if let Some(position) = self.pending.iter().position(is_early) {
                let reminder = self.pending.remove(position);
                self.insert(Reminder {
                    due,
                    failures,
                    ..reminder
                });
                has_changed = true;
            }
        }
        has_changed
    }
}

/// The place of the due reminders among an instance's messages. They follow those that were pending when
/// it noticed them, any of which may have been sent in time to cancel them.
///
/// The place belongs to their names, so a message that sets one again without a delay cannot
/// put it behind the later messages.
#[derive(Default)]
pub(super) struct Place {
    /// The latest time with which each keeps the place. A renewal that is refused, or whose handler
    /// fails, leaves the time as it was.
    names: BTreeMap<Label, DueTime>,
    /// The sequence number of the first later message, in each of its queues.
    before: [u64; 2],
}

impl Place {
    /// Notes that a reminder was set. With a delay, later messages may be in time to cancel it.
    pub(super) fn on_set(&mut self, name: &Label, delay: Duration, due: DueTime) {
        if delay < Duration::from_millis(1)
            && let Some(latest) = self.names.get_mut(name)
        {
            *latest = due;
        }
    }

    /// Returns the place for the next instance, which numbers the messages of this backlog from zero.
    pub(super) fn pass_on(&mut self, [mailbox, _]: &[Range<u64>; 2]) -> Option<Self> {
        (!self.names.is_empty()).then(|| Self {
            names: std::mem::take(&mut self.names),
            before: [self.before[0].saturating_sub(mailbox.start), 0],
        })
    }

    /// Returns an inherited place, given that only `queued` messages were inherited with it.
    pub(super) fn within(mut self, queued: usize) -> Self {
        self.before[0] = self.before[0].min(queued as u64);
        self
    }

    /// Removes the reminders that were cancelled or delayed.
    pub(super) fn review(&mut self, reminders: &Reminders, now: impl FnOnce() -> Duration) {
        if !self.names.is_empty() {
            // The time of a reminder without a delay is rounded up.
            let due = reminders.due_at(now() + Duration::from_millis(1));
            let kept = due.filter_map(|reminder| {
                let latest = *self.names.get(&reminder.name)?;
                (reminder.due <= latest).then(|| (reminder.name.clone(), latest))
            });
            self.names = kept.collect();
        }
    }

    /// Returns the due reminder whose turn it is. `backlog` has the numbers in each queue.
    pub(super) fn take(
        &mut self,
        reminders: &Reminders,
        now: Duration,
        backlog: &[Range<u64>; 2],
    ) -> Option<Label> {
        let due = || reminders.due_at(now);
        if !due().any(|reminder| self.names.contains_key(&reminder.name)) {
            let noticed = due().map(|reminder| (reminder.name.clone(), reminder.due));
            self.names.extend(noticed);
            self.before = backlog.each_ref().map(|queue| queue.end);
        }
        let mut queues = backlog.iter().zip(self.before);
        if queues.any(|(queue, next)| queue.start < next) {
            return None;
        }
        let next = due().find(|reminder| self.names.remove(&reminder.name).is_some());
        next.map(|reminder| reminder.name.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_4_has_a_fixed_encoding_and_a_damaged_list_is_not_dropped() {
        let mut reminders = Reminders::default();
        assert_eq!(*reminders.join(vec![2, 9].into()), [2, 9]);
        let reminder = Reminder {
            name: "a".into(),
            due: DueTime(7),
            failures: 3,
            message: vec![5].into(),
        };
        reminders.set(reminder.clone(), LEN_MAX).unwrap();
        let value = [4, 1, 1, b'a', 7, 3, 1, 5, 2, 9];
        assert_eq!(*reminders.join(vec![2, 9].into()), value);
        let (loaded, state) = Reminders::split(&value);
        assert_eq!((loaded.pending(), state), (&[reminder][..], &[2, 9][..]));
        assert_eq!(Reminders::split(&value[..6]).1, &value[..6]);
    }
}

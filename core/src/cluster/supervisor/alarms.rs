//! The times at which inactive actors must be activated for their reminders. Performs no I/O.
//!
//! An actor with reminders has one *alarm* in the store, which is never later than its first reminder.
//! An early or stale alarm is harmless: the instance corrects it. An active actor fires its own
//! reminders, so an alarm matters only while the actor has no record.
//!
//! Every node receives all alarms with its view, and one host is responsible for each.
//!
//! Alarms wait in *lanes*, which divide a window of activations equally. Each type has one lane for
//! first attempts and one for retries, so broken actors delay neither another type nor, after their
//! first attempt, their own. A retry has a backoff here, because the actor's record, which has the
//! backoff of its restarts, is deleted if it cannot start.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::record;
use crate::label::Label;
use crate::runtime::Timestamp;
use crate::store::{self, Entry, Revision, Value};
use crate::supervision::Backoff;
use crate::types::Key;

/// The number of actors that a node has activated, and whose alarms are still unchanged. A lane that
/// becomes due gets its share at once, so this is exceeded until the others have shrunk to theirs.
pub(super) const WAKING_MAX: usize = 256;
/// The time after which such an actor no longer counts, so that stuck ones do not block the others.
const WAKING_LIMIT: Duration = Duration::from_secs(5);
/// The time between two activations for the same alarm, which doubles from the third retry on.
const REPEAT_DELAY: Duration = Duration::from_secs(1);
const REPEAT_DELAY_MAX: Duration = Duration::from_secs(30);
/// The time after which a reminder that has not been handled is reported as overdue.
const OVERDUE_AFTER: Duration = Duration::from_secs(30);
/// The number of alarms that one turn examines, because the view is locked meanwhile.
const TURN_LEN_MAX: usize = 4_096;
/// The bounds on the time between turns. The wall clock can jump, and an earlier alarm can appear.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// A wall-clock time, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct DueTime(pub(crate) u64);

impl DueTime {
    pub(crate) const NEVER: Self = Self(u64::MAX);

    /// Rounds up, so that a reminder is never early.
    pub(crate) fn after(now: Duration, delay: Duration) -> Self {
        let milliseconds = now.saturating_add(delay).as_nanos().div_ceil(1_000_000);
        Self(milliseconds.try_into().unwrap_or(u64::MAX))
    }

    pub(crate) const fn remaining(self, now: Duration) -> Duration {
        Duration::from_millis(self.0).saturating_sub(now)
    }
}

/// The value of an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AlarmTime {
    pub(crate) due: DueTime,
    /// The most failed attempts of any of the actor's reminders. It serves only for monitoring.
    pub(crate) failures: u32,
}

impl AlarmTime {
    /// The value for an actor that has no alarm.
    pub(crate) const NEVER: Self = Self::at(DueTime::NEVER);

    pub(crate) const fn at(due: DueTime) -> Self {
        Self { due, failures: 0 }
    }

    pub(crate) fn is_overdue(self, now: Duration) -> bool {
        self.due < DueTime::after(now.saturating_sub(OVERDUE_AFTER), Duration::ZERO)
    }

    /// Returns the value of an alarm's key, unless that must be deleted.
    pub(crate) fn encode(self) -> Option<Value> {
        let mut bytes = self.due.0.to_be_bytes().to_vec();
        if self.failures > 0 {
            bytes.extend(self.failures.to_be_bytes());
        }
        (self != Self::NEVER).then(|| bytes.into())
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Alarm {
    pub(crate) time: AlarmTime,
    pub(crate) revision: Revision,
}

impl Alarm {
    const NONE: Self = Self {
        time: AlarmTime::NEVER,
        revision: Revision::NONE,
    };

    pub(crate) fn key(actor: &Key) -> store::Key {
        format!("{}{}/{}", record::ALARMS, actor.scope, actor.name).into()
    }

    /// Reads an alarm. A damaged one is due, so that its actor replaces it.
    pub(super) fn read(entry: &Entry) -> Self {
        let (due, rest) = entry.value.split_first_chunk().unwrap_or((&[0; 8], &[]));
        let failures = rest.first_chunk().copied().map_or(0, u32::from_be_bytes);
        let due = DueTime(u64::from_be_bytes(*due));
        Self {
            time: AlarmTime { due, failures },
            revision: entry.mod_revision,
        }
    }
}

/// The time of a turn. Backoffs use the monotonic clock, so that a jump cannot prolong them.
#[derive(Clone, Copy)]
pub(super) struct Now {
    pub(super) monotonic: Timestamp,
    pub(super) unix: Duration,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Lane {
    actor_type: Label,
    is_retry: bool,
}

/// The alarms of a lane, by the time of their next activation.
type Queue = BTreeSet<(Duration, Key)>;

impl Lane {
    /// Returns the time until the first alarm of its queue.
    fn remaining(&self, queue: &Queue, now: Now) -> Duration {
        let now = if self.is_retry {
            now.monotonic.since(Timestamp::ZERO)
        } else {
            now.unix
        };
        let first = queue.first();
        first.map_or(Duration::MAX, |(time, _)| time.saturating_sub(now))
    }
}

/// This node's activations for one alarm.
struct Attempts {
    last_at: Timestamp,
    /// The number of records that were deleted while the alarm was unchanged.
    failed: u32,
}

struct Waking {
    lane: Lane,
    since: Timestamp,
    /// Whether the actor has failed to start, or its record was deleted.
    has_exited: bool,
}

/// Each alarm is in exactly one of `queues`, `waking` and `passed`.
#[derive(Default)]
pub(super) struct Alarms {
    all: BTreeMap<Key, Alarm>,
    attempts: BTreeMap<Key, Attempts>,
    queues: BTreeMap<Lane, Queue>,
    waking: BTreeMap<Key, Waking>,
    /// The due alarms that are left to an instance or to another node.
    passed: BTreeSet<Key>,
}

impl Alarms {
    pub(super) fn get(&self, actor: &Key) -> Alarm {
        self.all.get(actor).copied().unwrap_or(Alarm::NONE)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Key, &Alarm)> {
        self.all.iter()
    }

    pub(super) fn set(&mut self, actor: Key, alarm: Option<Alarm>) {
        if let (Some(earlier), Some(alarm)) = (self.all.get_mut(&actor), alarm)
            && earlier.time == alarm.time
        {
            // Writing the same time again is no progress.
            *earlier = alarm;
            return;
        }
        let (lane, time) = self.position(&actor);
        if let Some(queue) = self.queues.get_mut(&lane) {
            queue.remove(&(time, actor.clone()));
        }
        self.all.remove(&actor);
        self.attempts.remove(&actor);
        self.waking.remove(&actor);
        self.passed.remove(&actor);
        if let Some(alarm) = alarm {
            self.all.insert(actor.clone(), alarm);
            self.enqueue(actor);
        }
    }

    /// Returns an alarm's lane and its time there. Neither changes while it is queued.
    fn position(&self, actor: &Key) -> (Lane, Duration) {
        let retry = self.attempts.get(actor).filter(|retry| retry.failed > 0);
        let time = retry.map_or_else(
            || self.get(actor).time.due.remaining(Duration::ZERO),
            |retry| {
                // The first two failures have the same delay.
                let attempt = retry.failed.saturating_sub(1).max(1);
                let delay = Backoff::doubling(REPEAT_DELAY, REPEAT_DELAY_MAX).ceiling(attempt);
                retry.last_at.since(Timestamp::ZERO) + delay
            },
        );
        let lane = Lane {
            actor_type: actor.scope.clone(),
            is_retry: retry.is_some(),
        };
        (lane, time)
    }

    fn enqueue(&mut self, actor: Key) {
        let (lane, time) = self.position(&actor);
        self.queues.entry(lane).or_default().insert((time, actor));
    }

    /// Records that an actor has failed to start, so that it leaves the window early.
    pub(super) fn on_failed_start(&mut self, actor: &Key) {
        if let Some(waking) = self.waking.get_mut(actor) {
            waking.has_exited = true;
        }
    }

    /// Records that an actor's record was deleted.
    pub(super) fn on_passivation(&mut self, actor: &Key) {
        let was_passed = self.passed.remove(actor);
        if let Some(attempts) = self.attempts.get_mut(actor)
            && (was_passed || self.waking.contains_key(actor))
        {
            attempts.failed = attempts.failed.saturating_add(1);
        }
        if was_passed {
            self.enqueue(actor.clone());
        } else if let Some(waking) = self.waking.get_mut(actor) {
            waking.has_exited = true;
        }
    }

    /// Records that this node may have become responsible for other alarms.
    pub(super) fn on_new_hosts(&mut self) {
        for actor in std::mem::take(&mut self.passed) {
            self.enqueue(actor);
        }
    }

    /// Returns the actors to activate. Each is repeated until it has a record. `must_activate` returns
    /// whether an actor has none, and this node is responsible for it.
    pub(super) fn turn(
        &mut self,
        now: Now,
        waking_max: usize,
        must_activate: impl Fn(&Key) -> bool,
    ) -> Vec<Key> {
        self.expire(now.monotonic, &must_activate);
        self.queues.retain(|_, queue| !queue.is_empty());
        let queues = self.queues.iter();
        let due = queues.filter(|(lane, queue)| lane.remaining(queue, now).is_zero());
        let mut busy = BTreeMap::from_iter(due.map(|(lane, _)| (lane.clone(), 0)));
        for waking in self.waking.values() {
            *busy.entry(waking.lane.clone()).or_default() += 1;
        }
        for (lane, taken) in &busy {
            let mut room = waking_max.div_ceil(busy.len()).saturating_sub(*taken);
            for _ in 0..TURN_LEN_MAX.div_ceil(busy.len()) {
                let queue = self.queues.get_mut(lane);
                let queue = queue.filter(|queue| room > 0 && lane.remaining(queue, now).is_zero());
                let Some((_, actor)) = queue.and_then(Queue::pop_first) else {
                    break;
                };
                if must_activate(&actor) {
                    room -= 1;
                    self.wake(actor, lane.clone(), now.monotonic);
                } else {
                    self.passed.insert(actor);
                }
            }
        }
        let waking = self.waking.iter();
        let inactive = waking.filter(|(actor, waking)| !waking.has_exited && must_activate(actor));
        inactive.map(|(actor, _)| actor.clone()).collect()
    }

    fn wake(&mut self, actor: Key, lane: Lane, now: Timestamp) {
        let failed = self.attempts.get(&actor).map_or(0, |retry| retry.failed);
        let attempts = Attempts {
            last_at: now,
            failed,
        };
        self.attempts.insert(actor.clone(), attempts);
        let waking = Waking {
            lane,
            since: now,
            has_exited: false,
        };
        self.waking.insert(actor, waking);
    }

    /// Removes the actors from the window whose time there is over.
    fn expire(&mut self, now: Timestamp, must_activate: impl Fn(&Key) -> bool) {
        let expired = self.waking.iter().filter(|(_, waking)| {
            let age = now.since(waking.since);
            age >= WAKING_LIMIT || waking.has_exited && age >= REPEAT_DELAY
        });
        for actor in Vec::from_iter(expired.map(|(actor, _)| actor.clone())) {
            self.waking.remove(&actor);
            if must_activate(&actor) {
                self.enqueue(actor);
            } else {
                self.passed.insert(actor);
            }
        }
    }

    /// Returns the time until the next turn.
    pub(super) fn pause(&self, now: Now) -> Duration {
        let queues = self.queues.iter();
        let waits = queues.map(|(lane, queue)| lane.remaining(queue, now));
        waits.fold(PAUSE_MAX, Duration::min).max(PAUSE_MIN)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u64) -> Key {
        Key::new("a", number.to_string())
    }

    /// Returns alarms at the seconds from 1 to `last`.
    fn alarms(last: u64) -> Alarms {
        let mut alarms = Alarms::default();
        for second in 1..=last {
            let mut alarm = Alarm::NONE;
            alarm.time = AlarmTime::at(DueTime(second * 1_000));
            alarms.set(key(second), Some(alarm));
        }
        alarms
    }

    fn turn(alarms: &mut Alarms, second: u64, must_activate: impl Fn(&Key) -> bool) -> Vec<Key> {
        let unix = Duration::from_secs(second);
        let monotonic = Timestamp::ZERO + unix;
        alarms.turn(Now { monotonic, unix }, 2, must_activate)
    }

    #[test]
    fn type_that_fills_the_window_does_not_delay_another() {
        let mut alarms = alarms(6);
        assert_eq!(turn(&mut alarms, 9, |_| true), [key(1), key(2)]);
        let other = Key::new("b", "1");
        alarms.set(other.clone(), Some(alarms.get(&key(6))));
        assert_eq!(turn(&mut alarms, 9, |actor| *actor > key(2)), [other]);
    }

    #[test]
    fn retries_back_off_and_do_not_delay_a_first_attempt() {
        let mut alarms = alarms(9);
        let mut activations = BTreeMap::<Key, Vec<u64>>::new();
        for second in 9..120 {
            for actor in turn(&mut alarms, second, |_| true) {
                alarms.on_passivation(&actor);
                alarms.set(actor.clone(), Some(alarms.get(&actor)));
                activations.entry(actor).or_default().push(second);
            }
        }
        assert_eq!(activations[&key(9)][0], 16);
        let gaps = activations[&key(1)].windows(2);
        let gaps = Vec::from_iter(gaps.map(|pair| pair[1] - pair[0]));
        assert!(
            matches!(gaps[..], [.., 16..=18, 30..=32, 30..=32]),
            "{gaps:?}"
        );
    }

    #[test]
    fn backlog_is_activated_in_a_window_that_stuck_actors_leave() {
        let mut alarms = alarms(6);
        let active_until = |last| move |child: &Key| *child > key(last);
        assert_eq!(turn(&mut alarms, 0, |_| unreachable!()), []);
        assert_eq!(turn(&mut alarms, 9, active_until(0)), [key(1), key(2)]);
        assert_eq!(turn(&mut alarms, 9, active_until(2)), []);
        alarms.set(key(1), None);
        assert_eq!(turn(&mut alarms, 9, active_until(2)), [key(3)]);
        assert_eq!(turn(&mut alarms, 14, active_until(3)), [key(4), key(5)]);
    }

    #[test]
    fn due_alarm_returns_when_its_instance_or_its_node_is_gone() {
        let mut alarms = alarms(1);
        assert_eq!(turn(&mut alarms, 1, |_| false), []);
        alarms.on_new_hosts();
        assert_eq!(turn(&mut alarms, 1, |_| true), [key(1)]);
        alarms.on_passivation(&key(1));
        assert_eq!(turn(&mut alarms, 1, |_| true), []);
        assert_eq!(turn(&mut alarms, 2, |_| true), [key(1)]);
        assert_eq!(turn(&mut alarms, 7, |_| false), []);
        alarms.on_passivation(&key(1));
        assert_eq!(turn(&mut alarms, 7, |_| true), [key(1)]);
    }
}

//! The times at which inactive actors must be activated for their reminders. Performs no I/O.
//!
//! An actor with reminders has one *alarm* in the store, which is never later than its first reminder.
//! An early or stale alarm is harmless: the instance corrects it. An active actor fires its own
//! reminders, so an alarm matters only while the actor has no record.
//!
//! Every node receives all alarms with its view, and one host is responsible for each.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::record;
use crate::collections::{SortedMap, SortedSet};
use crate::runtime::Timestamp;
use crate::store::{self, Entry, Revision, Value};
use crate::types::Key;

/// The number of actors that a node has activated, and whose alarms are still unchanged.
pub(super) const WAKING_MAX: usize = 256;
/// The time after which such an actor no longer counts, so that stuck ones do not block the others.
const WAKING_LIMIT: Duration = Duration::from_secs(5);
/// The least time between two activations for the same alarm.
const REPEAT_DELAY: Duration = Duration::from_secs(1);
/// The number of alarms that one turn examines, because the view is locked meanwhile.
const TURN_LEN_MAX: usize = 4_096;
/// The bounds on the time between turns. The wall clock can jump, and an earlier alarm can appear.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// A wall-clock time, in milliseconds since the Unix epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct AlarmTime(pub(crate) u64);

impl AlarmTime {
    /// The time of an actor that has no alarm.
    pub(crate) const NEVER: Self = Self(u64::MAX);

    /// Rounds up, so that a reminder is never early.
    pub(crate) fn after(now: Duration, delay: Duration) -> Self {
        let milliseconds = now.saturating_add(delay).as_nanos().div_ceil(1_000_000);
        Self(milliseconds.try_into().unwrap_or(u64::MAX))
    }

    pub(crate) const fn remaining(self, now: Duration) -> Duration {
        Duration::from_millis(self.0).saturating_sub(now)
    }

    /// Returns the value of an alarm's key, unless that must be deleted.
    pub(crate) fn encode(self) -> Option<Value> {
        (self != Self::NEVER).then(|| self.0.to_be_bytes().to_vec().into())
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
        let bytes = entry.value.first_chunk().copied().unwrap_or_default();
        Self {
            time: AlarmTime(u64::from_be_bytes(bytes)),
            revision: entry.mod_revision,
        }
    }
}

struct Waking {
    since: Timestamp,
    has_exited: bool,
}

/// Each alarm is in exactly one of `queue`, `waking` and `passed`.
#[derive(Default)]
pub(super) struct Alarms {
    all: SortedMap<Key, Alarm>,
    queue: SortedSet<(AlarmTime, Key)>,
    waking: SortedMap<Key, Waking>,
    /// The due alarms that are left to an instance or to another node.
    passed: SortedSet<Key>,
}

impl Alarms {
    pub(super) fn get(&self, actor: &Key) -> Alarm {
        self.all.get(actor).copied().unwrap_or(Alarm::NONE)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn set(&mut self, actor: Key, alarm: Option<Alarm>) {
        if let Some(earlier) = self.all.remove(&actor) {
            self.queue.remove(&(earlier.time, actor.clone()));
            self.waking.remove(&actor);
            self.passed.remove(&actor);
        }
        if let Some(alarm) = alarm {
            self.queue.insert((alarm.time, actor.clone()));
            self.all.insert(actor, alarm);
        }
    }

    fn enqueue(&mut self, actor: Key) {
        self.queue.insert((self.get(&actor).time, actor));
    }

    /// Records that an actor's record was deleted.
    pub(super) fn on_passivation(&mut self, actor: &Key) {
        if self.passed.remove(actor) {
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
        now: Timestamp,
        unix_time: Duration,
        waking_max: usize,
        must_activate: impl Fn(&Key) -> bool,
    ) -> Vec<Key> {
        let expired = self.waking.iter().filter(|(_, it)| {
            now.since(it.since)
                >= if it.has_exited {
                    REPEAT_DELAY
                } else {
                    WAKING_LIMIT
                }
        });
        for actor in Vec::from_iter(expired.map(|(actor, _)| actor.clone())) {
            self.waking.remove(&actor);
            self.enqueue(actor);
        }
        for _ in 0..TURN_LEN_MAX {
            if self.waking.len() >= waking_max || !self.remaining(unix_time).is_zero() {
                break;
            }
            let Some((_, actor)) = self.queue.pop_first() else {
                break;
            };
            if must_activate(&actor) {
                let waking = Waking {
                    since: now,
                    has_exited: false,
                };
                self.waking.insert(actor, waking);
            } else {
                self.passed.insert(actor);
            }
        }
        let waking = self.waking.iter();
        let inactive = waking.filter(|(actor, it)| !it.has_exited && must_activate(actor));
        inactive.map(|(actor, _)| actor.clone()).collect()
    }

    fn remaining(&self, unix_time: Duration) -> Duration {
        let first = self.queue.first();
        first.map_or(Duration::MAX, |(time, _)| time.remaining(unix_time))
    }

    /// Returns the time until the next turn.
    pub(super) fn pause(&self, unix_time: Duration) -> Duration {
        self.remaining(unix_time).clamp(PAUSE_MIN, PAUSE_MAX)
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
            alarm.time = AlarmTime(second * 1_000);
            alarms.set(key(second), Some(alarm));
        }
        alarms
    }

    fn turn(alarms: &mut Alarms, second: u64, must_activate: impl Fn(&Key) -> bool) -> Vec<Key> {
        let now = Duration::from_secs(second);
        alarms.turn(Timestamp::ZERO + now, now, 2, must_activate)
    }

    #[test]
    fn backlog_is_activated_in_a_window_that_stuck_actors_leave() {
        let mut alarms = alarms(6);
        let active_until = |last| move |it: &Key| *it > key(last);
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

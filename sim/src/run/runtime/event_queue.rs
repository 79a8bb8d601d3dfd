//! A single time-ordered queue of timers, messages and fault episodes.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;
use std::pin::Pin;
use std::task::{Context, Waker};
use std::time::Duration;

use madsim::time::{Sleep, TimeHandle};
use slab::Slab;
use steadfast_base::runtime::NodeId;

use super::clock::NodeClock;

#[expect(
    clippy::disallowed_types,
    reason = "madsim takes its deadlines in this type; no clock is read"
)]
type MadsimInstant = std::time::Instant;

/// An event that is scheduled for a simulated time.
#[derive(Debug, Clone, Copy)]
pub(crate) enum QueuedEvent {
    /// The timer in this slot fires.
    Timer(u32),
    /// The message in this slot arrives.
    Message(u32),
    /// The connection in this slot has a timer due.
    Socket(u32),
    /// The episode with this index begins.
    EpisodeStart(u32),
    /// The episode with this index ends.
    EpisodeEnd(u32),
    /// The workload ends all faults.
    HealAll,
    /// The workload stops the program of this node, which then starts again.
    Restart(NodeId),
    /// The director must poll the phases of the run.
    PollPhases,
    /// The program of this node has exited.
    ProgramExit(NodeId),
    /// A panic that the test does not allow ends the run.
    Panic,
}

/// Converts the key of a [`Slab`] to a slot, whose 32 bits keep the entries of the queue small.
///
/// Traces depend on the order of slots: a slab reuses the key that was freed last.
pub(crate) fn slot_of(key: usize) -> u32 {
    u32::try_from(key).expect("a slab has fewer than 2^32 entries")
}

/// A queue entry, ordered by time and then by insertion order. The order is reversed, so
/// that the max-heap yields the earliest entry first.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) due: u64,
    pub(crate) sequence: u64,
    pub(crate) event: QueuedEvent,
}

impl Entry {
    const fn new(due: u64, sequence: u64, event: QueuedEvent) -> Self {
        Self {
            due,
            sequence,
            event,
        }
    }

    /// Returns the time and sequence number as one comparison key.
    const fn key(&self) -> u128 {
        (self.due as u128) << 64 | self.sequence as u128
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Entry {}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }

    // The only comparison that the heap uses.
    fn le(&self, other: &Self) -> bool {
        self.key() >= other.key()
    }
}

impl Ord for Entry {
    fn cmp(&self, other: &Self) -> Ordering {
        other.key().cmp(&self.key())
    }
}

/// A pending timer.
#[derive(Debug)]
struct Timer {
    /// `None` for a timer of the world itself.
    node: Option<NodeId>,
    deadline: u64,
    goal: u128,
    due: u64,
    sequence: u64,
    waker: Waker,
}

impl Timer {
    /// Returns whether `entry` is this timer's current queue entry.
    const fn owns(&self, entry: &Entry) -> bool {
        self.due == entry.due && self.sequence == entry.sequence
    }
}

/// Identifies a timer by its slot and, because slots are reused, its sequence number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct TimerId {
    slot: u32,
    sequence: u64,
}

/// The pending events and the madsim alarms registered for them.
///
/// A madsim alarm cannot be cancelled and uses memory until it fires. An entry that is due
/// soon therefore gets its own alarm, while a later entry gets one only if nothing is due
/// before it.
pub(crate) struct EventQueue {
    heap: BinaryHeap<Entry>,
    sequence: u64,
    timers: Slab<Timer>,
    cancelled: usize,
    /// Used to register madsim alarms; never awaited.
    sleep: Pin<Box<Sleep>>,
    /// madsim's instant for simulated time zero.
    zero: MadsimInstant,
    alarm: Waker,
    pump: Waker,
    /// The deadlines of the registered alarms.
    alarms: BinaryHeap<Reverse<u64>>,
    /// The deadlines of the two most recently registered alarms. Timers are often set for
    /// the same instant, with a message sent in between.
    last_alarms: [u64; 2],
    /// Whether an alarm is firing. madsim's timers are then locked, so no alarm can be
    /// registered.
    is_firing: bool,
    /// The wakers that the pump wakes after its next dispatch.
    pub(crate) released: Vec<Waker>,
}

impl EventQueue {
    /// The number of stale entries of cancelled timers tolerated before the heap is
    /// rebuilt.
    const CANCELLED_MIN: usize = 256;

    /// The horizon within which an entry is due soon, in nanoseconds. It covers message
    /// delays and the periods of busy nodes, because whenever no alarm is pending the pump
    /// must be scheduled to register one. The alarm of a cancelled timer fires needlessly,
    /// but most cancelled timers are timeouts, which are longer than this.
    const SOON: u64 = 32_000_000;

    /// The timer resolution, in nanoseconds. Deadlines are rounded up to a multiple of it,
    /// so that nearly simultaneous timers fire together and the scheduler chooses the order
    /// of their tasks.
    const TICK: u64 = 1_000;

    pub(crate) fn new(time: &TimeHandle) -> Self {
        Self {
            heap: BinaryHeap::new(),
            sequence: 0,
            timers: Slab::new(),
            cancelled: 0,
            sleep: Box::pin(time.sleep(Duration::ZERO)),
            zero: time.now_instant() - time.elapsed(),
            alarm: Waker::noop().clone(),
            pump: Waker::noop().clone(),
            alarms: BinaryHeap::new(),
            last_alarms: [0; 2],
            is_firing: false,
            released: Vec::new(),
        }
    }

    /// Sets the waker that madsim's timers call.
    pub(crate) fn set_alarm(&mut self, alarm: Waker) {
        self.alarm = alarm;
    }

    /// Sets the waker of the pump, which handles entries that an alarm callback cannot.
    pub(crate) fn set_pump(&mut self, waker: &Waker) {
        if !self.pump.will_wake(waker) {
            self.pump = waker.clone();
        }
    }

    /// Wakes the pump immediately.
    pub(crate) fn wake_pump(&self) {
        self.pump.wake_by_ref();
    }

    /// Returns the number of entries that were ever added.
    pub(crate) const fn entries(&self) -> u64 {
        self.sequence
    }

    /// Adds an entry and returns its sequence number. A `due` of `u64::MAX` means never.
    pub(crate) fn push(&mut self, now: u64, due: u64, event: QueuedEvent) -> u64 {
        self.sequence += 1;
        let sequence = self.sequence;
        self.insert(now, Entry::new(due, sequence, event));
        sequence
    }

    /// Removes and returns the next due entry, if any. It may belong to a cancelled timer.
    #[inline]
    pub(crate) fn pop_due(&mut self, now: u64) -> Option<Entry> {
        if self.heap.peek()?.due > now {
            return None;
        }
        self.heap.pop()
    }

    /// Returns the action of the next due entry without removing it. It may belong to a
    /// cancelled timer.
    pub(crate) fn peek_due(&self, now: u64) -> Option<QueuedEvent> {
        let entry = self.heap.peek()?;
        (entry.due <= now).then_some(entry.event)
    }

    /// Sets whether an alarm is firing. While it is, no alarms are registered for later
    /// entries.
    pub(crate) const fn set_firing(&mut self, is_firing: bool) {
        self.is_firing = is_firing;
    }

    /// Records that an alarm fired and returns its deadline. madsim fires each alarm once,
    /// in order.
    pub(crate) fn pop_alarm(&mut self) -> u64 {
        self.alarms.pop().map_or(0, |Reverse(alarm)| alarm)
    }

    /// Returns whether the next entry has an alarm. If not, [`rearm`](Self::rearm) must be
    /// called.
    pub(crate) fn is_armed(&self) -> bool {
        match (self.heap.peek(), self.alarms.peek()) {
            (None, _) => true,
            (Some(_), None) => false,
            (Some(entry), Some(Reverse(alarm))) => *alarm <= entry.due,
        }
    }

    /// Registers an alarm for the next entry unless it has one.
    pub(crate) fn rearm(&mut self, now: u64) {
        if !self.is_armed()
            && let Some(entry) = self.heap.peek()
        {
            let due = entry.due;
            self.arm(now, due);
        }
    }

    /// Sets a timer on a clock.
    pub(crate) fn set_timer(
        &mut self,
        now: u64,
        node: Option<NodeId>,
        clock: &NodeClock,
        deadline: u64,
        waker: &Waker,
    ) -> TimerId {
        let goal = clock.goal(now, deadline);
        let due = next_tick(clock.due(deadline, goal));
        self.sequence += 1;
        let sequence = self.sequence;
        let key = self.timers.insert(Timer {
            node,
            deadline,
            goal,
            due,
            sequence,
            waker: waker.clone(),
        });
        let slot = slot_of(key);
        let event = QueuedEvent::Timer(slot);
        self.insert(now, Entry::new(due, sequence, event));
        TimerId { slot, sequence }
    }

    /// Returns whether the timer is still pending, and if so updates its waker. The previous waker
    /// is moved to `replaced`, which must be dropped outside the lock.
    pub(crate) fn refresh_timer(
        &mut self,
        id: TimerId,
        waker: &Waker,
        replaced: &mut Option<Waker>,
    ) -> bool {
        let timer = self.timers.get_mut(id.slot as usize);
        let Some(timer) = timer.filter(|timer| timer.sequence == id.sequence) else {
            return false;
        };
        if !timer.waker.will_wake(waker) {
            *replaced = Some(std::mem::replace(&mut timer.waker, waker.clone()));
        }
        true
    }

    /// Cancels a timer. Returns its waker, which must be dropped outside the lock.
    pub(crate) fn cancel_timer(&mut self, id: TimerId) -> Option<Waker> {
        let timer = self.timers.get(id.slot as usize)?;
        if timer.sequence != id.sequence {
            return None;
        }
        self.cancel(id.slot as usize)
    }

    /// Fires the timer in this slot and returns its node and waker, or `None` if the entry
    /// belongs to a cancelled timer.
    pub(crate) fn fire_timer(
        &mut self,
        slot: u32,
        entry: &Entry,
    ) -> Option<(Option<NodeId>, Waker)> {
        let key = slot as usize;
        if !self.timers.get(key).is_some_and(|timer| timer.owns(entry)) {
            self.cancelled = self.cancelled.saturating_sub(1);
            return None;
        }
        let timer = self.timers.remove(key);
        Some((timer.node, timer.waker))
    }

    /// Clears the queue and disables alarms. Returns the wakers of all timers, which must
    /// be dropped outside the lock.
    pub(crate) fn end(&mut self) -> Vec<Waker> {
        self.alarm = Waker::noop().clone();
        let keys: Vec<usize> = self.timers.iter().map(|(key, _)| key).collect();
        let wakers = keys
            .into_iter()
            .filter_map(|key| self.cancel(key))
            .collect();
        self.heap.clear();
        wakers
    }

    /// Cancels all timers of a node.
    pub(crate) fn cancel_node_timers(&mut self, node: NodeId) -> Vec<Waker> {
        let keys: Vec<usize> = self.keys_of(node).collect();
        keys.into_iter()
            .filter_map(|key| self.cancel(key))
            .collect()
    }

    /// Recomputes the due times of a node's timers after its clock rate has changed.
    /// Returns the number of timers that moved.
    pub(crate) fn reschedule(&mut self, now: u64, node: NodeId, clock: &NodeClock) -> usize {
        let keys: Vec<usize> = self.keys_of(node).collect();
        let mut moved = 0;
        for key in keys {
            let Some(timer) = self.timers.get_mut(key) else {
                continue;
            };
            let due = next_tick(clock.due(timer.deadline, timer.goal));
            if due != timer.due {
                timer.due = due;
                let sequence = timer.sequence;
                let event = QueuedEvent::Timer(slot_of(key));
                self.cancelled += 1;
                self.insert(now, Entry::new(due, sequence, event));
                moved += 1;
            }
        }
        moved
    }

    /// Returns the waker and the due time of each pending timer.
    pub(crate) fn timers(&self) -> impl Iterator<Item = (&Waker, u64)> {
        self.timers
            .iter()
            .map(|(_, timer)| (&timer.waker, timer.due))
    }

    fn keys_of(&self, node: NodeId) -> impl Iterator<Item = usize> {
        self.timers
            .iter()
            .filter_map(move |(key, timer)| (timer.node == Some(node)).then_some(key))
    }

    fn cancel(&mut self, key: usize) -> Option<Waker> {
        let timer = self.timers.try_remove(key)?;
        self.cancelled += 1;
        if self.cancelled > Self::CANCELLED_MIN && self.cancelled > self.heap.len() / 2 {
            let mut entries = std::mem::take(&mut self.heap).into_vec();
            entries.retain(|entry| self.is_live(entry));
            self.heap = entries.into();
            self.cancelled = 0;
        }
        Some(timer.waker)
    }

    fn is_live(&self, entry: &Entry) -> bool {
        let QueuedEvent::Timer(slot) = entry.event else {
            return true;
        };
        self.timers
            .get(slot as usize)
            .is_some_and(|timer| timer.owns(entry))
    }

    fn insert(&mut self, now: u64, entry: Entry) {
        if entry.due == u64::MAX {
            return;
        }
        self.heap.push(entry);
        self.arm(now, entry.due);
    }

    fn arm(&mut self, now: u64, due: u64) {
        if due <= now {
            self.wake_pump();
            return;
        }
        if self.is_firing {
            return;
        }
        let is_soon = due - now < Self::SOON;
        // An alarm with a future deadline cannot have fired yet.
        let [last, before] = self.last_alarms;
        if due == last || due == before {
            self.last_alarms = [due, if due == last { before } else { last }];
            return;
        }
        let next = self.alarms.peek().map(|Reverse(alarm)| *alarm);
        if next.is_some_and(|alarm| alarm == due || alarm < due && !is_soon) {
            return;
        }
        // `reset` accepts any deadline, whereas the constructor of `Sleep` waits at least a
        // millisecond. Polling registers a timer that calls the waker.
        let deadline = self.zero + Duration::from_nanos(due);
        self.sleep.as_mut().reset(deadline);
        let context = &mut Context::from_waker(&self.alarm);
        if self.sleep.as_mut().poll(context).is_ready() {
            self.wake_pump();
        } else {
            self.alarms.push(Reverse(due));
            self.last_alarms = [due, last];
        }
    }
}

/// Rounds a time up to the next tick.
fn next_tick(due: u64) -> u64 {
    due.checked_next_multiple_of(EventQueue::TICK)
        .unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The crate does not promise this order, and stored capsules depend on it.
    #[test]
    fn slab_reuses_the_last_freed_key_and_iterates_in_key_order() {
        let mut slab = Slab::new();
        assert_eq!([(); 4].map(|()| slab.insert(())), [0, 1, 2, 3]);
        for key in [1, 3, 0, 2] {
            slab.remove(key);
        }
        assert_eq!([(); 5].map(|()| slab.insert(())), [2, 0, 3, 1, 4]);
        assert!(slab.iter().map(|(key, ())| key).eq(0..5));
    }
}

//! The choice of the calls that an overloaded actor rejects. Performs no I/O.
//!
//! Skipping expired calls is not enough: the oldest remaining call is then always about to expire,
//! so its reply is late. An actor therefore also rejects the calls that it predicts to be late. A
//! prediction can be wrong, so it is restrained in three ways:
//!
//! - Nothing is predicted until a call has expired in the mailbox.
//! - A call waits until it has no time left for even the next turn. Only a full mailbox, which holds
//!   up other senders, is cleared of the calls that would be late in their own turn.
//! - The number of rejections in one turn starts at zero, and grows only with the calls that have
//!   really been late.

use std::collections::VecDeque;
use std::time::Duration;

use crate::cluster::Caller;
use crate::runtime::Timestamp;

/// The numbers of intervals from which the pace is computed.
const SAMPLES_MIN: usize = 2;
const SAMPLES_MAX: usize = 32;
/// The time without a rejection after which an actor with an empty mailbox has recovered.
const RECOVERY: Duration = Duration::from_secs(10);
/// The time without a message after which its pace is outdated.
const IDLE_MAX: Duration = Duration::from_secs(1);
/// The factor by which the last message must beat the pace to make that unreliable.
const SPEEDUP: u32 = 4;
/// The factor by which a late reply raises the number of rejections in one turn.
const GROWTH: usize = 8;
/// The pause after a review of the mailbox for each of its messages, which bounds the overhead.
/// Meanwhile, each call is checked when its turn comes.
const REVIEW_PAUSE: Duration = Duration::from_micros(25);

/// The state of an actor that has recently rejected a call.
#[derive(Default)]
pub(super) struct Overload {
    /// The latest intervals between two messages, while the actor was busy.
    intervals: VecDeque<Duration>,
    taken_at: Option<Timestamp>,
    /// The deadline of the message that was taken then.
    deadline: Timestamp,
    /// The number of calls that one turn may reject before they have expired.
    allowance: usize,
    /// The number that this turn has rejected.
    spent: usize,
    emptied_at: Option<Timestamp>,
    rejected_at: Timestamp,
    review_at: Timestamp,
}

impl Overload {
    pub(super) const fn rejected(&mut self, now: Timestamp) {
        self.rejected_at = now;
    }

    /// Records that the actor begins to handle a message from its mailbox.
    pub(super) fn taken(&mut self, now: Timestamp, deadline: Timestamp) {
        self.handled(now);
        self.deadline = deadline;
        self.spent = 0;
        self.taken_at = Some(now);
        self.emptied_at = None;
    }

    /// Records that the actor has handled the message that it took last.
    pub(super) fn handled(&mut self, now: Timestamp) {
        if let Some(earlier) = self.taken_at.take() {
            self.intervals.truncate(SAMPLES_MAX - 1);
            self.intervals.push_front(now.since(earlier));
            if now >= self.deadline && self.intervals.len() >= SAMPLES_MIN {
                self.allowance = self.allowance.max(1).saturating_mul(GROWTH);
            }
        }
    }

    /// Records that the mailbox is empty.
    pub(super) fn emptied(&mut self, now: Timestamp) {
        self.handled(now);
        // The actor is idle because it has rejected too much.
        if self.has_sped_up() {
            self.intervals.truncate(1);
        }
        self.emptied_at.get_or_insert(now);
    }

    /// Returns `true` if the last message was much faster than the pace.
    fn has_sped_up(&self) -> bool {
        let last = self.intervals.front();
        last.is_some_and(|last| Some(*last * SPEEDUP) < self.pace())
    }

    /// Returns `true` if the overload has ended.
    pub(super) fn has_ended(&self, now: Timestamp) -> bool {
        self.emptied_at.is_some_and(|emptied_at| {
            now.since(emptied_at) > IDLE_MAX || now.since(self.rejected_at) > RECOVERY
        })
    }

    /// Returns the usual time for one message, if enough are known.
    fn pace(&self) -> Option<Duration> {
        if self.intervals.len() < SAMPLES_MIN {
            return None;
        }
        // One stall must not condemn a whole mailbox.
        let longest = self.intervals.iter().max()?;
        let total = self.intervals.iter().sum::<Duration>();
        Some(total.saturating_sub(*longest) / (self.intervals.len() as u32 - 1))
    }

    /// Returns a forecast for a review of the mailbox, if one is due.
    pub(super) fn forecast(&self, now: Timestamp, is_full: bool) -> Option<Forecast> {
        if now < self.review_at {
            return None;
        }
        self.predict(now, is_full)
    }

    /// Returns `true` if the call whose turn has come must be rejected.
    pub(super) fn rejects(&mut self, now: Timestamp, caller: &Caller, is_last: bool) -> bool {
        let Some(mut forecast) = self.predict(now, false) else {
            return false;
        };
        let is_rejected = forecast.rejects(Some(caller), is_last);
        if is_rejected {
            self.spent += 1;
        }
        is_rejected
    }

    fn predict(&self, now: Timestamp, is_full: bool) -> Option<Forecast> {
        let pace = self.pace()?;
        let is_reliable = self.intervals.len() == SAMPLES_MAX && !self.has_sped_up();
        Some(Forecast {
            now,
            delay: if is_full && is_reliable {
                pace
            } else {
                Duration::ZERO
            },
            // The next handler may take twice as long as usual.
            replies_at: now + pace * 2,
            allowance: self.allowance.saturating_sub(self.spent),
            expired: 0,
            reviewed: 0,
            has_kept: false,
        })
    }

    pub(super) fn reviewed(&mut self, now: Timestamp, forecast: &Forecast) {
        self.review_at = now + REVIEW_PAUSE * forecast.reviewed;
        self.spent = self.spent.max(self.allowance - forecast.allowance);
        self.allowance = self.allowance.saturating_add(forecast.expired);
    }
}

/// Spaces out the rejections that a node returns to its callers. Callers that retry after a fixed
/// delay could otherwise use up the processor time that the overloaded actor needs.
#[derive(Default)]
pub(super) struct Throttle {
    next_at: Timestamp,
}

impl Throttle {
    const INTERVAL: Duration = Duration::from_millis(4);

    /// Returns the time at which a call may return, which is not after `latest` unless that is past.
    pub(super) fn reserve(&mut self, now: Timestamp, latest: Timestamp) -> Timestamp {
        let at = self.next_at.max(now);
        if at > latest {
            return latest;
        }
        self.next_at = at + Self::INTERVAL;
        at
    }
}

/// The predicted times of the replies to the messages of a mailbox.
pub(super) struct Forecast {
    now: Timestamp,
    /// The time by which each message that is kept is assumed to delay the later ones.
    delay: Duration,
    replies_at: Timestamp,
    allowance: usize,
    expired: usize,
    reviewed: u32,
    has_kept: bool,
}

impl Forecast {
    /// Returns `true` if the next message must be rejected. Only a call has a caller. The last
    /// message is kept if the actor would otherwise be idle.
    pub(super) fn rejects(&mut self, caller: Option<&Caller>, is_last: bool) -> bool {
        self.reviewed = self.reviewed.saturating_add(1);
        let caller = caller.unwrap_or(&Caller::UNLIMITED);
        if self.now >= caller.deadline {
            self.expired += 1;
            return true;
        }
        let is_late = self.replies_at > caller.reply_by;
        if is_late && self.allowance > 0 && (self.has_kept || !is_last) {
            self.allowance -= 1;
            return true;
        }
        self.has_kept = true;
        self.replies_at = self.replies_at + self.delay;
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Timestamp {
        Timestamp::ZERO + Duration::from_millis(milliseconds)
    }

    /// Returns an actor that has handled `count` messages of 10 ms until 5 s. The last `late` of
    /// them have missed their deadlines.
    fn after(count: u64, late: u64) -> Overload {
        let mut overload = Overload::default();
        for left in (1..=count).rev() {
            let deadline = if left <= late { at(0) } else { Timestamp::MAX };
            overload.taken(at(5_000 - 10 * left), deadline);
        }
        overload.handled(at(5_000));
        overload
    }

    /// Returns the deadlines that a review at 5 s keeps.
    fn kept(overload: &mut Overload, is_full: bool, deadlines: &[u64]) -> Vec<u64> {
        overload.review_at = at(0);
        let mut forecast = overload.forecast(at(5_000), is_full).unwrap();
        let mut kept = Vec::new();
        for (deadline, number) in deadlines.iter().zip(1..) {
            let caller = Caller {
                deadline: at(*deadline),
                reply_by: at(*deadline),
                ..Caller::UNLIMITED
            };
            if !forecast.rejects(Some(&caller), number == deadlines.len()) {
                kept.push(*deadline);
            }
        }
        overload.reviewed(at(5_000), &forecast);
        kept
    }

    #[test]
    fn call_waits_for_its_last_turn_unless_the_mailbox_is_full_and_the_pace_is_known() {
        let deadlines = [5_010, 5_020, 5_025, 5_030];
        assert_eq!(kept(&mut after(40, 1), false, &deadlines), deadlines[1..]);
        assert_eq!(kept(&mut after(4, 1), true, &deadlines), deadlines[1..]);
        assert_eq!(kept(&mut after(40, 1), true, &deadlines), [5_020, 5_030]);
        let mut faster = after(40, 1);
        faster.taken(at(5_000), Timestamp::MAX);
        faster.handled(at(5_000));
        assert_eq!(kept(&mut faster, true, &deadlines), deadlines[1..]);
    }

    #[test]
    fn rejections_grow_with_the_calls_that_were_late() {
        let rejected = |overload: &mut _| 100 - kept(overload, false, &[5_010; 100]).len();
        let by_late_calls = [0, 1, 2].map(|late| rejected(&mut after(4, late)));
        assert_eq!(by_late_calls, [0, 8, 64]);
        let mut overload = after(4, 0);
        assert_eq!(kept(&mut overload, false, &[4_000, 5_000, 5_010]), [5_010]);
        assert_eq!(rejected(&mut overload), 2);
    }

    #[test]
    fn calls_are_rejected_in_their_turn_within_the_same_allowance() {
        let mut overload = after(4, 1);
        assert_eq!(kept(&mut overload, false, &[5_010; 6]).len(), 1);
        let caller = Caller::new(at(5_000), Duration::from_millis(10), None);
        let rejections = [true, false, false, false, false];
        let rejections = rejections.map(|is_last| overload.rejects(at(5_000), &caller, is_last));
        assert_eq!(rejections, [false, true, true, true, false]);
    }

    #[test]
    fn one_stall_does_not_change_the_pace() {
        let mut overload = after(4, 0);
        overload.taken(at(5_000), Timestamp::MAX);
        overload.handled(at(9_000));
        assert_eq!(overload.pace(), Some(Duration::from_millis(10)));
    }

    #[test]
    fn slow_pace_is_forgotten_after_a_quick_message_or_a_pause() {
        let mut overload = after(4, 0);
        overload.taken(at(5_000), Timestamp::MAX);
        overload.emptied(at(5_001));
        assert!(overload.forecast(at(5_500), false).is_none());
        assert!(!overload.has_ended(at(5_500)));
        assert!(overload.has_ended(at(6_500)));
    }

    #[test]
    fn rejections_are_spaced_out_within_their_deadlines() {
        let mut throttle = Throttle::default();
        let times = [100, 100, 6, 100].map(|latest| throttle.reserve(at(0), at(latest)));
        assert_eq!(times, [0, 4, 6, 8].map(at));
    }

    #[test]
    fn last_call_is_kept_if_the_actor_would_be_idle() {
        assert_eq!(kept(&mut after(4, 1), false, &[5_001, 5_002]), [5_002]);
    }
}

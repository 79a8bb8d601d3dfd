//! The choice of the calls that an overloaded actor rejects. Performs no I/O.
//!
//! Skipping expired calls is not enough: the oldest remaining call is then always about to expire,
//! so its reply is late. An actor therefore predicts when it would reply to each queued call. It
//! does so only after a call has expired in its mailbox, so that a wrong prediction cannot affect a
//! program in which no call times out.

use std::collections::VecDeque;
use std::time::Duration;

use crate::runtime::Timestamp;

/// The numbers of intervals from which the pace is computed.
const SAMPLES_MIN: usize = 3;
const SAMPLES_MAX: usize = 32;
/// The time without a rejection after which an actor with an empty mailbox has recovered.
const RECOVERY: Duration = Duration::from_secs(10);
/// The time without a message after which its pace is outdated.
const IDLE_MAX: Duration = Duration::from_secs(1);
/// The factor by which the last message before a pause must beat the pace to replace it.
const SPEEDUP: u32 = 4;
/// The pause after a review of the mailbox for each of its messages, which bounds the overhead.
const REVIEW_PAUSE: Duration = Duration::from_nanos(500);

/// The state of an actor that has recently rejected a call.
#[derive(Default)]
pub(super) struct Overload {
    /// The latest intervals between two messages, while the actor was busy.
    intervals: VecDeque<Duration>,
    taken_at: Option<Timestamp>,
    emptied_at: Option<Timestamp>,
    rejected_at: Timestamp,
    review_at: Timestamp,
}

impl Overload {
    pub(super) const fn rejected(&mut self, now: Timestamp) {
        self.rejected_at = now;
    }

    /// Records that the actor begins to handle a message from its mailbox.
    pub(super) fn taken(&mut self, now: Timestamp) {
        self.end_interval(now);
        self.taken_at = Some(now);
        self.emptied_at = None;
    }

    fn end_interval(&mut self, now: Timestamp) {
        if let Some(earlier) = self.taken_at.take() {
            self.intervals.truncate(SAMPLES_MAX - 1);
            self.intervals.push_front(now.since(earlier));
        }
    }

    /// Records that the mailbox is empty.
    pub(super) fn emptied(&mut self, now: Timestamp) {
        let last = self.taken_at.map(|taken_at| now.since(taken_at));
        // The actor has become much faster, and is idle because it has rejected too much.
        if last.is_some_and(|last| Some(last * SPEEDUP) < self.pace()) {
            self.intervals.clear();
        }
        self.end_interval(now);
        self.emptied_at.get_or_insert(now);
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
    pub(super) fn forecast(&self, now: Timestamp) -> Option<Forecast> {
        if now < self.review_at {
            return None;
        }
        let pace = self.pace()?;
        Some(Forecast {
            pace,
            // The next handler may take twice as long as usual.
            replies_at: now + pace * 2,
            reviewed: 0,
            has_kept: false,
        })
    }

    pub(super) fn reviewed(&mut self, now: Timestamp, forecast: &Forecast) {
        self.review_at = now + REVIEW_PAUSE * forecast.reviewed;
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
    pace: Duration,
    replies_at: Timestamp,
    reviewed: u32,
    has_kept: bool,
}

impl Forecast {
    /// Returns `true` if the next message must be rejected. The last one is kept if the actor
    /// would otherwise be idle.
    pub(super) fn rejects(&mut self, reply_by: Timestamp, is_last: bool) -> bool {
        self.reviewed = self.reviewed.saturating_add(1);
        if self.replies_at > reply_by && (self.has_kept || !is_last) {
            return true;
        }
        self.has_kept = true;
        self.replies_at = self.replies_at + self.pace;
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(milliseconds: u64) -> Timestamp {
        Timestamp::ZERO + Duration::from_millis(milliseconds)
    }

    /// Returns the deadlines that are kept at 5 s, after messages at 10 ms intervals and one stall.
    fn kept(deadlines: &[u64]) -> Vec<u64> {
        let mut overload = Overload::default();
        for time in [0, 10, 20, 4_990, 5_000] {
            overload.taken(at(time));
        }
        let mut forecast = overload.forecast(at(5_000)).unwrap();
        let numbered = deadlines.iter().zip(1..);
        let kept = numbered.filter(|(deadline, number)| {
            !forecast.rejects(at(**deadline), *number == deadlines.len())
        });
        kept.map(|(deadline, _)| *deadline).collect()
    }

    #[test]
    fn only_calls_that_would_be_late_behind_the_kept_ones_are_rejected() {
        assert_eq!(
            kept(&[5_010, 5_020, 5_025, 5_030, 9_000]),
            [5_020, 5_030, 9_000]
        );
    }

    #[test]
    fn slow_pace_is_forgotten_after_a_quick_message_or_a_pause() {
        let mut overload = Overload::default();
        for time in [0, 400, 800, 1_200] {
            overload.taken(at(time));
        }
        assert!(overload.forecast(at(1_200)).is_some());
        overload.emptied(at(1_201));
        assert!(overload.forecast(at(1_500)).is_none());
        assert!(!overload.has_ended(at(1_500)));
        assert!(overload.has_ended(at(2_500)));
    }

    #[test]
    fn rejections_are_spaced_out_within_their_deadlines() {
        let mut throttle = Throttle::default();
        let times = [100, 100, 6, 100].map(|latest| throttle.reserve(at(0), at(latest)));
        assert_eq!(times, [0, 4, 6, 8].map(at));
    }

    #[test]
    fn last_call_is_kept_if_the_actor_would_be_idle() {
        assert_eq!(kept(&[5_001, 5_002]), [5_002]);
    }
}

//! The send rate limiter.
//!
//! A token bucket that holds one second's worth of sends and refills continuously.

use super::packet::Urgency;
use crate::runtime::Timestamp;

const SECOND: u64 = 1_000_000_000;

/// A token bucket. Tokens are scaled by nanoseconds per second to avoid rounding losses.
#[derive(Debug)]
pub(super) struct RateLimiter {
    per_second: u64,
    content: u64,
    filled: Timestamp,
}

impl RateLimiter {
    /// Creates a full bucket.
    pub(super) fn new(per_second: u32, now: Timestamp) -> Self {
        let per_second = u64::from(per_second);
        Self {
            per_second,
            content: per_second * SECOND,
            filled: now,
        }
    }

    /// Returns `true` if the bucket is within two sends of full.
    pub(super) const fn is_full(&self) -> bool {
        self.content + 2 * SECOND >= self.per_second * SECOND
    }

    /// Takes one token. Returns `false` if none is left, or if a low-priority packet would
    /// use the half reserved for vital packets.
    pub(super) fn take(&mut self, now: Timestamp, urgency: Urgency) -> bool {
        let since = u64::try_from(now.since(self.filled).as_nanos()).unwrap_or(u64::MAX);
        self.filled = self.filled.max(now);
        let size = self.per_second * SECOND;
        let gained = since.min(SECOND) * self.per_second;
        self.content = size.min(self.content + gained);
        let kept = match urgency {
            Urgency::Vital => 0,
            Urgency::Spare => size / 2,
        };
        let taken = self.content >= kept + SECOND;
        if taken {
            self.content -= SECOND;
        }
        taken
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn takes(limiter: &mut RateLimiter, now: u64, urgency: Urgency) -> u32 {
        let mut taken = 0;
        while limiter.take(Timestamp(now), urgency) {
            taken += 1;
        }
        taken
    }

    #[test]
    fn a_burst_is_one_seconds_worth_and_half_of_it_is_for_what_is_vital() {
        let mut limiter = RateLimiter::new(10, Timestamp::ZERO);
        assert_eq!(takes(&mut limiter, 0, Urgency::Spare), 5);
        assert_eq!(takes(&mut limiter, 0, Urgency::Vital), 5);
    }

    #[test]
    fn sends_come_back_evenly_and_do_not_pile_up() {
        let mut limiter = RateLimiter::new(10, Timestamp::ZERO);
        assert_eq!(takes(&mut limiter, 0, Urgency::Vital), 10);
        assert_eq!(takes(&mut limiter, SECOND / 10 - 1, Urgency::Vital), 0);
        assert_eq!(takes(&mut limiter, SECOND / 10, Urgency::Vital), 1);
        assert_eq!(takes(&mut limiter, 100 * SECOND, Urgency::Vital), 10);
    }
}

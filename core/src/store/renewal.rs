//! Lease renewal scheduling and validity tracking.

use std::time::Duration;

use crate::runtime::Timestamp;

/// The number of renewals per TTL. Also bounds the timeout of each, so that one that is lost
/// leaves time for another.
const RENEWALS_PER_TTL: u32 = 3;

/// The TTL divided by this is the delay after a failed renewal.
const RETRIES_PER_TTL: u32 = 10;

/// The reason why a lease is no longer valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LeaseEnd {
    /// The store reported that the lease does not exist, or was
    /// [restored](super::Unavailable::Restored) to an earlier revision.
    Gone,
    /// No renewal was acknowledged in time. The lease may or may not still exist.
    Lapsed,
    /// Its holder [closed](super::LeaseHandle::close) it.
    Closed,
    /// Renewal stopped because the holder [orphaned](super::LeaseHandle::orphan) the lease
    /// or dropped its [`KeepAlive`](super::KeepAlive). The lease expires after its TTL.
    Orphaned,
}

/// The validity of a lease, as known to its holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LeaseState {
    /// The lease is valid at least until `until`.
    Valid {
        /// The deadline, on the holder's clock.
        until: Timestamp,
    },
    /// The lease is no longer valid. This state is final.
    Ended(LeaseEnd),
}

/// The next renewal action.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// Wait until this time.
    WaitUntil(Timestamp),
    /// Renew with this timeout.
    Renew(Duration),
    /// The lease may have expired.
    Lapsed,
}

/// Returns the margin of a lease that was requested for `ttl + delay`. A store may grant more, as
/// etcd does by rounding up. Clock drift grows with the time, so the margin keeps its share.
pub(super) fn margin(ttl: Duration, delay: Duration, granted: Duration) -> Duration {
    let requested = ttl.saturating_add(delay);
    let added = granted.saturating_sub(requested).as_nanos();
    let share = added.saturating_mul(delay.as_nanos()) / requested.as_nanos().max(1);
    delay.saturating_add(Duration::from_nanos(share.try_into().unwrap_or(u64::MAX)))
}

/// The renewal schedule of one lease.
///
/// The TTL is counted from when a renewal was sent, not from its response. The store starts
/// counting later, so the holder considers the lease expired before the store does,
/// provided that both clocks run at the same rate. The margin covers a slower clock of the holder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Renewal {
    ttl: Duration,
    /// The part of the TTL on which the holder does not rely.
    margin: Duration,
    until: Timestamp,
    next: Timestamp,
}

impl Renewal {
    /// Creates the schedule for a lease that was requested at `sent_at`.
    pub(super) fn new(ttl: Duration, margin: Duration, sent_at: Timestamp) -> Self {
        Self {
            ttl,
            margin,
            until: sent_at + ttl.saturating_sub(margin),
            next: sent_at + ttl / RENEWALS_PER_TTL,
        }
    }

    /// Returns the time until which the lease is guaranteed to be valid.
    pub(super) const fn until(&self) -> Timestamp {
        self.until
    }

    /// Returns the action to take at `now`.
    pub(super) fn step(&self, now: Timestamp) -> Step {
        if now >= self.until {
            Step::Lapsed
        } else if now >= self.next {
            Step::Renew(self.until.since(now).min(self.ttl / RENEWALS_PER_TTL))
        } else {
            Step::WaitUntil(self.next)
        }
    }

    /// Records that the renewal sent at `sent_at` succeeded with this TTL.
    pub(super) fn renewed(&mut self, ttl: Duration, sent_at: Timestamp) {
        self.ttl = ttl;
        self.until = self.until.max(sent_at + ttl.saturating_sub(self.margin));
        self.next = sent_at + ttl / RENEWALS_PER_TTL;
    }

    /// Records a failed renewal and schedules a retry.
    pub(super) fn failed(&mut self, now: Timestamp) {
        let delay = (self.ttl / RETRIES_PER_TTL).max(Duration::from_millis(1));
        // Never past the deadline, so that expiry is detected on time.
        self.next = (now + delay).min(self.until);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::at;

    const TTL: Duration = Duration::from_secs(9);

    #[test]
    fn renewals_are_a_third_of_the_ttl_apart() {
        let mut renewal = Renewal::new(TTL, Duration::ZERO, at(0));
        assert_eq!(renewal.step(at(1)), Step::WaitUntil(at(3)));
        assert_eq!(renewal.step(at(3)), Step::Renew(TTL / 3));
        renewal.renewed(TTL, at(3));
        assert_eq!(renewal.until(), at(12));
        assert_eq!(renewal.step(at(4)), Step::WaitUntil(at(6)));
        // The validity counts from when the renewal was sent.
        assert_eq!(renewal.step(at(12)), Step::Lapsed);
    }

    #[test]
    fn failed_renewals_are_retried_until_the_lease_lapses() {
        let mut renewal = Renewal::new(TTL, Duration::ZERO, at(0));
        let mut now = at(3);
        let mut attempts = 0;
        loop {
            match renewal.step(now) {
                Step::Renew(limit) => {
                    let end = now + limit;
                    assert!(end <= at(9), "an attempt at {now} may take {limit:?}");
                    attempts += 1;
                    renewal.failed(now);
                }
                Step::WaitUntil(next) => {
                    assert!(now < next && next <= at(9), "{next} after {now}");
                    now = next;
                }
                Step::Lapsed => break,
            }
        }
        assert_eq!((now, renewal.until()), (at(9), at(9)));
        assert!(attempts > 3, "{attempts} attempts");
    }
}

//! The wait of the voter whose stop ends the quorum, as a state machine. Performs no I/O.
//!
//! It waits for as long as another host needs its vote and the store makes progress. Each host bounds
//! its own handover. `suspension.rs` drives it.

use std::time::Duration;

use super::closing::{Limits, WAIT_MAX};
use crate::runtime::Timestamp;
use crate::store::Revision;

/// The time for which the view may stall although no majority responds, before and after the
/// suspension is written.
const UNWRITTEN_MAX: Duration = Duration::from_secs(3);
const OUTAGE_MAX: Duration = Duration::from_secs(5);

/// The result of probing the voters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quorum {
    /// A majority is not about to stop.
    Lasting,
    /// A majority responds, so it can still elect a leader.
    Departing,
    Lost,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    /// No other host is left.
    Vacated,
    /// A majority stays after all, so that the hosts can keep their children.
    QuorumStays,
    /// The view has not advanced for this time.
    Stalled(Duration),
    TimedOut,
}

pub(super) struct LastVoter {
    limits: Limits,
    started_at: Timestamp,
    /// The revision of the view, and the time at which it was first seen.
    seen: (Revision, Timestamp),
    /// The last time at which a majority responded. One lost probe does not show an outage.
    responded_at: Timestamp,
    /// The revision of the first write of the suspension that is known to have succeeded.
    pub(super) written_at: Option<Revision>,
}

impl LastVoter {
    pub(super) const fn new(limits: Limits, now: Timestamp, watched_at: Revision) -> Self {
        Self {
            limits,
            started_at: now,
            seen: (watched_at, now),
            responded_at: now,
            written_at: None,
        }
    }

    /// A host that has joined just before the write is in the view only as of that write.
    pub(super) fn is_vacated(&self, watched_at: Revision, has_others: bool) -> bool {
        !has_others && Some(watched_at) >= self.written_at
    }

    /// Returns the end of the wait, or `None` if the voter must write the suspension again.
    pub(super) fn step(
        &mut self,
        now: Timestamp,
        watched_at: Revision,
        has_others: bool,
        quorum: Quorum,
    ) -> Option<End> {
        if self.is_vacated(watched_at, has_others) {
            return Some(End::Vacated);
        } else if watched_at != self.seen.0 {
            self.seen = (watched_at, now);
        }
        if quorum == Quorum::Lasting {
            return Some(End::QuorumStays);
        } else if quorum == Quorum::Departing {
            self.responded_at = now;
        }
        let outage_max = self.written_at.map_or(UNWRITTEN_MAX, |_| OUTAGE_MAX);
        let limit = if now.since(self.responded_at) >= outage_max {
            outage_max
        } else {
            self.limits.total().max(OUTAGE_MAX)
        };
        if now.since(self.seen.1) >= limit {
            return Some(End::Stalled(limit));
        }
        (now.since(self.started_at) >= WAIT_MAX).then_some(End::TimedOut)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_lost_probe_does_not_end_the_wait_for_an_election() {
        let second = Duration::from_secs(1);
        let limits = Limits::new(10 * second, 2 * second);
        let mut voter = LastVoter::new(limits, Timestamp::ZERO, Revision(0));
        for (time, quorum, expected) in [
            (8, Quorum::Departing, None),
            (9, Quorum::Lost, None),
            (11, Quorum::Lost, Some(End::Stalled(UNWRITTEN_MAX))),
        ] {
            let now = Timestamp::ZERO + time * second;
            assert_eq!(voter.step(now, Revision(0), true, quorum), expected);
        }
    }

    #[test]
    fn voter_waits_for_an_election_only_while_a_majority_responds() {
        let second = Duration::from_secs(1);
        for (quorum, writes_per_second, expected) in [
            (Quorum::Lost, 0, (3, End::Stalled(UNWRITTEN_MAX))),
            (Quorum::Departing, 0, (30, End::Stalled(30 * second))),
            (Quorum::Lost, 1, (600, End::TimedOut)),
            (Quorum::Lasting, 0, (0, End::QuorumStays)),
        ] {
            let limits = Limits::new(10 * second, 2 * second);
            let mut voter = LastVoter::new(limits, Timestamp::ZERO, Revision(0));
            let end = (0..1_000).find_map(|time| {
                let now = Timestamp::ZERO + Duration::from_secs(time);
                let revision = Revision(time * writes_per_second);
                Some((time, voter.step(now, revision, true, quorum)?))
            });
            assert_eq!(end, Some(expected), "{quorum:?}");
        }
    }
}

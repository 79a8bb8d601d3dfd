//! The time by which slow disks extend the waits of an election.
//!
//! openraft neither sends nor responds while it writes. A vote takes two fsyncs, and the winner
//! needs four more before its first heartbeat. If that outlasts the election timeout, each election
//! disrupts the previous one.
//!
//! The extension follows from measured times. Doubling a timeout after each failed election was
//! rejected: it would also delay the recovery from lost messages, and would need several failures
//! for every new leader. Safety does not depend on any of these waits.

use std::sync::Arc;
use std::time::Duration;

use crate::store::raft::options::Timeouts;
use crate::store::raft::storage::MarkWriter;
use crate::sync::Mutex;

/// The length of the extension, in fsyncs: the six of an election, and a margin.
const FSYNCS: u32 = 8;

/// A node's estimate of how slow the disks of a quorum are. Shared by the processes of one run.
#[derive(Clone)]
pub(crate) struct DiskDelay {
    timeouts: Timeouts,
    marks: MarkWriter,
    /// The response time of the latest late vote, or zero.
    late_vote: Arc<Mutex<Duration>>,
}

impl DiskDelay {
    pub(crate) fn new(timeouts: Timeouts, marks: MarkWriter) -> Self {
        Self {
            timeouts,
            marks,
            late_vote: Arc::default(),
        }
    }

    /// Returns the extension, which is zero unless a disk is too slow for the election timeout.
    pub(crate) fn extension(&self) -> Duration {
        let remote = *self.late_vote.lock() / 2;
        extension(self.timeouts, self.marks.fsync_time().max(remote))
    }

    /// Records the response time of a voter while there is no leader.
    pub(crate) fn vote_received(&self, time: Duration) {
        if time > self.timeouts.lease {
            *self.late_vote.lock() = time;
        }
    }

    /// Records the duration of a commit. A short one shows that a quorum has fast disks.
    pub(crate) fn committed(&self, time: Duration) {
        if time <= self.timeouts.lease {
            self.forget_votes();
        }
    }

    pub(crate) fn forget_votes(&self) {
        *self.late_vote.lock() = Duration::ZERO;
    }
}

fn extension(timeouts: Timeouts, fsync: Duration) -> Duration {
    if fsync <= timeouts.election / 4 {
        return Duration::ZERO;
    }
    fsync.saturating_mul(FSYNCS).min(timeouts.vote())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::RaftOptions;

    #[test]
    fn extension_is_zero_for_normal_disks_and_bounded_for_slow_ones() {
        let timeouts = Timeouts::of(&RaftOptions::new([]));
        for (fsync, expected) in [(50, 0), (120, 960), (1_000, 8_000), (u64::MAX, 8_000)] {
            let found = extension(timeouts, Duration::from_millis(fsync));
            assert_eq!(found, Duration::from_millis(expected), "{fsync} ms");
        }
    }
}

//! The process that takes snapshots, purges the log and removes obsolete files.

use std::sync::Arc;

use super::run::Replica;
use crate::process::ExitReason;
use crate::runtime::Clock;
use crate::store::raft::adapter::LogId;
use crate::store::raft::options::RaftOptions;
use crate::store::raft::storage::SharedLog;

/// A larger state is saved only once the log has grown by a fixed share of it, so that the
/// cost of snapshots per write does not grow with the state.
const SMALL_STATE: u64 = 1 << 23;
const STATE_PER_LOG: u64 = 4;

/// The time without progress after which the log is no longer retained for a node that is
/// catching up from a snapshot, in election timeouts.
const HOLD_ELECTIONS: u32 = 50;

/// The thresholds of compaction.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Policy {
    entries: u64,
    entries_kept: u64,
    bytes: u64,
}

impl Policy {
    pub(crate) const fn of(options: &RaftOptions) -> Self {
        Self {
            entries: options.snapshot_after,
            entries_kept: options.log_kept,
            bytes: options.snapshot_bytes,
        }
    }

    /// Returns `true` if a state of `state` bytes needs a snapshot after the log has grown by
    /// this many entries and bytes.
    const fn is_due(&self, entries: u64, bytes: u64, state: u64) -> bool {
        (entries >= self.entries || bytes >= self.bytes)
            && (state <= SMALL_STATE || bytes >= state / STATE_PER_LOG)
    }

    /// Returns the most bytes of log that are retained for a node that is catching up.
    fn held_max(&self, state: u64) -> u64 {
        state.max(self.bytes.saturating_mul(4))
    }
}

/// Compacts the log whenever that is due, until openraft stops.
pub(crate) async fn run(replica: Arc<Replica>, policy: Policy, writer: SharedLog) -> ExitReason {
    compact(&replica, policy, &writer).await;
    ExitReason::Normal
}

async fn compact(replica: &Replica, policy: Policy, writer: &SharedLog) -> Option<()> {
    let mut metrics = replica.raft.data_metrics();
    // The first index after the snapshot that a new one was requested for, and after the one that
    // `purge` was computed for.
    let mut requested = None;
    let mut planned = 0;
    let mut purge = None;
    // The first index after the segments that the next snapshot is to include.
    let mut sealed = None;
    let next = |log_id: Option<LogId>| log_id.map_or(0, |log_id| log_id.index + 1);
    loop {
        let (applied, saved) = {
            let metrics = metrics.borrow_and_update();
            (next(metrics.last_applied), next(metrics.snapshot))
        };
        let state = replica.shared.lock().machine.snapshot_len() as u64;
        let log = &replica.log;
        let bytes = log
            .weight_since(saved)
            .saturating_sub(log.weight_since(applied));
        let entries = applied.saturating_sub(saved);
        // openraft ignores a request while it is building an earlier snapshot, so a request is
        // repeated after as many entries again.
        let is_new = requested.is_none_or(|(base, at)| base != saved || applied >= at);
        if entries > 0 && is_new && sealed.is_none() && policy.is_due(entries, bytes, state) {
            requested = Some((saved, applied + entries));
            // A snapshot includes whole segments, so that damage to its entries loses nothing.
            replica.ok_or_report(writer.seal().await);
            sealed = Some(next(log.last()));
        }
        // The log may have been truncated meanwhile.
        if sealed.is_some_and(|end| applied >= end.min(next(log.last()))) {
            sealed = None;
            replica.raft.trigger().snapshot().await.ok()?;
        }
        if saved > planned {
            planned = saved;
            let kept = log.start_of_last(saved - 1, policy.entries_kept, policy.bytes / 4);
            purge = kept.checked_sub(1);
        }
        if let Some(index) = purge {
            let now = replica.runtime().now();
            let elections = replica.runtime().tuned("store.log.hold", HOLD_ELECTIONS, 5);
            let since = now - replica.timeouts.election * elections;
            // A former leader's record of its followers no longer advances.
            let is_lacked = index > replica.peers.followers.purge_limit(since);
            let is_needed = is_lacked && replica.leader() == Some(replica.id());
            if is_lacked && !is_needed {
                replica
                    .runtime()
                    .reached("steadfast.store.former_leader_purges");
            }
            if !is_needed || log.weight_since(0) > policy.held_max(state) {
                purge = None;
                replica.raft.trigger().purge_log(index).await.ok()?;
            }
        }
        replica.ok_or_report(writer.obsolete.remove(&replica.files).await);
        replica.ok_or_report(replica.snapshots.remove_garbage().await);
        metrics.changed().await.ok()?;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn snapshot_is_due_by_entries_or_bytes_and_less_often_for_a_large_state() {
        let policy = Policy::of(&RaftOptions::new([]));
        assert!(!policy.is_due(4_999, 1 << 20, 100));
        assert!(policy.is_due(5_000, 1 << 20, 100));
        assert!(policy.is_due(130, 1 << 25, 100));
        assert!(!policy.is_due(50_000, 1 << 27, 1 << 30));
        assert!(policy.is_due(300, 1 << 28, 1 << 30));
    }
}

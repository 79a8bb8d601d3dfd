//! Read access to the log, concurrent with writes.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use openraft::{EntryPayload, OptionalSend, RaftLogReader};

use super::record::LogContent;
use crate::runtime::AnyRuntime;
use crate::store::raft::adapter::{Entry, LogId, RaftStorageError, Types, Vote};
use crate::sync::Mutex;

/// The maximum size of one read, in bytes. At least one entry is always returned.
const READ_BYTES_MAX: usize = 1 << 18;

/// Reads the log of a node from memory.
#[derive(Clone)]
pub(crate) struct LogReader(Arc<Mutex<LogContent>>, AnyRuntime);

impl LogReader {
    pub(crate) const fn new(content: Arc<Mutex<LogContent>>, runtime: AnyRuntime) -> Self {
        Self(content, runtime)
    }

    /// Returns the latest vote that this node saved.
    pub(crate) fn vote(&self) -> Option<Vote> {
        self.0.lock().vote
    }

    /// Returns the last entry that this node knows to be committed.
    pub(crate) fn committed(&self) -> Option<LogId> {
        self.0.lock().committed
    }

    /// Returns the last entry that was purged.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.0.lock().purged
    }

    /// Returns the last entry, even if it exists only in a snapshot.
    pub(crate) fn last(&self) -> Option<LogId> {
        self.0.lock().last()
    }

    /// Returns the estimated memory of the entries from `index` on, in bytes.
    pub(crate) fn weight_since(&self, index: u64) -> u64 {
        self.0.lock().weight_since(index)
    }

    /// Returns the first index from which the entries up to `last` number at most `count` and
    /// weigh at most `weight`.
    pub(crate) fn start_of_last(&self, last: u64, count: u64, weight: u64) -> u64 {
        let content = self.0.lock();
        let last_entry = content.entries.get(&last);
        let end = last_entry.map_or(0, |stored| stored.weight.end);
        let entries = content.entries.range(..=last).rev();
        let kept = entries.take_while(|(index, stored)| {
            last - **index < count && end.saturating_sub(stored.weight.start) <= weight
        });
        kept.last().map_or(last + 1, |(index, _)| *index)
    }

    /// Returns the committed entry of this log that `other` would replace, if any.
    pub(crate) fn committed_conflict(&self, other: LogId) -> Option<LogId> {
        let content = self.0.lock();
        content
            .committed
            .filter(|committed| other.index <= committed.index)?;
        log_id_at(&content, other.index).filter(|own| *own != other)
    }

    /// Returns `true` if this log has the entry, or was purged exactly up to it.
    pub(crate) fn contains(&self, log_id: LogId) -> bool {
        log_id_at(&self.0.lock(), log_id.index) == Some(log_id)
    }

    /// Returns `true` if this node may have lost entries that it acknowledged.
    pub(crate) fn is_suspect(&self) -> bool {
        self.0.lock().suspect.is_some()
    }

    /// Returns `true` if this node may have lost committed entries that a log ending with
    /// `last` lacks. A leader that was elected after the loss has all committed entries.
    pub(crate) fn is_suspect_for(&self, last: Option<LogId>) -> bool {
        let suspect = self.0.lock().suspect;
        suspect.is_some_and(|vote| last.is_none_or(|last| last.leader_id <= vote.leader_id))
    }

    /// Records that this node has all entries that it ever acknowledged. The next append makes
    /// this durable.
    pub(crate) fn clear_suspicion(&self) {
        self.0.lock().suspect = None;
    }

    /// Returns the voters of every membership entry at or after `index`, including entries
    /// still being written.
    pub(crate) fn voters_since(&self, index: u64) -> Vec<Vec<BTreeSet<u32>>> {
        let content = self.0.lock();
        let entries = content.entries.range(index..);
        let changes = entries.filter_map(|(_, stored)| match &stored.entry.payload {
            EntryPayload::Membership(members) => Some(members.get_joint_config().clone()),
            EntryPayload::Blank | EntryPayload::Normal(_) => None,
        });
        changes.collect()
    }

    /// Returns the entries of a range that fit into `bytes_max`, and at least one if any
    /// exist.
    pub(crate) fn entries(&self, range: impl RangeBounds<u64>, bytes_max: usize) -> Vec<Entry> {
        let content = self.0.lock();
        let start = range.start_bound().cloned();
        let end = range.end_bound().cloned();
        if is_empty(start, end) {
            return Vec::new();
        }
        let mut bytes = 0;
        let found = content.entries.range((start, end));
        let fitting = found.take_while(|(_, stored)| {
            let first = bytes == 0;
            bytes += stored.len;
            first || bytes <= bytes_max
        });
        fitting.map(|(_, stored)| stored.entry.clone()).collect()
    }
}

fn log_id_at(content: &LogContent, index: u64) -> Option<LogId> {
    match content.entries.get(&index) {
        Some(stored) => Some(stored.entry.log_id),
        None => content.purged.filter(|purged| purged.index == index),
    }
}

fn is_empty(start: Bound<u64>, end: Bound<u64>) -> bool {
    let first = match start {
        Bound::Included(start) => start,
        Bound::Excluded(start) => start + 1,
        Bound::Unbounded => 0,
    };
    match end {
        Bound::Included(end) => end < first,
        Bound::Excluded(end) => end <= first,
        Bound::Unbounded => false,
    }
}

impl RaftLogReader<Types> for LogReader {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, RaftStorageError> {
        Ok(self.entries(range, usize::MAX))
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, RaftStorageError> {
        let Self(_, runtime) = &*self;
        let bytes_max = runtime.tuned("store.log.read", READ_BYTES_MAX, 1 << 11);
        Ok(self.entries(start..end, bytes_max))
    }
}

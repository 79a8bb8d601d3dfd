//! Read access to the log, concurrent with writes.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::{Bound, RangeBounds};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::{EntryPayload, OptionalSend, RaftLogReader};

use super::consensus::{Entry, LogId, RaftStorageError, Types, Vote};
use super::record::Content;

/// The maximum size of one read, in bytes. At least one entry is always returned.
const READ_BYTES_MAX: usize = 1 << 18;

/// Reads the log of a node from memory.
#[derive(Clone)]
pub(super) struct LogReader(Arc<Mutex<Content>>);

impl LogReader {
    pub(super) const fn new(content: Arc<Mutex<Content>>) -> Self {
        Self(content)
    }

    /// Returns the latest vote that this node saved.
    pub(super) fn vote(&self) -> Option<Vote> {
        self.lock().vote
    }

    fn lock(&self) -> MutexGuard<'_, Content> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the last entry that this node knows to be committed.
    pub(super) fn committed(&self) -> Option<LogId> {
        self.lock().committed
    }

    /// Returns the voters of every membership entry at or after `index`, including entries
    /// still being written.
    pub(super) fn voters_since(&self, index: u64) -> Vec<Vec<BTreeSet<u32>>> {
        let content = self.lock();
        let entries = content.entries.range(index..).map(|(_, entry)| entry);
        let changes = entries.filter_map(|entry| match &entry.payload {
            EntryPayload::Membership(members) => Some(members.get_joint_config().clone()),
            EntryPayload::Blank | EntryPayload::Normal(_) => None,
        });
        changes.collect()
    }

    /// Returns the entries of a range that fit into `bytes_max`, and at least one if any
    /// exist.
    pub(super) fn entries(&self, range: impl RangeBounds<u64>, bytes_max: usize) -> Vec<Entry> {
        let content = self.lock();
        let start = range.start_bound().cloned();
        let end = range.end_bound().cloned();
        if is_empty(start, end) {
            return Vec::new();
        }
        let mut bytes = 0;
        let found = content.entries.range((start, end));
        let fitting = found.take_while(|(_, entry)| {
            let first = bytes == 0;
            bytes += size(entry);
            first || bytes <= bytes_max
        });
        fitting.map(|(_, entry)| entry.clone()).collect()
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

/// Returns the encoded size of an entry.
fn size(entry: &Entry) -> usize {
    postcard::experimental::serialized_size(entry).unwrap_or(usize::MAX / 2)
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
        Ok(self.entries(start..end, READ_BYTES_MAX))
    }
}

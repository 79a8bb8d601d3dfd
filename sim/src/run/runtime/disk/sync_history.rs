//! The recent syncs of a file, at which corruption is aimed.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

/// The maximum number of syncs remembered per file.
const SYNCS_MAX: usize = 32;

/// Orders the syncs of different files. Its values are only compared with each other, so
/// other runs in the same process do not affect a run.
static SEQUENCE: AtomicU64 = AtomicU64::new(1);

/// The byte ranges that the recent syncs of one file made durable.
#[derive(Debug, Default)]
pub(super) struct SyncHistory {
    /// The ranges, oldest first.
    ranges: VecDeque<Range<usize>>,
    /// The position of the last sync among those of all files, or 0 if there was none.
    sequence: u64,
}

impl SyncHistory {
    pub(super) const fn new() -> Self {
        Self {
            ranges: VecDeque::new(),
            sequence: 0,
        }
    }

    /// Records a sync of `written`, which supersedes the syncs of later offsets.
    pub(super) fn record(&mut self, written: Range<usize>) {
        let is_superseded = |range: &Range<usize>| range.start >= written.start;
        while self.ranges.back().is_some_and(is_superseded) {
            self.ranges.pop_back();
        }
        if self.ranges.len() == SYNCS_MAX {
            self.ranges.pop_front();
        }
        self.ranges.push_back(written);
        self.sequence = SEQUENCE.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns a number that is greater for a file that was synced later, or `None` if no
    /// data was ever synced.
    pub(super) fn sequence(&self) -> Option<u64> {
        (self.sequence > 0).then_some(self.sequence)
    }

    /// Returns the nonempty parts of the ranges in a file of `len` bytes, latest first.
    pub(super) fn ranges(&self, len: usize) -> Vec<Range<usize>> {
        let ranges = self.ranges.iter().rev();
        let within = ranges.map(|range| range.start..range.end.min(len));
        within.filter(|range| !range.is_empty()).collect()
    }
}

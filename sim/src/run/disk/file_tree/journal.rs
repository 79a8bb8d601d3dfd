//! The journal of ext4 with its default options: `data=ordered`, `delalloc`, `auto_da_alloc` and
//! `dioread_nolock`.
//!
//! Every change adds a record, and records commit only in order: [`COMMIT_INTERVAL`] after the
//! oldest one, or at a sync. The record of a write does not carry its data, which waits for a sync
//! of its file or for [writeback](super::writeback). A new file can therefore be durable and empty.
//! A direct write is in the device's cache when it returns, and each commit flushes that cache.
//!
//! A replacement, by rename or by truncation, starts writeback at once. That records the new blocks
//! as *unwritten extents*, which read as zeros, and records the data when the device has written it.
//! A commit does not wait for the second record.
//!
//! A POSIX disk keeps a journal too. Its commits make nothing durable, and only determine whether
//! ext4 could have lost a change.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::{Arc, Weak};

use super::{Entry, FileSystem, FileTree, SyncPoint};
use crate::plan::Key;

/// The default of the mount option `commit`, in nanoseconds.
pub(super) const COMMIT_INTERVAL: u64 = 5_000_000_000;

/// The time that a busy device needs for the writeback of a replacement, in nanoseconds.
const WRITEBACK_TIME: u64 = 50_000_000;

/// The change that a commit of a record makes durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// The changes to directories before this position.
    Names(u64),
    /// The length that ext4 stores for the file at this point.
    Length(SyncPoint),
    /// The blocks and the whole length of the file at this point, without their data.
    Allocation(SyncPoint),
    /// The contents of the file at this point.
    Data(SyncPoint),
    /// The bytes from `start` to `end` of the file at this point.
    Direct {
        point: SyncPoint,
        start: usize,
        end: usize,
    },
}

#[derive(Debug)]
struct Record {
    time: u64,
    entry: Entry,
    step: Step,
}

/// A file that was truncated to length 0, and the handle that did it.
#[derive(Debug)]
struct Truncation {
    entry: Entry,
    handle: Weak<()>,
}

/// The records that have not been committed. A position counts all records of a run.
#[derive(Debug)]
pub(super) struct Journal {
    running: VecDeque<Record>,
    /// The position of the first of them.
    start: u64,
    /// The position in the directory changes up to which they are committed.
    pub(super) names_end: u64,
    /// The records that the writeback in progress will add, with their future times.
    in_flight: VecDeque<Record>,
    /// The truncations whose handles were open at the last access.
    truncated: Vec<Truncation>,
    /// The time of the last access to the disk.
    now: u64,
}

impl Journal {
    pub(super) const fn new() -> Self {
        Self {
            running: VecDeque::new(),
            start: 0,
            names_end: 0,
            in_flight: VecDeque::new(),
            truncated: Vec::new(),
            now: 0,
        }
    }

    /// Returns the position after the last record.
    pub(super) fn end(&self) -> u64 {
        self.start + self.running.len() as u64
    }

    /// Returns the position up to which a sync of `entry` commits. A sync of an unchanged file
    /// commits nothing.
    pub(super) fn end_for_sync(&self, entry: &Entry) -> u64 {
        let is_clean = entry.content().is_ok_and(|content| !content.has_changes())
            && !self.running.iter().any(|record| record.entry.is(entry));
        if is_clean { 0 } else { self.end() }
    }

    /// Returns the position after the record of `step`, or 0 if it is not running.
    pub(super) fn end_of(&self, step: Step) -> u64 {
        let index = self.running.iter().position(|record| record.step == step);
        index.map_or(0, |index| self.start + index as u64 + 1)
    }

    /// Chooses the position of a commit that came early, as when another program syncs.
    pub(super) fn early_end(&self, key: Key) -> u64 {
        if key.chance(0.5) {
            return self.end();
        }
        self.start + key.with(0).below(self.running.len() as u64 + 1)
    }

    /// Leaves the direct writes before `end` in the device's cache, where a crash can tear them,
    /// unless the commit of a later change to a directory has flushed it.
    pub(super) fn skip_last_flush(&mut self, end: u64) {
        let count = self.count(end);
        for record in self.running.range_mut(..count).rev() {
            match record.step {
                Step::Names(_) => break,
                Step::Direct { point, .. } => record.step = Step::Length(point),
                Step::Length(_) | Step::Allocation(_) | Step::Data(_) => {}
            }
        }
    }

    /// Returns the inodes of the running records before `end`.
    pub(super) fn inodes(&self, end: u64) -> impl Iterator<Item = u64> {
        let records = self.running.iter().take(self.count(end));
        records.map(|record| record.entry.inode())
    }

    /// Discards the running records. Returns the point after the first of each file's changes
    /// among them, by inode.
    pub(super) fn abort(&mut self) -> BTreeMap<u64, SyncPoint> {
        self.truncated.clear();
        self.in_flight.clear();
        let mut first_changes = BTreeMap::new();
        for Record { entry, step, .. } in self.take(self.end()) {
            if let Step::Length(point) = step {
                first_changes.entry(entry.inode()).or_insert(point);
            }
        }
        first_changes
    }

    fn count(&self, end: u64) -> usize {
        (end.clamp(self.start, self.end()) - self.start) as usize
    }

    /// Removes and returns the records before `end`.
    fn take(&mut self, end: u64) -> Vec<Record> {
        let count = self.count(end);
        self.start += count as u64;
        self.running.drain(..count).collect()
    }
}

impl FileTree {
    /// Returns whether commits make changes durable.
    pub(super) const fn is_ext4(&self) -> bool {
        matches!(self.file_system, FileSystem::Ext4)
    }

    pub(super) fn record(&mut self, entry: &Entry, step: Step) {
        self.journal.running.push_back(Record {
            time: self.journal.now,
            entry: entry.clone(),
            step,
        });
    }

    /// Starts the writeback of a file that replaces earlier data, as `auto_da_alloc` does.
    pub(super) fn order_data(&mut self, entry: &Entry) {
        if let Ok(mut content) = entry.content() {
            content.collect_mapped(0..usize::MAX);
            let point = content.begin_sync();
            if content.has_delayed_blocks() {
                self.record(entry, Step::Allocation(point));
                self.journal.in_flight.push_back(Record {
                    time: self.journal.now.saturating_add(WRITEBACK_TIME),
                    entry: entry.clone(),
                    step: Step::Data(point),
                });
            }
        }
    }

    /// Orders a range of a file, which has bypassed the page cache, before all later records.
    pub(crate) fn order_direct_write(&mut self, entry: &Entry, range: Range<usize>) {
        if let Ok(mut content) = entry.content() {
            content.set_delayed(false);
            let point = content.begin_sync();
            let Range { start, end } = range;
            self.record(entry, Step::Direct { point, start, end });
        }
    }

    /// Starts the writeback of a truncated file once all clones of `handle` have been dropped.
    pub(crate) fn order_data_on_close(&mut self, entry: &Entry, handle: &Arc<()>) {
        let handle = Arc::downgrade(handle);
        let is_known = |known: &Truncation| known.handle.ptr_eq(&handle);
        if !self.journal.truncated.iter().any(is_known) {
            let entry = entry.clone();
            self.journal.truncated.push(Truncation { entry, handle });
        }
    }

    /// Catches up with the closes, their writeback and the periodic commit since the last access. A
    /// destructor cannot lock the disk, so a close counts as part of the access before it.
    pub(super) fn advance_journal(&mut self, now: u64) {
        let is_closed = |truncation: &mut Truncation| truncation.handle.strong_count() == 0;
        let closed: Vec<_> = self.journal.truncated.extract_if(.., is_closed).collect();
        for Truncation { entry, .. } in closed {
            self.order_data(&entry);
        }
        while let Some(record) = self.journal.in_flight.pop_front_if(|next| next.time <= now) {
            self.commit_if_due(record.time);
            // A sync of the file may have overtaken the writeback.
            if record
                .entry
                .content()
                .is_ok_and(|content| content.has_changes())
            {
                self.journal.running.push_back(record);
            }
        }
        self.commit_if_due(now);
        self.journal.now = now;
    }

    fn commit_if_due(&mut self, now: u64) {
        let oldest = self.journal.running.front();
        if oldest.is_some_and(|record| record.time.saturating_add(COMMIT_INTERVAL) <= now) {
            self.commit(self.journal.end());
        }
    }

    /// Commits the records before `end`.
    pub(super) fn commit(&mut self, end: u64) {
        let is_ext4 = self.is_ext4();
        // The last length of a file supersedes the others.
        let mut lengths = BTreeMap::new();
        for Record { entry, step, .. } in self.journal.take(end) {
            match step {
                Step::Names(end) => self.journal.names_end = end,
                Step::Length(point) => {
                    lengths.insert(entry.inode(), (entry, point));
                }
                Step::Allocation(point) => {
                    if is_ext4 && let Ok(mut content) = entry.content() {
                        content.commit_allocation(point);
                    }
                }
                Step::Direct { point, start, end } if is_ext4 => {
                    if let Ok(mut content) = entry.content() {
                        content.commit_length(point);
                        content.sync_range(point, start..end);
                    }
                }
                Step::Data(point) | Step::Direct { point, .. } => self.store_data(&entry, point),
            }
        }
        if is_ext4 {
            self.log.sync_all(self.journal.names_end);
            for (entry, point) in lengths.into_values() {
                if let Ok(mut content) = entry.content() {
                    content.commit_length(point);
                }
            }
        }
    }

    /// Writes the data of a file back as ext4 does without a sync.
    pub(super) fn store_data(&self, entry: &Entry, point: SyncPoint) {
        let Ok(mut content) = entry.content() else {
            return;
        };
        if self.is_ext4() {
            // Unlike data, a truncation is not lost to an earlier failed sync.
            content.commit_length(point);
            content.finish_sync(point);
        } else {
            content.mark_durable_on_ext4(point);
        }
    }
}

//! The contents of a file on ext4, whose length is journaled apart from its data.

use std::collections::BinaryHeap;

use super::{
    Change, Durability, FileContent, PAGE, Pending, SyncPoint, copy, resize, write, writes,
};
use crate::plan::Key;
use crate::trace::annotation::OnExt4;

/// The unit that a disk writes atomically, in bytes.
const SECTOR: usize = 512;

/// The changes of a file that commits have visited.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The number of changes whose length is committed.
    committed: u64,
    /// The number of changes whose blocks are committed, with or without their data.
    pub(super) allocated: u64,
    /// The number of changes that have their offsets, and the length of the file after them.
    placed: u64,
    len: usize,
    /// The number of changes that truncations have visited, and the end and the position of each
    /// write among them. A truncation thus finds its writes without a search.
    indexed: u64,
    ends: BinaryHeap<(usize, u64)>,
}

impl FileContent {
    /// Makes the length at `point` durable without any data. It follows each resize, but a write
    /// only to the end of the last block, because further blocks are allocated at writeback.
    pub(crate) fn commit_length(&mut self, point: SyncPoint) {
        let first = self.covered(SyncPoint(self.journaled.committed));
        let placed = self.covered(SyncPoint(self.journaled.placed));
        let len = match placed {
            0 => self.durable.as_ref().map_or(0, Vec::len),
            _ => self.journaled.len,
        };
        self.journaled.len = self.fix_offsets_from(placed, len);
        self.journaled.placed = self.begin_sync().0;
        self.journaled.committed = self.journaled.committed.max(point.0);
        for index in first..self.covered(point) {
            let durable = self.durable.get_or_insert_default();
            let change = &mut self.changes[index].change;
            if let Change::Resize(len) = *change {
                resize(durable, len);
                *change = Change::NOTHING;
                self.clip_before(index, len);
            } else if let Some((at, data)) = change.as_write() {
                let end = (*at + data.len()).min(durable.len().next_multiple_of(PAGE));
                if end > durable.len().max(*at) {
                    resize(durable, end);
                }
            }
        }
        self.retire_empty_changes();
    }

    /// Removes the data beyond `len` from the first `count` changes, so that they cannot undo a
    /// durable truncation.
    fn clip_before(&mut self, count: usize, len: usize) {
        let retired = self.retired;
        let first = self.covered(SyncPoint(self.journaled.indexed));
        let Progress { indexed, ends, .. } = &mut self.journaled;
        // Retired writes are removed only when they dominate, which keeps the amortized cost constant.
        if ends.len() > 2 * self.changes.len() {
            ends.retain(|(_, position)| *position >= retired);
        }
        for (index, pending) in self.changes.iter_mut().enumerate().take(count).skip(first) {
            if let Some((at, data)) = pending.change.as_write() {
                ends.push((*at + data.len(), retired + index as u64));
            }
        }
        *indexed = retired + count as u64;
        while let Some(&(end, position)) = ends.peek()
            && end > len
        {
            ends.pop();
            let Some(index) = position.checked_sub(retired) else {
                continue;
            };
            let change = &mut self.changes[index as usize].change;
            match change.as_write() {
                Some((at, data)) if *at < len => {
                    data.truncate(len - *at);
                    ends.push((len, position));
                }
                Some(_) | None => *change = Change::NOTHING,
            }
        }
    }

    /// Sets whether the blocks of the last change are allocated only at writeback.
    pub(crate) fn set_delayed(&mut self, is_delayed: bool) {
        if let Some(last) = self.changes.last_mut() {
            last.is_delayed = is_delayed;
        }
    }

    pub(crate) fn has_delayed_blocks(&self) -> bool {
        self.changes.iter().any(|pending| pending.is_delayed)
    }

    /// Makes the blocks and the whole length at `point` durable, without any data.
    pub(crate) fn commit_allocation(&mut self, point: SyncPoint) {
        self.commit_length(point);
        self.journaled.allocated = self.journaled.allocated.max(point.0);
    }

    /// Extends the file with zeros over the writes before the position `allocated`, and returns
    /// whether it grew. This is the last step of a crash, because unwritten extents hide torn data.
    pub(super) fn expose_unwritten(&mut self, allocated: u64) -> bool {
        let count = self.covered(SyncPoint(allocated));
        let ends = writes(&mut self.changes[..count]).map(|(at, data)| *at + data.len());
        match (ends.max(), &mut self.durable) {
            (Some(end), Some(durable)) if end > durable.len() => {
                resize(durable, end);
                true
            }
            _ => false,
        }
    }

    /// Returns the end of the committed changes, given the point after the first uncommitted one.
    pub(super) fn committed_end(&self, uncommitted: Option<SyncPoint>) -> SyncPoint {
        uncommitted.map_or(self.begin_sync(), |point| SyncPoint(point.0 - 1))
    }

    /// Like [`write_back_ordered`](Self::write_back_ordered), but the last commit may have come
    /// while the data was being written.
    pub(super) fn write_back_unwritten(&mut self, key: Key, end: SyncPoint) -> bool {
        if !self.has_delayed_blocks() {
            // Overwrites do not depend on the journal.
            return self.write_back_ordered(key, end, self.begin_sync());
        }
        let is_torn = self.write_back_ordered(key, end, end);
        let key = key.with_text("unwritten");
        let count = key.with(0).below(self.covered(end) as u64 + 1);
        key.chance(0.5) && self.expose_unwritten(self.retired + count) || is_torn
    }

    /// Makes a pseudorandom part of the data durable, as after early writeback: that in new blocks
    /// before `end`, and that in existing ones before `in_place_end`. Returns whether the durable
    /// contents changed.
    fn write_back_ordered(&mut self, key: Key, end: SyncPoint, in_place_end: SyncPoint) -> bool {
        let before = self.durable.as_deref().map(copy);
        self.fix_offsets();
        if key.with_text("allocation").chance(0.5) {
            self.write_prefix(key.with_text("prefix"), end);
            self.commit_length(end);
        }
        let is_fine = key.with_text("unit").chance(0.5);
        let unit = if is_fine { SECTOR } else { PAGE };
        // The length is left to the journal.
        let length_point = 0;
        self.write_units(key, unit, self.covered(in_place_end), length_point);
        self.durable != before
    }

    /// Makes a prefix of the changes before `end` durable, which may end with the first blocks of
    /// a write. New blocks get their data only in this way, so they are never torn.
    fn write_prefix(&mut self, key: Key, end: SyncPoint) {
        let count = self.covered(end) as u64;
        let whole = key.below(count + 1);
        self.finish_sync(SyncPoint(self.retired + whole));
        if whole < count
            && let Some(first) = self.changes.first()
            && first.durability == Durability::Unsynced
            && let Change::Write { at, data } = &first.change
        {
            let boundaries = (at + data.len()) / PAGE - at / PAGE;
            let cut = (at / PAGE + key.with(0).below(boundaries as u64 + 1) as usize) * PAGE;
            if cut > *at {
                write(self.durable.get_or_insert_default(), *at, &data[..cut - at]);
            }
        }
    }

    /// Notes that ext4, unlike this disk, would have made the changes before `point` durable.
    pub(crate) fn mark_durable_on_ext4(&mut self, point: SyncPoint) {
        self.durable_on_ext4 = self.durable_on_ext4.max(point.0);
    }

    /// Returns whether ext4 could lose the data that a crash of this disk would lose.
    pub(crate) fn loss_on_ext4(&self) -> OnExt4 {
        let has_failed = |pending: &Pending| pending.durability == Durability::Lost;
        match self.covered(SyncPoint(self.durable_on_ext4)) {
            0 => OnExt4::Possible,
            kept if kept < self.changes.len() || self.changes.iter().any(has_failed) => {
                OnExt4::Partly
            }
            _ => OnExt4::Impossible,
        }
    }
}

//! The current and durable contents of one file.
//!
//! A plain crash loses all unsynced changes. Under `TornTail`, the seed chooses which survive.

mod ext4;

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use steadfast_base::runtime::FileName;

use super::mirror::Mirror;
use crate::check::framework::{FileVersion, FileVersions};
use crate::plan::Key;

/// The unit in which the page cache writes data back, in bytes.
pub(crate) const PAGE: usize = 4096;

/// The unsynced changes that survive a crash.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Survivors {
    Nothing,
    /// A pseudorandom prefix, whose last write may be partial.
    Prefix(Key),
    /// A pseudorandom subset, as after writeback in arbitrary order.
    Subset(Key),
    /// A pseudorandom part that ext4 allows, given the point after the first uncommitted change.
    /// New blocks can survive as unwritten extents.
    Unwritten(Key, Option<SyncPoint>),
}

/// A change to a file that is not yet durable.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Change {
    Append(Vec<u8>),
    /// A write at an offset, which may be past the end of the file.
    Write {
        at: usize,
        data: Vec<u8>,
    },
    Resize(usize),
    Replace(Vec<u8>),
    Remove,
}

impl Change {
    /// The place of a change that a partial sync has made durable.
    const NOTHING: Self = Self::Write {
        at: 0,
        data: Vec::new(),
    };

    /// Returns whether the result is independent of the earlier contents.
    const fn supersedes(&self) -> bool {
        matches!(self, Self::Replace(_) | Self::Remove)
    }

    const fn as_write(&mut self) -> Option<(&mut usize, &mut Vec<u8>)> {
        if let Self::Write { at, data } = self {
            return Some((at, data));
        }
        None
    }

    /// Returns the range that the change writes in a file of `len` bytes.
    fn written(&self, len: usize) -> Option<Range<usize>> {
        match self {
            Self::Append(data) => Some(len..len + data.len()),
            Self::Write { at, data } => Some(*at..at + data.len()),
            Self::Replace(data) => Some(0..data.len()),
            Self::Resize(_) | Self::Remove => None,
        }
    }
}

/// The durability state of a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Durability {
    /// The next sync makes it durable.
    Unsynced,
    /// A sync that covered it failed, so no later sync makes it durable.
    Lost,
}

/// A change in the queue of a file.
#[derive(Debug)]
struct Pending {
    change: Change,
    durability: Durability,
    /// Whether it needs new blocks, which ext4 allocates only at writeback.
    is_delayed: bool,
}

/// The effect of a crash on a file with unsynced changes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Crashed {
    /// The result of [`lost_bytes`].
    pub(crate) lost: u64,
    /// Whether part of the changes has survived.
    pub(crate) is_torn: bool,
}

/// The position in a file's changes up to which a sync applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SyncPoint(u64);

/// The contents of one file. `None` contents mean that the file does not exist.
#[derive(Debug, Default)]
pub(crate) struct FileContent {
    /// The contents visible to operations.
    content: Option<Vec<u8>>,
    /// The contents that survive a crash.
    durable: Option<Vec<u8>>,
    /// Whether `durable` is the result of corruption; see [`FileVersion::is_damaged`].
    is_damaged: bool,
    /// The changes since `durable`, in order.
    changes: Vec<Pending>,
    /// The number of changes that are no longer pending.
    retired: u64,
    /// On a POSIX disk, the number of changes that ext4 would have made durable.
    durable_on_ext4: u64,
    /// The progress of ext4's commits, so that each visits only the new changes.
    journaled: ext4::Progress,
    pub(crate) syncs: SyncHistory,
    /// The number of syncs that have failed.
    pub(crate) failed_syncs: u64,
    /// The number of leading bytes for which the disk has allocated space.
    pub(crate) allocated: usize,
    /// The copy that processes have mapped since the last crash.
    mirror: Option<Mirror>,
}

impl FileContent {
    /// Creates an empty file that survives a crash.
    pub(crate) fn empty() -> Self {
        Self {
            content: Some(Vec::new()),
            durable: Some(Vec::new()),
            ..Self::default()
        }
    }

    pub(crate) const fn exists(&self) -> bool {
        self.content.is_some()
    }

    pub(crate) fn read(&self) -> Option<&[u8]> {
        self.content.as_deref()
    }

    /// Returns the contents that survive a crash.
    pub(crate) fn durable(&self) -> Option<&[u8]> {
        self.durable.as_deref()
    }

    pub(crate) fn versions<'a>(&'a self, name: &'a FileName) -> FileVersions<'a> {
        let supersedes = |pending: &Pending| pending.change.supersedes();
        FileVersions {
            name,
            synced: FileVersion {
                bytes: self.durable(),
                is_damaged: self.is_damaged,
            },
            latest: FileVersion {
                bytes: self.read(),
                is_damaged: self.is_damaged && !self.changes.iter().any(supersedes),
            },
        }
    }

    /// Returns the number of bytes written since the last sync.
    pub(crate) fn unsynced_len(&self) -> u64 {
        let written = self
            .changes
            .iter()
            .filter_map(|pending| pending.change.written(0));
        written.map(|range| range.len() as u64).sum()
    }

    pub(crate) const fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Returns whether there are unsynced changes and all of them are appends.
    pub(crate) fn has_only_appends(&self) -> bool {
        let is_append = |pending: &Pending| matches!(pending.change, Change::Append(_));
        !self.changes.is_empty() && self.changes.iter().all(is_append)
    }

    /// Changes the durable contents. Operations see the result, with the unsynced changes
    /// applied to it.
    pub(crate) fn damage<T>(&mut self, damage: impl FnOnce(&mut Option<Vec<u8>>) -> T) -> T {
        self.collect_mapped(0..usize::MAX);
        let result = damage(&mut self.durable);
        self.is_damaged = true;
        self.journaled = ext4::Progress::default();
        self.content.clone_from(&self.durable);
        for Pending { change, .. } in &self.changes {
            make_durable(&mut self.content, change.clone(), Durability::Unsynced);
        }
        self.fill_mirror();
        result
    }

    /// Returns the copy for mappings. `create` provides an empty file for it if there is none.
    pub(crate) fn mirror(
        &mut self,
        create: impl FnOnce() -> io::Result<File>,
    ) -> io::Result<Arc<File>> {
        if let Some(mirror) = &self.mirror {
            return Ok(mirror.0.clone());
        }
        let file = Arc::new(create()?);
        self.mirror = Some(Mirror(file.clone()));
        self.fill_mirror();
        Ok(file)
    }

    fn fill_mirror(&self) {
        if let (Some(mirror), Some(content)) = (&self.mirror, &self.content) {
            mirror.resize(content.len());
            mirror.write(0, content);
        }
    }

    /// Records the changes that processes have made to a range through their mappings. Returns
    /// their number of bytes.
    pub(crate) fn collect_mapped(&mut self, range: Range<usize>) -> usize {
        let mut len = 0;
        if let (Some(mirror), Some(content)) = (&self.mirror, &self.content) {
            for (at, data) in mirror.changes(content, range) {
                self.write(Some(at), &data);
                len += data.len();
            }
        }
        len
    }

    /// Returns whether a crash would leave the contents as they are.
    pub(crate) fn is_durable(&self) -> bool {
        self.changes.is_empty() && self.content == self.durable
    }

    /// Accounts for the last change, which has written `data`.
    fn note_written(&mut self, at: usize, data: &[u8]) {
        self.set_delayed(at + data.len() > self.allocated.next_multiple_of(PAGE));
        if at <= self.allocated.next_multiple_of(PAGE) {
            self.allocated = self.allocated.max(at + data.len());
        }
        if let Some(mirror) = &self.mirror {
            mirror.write(at, data);
        }
    }

    pub(crate) fn append(&mut self, data: &[u8]) {
        self.change(Change::Append(data.to_vec()));
        self.note_written(self.content.as_ref().map_or(0, Vec::len), data);
        self.content.get_or_insert_default().extend_from_slice(data);
    }

    /// Writes at an offset, or appends if there is none.
    pub(crate) fn write(&mut self, at: Option<usize>, data: &[u8]) {
        let content = self.content.get_or_insert_default();
        let Some(at) = at.filter(|at| *at != content.len()) else {
            return self.append(data);
        };
        write(content, at, data);
        self.change(Change::Write {
            at,
            data: data.to_vec(),
        });
        self.note_written(at, data);
    }

    pub(crate) fn resize(&mut self, len: usize) {
        let content = self.content.get_or_insert_default();
        if len <= content.len() {
            self.allocated = self.allocated.min(len);
        }
        resize(content, len);
        if let Some(mirror) = &self.mirror {
            mirror.resize(len);
        }
        self.change(Change::Resize(len));
    }

    pub(crate) fn replace(&mut self, data: &[u8]) {
        self.content = Some(data.to_vec());
        self.change(Change::Replace(data.to_vec()));
    }

    pub(crate) fn remove(&mut self) {
        if self.content.take().is_some() {
            self.change(Change::Remove);
        }
    }

    /// Starts a sync that covers all changes so far.
    pub(crate) const fn begin_sync(&self) -> SyncPoint {
        SyncPoint(self.retired + self.changes.len() as u64)
    }

    /// Completes a sync, making the changes that it covers durable, except those of an
    /// earlier failed sync. Returns the number of bytes made durable.
    pub(crate) fn finish_sync(&mut self, point: SyncPoint) -> u64 {
        let count = self.covered(point);
        self.retired += count as u64;
        let mut len = 0;
        let mut synced: Option<Range<usize>> = None;
        for Pending {
            change, durability, ..
        } in self.changes.drain(..count)
        {
            if let Some(next) = change.written(self.durable.as_ref().map_or(0, Vec::len)) {
                let all = synced.get_or_insert(next.clone());
                *all = all.start.min(next.start)..all.end.max(next.end);
            }
            len += match (durability, &change) {
                (
                    Durability::Unsynced,
                    Change::Append(data) | Change::Replace(data) | Change::Write { data, .. },
                ) => data.len() as u64,
                (Durability::Unsynced, Change::Remove | Change::Resize(_))
                | (Durability::Lost, _) => 0,
            };
            if durability == Durability::Unsynced && change.supersedes() {
                self.is_damaged = false;
            }
            make_durable(&mut self.durable, change, durability);
        }
        if let Some(synced) = synced {
            self.syncs.record(synced);
        }
        len
    }

    /// Completes a sync of only a range and of the length. Returns the number of bytes made
    /// durable.
    pub(crate) fn sync_range(&mut self, point: SyncPoint, range: Range<usize>) -> u64 {
        let count = self.covered(point);
        self.fix_offsets();
        let durable = self.durable.get_or_insert_default();
        let mut len = 0;
        for index in 0..count {
            // If the earlier changes survive a crash, they must not undo this one.
            let (earlier, later) = self.changes.split_at_mut(index);
            let Pending {
                change, durability, ..
            } = &mut later[0];
            if *durability == Durability::Lost {
                continue;
            }
            if let Change::Resize(new) = *change {
                resize(durable, new);
                clip(earlier, new);
                *change = Change::NOTHING;
            } else if let Some((at, data)) = change.as_write() {
                let start = range.start.clamp(*at, *at + data.len());
                let end = range.end.clamp(start, *at + data.len());
                let synced = &data[start - *at..end - *at];
                for (at, data) in writes(earlier) {
                    overwrite(data, *at, synced, start);
                }
                if !synced.is_empty() {
                    write(durable, start, synced);
                }
                len += synced.len() as u64;
                if synced.len() == data.len() {
                    *change = Change::NOTHING;
                }
            }
        }
        self.retire_empty_changes();
        self.syncs.record(range);
        len
    }

    fn retire_empty_changes(&mut self) {
        let is_done = |pending: &&Pending| pending.change == Change::NOTHING;
        let done = self.changes.iter().take_while(is_done).count();
        self.changes.drain(..done);
        self.retired += done as u64;
    }

    /// Turns appends into writes, so that they stay in place if the durable length changes.
    fn fix_offsets(&mut self) {
        self.fix_offsets_from(0, self.durable.as_ref().map_or(0, Vec::len));
    }

    /// Does so from the change at `first`, before which the file has `len` bytes. Returns its final
    /// length.
    fn fix_offsets_from(&mut self, first: usize, mut len: usize) -> usize {
        for Pending { change, .. } in &mut self.changes[first..] {
            if let Change::Append(data) = change {
                let data = std::mem::take(data);
                *change = Change::Write { at: len, data };
            }
            if let Change::Resize(new) = change {
                len = *new;
            }
            len = change.written(len).map_or(len, |range| len.max(range.end));
        }
        len
    }

    /// Fails a sync. The changes that it covers are lost in the next crash unless
    /// rewritten.
    pub(crate) fn fail_sync(&mut self, point: SyncPoint) {
        self.failed_syncs += 1;
        let count = self.covered(point);
        for Pending { durability, .. } in self.changes.iter_mut().take(count) {
            *durability = Durability::Lost;
        }
    }

    /// Discards unsynced changes, as in a crash, except for `survivors`. Returns `None` if
    /// everything was durable.
    pub(crate) fn crash(&mut self, survivors: Survivors) -> Option<Crashed> {
        self.mirror = None;
        self.is_damaged &= self.durable.is_some();
        if self.is_durable() {
            return None;
        }
        let is_torn = match survivors {
            Survivors::Nothing => false,
            Survivors::Prefix(key) => self.tear(key) > 0,
            Survivors::Subset(key) => self.write_back(key),
            Survivors::Unwritten(key, uncommitted) => {
                self.write_back_unwritten(key, self.committed_end(uncommitted))
            }
        };
        self.expose_unwritten(self.journaled.allocated);
        self.retired += self.changes.len() as u64;
        self.changes.clear();
        let before = self.content.take().unwrap_or_default();
        self.content = self.durable.as_deref().map(copy);
        let after = self.content.as_deref().unwrap_or_default();
        self.allocated = self.allocated.min(after.len());
        let lost = lost_bytes(&before, after);
        Some(Crashed { lost, is_torn })
    }

    /// Deletes the file, synced or not. Returns whether it existed.
    pub(crate) fn wipe(&mut self) -> bool {
        self.retired += self.changes.len() as u64;
        self.changes.clear();
        let content = self.content.take();
        let durable = self.durable.take();
        self.is_damaged = false;
        content.is_some() || durable.is_some()
    }

    fn change(&mut self, change: Change) {
        self.changes.push(Pending {
            change,
            durability: Durability::Unsynced,
            is_delayed: false,
        });
    }

    fn covered(&self, point: SyncPoint) -> usize {
        let count = point.0.saturating_sub(self.retired) as usize;
        count.min(self.changes.len())
    }

    /// Makes a pseudorandom prefix of the changes durable. Returns the number of changes
    /// that survived in whole or in part.
    fn tear(&mut self, key: Key) -> usize {
        let mut survivors = 0;
        let whole = key.below(self.changes.len() as u64 + 1) as usize;
        let mut changes = self
            .changes
            .iter()
            .filter(|pending| pending.durability == Durability::Unsynced);
        for Pending {
            change, durability, ..
        } in changes.by_ref().take(whole)
        {
            make_durable(&mut self.durable, change.clone(), *durability);
            survivors += 1;
        }
        // Only appends and writes can be torn; other changes are atomic.
        let (torn, at) = match changes.next().map(|pending| &pending.change) {
            Some(Change::Append(data)) => (data, None),
            Some(Change::Write { at, data }) => (data, Some(*at)),
            _ => return survivors,
        };
        let kept = key.with(1).below(torn.len() as u64 + 1) as usize;
        if kept > 0 {
            let data = torn[..kept].to_vec();
            let part = match at {
                Some(at) => Change::Write { at, data },
                None => Change::Append(data),
            };
            make_durable(&mut self.durable, part, Durability::Unsynced);
            survivors += 1;
        }
        survivors
    }

    /// Makes each page, and the file's length, durable as of an independently chosen point
    /// in the changes. Returns whether the durable contents changed.
    fn write_back(&mut self, key: Key) -> bool {
        let count = self.changes.len();
        let before = copy(self.durable.get_or_insert_default());
        let length_point = choose_point(key.with_text("length"), count);
        self.write_units(key, PAGE, count, length_point);
        self.durable != Some(before)
    }

    /// Makes each `unit` of bytes durable as of its own point in the first `count` changes, and
    /// the length as of `length_point`.
    fn write_units(&mut self, key: Key, unit: usize, count: usize, length_point: u64) {
        let durable = self.durable.get_or_insert_default();
        let mut len = durable.len();
        for (
            index,
            Pending {
                change, durability, ..
            },
        ) in (0..).zip(&self.changes[..count])
        {
            let (at, data) = match change {
                Change::Append(data) => (len, data),
                Change::Write { at, data } => (*at, data),
                Change::Resize(new) if index < length_point => {
                    len = *new;
                    resize(durable, len);
                    continue;
                }
                // Later data is in blocks that the surviving metadata may not refer to.
                Change::Resize(_) | Change::Replace(_) | Change::Remove => break,
            };
            len = len.max(at + data.len());
            if index < length_point {
                resize(durable, len);
            }
            let end = durable.len().min(at + data.len());
            for number in at / unit..end.div_ceil(unit) {
                let from = at.max(number * unit);
                let to = end.min((number + 1) * unit);
                if from < to
                    && *durability == Durability::Unsynced
                    && index < choose_point(key.with(number as u64), count)
                {
                    durable[from..to].copy_from_slice(&data[from - at..to - at]);
                }
            }
        }
    }
}

/// Chooses a point in `count` changes. It favors the extremes, so that early changes are often
/// lost and late ones often kept.
const fn choose_point(key: Key, count: usize) -> u64 {
    match key.below(3) {
        0 => 0,
        1 => count as u64,
        _ => key.with(0).below(count as u64 + 1),
    }
}

/// Returns the offset and the data of each write at an offset.
fn writes(changes: &mut [Pending]) -> impl Iterator<Item = (&mut usize, &mut Vec<u8>)> {
    changes
        .iter_mut()
        .filter_map(|pending| pending.change.as_write())
}

/// Removes the data beyond `len` from writes, so that they cannot undo a durable truncation.
fn clip(changes: &mut [Pending], len: usize) {
    for (at, data) in writes(changes) {
        data.truncate(len.saturating_sub(*at));
        *at = len.min(*at);
    }
}

/// Returns the number of bytes of `before` that were lost, counted from the first
/// difference.
pub(crate) fn lost_bytes(before: &[u8], after: &[u8]) -> u64 {
    let pages = std::iter::zip(before.as_chunks::<PAGE>().0, after.as_chunks::<PAGE>().0);
    let equal = PAGE * pages.take_while(|(old, new)| old == new).count();
    let rest = before[equal..].iter().zip(&after[equal..]);
    (before.len() - equal - rest.take_while(|(old, new)| old == new).count()) as u64
}

/// Returns a copy. Its pages of zeros take no memory, because they are never touched.
pub(crate) fn copy(bytes: &[u8]) -> Vec<u8> {
    let mut copy = vec![0; bytes.len()];
    for (from, to) in bytes.chunks(PAGE).zip(copy.chunks_mut(PAGE)) {
        if *from != [0; PAGE][..from.len()] {
            to.copy_from_slice(from);
        }
    }
    copy
}

/// Changes the length. Space that a server reserves for its log takes no memory until it is used.
fn resize(content: &mut Vec<u8>, len: usize) {
    if len <= content.len() {
        content.truncate(len);
    } else if len <= 2 * content.len() {
        content.extend_from_slice(&vec![0; len - content.len()]);
    } else {
        let old = std::mem::replace(content, vec![0; len]);
        content[..old.len()].copy_from_slice(&old);
    }
}

fn write(content: &mut Vec<u8>, at: usize, data: &[u8]) {
    let end = at + data.len();
    if content.len() < end {
        resize(content, end);
    }
    content[at..end].copy_from_slice(data);
}

/// Copies the part of `new` that overlaps `old`. Both have their offsets in the file.
fn overwrite(old: &mut [u8], old_at: usize, new: &[u8], new_at: usize) {
    let start = old_at.max(new_at);
    let end = (old_at + old.len()).min(new_at + new.len());
    if start < end {
        old[start - old_at..end - old_at].copy_from_slice(&new[start - new_at..end - new_at]);
    }
}

/// Makes one change durable.
fn make_durable(durable: &mut Option<Vec<u8>>, change: Change, durability: Durability) {
    match (change, durability) {
        (Change::Append(data), Durability::Unsynced) => {
            durable.get_or_insert_default().extend(data);
        }
        // The file length reached the disk, but the data did not.
        (Change::Append(data), Durability::Lost) => {
            let content = durable.get_or_insert_default();
            content.resize(content.len() + data.len(), 0);
        }
        (Change::Write { at, data }, Durability::Unsynced) => {
            write(durable.get_or_insert_default(), at, &data);
        }
        (Change::Write { at, data }, Durability::Lost) => {
            let content = durable.get_or_insert_default();
            let end = at + data.len();
            content.resize(content.len().max(end), 0);
        }
        (Change::Resize(len), Durability::Unsynced) => {
            resize(durable.get_or_insert_default(), len);
        }
        (Change::Replace(data), Durability::Unsynced) => *durable = Some(data),
        (Change::Remove, Durability::Unsynced) => *durable = None,
        (Change::Replace(_) | Change::Remove | Change::Resize(_), Durability::Lost) => {}
    }
}

/// The maximum number of syncs remembered per file.
const SYNCS_MAX: usize = 32;

/// Orders the syncs of different files. Its values are only compared with each other, so
/// other runs in the same process do not affect a run.
static SEQUENCE: AtomicU64 = AtomicU64::new(1);

/// The byte ranges that the recent syncs of one file made durable.
#[derive(Debug, Default)]
pub(crate) struct SyncHistory {
    /// The ranges, oldest first.
    ranges: VecDeque<Range<usize>>,
    /// The position of the last sync among those of all files, or 0 if there was none.
    sequence: u64,
}

impl SyncHistory {
    /// Records a sync of `written`, which supersedes the syncs of later offsets.
    pub(crate) fn record(&mut self, written: Range<usize>) {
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
    pub(crate) fn sequence(&self) -> Option<u64> {
        (self.sequence > 0).then_some(self.sequence)
    }

    /// Returns the nonempty parts of the ranges in a file of `len` bytes, latest first.
    pub(crate) fn ranges(&self, len: usize) -> Vec<Range<usize>> {
        let ranges = self.ranges.iter().rev();
        let within = ranges.map(|range| range.start..range.end.min(len));
        within.filter(|range| !range.is_empty()).collect()
    }
}

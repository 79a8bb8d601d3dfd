//! File writes that have been submitted but have not yet reached the page cache.
//!
//! tokio performs a write on another thread, so other handles see the data at an unspecified
//! later time. No task stands in for that thread here: each access to the disk first applies
//! the writes that are due, so they add no task or trace event.

use std::sync::Arc;

use super::{Entry, FileTree};

/// A write in progress.
#[derive(Debug)]
pub(crate) struct Write {
    /// The ID of the open file that submitted the write.
    pub(crate) handle: u64,
    /// Keeps that file open.
    pub(crate) _open: Arc<()>,
    pub(crate) entry: Entry,
    /// The offset, or `None` to append.
    pub(crate) at: Option<usize>,
    pub(crate) data: Vec<u8>,
    /// The time at which the write takes effect unless its handle waits for it.
    pub(crate) due: u64,
}

/// The writes in progress on one disk, in the order in which they are due.
#[derive(Debug)]
pub(crate) struct Background(Vec<Write>);

impl Background {
    pub(super) const fn new() -> Self {
        Self(Vec::new())
    }

    pub(crate) fn submit(&mut self, write: Write) {
        let index = self.0.partition_point(|other| other.due <= write.due);
        self.0.insert(index, write);
    }
}

impl FileTree {
    /// Applies the writes of one handle, whether or not they are due.
    pub(crate) fn complete_writes(&mut self, handle: u64) {
        self.apply_writes(|write| write.handle == handle);
    }

    /// Applies the writes that are due at `now`.
    pub(super) fn apply_due_writes(&mut self, now: u64) {
        let is_due = |write: &Write| write.due <= now;
        if self.background.0.first().is_some_and(is_due) {
            self.apply_writes(is_due);
        }
    }

    fn apply_writes(&mut self, select: impl Fn(&Write) -> bool) {
        let writes = self.background.0.extract_if(.., |write| select(write));
        for write in writes.collect::<Vec<_>>() {
            self.write(&write.entry, write.at, &write.data);
        }
    }
}

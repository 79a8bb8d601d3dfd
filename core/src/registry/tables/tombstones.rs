//! Tombstones that reserve map slots for removed keys.

use std::sync::atomic::{AtomicUsize, Ordering};

use crate::sync::Mutex;

/// The hashes of recently removed keys.
///
/// `papaya` never reuses the slot of a removed key. A key that is removed and reinserted a
/// few hundred times, such as the name of a process in a restart loop, exhausts its slots
/// and forces a rebuild of the whole map. A key removed for the second time therefore keeps
/// its slot as a tombstone, until another key in the same bucket here is removed.
pub(crate) struct Tombstones {
    last: Box<[Mutex<LastRemoved>]>,
    count: AtomicUsize,
}

/// The most recently removed key of a bucket.
#[derive(Default)]
struct LastRemoved {
    hash: Option<u64>,
    /// Whether a tombstone was left. The key may have been reinserted since.
    kept: bool,
}

/// The action for the slot of a removed key.
pub(crate) enum SlotAction {
    /// Leave a tombstone.
    Keep,
    /// Free the slot, and also the slot of the key with this hash if it is still a
    /// tombstone.
    Free(Option<u64>),
}

impl Tombstones {
    const BUCKETS: u64 = 256;

    pub(crate) fn new() -> Self {
        Self {
            last: (0..Self::BUCKETS).map(|_| Mutex::default()).collect(),
            count: AtomicUsize::new(0),
        }
    }

    /// Chooses the action for a removed key, and runs `f` with it under the bucket's
    /// lock.
    pub(crate) fn on_removal<T>(&self, hash: u64, f: impl FnOnce(SlotAction) -> T) -> T {
        let bucket = &self.last[(hash % Self::BUCKETS) as usize];
        let mut last = bucket.lock();
        if last.hash == Some(hash) {
            last.kept = true;
            return f(SlotAction::Keep);
        }
        let before = std::mem::replace(
            &mut *last,
            LastRemoved {
                hash: Some(hash),
                kept: false,
            },
        );
        let kept_hash = if before.kept { before.hash } else { None };
        f(SlotAction::Free(kept_hash))
    }

    /// Counts a new tombstone.
    pub(crate) fn add(&self) {
        self.count.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts a tombstone as reused or freed.
    pub(crate) fn remove(&self) {
        self.count.fetch_sub(1, Ordering::Relaxed);
    }

    /// Resets the tombstone count.
    pub(crate) fn clear(&self) {
        self.count.store(0, Ordering::Relaxed);
    }

    /// Returns the number of tombstones.
    pub(crate) fn count(&self) -> usize {
        self.count.load(Ordering::Relaxed)
    }
}

//! Hides a node's registrations from readers until all of them are inserted.

use std::sync::RwLockWriteGuard;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::registry::data::RegistryEntry;
use crate::runtime::NodeId;
use crate::sync::RwLock;

/// The registrations in a table that are not yet visible: those of one node after a
/// revision.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Hidden {
    pub(crate) node: NodeId,
    pub(crate) since: u64,
}

impl Hidden {
    /// Returns `true` if the entry is hidden.
    pub(crate) fn has(self, entry: &RegistryEntry) -> bool {
        entry.process.node == self.node && entry.revision > self.since
    }
}

/// The visibility filter for lock-free readers. While nothing is hidden, it costs one load
/// of a rarely written atomic.
pub(crate) struct Visibility {
    /// The node whose registrations are hidden, `NOTHING` or `REVEALING`.
    node: AtomicU64,
    since: AtomicU64,
    /// Write-locked to block readers.
    revealing: RwLock<()>,
}

/// Nothing is hidden.
const NOTHING: u64 = u64::MAX;
/// Hidden entries are being revealed together with other changes. Readers wait, so that
/// they see the state either before or after.
const REVEALING: u64 = u64::MAX - 1;

impl Visibility {
    pub(crate) const fn new() -> Self {
        Self {
            node: AtomicU64::new(NOTHING),
            since: AtomicU64::new(0),
            revealing: RwLock::new(()),
        }
    }

    /// Hides a node's subsequent registrations. Must be called before any is inserted.
    pub(crate) fn hide(&self, hidden: Hidden) {
        // `since` never decreases, so previously revealed entries stay visible to a reader
        // that loads the two values at different times.
        self.since.store(hidden.since, Ordering::Release);
        self.node.store(hidden.node.0.into(), Ordering::Release);
    }

    /// Blocks readers until the returned guard is dropped, then reveals all entries.
    pub(crate) fn reveal(&self) -> RevealGuard<'_> {
        let guard = self.revealing.write();
        self.node.store(REVEALING, Ordering::Release);
        RevealGuard {
            visibility: self,
            _guard: guard,
        }
    }

    /// Returns the result of `read` and the filter to apply to it.
    #[inline(always)]
    pub(crate) fn filtered<T>(&self, read: impl Fn() -> T) -> (T, Option<Hidden>) {
        loop {
            let result = read();
            // Load after the lookup: an entry that was hidden when inserted is either still
            // hidden or has been revealed.
            match self.node.load(Ordering::Acquire) {
                NOTHING => return (result, None),
                REVEALING => self.wait(),
                node => return (result, Some(self.hidden(node))),
            }
        }
    }

    #[cold]
    fn wait(&self) {
        drop(self.revealing.read());
    }

    #[cold]
    fn hidden(&self, node: u64) -> Hidden {
        Hidden {
            // The value was converted from a `u32`.
            node: NodeId(node as u32),
            since: self.since.load(Ordering::Acquire),
        }
    }
}

/// A guard that blocks readers.
pub(crate) struct RevealGuard<'a> {
    visibility: &'a Visibility,
    _guard: RwLockWriteGuard<'a, ()>,
}

impl Drop for RevealGuard<'_> {
    fn drop(&mut self) {
        self.visibility.node.store(NOTHING, Ordering::Release);
    }
}

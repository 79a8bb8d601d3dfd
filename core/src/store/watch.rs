//! Watches: streams of all changes to a range, starting at a revision.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};

use serde::{Deserialize, Serialize};

use super::bytes::Key;
use super::entry::{Entry, Revision};
use super::error::WatchError;
use super::outage::OutageDetector;
use super::permit::Permit;
use super::range::KeyRange;

/// A change of a key; etcd's `Event`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// The key was put.
    Put {
        /// The new entry.
        entry: Entry,
        /// The previous entry, if the key existed and that revision is not compacted.
        previous: Option<Entry>,
    },
    /// The key was deleted, explicitly or because its lease expired or was revoked.
    Deleted {
        /// The key.
        key: Key,
        /// The previous entry, if that revision is not compacted.
        previous: Option<Entry>,
    },
}

impl Change {
    /// Returns the changed key.
    #[must_use]
    pub const fn key(&self) -> &Key {
        match self {
            Self::Put { entry, .. } => &entry.key,
            Self::Deleted { key, .. } => key,
        }
    }
}

/// All changes of one revision in a watched range, in the order of the operations. Never empty.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Changes {
    /// The revision.
    pub revision: Revision,
    /// The changes.
    pub changes: Vec<Change>,
}

/// The range and the first revision of a watch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchFrom {
    /// The keys.
    pub range: KeyRange,
    /// The first revision to be delivered, which may be past or future; `None` for the next one.
    pub revision: Option<Revision>,
}

/// The source of the changes of a watch, implemented by engines.
///
/// An engine must not buffer changes without bound for a slow watcher. It reads them from
/// the history; if they have been compacted, the watch fails with
/// [`WatchError::Compacted`].
pub trait WatchSource: Send {
    /// Polls for the changes of the next revision. Revisions are delivered once, in
    /// ascending order. After an error, the watch has terminated and is not polled again.
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>>;

    /// Returns the next revision to be delivered.
    fn position(&self) -> Revision;
}

/// A watch that delivers every change to a range exactly once, in order. Dropping it
/// cancels it.
pub struct Watch {
    source: Box<dyn WatchSource>,
    pub(super) outages: Option<Arc<OutageDetector>>,
    pub(super) permit: Option<Permit>,
}

impl Watch {
    /// Creates a watch from a source. Intended for engine implementations.
    #[must_use]
    pub fn new(source: impl WatchSource + 'static) -> Self {
        Self {
            source: Box::new(source),
            outages: None,
            permit: None,
        }
    }

    /// Waits for the next revision with changes in the range.
    ///
    /// # Errors
    ///
    /// Returns [`WatchError`] if the watch has terminated, for example because the next
    /// changes were compacted or the store is unavailable.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no changes.
    pub async fn next(&mut self) -> Result<Changes, WatchError> {
        std::future::poll_fn(|context| self.poll_next(context)).await
    }

    pub(super) fn poll_next(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<Result<Changes, WatchError>> {
        let next = self.source.poll_next(context);
        if let (Poll::Ready(Err(error)), Some(outages)) = (&next, &self.outages) {
            outages.record(error);
        }
        next
    }

    /// Returns the revision from which a new watch can resume this one. All earlier changes
    /// have been delivered.
    #[must_use]
    pub fn position(&self) -> Revision {
        self.source.position()
    }
}

impl fmt::Debug for Watch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Watch")
            .field("position", &self.position())
            .finish_non_exhaustive()
    }
}

//! An ordered log that code under test appends to.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// A list that several processes write to. Cheap to clone.
pub(crate) struct SharedLog<T>(Arc<Mutex<Vec<T>>>);

impl<T> SharedLog<T> {
    /// Appends an entry.
    pub(crate) fn write(&self, entry: T) {
        self.lock().push(entry);
    }

    /// Returns the number of entries.
    pub(crate) fn len(&self) -> usize {
        self.lock().len()
    }

    /// Removes and returns all entries.
    pub(crate) fn take(&self) -> Vec<T> {
        std::mem::take(&mut *self.lock())
    }

    /// Removes and returns the only entry.
    #[track_caller]
    pub(crate) fn take_one(&self) -> T {
        let mut entries = self.take();
        assert_eq!(entries.len(), 1, "expected exactly one entry");
        entries.remove(0)
    }

    fn lock(&self) -> MutexGuard<'_, Vec<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Clone for SharedLog<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> Default for SharedLog<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

//! A bound on the number of concurrent requests or watches.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Counts the permits that are held.
#[derive(Debug, Default)]
pub(super) struct Permits(Arc<AtomicUsize>);

/// A permit, which is released when it is dropped.
#[derive(Debug)]
pub(super) struct Permit(Arc<AtomicUsize>);

impl Permits {
    /// Acquires a permit, or returns `None` if `limit` are already held.
    pub(super) fn try_acquire(&self, limit: usize) -> Option<Permit> {
        let held = self.0.fetch_add(1, Ordering::AcqRel);
        let permit = Permit(self.0.clone());
        (held < limit).then_some(permit)
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}

//! The currently active backend of a registry.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwapOption;

use crate::registry::backend::{Answer, Backend};
use crate::registry::data::RegistryError;

/// The active backend, read without a lock on every lookup.
///
/// Most registries never switch, so the first backend is stored in an immutable field,
/// which is cheaper to read than an atomically swappable one. It lives as long as the
/// registry, but its data is dropped when it is replaced. A reader that finds data missing
/// detects the replacement and retries on the new backend.
pub(in crate::registry) struct ActiveBackend {
    first: Arc<dyn Backend>,
    replaced: AtomicBool,
    is_forgotten: AtomicBool,
    /// The active backend after the first has been replaced.
    replacement: ArcSwapOption<Arc<dyn Backend>>,
    /// Whether the active backend has been drained, which [`Backend`] has no method to show.
    is_drained: Arc<AtomicBool>,
}

impl ActiveBackend {
    pub(in crate::registry) fn new(first: Arc<dyn Backend>) -> Self {
        Self {
            first,
            replaced: AtomicBool::new(false),
            is_forgotten: AtomicBool::new(false),
            replacement: ArcSwapOption::empty(),
            is_drained: Arc::default(),
        }
    }

    /// Runs a read on the active backend. `read` may be called twice, in which case the
    /// second result is returned.
    #[inline]
    pub(in crate::registry) fn read<T>(&self, read: impl Fn(&dyn Backend) -> T) -> T {
        if self.is_replaced() {
            return self.with_replacement(read);
        }
        // A single variable avoids moving the result.
        let mut result = read(&*self.first);
        if self.is_replaced() {
            result = self.with_replacement(read);
        }
        result
    }

    /// Runs a lookup on the active backend. `find` may be called twice, in which case the
    /// second result is returned.
    ///
    /// A hit is destructured and rebuilt so that it is returned in registers. A result that
    /// other paths also write would pass through memory twice, which costs a fifth of a
    /// lookup.
    #[inline(always)]
    pub(in crate::registry) fn find<T, E>(
        &self,
        find: impl Fn(&dyn Backend) -> Result<Option<T>, E>,
    ) -> Result<Option<T>, E> {
        if self.is_replaced() {
            return self.with_replacement(find);
        }
        match find(&*self.first) {
            // The entry existed after the lookup began, so the result is valid even if the
            // backend has since been replaced.
            Ok(Some(found)) => Ok(Some(found)),
            miss => self.unless_replaced(miss, find),
        }
    }

    #[inline(never)]
    fn unless_replaced<T>(&self, result: T, read: impl Fn(&dyn Backend) -> T) -> T {
        if self.is_replaced() {
            self.with_replacement(read)
        } else {
            result
        }
    }

    /// Calls `f` with the active backend. The caller must hold the gate to prevent a
    /// concurrent replacement.
    #[inline]
    pub(in crate::registry) fn with<T>(&self, f: impl FnOnce(&dyn Backend) -> T) -> T {
        if self.is_replaced() {
            self.with_replacement(f)
        } else {
            f(&*self.first)
        }
    }

    /// Drains the active backend. The caller must hold the gate.
    ///
    /// The change itself records its success, so a switch that has waited for it sees that.
    pub(super) fn drain(&self) -> Answer<Result<usize, RegistryError>> {
        let is_drained = self.is_drained.clone();
        self.with(|backend| backend.hand_over()).map(move |result| {
            is_drained.fetch_or(result.is_ok(), Ordering::SeqCst);
            result
        })
    }

    pub(super) fn is_drained(&self) -> bool {
        self.is_drained.load(Ordering::SeqCst)
    }

    /// Makes `next` the active backend. Must not be called concurrently.
    pub(in crate::registry) fn replace(&self, next: Arc<dyn Backend>) {
        self.is_drained.store(false, Ordering::SeqCst);
        self.replacement.store(Some(Arc::new(next)));
        self.replaced.store(true, Ordering::Release);
    }

    /// Frees the data of the first backend if it has been replaced. It must be retired by then.
    pub(in crate::registry) fn forget_first(&self) {
        if self.is_replaced() && !self.is_forgotten.swap(true, Ordering::AcqRel) {
            self.first.forget();
        }
    }

    pub(super) fn get(&self) -> Arc<dyn Backend> {
        self.replacement
            .load()
            .as_deref()
            .unwrap_or(&self.first)
            .clone()
    }

    #[inline]
    fn is_replaced(&self) -> bool {
        self.replaced.load(Ordering::Acquire)
    }

    #[cold]
    fn with_replacement<T>(&self, f: impl FnOnce(&dyn Backend) -> T) -> T {
        match &*self.replacement.load() {
            Some(backend) => f(&***backend),
            // Stored before `replaced` is set, and never removed.
            None => f(&*self.first),
        }
    }
}

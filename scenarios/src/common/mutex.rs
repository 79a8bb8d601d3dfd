//! A mutex for the shared state of a run.

use std::fmt::Debug;
use std::sync::{MutexGuard, PoisonError};

/// A mutex without poisoning. Processes panic on purpose, and the state must stay usable.
#[derive(Debug, Default)]
pub(crate) struct Mutex<T>(std::sync::Mutex<T>);

impl<T> Mutex<T> {
    pub(crate) const fn new(value: T) -> Self {
        Self(std::sync::Mutex::new(value))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

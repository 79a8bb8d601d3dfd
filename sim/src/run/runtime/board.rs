//! State shared between the workload and the nodes of one run.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// A map with one lazily created value per type.
///
/// For scenarios and tests only: code on the nodes uses it to report observations to the
/// workload. It survives crashes and is unaffected by faults, so code under test must not
/// rely on it.
#[derive(Default)]
pub(crate) struct Board(Mutex<BTreeMap<TypeId, Arc<dyn Any + Send + Sync>>>);

impl Board {
    pub(crate) fn get<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        // A panic in `T::default` leaves the map unchanged.
        let mut values = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let value = values
            .entry(TypeId::of::<T>())
            .or_insert_with(|| Arc::<T>::default());
        // The key is the type, so the downcast always succeeds.
        value.clone().downcast().unwrap_or_default()
    }

    /// Drops all values, which may form a reference cycle with the board.
    pub(crate) fn clear(&self) {
        let values = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        // Drop outside the lock, because scenario destructors may run.
        drop(values);
    }
}

//! Registry-wide values.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;

use crate::label::Label;
use crate::registry::metadata::Value;

/// A copy-on-write map of values with lock-free reads. The values are few and rarely
/// change.
#[derive(Default)]
pub(super) struct Fields {
    now: ArcSwap<BTreeMap<Label, Value>>,
    writer: Mutex<()>,
}

impl Fields {
    /// Returns the value of a field.
    pub(super) fn get(&self, field: &str) -> Option<Value> {
        self.now.load().get(field).cloned()
    }

    /// Returns a copy of all values.
    pub(super) fn all(&self) -> BTreeMap<Label, Value> {
        (**self.now.load()).clone()
    }

    /// Modifies the values with `act`. Writers are serialized.
    pub(super) fn change<T>(&self, act: impl FnOnce(&mut BTreeMap<Label, Value>) -> T) -> T {
        let _alone = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        let mut all = self.all();
        let answer = act(&mut all);
        self.now.store(Arc::new(all));
        answer
    }
}

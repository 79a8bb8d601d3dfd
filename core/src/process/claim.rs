//! Exclusive claims on a node's named resources.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::label::Label;

/// The resource names that are claimed on one node.
#[derive(Clone, Default)]
pub(super) struct Claims(Arc<Mutex<BTreeSet<Label>>>);

impl Claims {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<Label>> {
        // Nothing that can panic runs under this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn take(&self, name: Label) -> Option<Claim> {
        let taken = self.lock().insert(name.clone());
        taken.then(|| Claim {
            claims: self.clone(),
            name,
        })
    }
}

/// An exclusive claim on a named resource, released on drop.
pub(crate) struct Claim {
    claims: Claims,
    name: Label,
}

impl Drop for Claim {
    fn drop(&mut self) {
        self.claims.lock().remove(&self.name);
    }
}

//! Exclusive claims on a node's named resources.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::label::Label;
use crate::sync::Mutex;

/// The resource names that are claimed on one node.
#[derive(Clone, Default)]
pub(super) struct Claims(Arc<Mutex<BTreeSet<Label>>>);

impl Claims {
    pub(super) fn take(&self, name: Label) -> Option<Claim> {
        let taken = self.0.lock().insert(name.clone());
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
        self.claims.0.lock().remove(&self.name);
    }
}

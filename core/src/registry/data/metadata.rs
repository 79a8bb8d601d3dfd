//! Validation and updating of metadata.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::error::RegistryError;
use super::key::Key;
use super::operation::MetadataUpdate;
use crate::runtime::panic_text;

pub use crate::types::{Metadata, Value};

impl Metadata {
    /// Checks the metadata against its limits.
    ///
    /// # Errors
    ///
    /// Returns [`RegistryError::InvalidMetadata`] if a field name is empty, the size
    /// exceeds
    /// [`WEIGHT_MAX`](Self::WEIGHT_MAX), or lists nest deeper than
    /// [`DEPTH_MAX`](Self::DEPTH_MAX).
    pub fn check(&self) -> Result<(), RegistryError> {
        let invalid = |why: String| Err(RegistryError::InvalidMetadata { why: why.into() });
        if self.get("").is_some() {
            return invalid("a field name is empty".to_owned());
        }
        let weight = self.weight();
        if weight > Self::WEIGHT_MAX {
            let most = Self::WEIGHT_MAX;
            return invalid(format!(
                "size of {weight} bytes exceeds the limit of {most}"
            ));
        }
        for (field, value) in self.iter() {
            if value.depth() > Self::DEPTH_MAX {
                return invalid(format!("the lists in {field:?} are nested too deeply"));
            }
        }
        Ok(())
    }
}

/// Returns the validated result of applying an update. Fails if the update function panics
/// or the result exceeds a limit.
pub(crate) fn apply_update(
    key: &Key,
    update: MetadataUpdate,
    actual: &Metadata,
) -> Result<Metadata, RegistryError> {
    let updated = match update {
        MetadataUpdate::Replace(updated) => updated,
        MetadataUpdate::CompareAndSet(expected, updated) if expected == *actual => updated,
        MetadataUpdate::CompareAndSet(..) => {
            return Err(RegistryError::Changed {
                key: key.clone(),
                actual: actual.clone(),
            });
        }
        // The function gets immutable metadata, so a panic cannot leave a partial
        // update.
        MetadataUpdate::With(f) => {
            catch_unwind(AssertUnwindSafe(|| f(actual))).map_err(|payload| {
                RegistryError::UpdatePanicked {
                    key: key.clone(),
                    text: panic_text(&*payload).into(),
                }
            })?
        }
    };
    updated.check()?;
    Ok(updated)
}

//! Validation and updating of metadata.

use std::panic::{AssertUnwindSafe, catch_unwind};

use super::error::RegistryError;
use super::key::{Key, Validate};
use super::operation::MetadataUpdate;
use crate::runtime::panic_text;

pub use crate::types::{Metadata, Value};

impl Validate for Metadata {
    fn check(&self) -> Result<(), RegistryError> {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oversized_or_too_deep_metadata_is_rejected() {
        assert_eq!(Metadata::new().check(), Ok(()));
        let heavy = Metadata::new().with("text", "x".repeat(Metadata::WEIGHT_MAX));
        let error = heavy.check().map_err(|error| error.to_string());
        assert!(error.is_err_and(|why| why.contains("exceeds the limit of 16384")));
        let deep = (0..=Metadata::DEPTH_MAX).fold(Value::Null, |inner, _| Value::List(vec![inner]));
        assert!(Metadata::new().with("deep", deep).check().is_err());
        assert!(Metadata::new().with("", 1).check().is_err());
    }
}

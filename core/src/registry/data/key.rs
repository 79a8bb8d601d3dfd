//! Validation of names and scopes.

use super::error::RegistryError;
use crate::label::Label;

pub use crate::types::{Key, Keys};

/// The validation that the registry applies to a key or to metadata.
pub trait Validate {
    /// Checks the value against the registry's limits.
    ///
    /// # Errors
    ///
    /// For a key, returns [`RegistryError::InvalidKey`] if either part is empty or longer than
    /// [`LEN_MAX`](Key::LEN_MAX), or if the name ends in [`SEPARATOR`](Key::SEPARATOR).
    ///
    /// For metadata, returns [`RegistryError::InvalidMetadata`] if a field name is empty, the size
    /// exceeds [`WEIGHT_MAX`](super::Metadata::WEIGHT_MAX), or lists nest deeper than
    /// [`DEPTH_MAX`](super::Metadata::DEPTH_MAX).
    fn check(&self) -> Result<(), RegistryError>;
}

impl Validate for Key {
    fn check(&self) -> Result<(), RegistryError> {
        check_scope(&self.scope)?;
        check_part("name", &self.name)?;
        if self.name.ends_with(Self::SEPARATOR) {
            return Err(invalid(&self.name, "a name must not end in '/'"));
        }
        Ok(())
    }
}

/// Validates the name of a scope.
pub(crate) fn check_scope(scope: &Label) -> Result<(), RegistryError> {
    check_part("scope", scope)
}

fn check_part(part: &str, text: &Label) -> Result<(), RegistryError> {
    if text.is_empty() {
        return Err(invalid(text, &format!("a {part} must not be empty")));
    }
    if text.len() > Key::LEN_MAX {
        let start: String = text.chars().take(32).collect();
        let why = format!(
            "a {part} must be at most {} bytes long, not {}",
            Key::LEN_MAX,
            text.len()
        );
        return Err(invalid(&start, &why));
    }
    Ok(())
}

fn invalid(text: &str, why: &str) -> RegistryError {
    RegistryError::InvalidKey {
        text: text.into(),
        why: why.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_of(scope: &str, name: &str) -> Option<String> {
        let error = Key::new(scope, name).check().err()?;
        Some(error.to_string())
    }

    #[test]
    fn key_is_rejected_if_empty_too_long_or_ending_in_the_separator() {
        assert_eq!(error_of("s", "*"), None);
        assert_eq!(error_of("s", "_ $1 %"), None);
        assert_eq!(error_of("s", "a/b"), None);
        assert_eq!(error_of("s", &"x".repeat(Key::LEN_MAX)), None);
        assert!(error_of("s", "").is_some_and(|why| why.contains("must not be empty")));
        assert!(error_of("", "a").is_some_and(|why| why.contains("a scope must not be empty")));
        assert!(error_of("s", "a/").is_some_and(|why| why.contains("must not end in '/'")));
        let long = "x".repeat(Key::LEN_MAX + 1);
        assert!(error_of("s", &long).is_some_and(|why| why.contains("not 513")));
    }
}

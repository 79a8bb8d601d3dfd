//! Inline storage for short keys.

/// The text of a short key, stored inline.
///
/// Looking up a short key then needs no pointer dereference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct InlineKey([u8; Self::BYTES]);

impl InlineKey {
    const BYTES: usize = 24;

    /// The placeholder for keys that do not fit.
    const TOO_LONG: Self = Self([0; Self::BYTES]);

    /// Stores a key inline, or returns the placeholder if it does not fit.
    pub(crate) fn new(scope: &str, name: &str) -> Self {
        let scope = scope.as_bytes();
        let name = name.as_bytes();
        let mut bytes = [0; Self::BYTES];
        let (lengths, text) = bytes.split_at_mut(2);
        let Some((left, rest)) = text.split_at_mut_checked(scope.len()) else {
            return Self::TOO_LONG;
        };
        let Some(right) = rest.get_mut(..name.len()) else {
            return Self::TOO_LONG;
        };
        left.copy_from_slice(scope);
        right.copy_from_slice(name);
        // Both lengths fit in a byte. Adding 1 distinguishes an empty name from `TOO_LONG`.
        lengths[0] = scope.len() as u8;
        lengths[1] = name.len() as u8 + 1;
        Self(bytes)
    }

    /// Returns the scope and the name, or `None` if the key did not fit.
    #[inline(always)]
    pub(crate) fn text(&self) -> Option<(&[u8], &[u8])> {
        let (lengths, text) = self.0.split_at(2);
        let name_len = usize::from(lengths[1]).checked_sub(1)?;
        let (scope, rest) = text.split_at_checked(usize::from(lengths[0]))?;
        Some((scope, rest.get(..name_len)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT_MAX: usize = InlineKey::BYTES - 2;

    fn text(scope: &str, name: &str) -> Option<(Vec<u8>, Vec<u8>)> {
        let inline = InlineKey::new(scope, name);
        let (scope, name) = inline.text()?;
        Some((scope.to_vec(), name.to_vec()))
    }

    #[test]
    fn short_key_is_stored_inline() {
        let longest = "x".repeat(TEXT_MAX);
        let (longest, halves) = (&*longest, longest.split_at(TEXT_MAX / 3));
        for (scope, name) in [("", ""), ("s", "n"), ("", longest), (longest, ""), halves] {
            assert_eq!(text(scope, name), Some((scope.into(), name.into())));
        }
    }

    #[test]
    fn long_key_is_not_stored_inline() {
        let longest = "x".repeat(TEXT_MAX);
        let long = longest.repeat(20);
        for part in [&longest, &long] {
            assert_eq!(text("s", part), None);
            assert_eq!(text(part, "n"), None);
        }
    }
}

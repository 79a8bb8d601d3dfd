//! Ranges of keys.

use std::fmt;
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use super::bytes::Key;

/// A range of keys: one key, a prefix, or all keys between two bounds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct KeyRange {
    start: Key,
    end: End,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
enum End {
    Same,
    Before(Key),
    Open,
}

impl KeyRange {
    /// Creates a range of a single key.
    pub fn key(key: impl Into<Key>) -> Self {
        let start = key.into();
        Self {
            start,
            end: End::Same,
        }
    }

    /// Creates a range of all keys that start with `prefix`. An empty prefix matches all
    /// keys.
    pub fn prefix(prefix: impl Into<Key>) -> Self {
        let start = prefix.into();
        let mut end = start.to_vec();
        // The end is the prefix with its last byte incremented; trailing 255s cannot be.
        while end.last() == Some(&u8::MAX) {
            end.pop();
        }
        let end = match end.last_mut() {
            Some(last) => {
                *last += 1;
                End::Before(end.into())
            }
            None => End::Open,
        };
        Self { start, end }
    }

    /// Creates a range from `start` (inclusive) to `end` (exclusive). It is empty if `end`
    /// is not greater than `start`.
    pub fn between(start: impl Into<Key>, end: impl Into<Key>) -> Self {
        Self {
            start: start.into(),
            end: End::Before(end.into()),
        }
    }

    /// Creates a range of all keys greater than or equal to `start`.
    pub fn since(start: impl Into<Key>) -> Self {
        Self {
            start: start.into(),
            end: End::Open,
        }
    }

    /// Creates a range of all keys.
    #[must_use]
    pub fn all() -> Self {
        Self::prefix("")
    }

    /// Returns the key if this is a single-key range.
    #[must_use]
    pub fn single(&self) -> Option<&Key> {
        (self.end == End::Same).then_some(&self.start)
    }

    /// Returns the inclusive lower bound.
    #[must_use]
    pub const fn start(&self) -> &Key {
        &self.start
    }

    /// Returns the exclusive upper bound, or `None` for an unbounded or single-key range.
    #[must_use]
    pub const fn end(&self) -> Option<&Key> {
        match &self.end {
            End::Before(end) => Some(end),
            End::Same | End::Open => None,
        }
    }

    /// Returns `true` if the key is in the range.
    #[must_use]
    pub fn contains(&self, key: &Key) -> bool {
        *key >= self.start
            && match &self.end {
                End::Same => *key == self.start,
                End::Before(end) => key < end,
                End::Open => true,
            }
    }

    /// Returns the part of the range after `key`, which must be in it.
    pub(crate) fn after(&self, key: &Key) -> Self {
        let start: Key = [key.as_bytes(), &[0]].concat().into();
        let end = match &self.end {
            End::Same => End::Before(start.clone()),
            end @ (End::Before(_) | End::Open) => end.clone(),
        };
        Self { start, end }
    }

    /// Returns the bounds for an ordered map lookup, or `None` if the range is empty.
    pub(crate) fn bounds(&self) -> Option<(Bound<&Key>, Bound<&Key>)> {
        let start = Bound::Included(&self.start);
        match &self.end {
            End::Same => Some((start, Bound::Included(&self.start))),
            End::Before(end) if *end <= self.start => None,
            End::Before(end) => Some((start, Bound::Excluded(end))),
            End::Open => Some((start, Bound::Unbounded)),
        }
    }
}

impl fmt::Display for KeyRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.end {
            End::Same => self.start.escape_ascii().fmt(f),
            End::Before(end) => write!(f, "{}..{}", self.start.escape_ascii(), end.escape_ascii()),
            End::Open => write!(f, "{}..", self.start.escape_ascii()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(bytes: &[u8]) -> Key {
        bytes.into()
    }

    #[test]
    fn prefix_contains_exactly_the_keys_that_start_with_it() {
        let range = KeyRange::prefix("a/");
        for inside in ["a/", "a/b", "a/\u{7f}"] {
            assert!(range.contains(&inside.into()), "{inside}");
        }
        for outside in ["a", "a0", "a.", "b/", "A/"] {
            assert!(!range.contains(&outside.into()), "{outside}");
        }
        assert!(range.contains(&key(b"a/\xff\xff")));
    }

    #[test]
    fn prefix_that_ends_in_0xff_has_the_right_bound() {
        let range = KeyRange::prefix(&b"a\xff"[..]);
        assert_eq!(range.end(), Some(&key(b"b")));
        assert!(range.contains(&key(b"a\xff\x00")));
        assert!(!range.contains(&key(b"b")));
        let last = KeyRange::prefix(&b"\xff\xff"[..]);
        assert_eq!(last.end(), None);
        assert!(last.contains(&key(b"\xff\xff\x01")));
        assert!(!last.contains(&key(b"\xff\xfe")));
    }

    #[test]
    fn range_whose_end_is_not_after_its_start_is_empty() {
        for range in [KeyRange::between("b", "b"), KeyRange::between("b", "a")] {
            assert_eq!(range.bounds(), None);
            assert!(!range.contains(&"b".into()));
            assert!(!range.contains(&"a".into()));
        }
        assert!(KeyRange::between("a", "b").bounds().is_some());
    }

    #[test]
    fn single_key_range_excludes_longer_keys() {
        let range = KeyRange::key("a");
        assert!(range.contains(&"a".into()));
        assert!(!range.contains(&"a/".into()));
        assert_eq!(range.single(), Some(&"a".into()));
    }
}

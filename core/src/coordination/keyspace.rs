//! The keys of a recipe in the store.

use crate::label::Label;
use crate::store::{Key, KeyRange, LeaseId};

/// The keys of one recipe under one name.
///
/// Names are length-prefixed in keys, so the keys of two names never overlap, even if one
/// name is a prefix of the other or contains slashes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Keyspace {
    prefix: String,
}

impl Keyspace {
    pub(crate) fn new(root: &str, recipe: &str, name: &Label) -> Self {
        let prefix = format!("{root}/{recipe}/{}:{name}/", name.len());
        Self { prefix }
    }

    /// Returns the key with the given suffix.
    pub(crate) fn key(&self, suffix: &str) -> Key {
        format!("{}{suffix}", self.prefix).into()
    }

    /// Returns the unique queue entry key of one attempt of a session.
    pub(crate) fn entry_key(&self, session: LeaseId, attempt: u64) -> Key {
        self.key(&format!("{:016x}-{attempt:08x}", session.0))
    }

    /// Returns the key in `other` that has the same suffix as `key`.
    pub(crate) fn rebase(&self, key: &Key, other: &Self) -> Key {
        let suffix = key.get(self.prefix.len()..).unwrap_or_default();
        [other.prefix.as_bytes(), suffix].concat().into()
    }

    /// Returns the suffix of a key in this keyspace.
    pub(crate) fn suffix<'a>(&self, key: &'a Key) -> Option<&'a str> {
        let suffix = key.strip_prefix(self.prefix.as_bytes())?;
        std::str::from_utf8(suffix).ok()
    }

    /// Returns the range of all keys.
    pub(crate) fn range(&self) -> KeyRange {
        KeyRange::prefix(self.prefix.as_str())
    }
}

/// The keys of one queue entry of a request.
#[derive(Debug, Clone)]
pub(crate) struct EntryKeys {
    pub(crate) queue: KeyRange,
    pub(crate) key: Key,
    /// The key for revocation requests, if they are supported.
    pub(crate) revocation: Option<Key>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keyspaces_are_disjoint_if_one_name_is_a_prefix_of_another() {
        let like_an_entry = "a/0000000000000001";
        let names = ["a", "a/", "a/b", "ab", "", "1:a", "a/1:b", like_an_entry];
        let spaces = names.map(|name| Keyspace::new("root", "lock", &name.into()));
        for (index, space) in spaces.iter().enumerate() {
            let key = space.entry_key(LeaseId(1), 1);
            for (other, found) in spaces.iter().enumerate() {
                assert_eq!(found.range().contains(&key), other == index, "{key}");
            }
        }
    }

    #[test]
    fn recipes_with_the_same_name_are_disjoint() {
        let lock = Keyspace::new("root", "lock", &"a".into());
        let election = Keyspace::new("root", "election", &"a".into());
        assert!(!lock.range().contains(&election.entry_key(LeaseId(1), 1)));
    }
}

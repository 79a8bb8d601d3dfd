//! Ordered sets of registrations.

use std::cmp::Ordering;
use std::mem;

use super::btree::Tree;
use crate::registry::data::RegistryEntry;

/// A registration with an inline prefix of its name as the sort key.
#[derive(Clone)]
pub(crate) struct SortedEntry {
    prefix: Prefix,
    entry: RegistryEntry,
}

/// The first bytes of a string as zero-padded big-endian integers. Prefixes that differ
/// sort like their strings.
type Prefix = [u64; 3];

fn prefix_of(text: &str) -> Prefix {
    let mut bytes = [0; size_of::<Prefix>()];
    let len = text.len().min(bytes.len());
    bytes[..len].copy_from_slice(&text.as_bytes()[..len]);
    let (numbers, _) = bytes.as_chunks();
    let mut numbers = numbers.iter().map(|number| u64::from_be_bytes(*number));
    std::array::from_fn(|_| numbers.next().unwrap_or_default())
}

impl SortedEntry {
    pub(super) fn new(entry: RegistryEntry) -> Self {
        let prefix = prefix_of(&entry.key.name);
        Self { prefix, entry }
    }

    pub(super) fn into_entry(self) -> RegistryEntry {
        self.entry
    }
}

impl Ord for SortedEntry {
    /// Compares by name, scope, process and revision.
    fn cmp(&self, other: &Self) -> Ordering {
        self.prefix.cmp(&other.prefix).then_with(|| {
            let one = &*self.entry;
            let other = &*other.entry;
            let names = one.key.name.cmp(&other.key.name);
            let scopes = || one.key.scope.cmp(&other.key.scope);
            let joins = || (one.process, one.revision).cmp(&(other.process, other.revision));
            names.then_with(scopes).then_with(joins)
        })
    }
}

impl PartialOrd for SortedEntry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SortedEntry {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for SortedEntry {}

/// A persistent set of registrations in result order: by name, process and revision, and
/// across scopes by name first. Clones are cheap and unaffected by later changes.
///
/// Most comparisons use the prefix stored in the tree and do not dereference the name.
#[derive(Clone, Default)]
pub(crate) enum Rows {
    /// No registrations.
    #[default]
    Nothing,
    /// A single registration. Most processes have one name, which needs no tree.
    One(RegistryEntry),
    /// A non-empty tree.
    Many(Tree<SortedEntry>),
}

impl Rows {
    /// Adds a registration. Returns `true` if it was not already present.
    pub(crate) fn add(&mut self, entry: &RegistryEntry) -> bool {
        match self {
            Self::Nothing => *self = Self::One(entry.clone()),
            Self::One(known) if is_same(known, entry) => return false,
            Self::One(_) => {
                let mut tree = Tree::default();
                tree.insert(SortedEntry::new(entry.clone()));
                if let Self::One(known) = mem::take(self) {
                    tree.insert(SortedEntry::new(known));
                }
                *self = Self::Many(tree);
            }
            Self::Many(tree) => return tree.insert(SortedEntry::new(entry.clone())).is_none(),
        }
        true
    }

    /// Removes a registration. Returns `true` if it was present.
    pub(crate) fn remove(&mut self, entry: &RegistryEntry) -> bool {
        match self {
            Self::Nothing => return false,
            Self::One(known) if !is_same(known, entry) => return false,
            Self::One(_) => *self = Self::Nothing,
            Self::Many(tree) => {
                let sorted = SortedEntry::new(entry.clone());
                if tree.remove(|other| other.cmp(&sorted)).is_none() {
                    return false;
                }
                if tree.is_empty() {
                    *self = Self::Nothing;
                }
            }
        }
        true
    }

    /// Returns the number of registrations.
    pub(crate) const fn len(&self) -> usize {
        match self {
            Self::Nothing => 0,
            Self::One(_) => 1,
            Self::Many(tree) => tree.len(),
        }
    }

    /// Returns `true` if the set is empty.
    pub(crate) const fn is_empty(&self) -> bool {
        matches!(self, Self::Nothing)
    }

    /// Iterates over all registrations.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &RegistryEntry> {
        self.from("")
    }

    /// Iterates over the registrations whose names are greater than or equal to `text`.
    pub(crate) fn from(&self, text: &str) -> impl Iterator<Item = &RegistryEntry> {
        let (one, many) = match self {
            Self::Nothing => (None, None),
            Self::One(entry) => (Some(entry), None),
            Self::Many(tree) => {
                let prefix = prefix_of(text);
                let rows = tree.from(|sorted| {
                    let texts = || (*sorted.entry.key.name).cmp(text);
                    sorted.prefix.cmp(&prefix).then_with(texts)
                });
                (None, Some(rows))
            }
        };
        let one = one.filter(|entry| *entry.key.name >= *text);
        let many = many.into_iter().flatten().map(|sorted| &sorted.entry);
        one.into_iter().chain(many)
    }
}

fn is_same(one: &RegistryEntry, other: &RegistryEntry) -> bool {
    let of = |entry: &RegistryEntry| (entry.process, entry.revision);
    of(one) == of(other) && one.key == other.key
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::registry::data::Metadata;
    use crate::registry::tests::mock_host::entry;

    fn names<'a>(rows: impl Iterator<Item = &'a RegistryEntry>) -> Vec<&'a str> {
        rows.map(|entry| entry.key.name.as_str()).collect()
    }

    proptest! {
        #[test]
        fn rows_are_sorted_by_name(
            texts in proptest::collection::btree_set("[a\0\u{ff}]{0,28}", 0..40),
            from in "[a\0\u{ff}]{0,26}",
        ) {
            let mut rows = Rows::default();
            for text in texts.iter().rev() {
                prop_assert!(rows.add(&entry(text, Metadata::new())));
                prop_assert!(!rows.add(&entry(text, Metadata::new())));
            }
            let texts: Vec<&str> = texts.iter().map(|text| &**text).collect();
            prop_assert_eq!(names(rows.iter()), texts.clone());
            let (before, after): (Vec<_>, Vec<_>) = texts.into_iter().partition(|text| *text < &*from);
            prop_assert_eq!(names(rows.from(&from)), after.clone());
            let mut left = before.len() + after.len();
            for text in before.iter().chain(&after) {
                prop_assert!(rows.remove(&entry(text, Metadata::new())));
                prop_assert!(!rows.remove(&entry(text, Metadata::new())));
                left -= 1;
                prop_assert_eq!((rows.len(), rows.is_empty()), (left, left == 0));
            }
        }
    }
}

//! The candidate set that a query scans.

use super::rows::{Rows, SortedEntry};
use super::visibility::Hidden;
use crate::registry::data::{Key, Query, RegistryEntry};

/// A snapshot of the registrations that may match a query. It is cloned cheaply under the
/// table locks and scanned without them.
pub(crate) struct Candidates {
    /// The candidates of each table.
    parts: Vec<Rows>,
    hidden: Option<Hidden>,
}

impl Candidates {
    pub(super) fn single(rows: Rows, hidden: Option<Hidden>) -> Self {
        let parts = vec![rows];
        Self { parts, hidden }
    }

    /// Returns the matches in a scope, sorted by name, process and revision, and truncated
    /// to the query's limit.
    pub(crate) fn select(&self, scope: &str, query: &Query) -> Vec<RegistryEntry> {
        let limit = query.most().unwrap_or(usize::MAX);
        let parts = self.parts.iter();
        let found = parts.flat_map(|rows| self.matching(rows, scope, query).take(limit).cloned());
        if self.parts.len() == 1 {
            return found.collect();
        }
        // Each part is already sorted, which the stable sort exploits.
        let mut found: Vec<SortedEntry> = found.map(SortedEntry::new).collect();
        found.sort();
        found.truncate(limit);
        found.into_iter().map(SortedEntry::into_entry).collect()
    }

    /// Returns the number of matches in a scope, capped at the query's limit.
    pub(crate) fn count(&self, scope: &str, query: &Query) -> usize {
        let limit = query.most().unwrap_or(usize::MAX);
        let parts = self.parts.iter();
        let found = parts.flat_map(|rows| self.matching(rows, scope, query));
        found.take(limit).count()
    }

    /// Iterates over the matches in a scope.
    fn matching<'a>(
        &self,
        rows: &'a Rows,
        scope: &str,
        query: &Query,
    ) -> impl Iterator<Item = &'a RegistryEntry> {
        let exact = query.exact_name();
        let hidden = self.hidden;
        let start = exact.or_else(|| query.name_prefix());
        let rows = rows.from(start.map_or("", |start| start));
        let in_range = rows.take_while(move |entry| match (exact, query.name_prefix()) {
            (Some(name), _) => entry.key.name == *name,
            (None, Some(prefix)) => entry.key.name.starts_with(&**prefix),
            (None, None) => true,
        });
        let visible = in_range.filter(move |entry| hidden.is_none_or(|hidden| !hidden.has(entry)));
        visible.filter(move |entry| *entry.key.scope == *scope && query.matches(entry))
    }
}

impl FromIterator<Rows> for Candidates {
    /// Collects the candidates of several tables.
    fn from_iter<T: IntoIterator<Item = Rows>>(tables: T) -> Self {
        let parts = tables.into_iter().collect();
        Self {
            parts,
            hidden: None,
        }
    }
}

/// Returns the keys of the registrations, sorted and deduplicated.
pub(crate) fn sorted_keys<'a>(held: impl Iterator<Item = &'a RegistryEntry>) -> Vec<Key> {
    let mut keys: Vec<Key> = held.map(|entry| entry.key.clone()).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

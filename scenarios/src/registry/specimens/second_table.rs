//! A backup table that duplicates the names of the first table.

use steadfast::__private::collections::SortedMap;
use steadfast::process::ProcessId;
use steadfast::registry::{Query, RegistryEntry, RegistryKey};

/// The second table. It is written after the first one, and some write paths skip it.
#[derive(Default)]
pub(super) struct SecondTable(SortedMap<RegistryKey, RegistryEntry>);

impl SecondTable {
    /// Mirrors a registration. Re-registration by the same process with other metadata
    /// leaves the row unchanged.
    pub(super) fn registered(&mut self, entry: &RegistryEntry) {
        let row = self.0.entry(entry.key.clone()).or_insert(entry.clone());
        if row.process != entry.process || row.metadata == entry.metadata {
            *row = entry.clone();
        }
    }

    /// Mirrors an update.
    pub(super) fn updated(&mut self, entry: &RegistryEntry) {
        self.0.insert(entry.key.clone(), entry.clone());
    }

    /// Removes an entry that its holder unregistered.
    pub(super) fn unregistered(&mut self, entry: &RegistryEntry) {
        self.0.remove(&entry.key);
    }

    /// Returns the row for a name if its holder is alive. Removes the row of a dead holder.
    pub(super) fn find(
        &mut self,
        scope: &str,
        name: &str,
        is_alive: impl Fn(ProcessId) -> bool,
    ) -> Option<RegistryEntry> {
        let key = RegistryKey::new(scope, name);
        let row = self.0.get(&key)?;
        if is_alive(row.process) {
            return Some(row.clone());
        }
        self.0.remove(&key);
        None
    }

    /// Returns the rows of live holders that match a query, ordered by name.
    pub(super) fn select(
        &self,
        scope: &str,
        query: &Query,
        is_alive: impl Fn(ProcessId) -> bool,
    ) -> Vec<RegistryEntry> {
        let rows = self.0.values().filter(|row| *row.key.scope == *scope);
        let rows = rows.filter(|row| is_alive(row.process) && query.matches(row));
        let max = query.most().unwrap_or(usize::MAX);
        rows.take(max).cloned().collect()
    }

    /// Removes all rows of a scope.
    pub(super) fn clear(&mut self, scope: &str) {
        self.0.retain(|key, _| *key.scope != *scope);
    }
}

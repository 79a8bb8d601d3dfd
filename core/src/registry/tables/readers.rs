//! Single-name reads that do not take the table's lock.

use std::sync::Arc;

use super::key_map::{KeyHash, KeyMap, Probe};
use super::names::{Lookup, Names};
use super::rules::{unknown_scope, unsupported_on_group};
use super::table::Table;
use super::visibility::{Hidden, RevealGuard, Visibility};
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{Key, Keys, RegistryEntry, RegistryError};
use crate::runtime::Entropy;

/// The key kind of each open scope, readable without a lock. Writers must hold all table
/// locks.
pub(crate) struct ScopeKinds(KeyMap<Keys, ()>);

impl ScopeKinds {
    pub(crate) fn new(hash: KeyHash) -> Self {
        Self(KeyMap::new(hash))
    }

    pub(crate) fn get(&self, scope: &str) -> Option<Keys> {
        self.0.first(self.0.probe(scope, ""))
    }

    /// Determines why a unique name was not found. Called only on a miss, so that a hit
    /// costs a single map lookup.
    #[cold]
    pub(crate) fn missing<T>(
        &self,
        scope: &str,
        operation: &str,
    ) -> Result<Option<T>, RegistryError> {
        match self.get(scope) {
            Some(Keys::Unique) => Ok(None),
            Some(Keys::Duplicate) => Err(unsupported_on_group(operation)),
            None => Err(unknown_scope(scope)),
        }
    }

    pub(crate) fn insert(&self, scope: &Label, keys: Keys) {
        let hash = self.0.probe(scope, "").hash;
        self.0.put(hash, &Key::new(scope, ""), keys, ());
    }

    pub(crate) fn remove(&self, scope: &Label) {
        let hash = self.0.probe(scope, "").hash;
        self.0.remove(hash, &Key::new(scope, ""));
    }

    pub(crate) fn clear(&self) {
        self.0.clear();
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }
}

/// The lock-free view of a table for single-name reads.
pub(crate) struct Readers {
    names: Names,
    scopes: ScopeKinds,
    visibility: Visibility,
}

impl Readers {
    /// Creates an empty table with indexes on the given fields, and its readers' view.
    pub(crate) fn new<E: Entropy>(entropy: &E, stream: &str, indexes: &[Label]) -> (Self, Table) {
        let hash = KeyHash::new(entropy, stream);
        let names = Names::new(hash.clone());
        let table = Table::new(names.clone(), Arc::from(indexes));
        let scopes = ScopeKinds::new(hash);
        let visibility = Visibility::new();
        let readers = Self {
            names,
            scopes,
            visibility,
        };
        (readers, table)
    }

    pub(crate) fn holder(
        &self,
        scope: &str,
        name: &str,
    ) -> Result<Option<ProcessId>, RegistryError> {
        let probe = self.names.map().probe(scope, name);
        let (found, hidden) = self.visibility.filtered(|| self.names.holder(probe));
        let found = match hidden {
            None => found,
            Some(_) => self.visible_holder(probe),
        };
        match found {
            Lookup::One(process) => Ok(Some(process)),
            Lookup::Group | Lookup::Nothing => self.scopes.missing(scope, "whereis"),
        }
    }

    /// Returns the visible holder of a name while some entries are hidden.
    #[cold]
    fn visible_holder(&self, probe: Probe<'_>) -> Lookup<ProcessId> {
        let (found, hidden) = self.visibility.filtered(|| self.names.entry(probe));
        match found {
            Lookup::One(entry) if hidden.is_some_and(|hidden| hidden.has(&entry)) => {
                Lookup::Nothing
            }
            Lookup::One(entry) => Lookup::One(entry.process),
            Lookup::Group => Lookup::Group,
            Lookup::Nothing => Lookup::Nothing,
        }
    }

    pub(crate) fn entry(
        &self,
        scope: &str,
        name: &str,
    ) -> Result<Option<RegistryEntry>, RegistryError> {
        let probe = self.names.map().probe(scope, name);
        let (found, hidden) = self.visibility.filtered(|| self.names.entry(probe));
        match found {
            Lookup::One(entry) if hidden.is_some_and(|hidden| hidden.has(&entry)) => Ok(None),
            Lookup::One(entry) => Ok(Some(entry)),
            Lookup::Group | Lookup::Nothing => self.scopes.missing(scope, "lookup"),
        }
    }

    pub(crate) fn entries(
        &self,
        scope: &str,
        name: &str,
    ) -> Result<Vec<RegistryEntry>, RegistryError> {
        let probe = self.names.map().probe(scope, name);
        let (mut entries, hidden) = self.visibility.filtered(|| self.names.entries(probe));
        if let Some(hidden) = hidden {
            entries.retain(|entry| !hidden.has(entry));
        }
        if entries.is_empty() && self.scopes.get(scope).is_none() {
            return Err(unknown_scope(scope));
        }
        Ok(entries)
    }

    /// Checks that the readers' map has as many names as the table. Requires the table's
    /// lock.
    pub(crate) fn check_len(&self, table: &Table) -> Result<(), Label> {
        self.names.check_len(table.name_count())
    }

    /// Opens a scope. Requires the table's lock.
    pub(crate) fn open(&self, table: &mut Table, scope: &Label, keys: Keys) {
        table.open_scope(scope, keys);
        self.scopes.insert(scope, keys);
    }

    /// Closes a scope. Requires the table's lock.
    pub(crate) fn close(&self, table: &mut Table, scope: &Label) {
        table.close_scope(scope);
        self.scopes.remove(scope);
    }

    /// Removes everything and returns the values that own the handles. Requires the table's
    /// lock.
    pub(crate) fn clear(&self, table: &mut Table) -> impl Sized + use<> {
        self.scopes.clear();
        table.clear()
    }

    /// Hides a node's subsequent registrations. Requires the table's lock.
    pub(crate) fn hide(&self, table: &mut Table, hidden: Hidden) {
        table.hidden = Some(hidden);
        self.visibility.hide(hidden);
    }

    /// Reveals the hidden registrations when the returned guard is dropped, and blocks
    /// readers until then. Requires the table's lock.
    pub(crate) fn reveal(&self, table: &mut Table) -> RevealGuard<'_> {
        table.hidden = None;
        self.visibility.reveal()
    }
}

/// Implements the [`Backend`](crate::registry::backend::Backend) methods that read registrations,
/// for a backend with `self.shared.readers` and a table in `self.shared.lock()`.
macro_rules! table_reads {
    ($($table:ident).+) => {
        fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError> {
            self.shared.readers.holder(scope, name)
        }

        fn lookup(&self, scope: &str, name: &str) -> Result<Option<RegistryEntry>, RegistryError> {
            self.shared.readers.entry(scope, name)
        }

        fn members(&self, scope: &str, name: &str) -> Result<Vec<RegistryEntry>, RegistryError> {
            self.shared.readers.entries(scope, name)
        }

        fn select(&self, scope: &str, query: &Query) -> Result<Vec<RegistryEntry>, RegistryError> {
            self.frozen(scope, query, &mut || ())
        }

        fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError> {
            let candidates = self.shared.lock().$($table).+.frozen(scope, query, || ())?;
            Ok(candidates.count(scope, query))
        }

        fn frozen(
            &self,
            scope: &str,
            query: &Query,
            f: &mut dyn FnMut(),
        ) -> Result<Vec<RegistryEntry>, RegistryError> {
            // The lock is held only while the candidates are copied.
            let candidates = self.shared.lock().$($table).+.frozen(scope, query, f)?;
            Ok(candidates.select(scope, query))
        }

        fn held_by(&self, process: ProcessId) -> Vec<Key> {
            let (held, hidden) = {
                let table = &self.shared.lock().$($table).+;
                (table.held_by(process), table.hidden)
            };
            let is_visible =
                |entry: &&RegistryEntry| hidden.is_none_or(|hidden| !hidden.has(entry));
            sorted_keys(held.iter().filter(is_visible))
        }
    };
}

pub(crate) use table_reads;

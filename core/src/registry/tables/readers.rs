//! Single-name reads that do not take the table's lock.

use std::sync::Arc;

use super::key_map::{KeyHash, KeyMap, Probe};
use super::names::{Names, Seen};
use super::rules::{is_a_group, unknown_scope};
use super::table::Table;
use super::visibility::{Hidden, Revealing, Visibility};
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{Entry, Key, Keys, RegistryError};
use crate::runtime::Entropy;

/// The lock-free view of a table for single-name reads.
pub(crate) struct Readers {
    names: Names,
    /// The key kind of each scope, keyed by the scope and an empty name.
    scopes: KeyMap<Keys, ()>,
    visibility: Visibility,
}

impl Readers {
    /// Creates an empty table with indexes on the given fields, and its readers' view.
    pub(crate) fn new<E: Entropy>(entropy: &E, stream: &str, indexes: &[Label]) -> (Self, Table) {
        let hash = KeyHash::new(entropy, stream);
        let names = Names::new(hash.clone());
        let table = Table::new(names.clone(), Arc::from(indexes));
        let scopes = KeyMap::new(hash);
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
        let (seen, hidden) = self.visibility.look(|| self.names.holder(probe));
        let seen = match hidden {
            None => seen,
            Some(_) => self.holder_seen(probe),
        };
        match seen {
            Seen::One(process) => Ok(Some(process)),
            Seen::Group | Seen::Nothing => self.missing(scope, "whereis"),
        }
    }

    /// Returns the visible holder of a name while some entries are hidden.
    #[cold]
    fn holder_seen(&self, probe: Probe<'_>) -> Seen<ProcessId> {
        let (seen, hidden) = self.visibility.look(|| self.names.entry(probe));
        match seen {
            Seen::One(entry) if hidden.is_some_and(|hidden| hidden.has(&entry)) => Seen::Nothing,
            Seen::One(entry) => Seen::One(entry.process),
            Seen::Group => Seen::Group,
            Seen::Nothing => Seen::Nothing,
        }
    }

    pub(crate) fn entry(&self, scope: &str, name: &str) -> Result<Option<Entry>, RegistryError> {
        let probe = self.names.map().probe(scope, name);
        let (seen, hidden) = self.visibility.look(|| self.names.entry(probe));
        match seen {
            Seen::One(entry) if hidden.is_some_and(|hidden| hidden.has(&entry)) => Ok(None),
            Seen::One(entry) => Ok(Some(entry)),
            Seen::Group | Seen::Nothing => self.missing(scope, "lookup"),
        }
    }

    pub(crate) fn entries(&self, scope: &str, name: &str) -> Result<Vec<Entry>, RegistryError> {
        let probe = self.names.map().probe(scope, name);
        let (mut entries, hidden) = self.visibility.look(|| self.names.entries(probe));
        if let Some(hidden) = hidden {
            entries.retain(|entry| !hidden.has(entry));
        }
        if entries.is_empty() && self.keys(scope).is_none() {
            return Err(unknown_scope(scope));
        }
        Ok(entries)
    }

    /// Returns the key kind of a scope.
    pub(crate) fn keys(&self, scope: &str) -> Option<Keys> {
        self.scopes.first(self.scopes.probe(scope, ""))
    }

    #[cold]
    fn missing<T>(&self, scope: &str, operation: &str) -> Result<Option<T>, RegistryError> {
        match self.keys(scope) {
            Some(Keys::Unique) => Ok(None),
            Some(Keys::Duplicate) => Err(is_a_group(operation)),
            None => Err(unknown_scope(scope)),
        }
    }

    /// Checks that the readers' map has as many names as the table. Requires the table's
    /// lock.
    pub(crate) fn agree(&self, table: &Table) -> Result<(), Label> {
        self.names.agree(table.names_held())
    }

    /// Opens a scope. Requires the table's lock.
    pub(crate) fn open(&self, table: &mut Table, scope: &Label, keys: Keys) {
        table.open_scope(scope, keys);
        let hash = self.scopes.probe(scope, "").hash;
        self.scopes.put(hash, &Key::new(scope, ""), keys, ());
    }

    /// Closes a scope. Requires the table's lock.
    pub(crate) fn close(&self, table: &mut Table, scope: &Label) {
        table.close_scope(scope);
        let hash = self.scopes.probe(scope, "").hash;
        self.scopes.remove(hash, &Key::new(scope, ""));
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
    pub(crate) fn reveal(&self, table: &mut Table) -> Revealing<'_> {
        table.hidden = None;
        self.visibility.reveal()
    }
}

/// Implements the [`Backend`](crate::registry::Backend) methods that read registrations,
/// for a backend with `self.shared.readers` and a table in `self.shared.lock()`.
macro_rules! table_reads {
    () => {
        fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError> {
            self.shared.readers.holder(scope, name)
        }

        fn lookup(&self, scope: &str, name: &str) -> Result<Option<Entry>, RegistryError> {
            self.shared.readers.entry(scope, name)
        }

        fn members(&self, scope: &str, name: &str) -> Result<Vec<Entry>, RegistryError> {
            self.shared.readers.entries(scope, name)
        }

        fn select(&self, scope: &str, query: &Query) -> Result<Vec<Entry>, RegistryError> {
            self.frozen(scope, query, &mut || ())
        }

        fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError> {
            let candidates = self.shared.lock().table.frozen(scope, query, || ())?;
            Ok(candidates.count(scope, query))
        }

        fn frozen(
            &self,
            scope: &str,
            query: &Query,
            act: &mut dyn FnMut(),
        ) -> Result<Vec<Entry>, RegistryError> {
            // The lock is held only while the candidates are copied.
            let candidates = self.shared.lock().table.frozen(scope, query, act)?;
            Ok(candidates.select(scope, query))
        }

        fn held_by(&self, process: ProcessId) -> Vec<Key> {
            let (held, hidden) = {
                let table = &self.shared.lock().table;
                (table.held_by(process), table.hidden)
            };
            let seen = |entry: &&Entry| hidden.is_none_or(|hidden| !hidden.has(entry));
            keys_held(held.iter().filter(seen))
        }
    };
}

pub(crate) use table_reads;

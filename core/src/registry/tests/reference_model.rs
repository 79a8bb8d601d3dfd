//! A minimal reference model of a registry.

use crate::collections::{SortedMap, SortedSet};
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{
    Caller, Key, Keys, Metadata, Registration, RegistryError, Removal, Value,
};

/// One registration. Rows are kept in registration order.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Row {
    pub(super) key: Key,
    pub(super) process: ProcessId,
    pub(super) metadata: Metadata,
}

/// The components of a query.
#[derive(Debug, Clone, Default)]
pub(super) struct Filter {
    pub(super) name: Option<&'static str>,
    pub(super) prefix: Option<&'static str>,
    pub(super) holder: Option<ProcessId>,
    pub(super) fields: Vec<(&'static str, Value)>,
    pub(super) limit: Option<usize>,
}

/// All registrations in one list.
#[derive(Default)]
pub(super) struct Model {
    pub(super) owner_only: bool,
    pub(super) entries_max: usize,
    pub(super) scopes: SortedMap<Label, Keys>,
    pub(super) rows: Vec<Row>,
    pub(super) ending: SortedSet<ProcessId>,
}

impl Model {
    pub(super) fn register(&mut self, registration: &Registration) -> Result<bool, RegistryError> {
        let keys = self.keys(&registration.key.scope)?;
        let process = registration.process;
        self.owner(&registration.key, process, registration.by)?;
        if self.ending.contains(&process) {
            return Err(RegistryError::NoProcess { process });
        }
        let row = Row {
            key: registration.key.clone(),
            process,
            metadata: registration.metadata.clone(),
        };
        if keys == Keys::Unique
            && let Some(held) = self.rows.iter_mut().find(|held| held.key == row.key)
        {
            if held.process != process {
                let key = row.key;
                let holder = held.process;
                return Err(RegistryError::AlreadyRegistered { key, holder });
            }
            *held = row;
            return Ok(false);
        }
        if self.rows.len() >= self.entries_max {
            return Err(RegistryError::LimitReached {
                what: "names".into(),
                limit: self.entries_max,
            });
        }
        self.rows.push(row);
        Ok(true)
    }

    /// Registers all rows, or returns the error of the first that fails.
    pub(super) fn register_all(&mut self, batch: &[Registration]) -> Result<(), RegistryError> {
        let before = self.rows.clone();
        let result = batch
            .iter()
            .try_for_each(|row| self.register(row).map(drop));
        result.inspect_err(|_| self.rows = before)
    }

    pub(super) fn unregister(&mut self, target: &Removal) -> Result<Row, RegistryError> {
        let key = &target.key;
        let index = match (self.keys(&key.scope)?, target.process) {
            (Keys::Unique, _) => self.owned(target)?,
            (Keys::Duplicate, None) => return Err(unsupported()),
            (Keys::Duplicate, Some(process)) => {
                let mut rows = self.rows.iter();
                let found = rows.position(|row| row.key == *key && row.process == process);
                let key = key.clone();
                let found = found.ok_or(RegistryError::NotJoined { key, process })?;
                self.owner(&self.rows[found].key, process, target.by)?;
                found
            }
        };
        Ok(self.rows.remove(index))
    }

    pub(super) fn update(
        &mut self,
        target: &Removal,
        expected: Option<&Metadata>,
        metadata: &Metadata,
    ) -> Result<Metadata, RegistryError> {
        if self.keys(&target.key.scope)? == Keys::Duplicate {
            return Err(unsupported());
        }
        let index = self.owned(target)?;
        let row = &mut self.rows[index];
        if expected.is_some_and(|expected| *expected != row.metadata) {
            return Err(changed(row));
        }
        Ok(std::mem::replace(&mut row.metadata, metadata.clone()))
    }

    pub(super) fn close(&mut self, scope: &Label) -> Result<usize, RegistryError> {
        self.keys(scope)?;
        self.scopes.remove(scope);
        let before = self.rows.len();
        self.rows.retain(|row| row.key.scope != *scope);
        Ok(before - self.rows.len())
    }

    pub(super) fn exit(&mut self, process: ProcessId) {
        self.ending.insert(process);
        self.rows.retain(|row| row.process != process);
    }

    pub(super) fn select(&self, scope: &Label, filter: &Filter) -> Result<Vec<Row>, RegistryError> {
        self.keys(scope)?;
        let mut found = self.rows.clone();
        found.retain(|row| matches(row, scope, filter));
        // Stable: joins of one process stay in their order.
        found.sort_by(|one, other| (&one.key, one.process).cmp(&(&other.key, other.process)));
        found.truncate(filter.limit.unwrap_or(usize::MAX));
        Ok(found)
    }

    pub(super) fn remove(&mut self, gone: &[Row]) {
        for row in gone {
            let index = self.rows.iter().position(|one| one == row);
            self.rows.remove(index.expect("a selected row exists"));
        }
    }

    pub(super) fn keys(&self, scope: &Label) -> Result<Keys, RegistryError> {
        let scope = scope.clone();
        let keys = self.scopes.get(&scope).copied();
        keys.ok_or(RegistryError::UnknownScope { scope })
    }

    fn owned(&self, target: &Removal) -> Result<usize, RegistryError> {
        let key = &target.key;
        let index = self.rows.iter().position(|row| row.key == *key);
        let index = index.ok_or_else(|| RegistryError::NotRegistered { key: key.clone() })?;
        let row = &self.rows[index];
        self.owner(key, row.process, target.by)?;
        if target.process.is_some_and(|holder| holder != row.process) {
            return Err(changed(row));
        }
        Ok(index)
    }

    fn owner(
        &self,
        key: &Key,
        holder: ProcessId,
        by: Option<ProcessId>,
    ) -> Result<(), RegistryError> {
        if self.owner_only && by != Some(holder) {
            return Err(RegistryError::NotOwner {
                key: key.clone(),
                holder,
                asked_by: Caller(by),
            });
        }
        Ok(())
    }
}

fn matches(row: &Row, scope: &Label, filter: &Filter) -> bool {
    let name = &*row.key.name;
    let has = |(field, expected): &(&str, Value)| match row.metadata.get(field) {
        Some(Value::List(list)) if list.contains(expected) => true,
        value => value == Some(expected),
    };
    row.key.scope == *scope
        && filter.name.is_none_or(|exact| exact == name)
        && filter.prefix.is_none_or(|prefix| name.starts_with(prefix))
        && filter.holder.is_none_or(|holder| holder == row.process)
        && filter.fields.iter().all(has)
}

fn changed(row: &Row) -> RegistryError {
    RegistryError::Changed {
        key: row.key.clone(),
        actual: row.metadata.clone(),
    }
}

fn unsupported() -> RegistryError {
    RegistryError::Unsupported {
        operation: "".into(),
        why: "".into(),
    }
}

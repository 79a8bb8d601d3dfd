//! The secondary indexes of a table: by metadata value and by holder.

use std::collections::BTreeMap;

use super::rows::Rows;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{RegistryEntry, Value};

/// The registrations of a scope, by the values of selected fields. A list is indexed both
/// as a whole and by each element. Values without registrations are removed.
pub(crate) struct Index {
    fields: BTreeMap<Label, BTreeMap<Value, Rows>>,
    postings: usize,
}

impl Index {
    /// Creates an empty index on the given fields.
    pub(crate) fn new(fields: &[Label]) -> Self {
        let fields = fields.iter().map(|field| (field.clone(), BTreeMap::new()));
        Self {
            fields: fields.collect(),
            postings: 0,
        }
    }

    /// Returns the registrations by their value of a field, or `None` if the field is not indexed.
    pub(crate) fn by_value(&self, field: &str) -> Option<&BTreeMap<Value, Rows>> {
        self.fields.get(field)
    }

    pub(crate) fn add(&mut self, entry: &RegistryEntry) {
        for (field, values) in &mut self.fields {
            for term in terms(entry.metadata.get(field)) {
                let rows = values.entry(term.clone()).or_default();
                self.postings += usize::from(rows.add(entry));
            }
        }
    }

    pub(crate) fn remove(&mut self, entry: &RegistryEntry) {
        for (field, values) in &mut self.fields {
            for term in terms(entry.metadata.get(field)) {
                let Some(rows) = values.get_mut(term) else {
                    continue;
                };
                self.postings -= usize::from(rows.remove(entry));
                if rows.is_empty() {
                    values.remove(term);
                }
            }
        }
    }

    /// Returns the number of (registration, value) pairs.
    pub(crate) const fn postings(&self) -> usize {
        self.postings
    }

    /// Returns the number of distinct values.
    pub(crate) fn values(&self) -> usize {
        self.fields.values().map(BTreeMap::len).sum()
    }

    /// Iterates over all (field, value, registrations) triples.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Label, &Value, &Rows)> {
        let fields = self.fields.iter();
        fields.flat_map(|(field, values)| {
            let values = values.iter();
            values.map(move |(value, rows)| (field, value, rows))
        })
    }

    /// Returns the indexed fields.
    pub(crate) fn fields(&self) -> impl Iterator<Item = &Label> {
        self.fields.keys()
    }
}

/// Returns the terms under which a value is indexed.
pub(crate) fn terms(value: Option<&Value>) -> impl Iterator<Item = &Value> {
    let elements = match value {
        Some(Value::List(list)) => list.as_slice(),
        Some(Value::Null | Value::Bool(_) | Value::Int(_) | Value::Text(_)) | None => &[],
    };
    value.into_iter().chain(elements)
}

/// All registrations, by holder.
#[derive(Default)]
pub(crate) struct HolderIndex {
    /// Contains only processes with at least one registration.
    processes: BTreeMap<ProcessId, Rows>,
    len: usize,
}

impl HolderIndex {
    pub(crate) fn add(&mut self, entry: &RegistryEntry) {
        let rows = self.processes.entry(entry.process).or_default();
        self.len += usize::from(rows.add(entry));
    }

    pub(crate) fn remove(&mut self, entry: &RegistryEntry) {
        let Some(rows) = self.processes.get_mut(&entry.process) else {
            return;
        };
        self.len -= usize::from(rows.remove(entry));
        if rows.is_empty() {
            self.processes.remove(&entry.process);
        }
    }

    /// Removes and returns all registrations of a process.
    pub(crate) fn take(&mut self, process: ProcessId) -> Rows {
        let taken = self.processes.remove(&process).unwrap_or_default();
        self.len -= taken.len();
        taken
    }

    /// Returns a snapshot of a process's registrations.
    pub(crate) fn rows(&self, process: ProcessId) -> Rows {
        self.processes.get(&process).cloned().unwrap_or_default()
    }

    /// Returns `true` if the process has a registration.
    pub(crate) fn has(&self, process: ProcessId) -> bool {
        self.processes.contains_key(&process)
    }

    /// Iterates over all registrations, by process.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &RegistryEntry> {
        self.processes.values().flat_map(Rows::iter)
    }

    /// Returns the number of registrations.
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of processes with a registration.
    pub(crate) fn processes(&self) -> usize {
        self.processes.len()
    }
}

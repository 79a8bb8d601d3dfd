//! The reverse index from processes to their registrations.

use std::collections::BTreeMap;

use super::rows::Rows;
use crate::process::ProcessId;
use crate::registry::entry::Entry;

/// All registrations, by holder.
#[derive(Default)]
pub(crate) struct Holdings {
    /// Contains only processes with at least one registration.
    processes: BTreeMap<ProcessId, Rows>,
    len: usize,
}

impl Holdings {
    pub(crate) fn add(&mut self, entry: &Entry) {
        let rows = self.processes.entry(entry.process).or_default();
        self.len += usize::from(rows.add(entry));
    }

    pub(crate) fn remove(&mut self, entry: &Entry) {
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
    pub(crate) fn of(&self, process: ProcessId) -> Rows {
        self.processes.get(&process).cloned().unwrap_or_default()
    }

    /// Returns `true` if the process has a registration.
    pub(crate) fn has(&self, process: ProcessId) -> bool {
        self.processes.contains_key(&process)
    }

    /// Iterates over all registrations, by process.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Entry> {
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

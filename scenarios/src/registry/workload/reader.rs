//! Reads a registry and records each result in the trace at the same instant.

use steadfast::process::ProcessId;
use steadfast::registry::{Registry, RegistryEntry, RegistryError, RegistryKey};
use steadfast_sim::__private::notes::{Asked, Reading, Row};
use steadfast_sim::SimRuntime;

use super::query::{generate, query};
use super::setup::{CLEARED_SCOPE, GROUPS, PREFIXED_SCOPE, SERVICES};
use crate::common::{fail, invariants};

invariants! {
    pub(super) EXPECTED_ERRORS = "only errors that can be": "only expected errors occur";
    pub(super) TABLES_CONSISTENT = "what is stored twice agrees":
        "the registry's internal tables are consistent";
    WHEREIS_AGREES = "whereis and lookup agree";
    pub(super) MEMBERS_AGREE = "members and lookup agree";
}

/// A wrapper that records the reads of one registry.
#[derive(Clone)]
pub(crate) struct Reader {
    registry: Registry<SimRuntime>,
}

/// Converts an entry to the form that checkers read.
pub(crate) fn row(entry: &RegistryEntry) -> Row {
    Row {
        name: entry.key.name.clone(),
        process: entry.process,
        metadata: entry.metadata.clone(),
    }
}

pub(super) fn named(name: &str) -> Asked {
    Asked {
        name: Some(name.into()),
        ..Asked::default()
    }
}

impl Reader {
    pub(crate) const fn new(registry: Registry<SimRuntime>) -> Self {
        Self { registry }
    }

    pub(crate) const fn registry(&self) -> &Registry<SimRuntime> {
        &self.registry
    }

    /// Fails the run.
    pub(crate) fn fail(&self, invariant: &str, detail: impl std::fmt::Display) {
        fail(self.registry.node().runtime(), invariant, detail);
    }

    /// Looks up a unique name through every lookup method and checks that the results
    /// agree.
    pub(crate) fn entry(&self, scope: &str, name: &str) -> Option<RegistryEntry> {
        // A scope that is being cleared briefly does not exist.
        let entry = self.registry.lookup(scope, name).ok()?;
        self.rows(scope, named(name), entry.as_slice());
        let holder = entry.as_ref().map(|entry| entry.process);
        if self.registry.whereis(scope, name) != Ok(holder) {
            let detail = format!(
                "lookup of {scope}:{name} returned holder {holder:?}, but whereis disagrees"
            );
            self.fail(WHEREIS_AGREES, detail);
        }
        let members = self.registry.members(scope, name);
        if members.as_deref() != Ok(entry.as_slice()) {
            let detail = format!(
                "lookup of {scope}:{name} returned {entry:?}, but members returned {members:?}"
            );
            self.fail(MEMBERS_AGREE, detail);
        }
        entry
    }

    /// Returns the holder of a unique name.
    pub(crate) fn holder(&self, scope: &str, name: &str) -> Option<ProcessId> {
        self.entry(scope, name).map(|entry| entry.process)
    }

    /// Returns the members of a group in listing order.
    pub(crate) fn members(&self, group: &str) -> Vec<ProcessId> {
        let Ok(members) = self.registry.members(GROUPS, group) else {
            return Vec::new();
        };
        self.rows(GROUPS, named(group), &members);
        members.iter().map(|member| member.process).collect()
    }

    /// Runs the query that `number` selects on the scope that it selects.
    pub(crate) fn read_random(&self, number: u64, processes: &[ProcessId]) {
        let filter = generate(number, processes);
        let scopes = [SERVICES, GROUPS, CLEARED_SCOPE, PREFIXED_SCOPE];
        let scope = scopes[(number % scopes.len() as u64) as usize];
        self.run_query(scope, filter);
        if let Some(process) = processes.get((number % 8) as usize) {
            self.keys(*process);
        }
        if number.is_multiple_of(3) {
            self.audit();
        }
    }

    /// Reads all scopes, the keys of `processes` and the statistics, and runs an audit.
    pub(crate) fn read_all(&self, processes: &[ProcessId]) {
        for scope in [SERVICES, GROUPS, CLEARED_SCOPE, PREFIXED_SCOPE] {
            self.run_query(scope, Asked::default());
        }
        for process in processes {
            self.keys(*process);
        }
        for scope in self.registry.stats().scopes {
            self.count(&scope.scope, Asked::default(), scope.entries);
        }
        self.audit();
    }

    fn audit(&self) {
        for finding in self.registry.audit() {
            self.fail(TABLES_CONSISTENT, finding);
        }
    }

    fn run_query(&self, scope: &str, filter: Asked) {
        let query = query(&filter);
        match self.registry.count(scope, &query) {
            Ok(count) => self.count(scope, filter.clone(), count),
            Err(error) => return self.unexpected("count", &error),
        }
        match self.registry.select(scope, &query) {
            Ok(entries) => self.rows(scope, filter, &entries),
            Err(error) => self.unexpected("select", &error),
        }
    }

    fn unexpected(&self, operation: &str, error: &RegistryError) {
        if !matches!(error, RegistryError::UnknownScope { .. }) {
            self.fail(EXPECTED_ERRORS, format!("{operation}: {error}"));
        }
    }

    /// Records the keys that a process holds.
    pub(crate) fn keys(&self, process: ProcessId) {
        self.note(Reading::Keys {
            registry: self.registry.name().clone(),
            process,
            keys: self.registry.held_by(process),
        });
    }

    /// Records that a process is about to register a name.
    pub(crate) fn note_registering(&self, key: &RegistryKey, process: ProcessId) {
        self.note(Reading::Wants {
            registry: self.registry.name().clone(),
            process,
            key: key.clone(),
        });
    }

    /// Records that a process is about to unregister a name.
    pub(crate) fn note_unregistering(&self, key: &RegistryKey, process: ProcessId) {
        self.note(Reading::Leaves {
            registry: self.registry.name().clone(),
            process,
            key: key.clone(),
        });
    }

    fn count(&self, scope: &str, filter: Asked, count: usize) {
        self.note(Reading::Count {
            registry: self.registry.name().clone(),
            scope: scope.into(),
            asked: filter,
            count,
        });
    }

    fn rows(&self, scope: &str, filter: Asked, entries: &[RegistryEntry]) {
        self.note(Reading::Rows {
            registry: self.registry.name().clone(),
            scope: scope.into(),
            asked: filter,
            rows: entries.iter().map(row).collect(),
        });
    }

    /// Records a reading taken at the current instant.
    pub(crate) fn note(&self, reading: Reading) {
        self.registry.node().runtime().fact(reading);
    }
}

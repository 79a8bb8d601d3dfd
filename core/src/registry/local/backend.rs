//! The `Backend` implementation of the local backends.

use std::sync::MutexGuard;
use std::sync::atomic::Ordering;

use super::options::MemoryOptions;
use super::partitions::{Local, State, candidates};
use crate::event::HealthStatus;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::backend::{
    Answer, Backend, BackendHealth, BackendSnapshot, BackendStats, ScopeStats, TransferEntry,
};
use crate::registry::data::{
    Key, Keys, Query, Registered, Registration, RegistryEntry, RegistryError, Removal, Update,
    Updated, Value,
};
use crate::registry::tables::{Candidates, Lookup, Rows, keys, sorted_keys, unknown_scope};

impl Local {
    /// Returns a snapshot of the query's candidates, and calls `f` while they cannot
    /// change. The locks are held only for that long.
    pub(super) fn candidates(
        &self,
        scope: &str,
        query: &Query,
        f: impl FnOnce(),
    ) -> Result<Candidates, RegistryError> {
        let states = match query.exact_name() {
            Some(name) => vec![self.partition(self.probe(scope, name).hash).lock()],
            None => self.lock_all(),
        };
        keys(&states[0].table, scope)?;
        f();
        Ok(candidates(&states, scope, query))
    }

    /// Checks that the readers' map has as many names as the tables.
    fn check_readers(&self, states: &[MutexGuard<'_, State>]) -> Result<(), Label> {
        let names = states.iter().map(|state| state.table.name_count());
        self.names.check_len(names.sum())
    }
}

impl Backend for Local {
    fn kind(&self) -> &'static str {
        self.kind
    }

    fn open_scope(&self, scope: &Label, keys: Keys) -> Answer<Result<(), RegistryError>> {
        Answer::Now(self.open(scope, keys))
    }

    fn close_scope(&self, scope: &Label) -> Answer<Result<usize, RegistryError>> {
        Answer::Now(self.close(scope))
    }

    fn scopes(&self) -> Vec<(Label, Keys)> {
        self.partitions[0].lock().table.scopes().collect()
    }

    fn register(&self, request: Registration) -> Answer<Result<Registered, RegistryError>> {
        Answer::Now(self.register_one(&request))
    }

    fn register_all(
        &self,
        requests: Vec<Registration>,
    ) -> Answer<Result<Vec<Registered>, (usize, RegistryError)>> {
        Answer::Now(self.register_many(&requests))
    }

    fn unregister(&self, removal: Removal) -> Answer<Result<RegistryEntry, RegistryError>> {
        Answer::Now(self.unregister_one(&removal))
    }

    fn unregister_matching(
        &self,
        scope: &Label,
        query: &Query,
        owner: ProcessId,
    ) -> Answer<Result<Vec<RegistryEntry>, RegistryError>> {
        Answer::Now(self.unregister_query(scope, query, owner))
    }

    fn update(&self, update: Update) -> Answer<Result<Updated, RegistryError>> {
        Answer::Now(self.update_one(update))
    }

    fn whereis(&self, scope: &str, name: &str) -> Result<Option<ProcessId>, RegistryError> {
        match self.names.holder(self.probe(scope, name)) {
            Lookup::One(process) => Ok(Some(process)),
            Lookup::Group | Lookup::Nothing => self.scopes.missing(scope, "whereis"),
        }
    }

    fn lookup(&self, scope: &str, name: &str) -> Result<Option<RegistryEntry>, RegistryError> {
        match self.names.entry(self.probe(scope, name)) {
            Lookup::One(entry) => Ok(Some(entry)),
            Lookup::Group | Lookup::Nothing => self.scopes.missing(scope, "lookup"),
        }
    }

    fn members(&self, scope: &str, name: &str) -> Result<Vec<RegistryEntry>, RegistryError> {
        let entries = self.names.entries(self.probe(scope, name));
        if entries.is_empty() && self.scopes.get(scope).is_none() {
            return Err(unknown_scope(scope));
        }
        Ok(entries)
    }

    fn select(&self, scope: &str, query: &Query) -> Result<Vec<RegistryEntry>, RegistryError> {
        if let Some(name) = query.exact_name() {
            let mut found = self.members(scope, name)?;
            found.retain(|entry| query.matches(entry));
            found.truncate(query.most().unwrap_or(usize::MAX));
            return Ok(found);
        }
        Ok(self.candidates(scope, query, || ())?.select(scope, query))
    }

    fn count(&self, scope: &str, query: &Query) -> Result<usize, RegistryError> {
        Ok(self.candidates(scope, query, || ())?.count(scope, query))
    }

    fn frozen(
        &self,
        scope: &str,
        query: &Query,
        f: &mut dyn FnMut(),
    ) -> Result<Vec<RegistryEntry>, RegistryError> {
        Ok(self.candidates(scope, query, f)?.select(scope, query))
    }

    fn held_by(&self, process: ProcessId) -> Vec<Key> {
        let states = self.lock_all();
        let held = states.iter().map(|state| state.table.held_by(process));
        let held: Vec<_> = held.collect();
        drop(states);
        sorted_keys(held.iter().flat_map(Rows::iter))
    }

    fn put_meta(&self, field: Label, value: Value) -> Answer<Result<Option<Value>, RegistryError>> {
        Answer::Now(self.fields.change(|fields| {
            self.check_available()?;
            if !fields.contains_key(&field) && fields.len() >= MemoryOptions::META_MAX {
                return Err(RegistryError::limit_reached(
                    "the number of registry-wide values",
                    MemoryOptions::META_MAX,
                ));
            }
            Ok(fields.insert(field, value))
        }))
    }

    fn meta(&self, field: &str) -> Option<Value> {
        self.fields.get(field)
    }

    fn delete_meta(&self, field: &str) -> Answer<Result<Option<Value>, RegistryError>> {
        let change = self.fields.change(|fields| {
            self.check_available()?;
            Ok(fields.remove(field))
        });
        Answer::Now(change)
    }

    fn process_exited(&self, process: ProcessId) {
        self.remove_process(process);
    }

    fn health(&self) -> BackendHealth {
        let states = self.lock_all();
        let counts = states.iter().map(|state| state.table.by_holder.len());
        let entries = counts.sum::<usize>();
        let most = self.options.entries_max;
        let disagreement = states
            .iter()
            .find_map(|state| state.table.check_counts().err())
            .or_else(|| self.check_readers(&states).err());
        let poisoned = self
            .partitions
            .iter()
            .filter(|one| one.is_poisoned())
            .count();
        let (status, detail) = if poisoned > 0 {
            let detail = format!("a writer panicked in {poisoned} partitions");
            (HealthStatus::Unhealthy, detail)
        } else if let Some(what) = disagreement {
            (HealthStatus::Unhealthy, format!("counts disagree: {what}"))
        } else if entries >= most {
            let detail = format!("full: {entries} registrations of at most {most}");
            (HealthStatus::Unhealthy, detail)
        } else if entries >= most - most / 10 {
            let detail = format!("nearly full: {entries} registrations of at most {most}");
            (HealthStatus::Degraded, detail)
        } else {
            let detail = format!("{entries} registrations of at most {most}, counts agree");
            (HealthStatus::Healthy, detail)
        };
        BackendHealth::new(status, detail, entries)
    }

    fn stats(&self) -> BackendStats {
        let states = self.lock_all();
        let scopes = states[0].table.scopes().map(|(scope, keys)| {
            let mut names = 0;
            let mut entries = 0;
            for state in &states {
                let (partition_names, partition_entries) = state.table.scope_counts(&scope);
                names += partition_names;
                entries += partition_entries;
            }
            ScopeStats {
                scope,
                keys,
                names,
                entries,
            }
        });
        let partitions = states.iter().map(|state| state.stats());
        let bytes = states.iter().map(|state| state.table.bytes()).sum();
        BackendStats::new(self.kind, scopes.collect(), partitions.collect(), bytes)
    }

    fn audit(&self) -> Vec<Label> {
        let states = self.lock_all();
        let lives = |process| self.host.lives(process);
        let mut problems = Vec::new();
        for (index, state) in states.iter().enumerate() {
            problems.extend(state.table.audit(&lives));
            let stats = state.stats();
            let added = stats.registered;
            let removed = stats.removed;
            if added - removed != stats.entries as u64 {
                let what = format!(
                    "partition {index}: {added} added and {removed} removed, but the entry count \
                     differs: {stats:?}"
                );
                problems.push(what.into());
            }
            for held in state.table.by_holder.iter() {
                if self.index_of(&held.key) != index {
                    problems.push(
                        format!("{} is stored in the wrong partition {index}", held.key).into(),
                    );
                }
                let mut recorded = self.holders.partitions(held.process);
                if !recorded.any(|partition| partition == index) {
                    let what =
                        format!("the exit of {} would not remove {}", held.process, held.key);
                    problems.push(what.into());
                }
            }
        }
        problems.extend(self.check_readers(&states).err());
        let entries: usize = states.iter().map(|state| state.table.by_holder.len()).sum();
        let counted = self.entries.load(Ordering::Relaxed);
        if entries != counted {
            problems.push(format!("{entries} registrations, not {counted}").into());
        }
        let scopes = states[0].table.scopes.len();
        if scopes != self.scopes.len() {
            let readers = self.scopes.len();
            problems.push(format!("{scopes} scopes, and readers see {readers}").into());
        }
        problems
    }

    fn export(&self) -> Result<BackendSnapshot, RegistryError> {
        let states = self.lock_all();
        let scopes = states[0].table.scopes().collect();
        let mut entries = Vec::new();
        for state in &states {
            for scope in state.table.scopes.keys() {
                let rows = state.table.entries_of(scope).into_iter();
                entries.extend(rows.map(|entry| TransferEntry {
                    claimed: None,
                    entry,
                }));
            }
        }
        entries.sort_by_key(|row| row.entry.revision);
        Ok(BackendSnapshot {
            scopes,
            entries,
            revision: self.revision.load(Ordering::Relaxed),
            remote_entries: 0,
            meta: self.fields.all(),
        })
    }

    fn import(&self, snapshot: BackendSnapshot) -> Result<(), RegistryError> {
        let unavailable = |why: String| Err(RegistryError::unavailable(why));
        let mut states = self.lock_all();
        self.check_available()?;
        if snapshot.remote_entries > 0 {
            let kind = self.kind;
            let count = snapshot.remote_entries;
            return unavailable(format!(
                "{kind} is node-local and cannot import {count} registrations of other nodes"
            ));
        }
        self.reserve(snapshot.entries.len())?;
        self.revision
            .fetch_max(snapshot.revision, Ordering::Relaxed);
        for (scope, keys) in &snapshot.scopes {
            self.open_locked(&mut states, scope, *keys);
        }
        for TransferEntry { entry, .. } in snapshot.entries {
            let index = self.index_of(&entry.key);
            self.holders.record(entry.process, index);
            let state = &mut states[index];
            let probe = state.table.probe(&entry.key);
            let fits = state.table.scope(&entry.key.scope).is_some()
                && state.table.holder(probe).is_none();
            if !fits {
                return unavailable(format!(
                    "cannot import {}: unknown scope or duplicate name",
                    entry.key
                ));
            }
            state.table.add(&entry);
            state.counts.registered += 1;
        }
        self.fields.change(|fields| *fields = snapshot.meta);
        Ok(())
    }

    fn retire(&self) {
        // Every writer holds one of these locks, so no change happens after this.
        let _states = self.lock_all();
        self.retired.store(true, Ordering::Release);
    }

    fn forget(&self) {
        for partition in &self.partitions {
            let held = partition.lock().table.clear();
            // User-supplied values are dropped after the lock is released.
            drop(held);
        }
        self.scopes.clear();
        self.holders.clear();
    }
}

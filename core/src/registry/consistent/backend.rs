//! The `Backend` implementation of the consistent backend.

use std::sync::Arc;

use super::encoding::Release;
use super::requests::{Job, Origin, Rejection, Reply};
use super::shared::{Consistent, Shared};
use super::state::{Link, Role};
use super::writer::Writer;
use crate::event::{HealthStatus, RegistryEvent};
use crate::label::Label;
use crate::process::ProcessId;
use crate::process::reply::reply;
use crate::registry::backend::{
    Answer, Backend, BackendHealth, BackendSnapshot, BackendStats, Host as _, PartitionStats,
    PrepareTakeover, ScopeStats, Standby, TransferEntry,
};
use crate::registry::data::{
    Key, Keys, Query, Registered, Registration, RegistryEntry, RegistryError, Removal, Update,
    Updated, Value,
};
use crate::registry::tables::{keys, sorted_keys, table_reads};

type Response<T> = Answer<Result<T, RegistryError>>;

/// Waits for the current step when dropped. That step may have found the caller still waiting, and
/// its effect must be visible to the caller's next lookup.
struct StepBarrier(Arc<Shared>);

impl Drop for StepBarrier {
    fn drop(&mut self) {
        drop(self.0.lock());
    }
}

impl Consistent {
    /// Enqueues a change for the driver.
    fn submit<T: Send + 'static>(
        &self,
        job: impl FnOnce(Reply<T>) -> Job,
    ) -> Answer<Result<T, Rejection>> {
        let (sender, receiver) = reply();
        if let Err(rejection) = self.shared.update(|state| state.enqueue(job(sender))) {
            return Answer::Now(Err(rejection));
        }
        let shared = self.shared.clone();
        Answer::Later(Box::pin(async move {
            let barrier = StepBarrier(shared);
            let result = receiver.await;
            result.unwrap_or_else(|| Err((0, barrier.0.config.unknown_outcome())))
        }))
    }

    pub(super) fn submit_one<T: Send + 'static>(
        &self,
        job: impl FnOnce(Reply<T>) -> Job,
    ) -> Response<T> {
        self.submit(job)
            .map(|result| result.map_err(|(_, error)| error))
    }
}

impl Backend for Consistent {
    fn kind(&self) -> &'static str {
        "consistent"
    }

    fn sees_other_nodes(&self) -> bool {
        true
    }

    fn open_scope(&self, scope: &Label, keys: Keys) -> Response<()> {
        let registry = self.shared.host.registry().clone();
        let scope = scope.clone();
        Answer::Now(self.shared.update(|state| {
            match state.view.table.scope(&scope).map(|table| table.keys) {
                Some(existing) if existing == keys => {}
                Some(keys) => return Err(RegistryError::ScopeExists { scope, keys }),
                None => {
                    self.shared
                        .readers
                        .open(&mut state.view.table, &scope, keys);
                    state.view.out.announce(RegistryEvent::ScopeOpened {
                        registry,
                        scope,
                        keys,
                    });
                    state.refresh_hidden();
                }
            }
            Ok(())
        }))
    }

    fn close_scope(&self, scope: &Label) -> Response<usize> {
        let registry = self.shared.host.registry().clone();
        let scope = scope.clone();
        Answer::Now(self.shared.update(|state| {
            keys(&state.view.table, &scope)?;
            let count = state.remove_all(|row| row.key.scope == scope, Release::ScopeClosed);
            self.shared.readers.close(&mut state.view.table, &scope);
            let closed = RegistryEvent::ScopeClosed { registry, scope };
            state.view.out.announce(closed);
            Ok(count)
        }))
    }

    fn scopes(&self) -> Vec<(Label, Keys)> {
        self.shared.lock().view.table.scopes().collect()
    }

    fn register(&self, request: Registration) -> Response<Registered> {
        self.register_all(vec![request]).map(|batch| {
            let mut registered = batch.map_err(|(_, error)| error)?;
            Ok(registered.pop().expect("a batch of one has one result"))
        })
    }

    fn register_all(&self, rows: Vec<Registration>) -> Answer<Result<Vec<Registered>, Rejection>> {
        self.submit(|reply| Job::Register(rows, reply))
    }

    fn unregister(&self, removal: Removal) -> Response<RegistryEntry> {
        self.submit_one(|reply| Job::Unregister(removal, reply))
    }

    fn unregister_matching(
        &self,
        scope: &Label,
        query: &Query,
        owner: ProcessId,
    ) -> Response<Vec<RegistryEntry>> {
        Answer::Now(self.shared.update(|state| {
            keys(&state.view.table, scope)?;
            let held = state
                .view
                .held_by(owner)
                .filter(|_| state.host.is_local(owner));
            let found = held.filter(|(_, row)| row.key.scope == *scope && query.matches(row));
            let mut found = Vec::from_iter(found.map(|(key, entry)| (key.clone(), entry.clone())));
            found.sort_by(|(_, one), (_, other)| {
                (&one.key, one.revision).cmp(&(&other.key, other.revision))
            });
            found.truncate(query.most().unwrap_or(usize::MAX));
            for (store_key, _) in &found {
                state.release(store_key, Release::Unregistered);
            }
            Ok(found.into_iter().map(|(_, entry)| entry).collect())
        }))
    }

    fn update(&self, update: Update) -> Response<Updated> {
        self.submit_one(|reply| Job::Update(update, reply))
    }

    table_reads!(view.table);

    fn put_meta(&self, field: Label, value: Value) -> Response<Option<Value>> {
        self.submit_one(|reply| Job::Field(field, Some(value), Origin::Caller, reply))
    }

    fn meta(&self, field: &str) -> Option<Value> {
        let state = self.shared.lock();
        state
            .stored(&state.layout.field(field))
            .or_else(|| state.inherited.get(field).cloned())
    }

    fn delete_meta(&self, field: &str) -> Response<Option<Value>> {
        self.submit_one(|reply| Job::Field(field.into(), None, Origin::Caller, reply))
    }

    fn hand_over(&self) -> Response<usize> {
        Answer::Now(self.shared.update(|state| {
            state.check_available()?;
            state.role = Role::Drained;
            Ok(state.remove_all(
                |row| self.shared.host.is_local(row.process),
                Release::NodeGone,
            ))
        }))
    }

    fn process_exited(&self, process: ProcessId) {
        // Most processes have no name, and need not wake the driver.
        if self.shared.lock().view.held_by(process).next().is_none() {
            return;
        }
        self.shared.update(|state| {
            for key in Vec::from_iter(state.view.held_by(process).map(|(key, _)| key.clone())) {
                state.release(&key, Release::Exited);
            }
        });
    }

    fn health(&self) -> BackendHealth {
        let state = self.shared.lock();
        let entries = state.view.entries.len();
        let (status, detail) = match state.check_available() {
            Err(why) => (HealthStatus::Unhealthy, why.to_string()),
            Ok(()) if state.link == Link::Lagging => {
                let detail =
                    "the store's watch has stalled, so the names of other nodes may be stale";
                (HealthStatus::Degraded, detail.to_owned())
            }
            Ok(()) if state.requests.is_store_full || state.writer.fence_refusal().is_some() => {
                let detail =
                    "the store was too full for the last change: delete keys or raise its quota";
                (HealthStatus::Degraded, detail.to_owned())
            }
            Ok(()) => {
                let (waiting, removing) = (state.requests.len(), state.writer.dirty_len());
                let detail = format!(
                    "{entries} registrations, {waiting} queued changes, {removing} pending deletions"
                );
                (HealthStatus::Healthy, detail)
            }
        };
        BackendHealth::new(status, detail, entries)
    }

    fn stats(&self) -> BackendStats {
        let view = &self.shared.lock().view;
        let scopes = view.table.scopes().map(|(scope, keys)| {
            let (names, entries) = view.table.scope_counts(&scope);
            ScopeStats {
                scope,
                keys,
                names,
                entries,
            }
        });
        let (entries, processes) = view.table.counts();
        let partition = PartitionStats {
            entries,
            processes,
            ..view.counts
        };
        BackendStats::new(
            self.kind(),
            scopes.collect(),
            vec![partition],
            view.table.bytes(),
        )
    }

    fn audit(&self) -> Vec<Label> {
        let (host, state) = (&self.shared.host, self.shared.lock());
        let view = &state.view;
        let mut problems = view
            .table
            .audit(&|process| !host.is_local(process) || host.lives(process));
        problems.extend(self.shared.readers.check_len(&view.table).err());
        let (visible, seen) = (view.entries.len(), view.table.counts().0);
        if visible != seen {
            problems.push(format!("{visible} registrations, and readers see {seen}").into());
        }
        let own = view
            .entries
            .iter()
            .filter(|(_, row)| host.is_local(row.process));
        if !own.map(|(key, _)| key).eq(state.writer.held().keys()) {
            problems.push("the local registrations differ from the keys held in the store".into());
        }
        problems
    }

    fn export(&self) -> Result<BackendSnapshot, RegistryError> {
        let state = self.shared.lock();
        let is_own = |row: &&RegistryEntry| state.host.is_local(row.process);
        let own = state.view.entries.values().filter(is_own);
        let mut entries = Vec::from_iter(own.cloned().map(|entry| TransferEntry {
            entry,
            claimed: None,
        }));
        entries.sort_by_key(|transfer| transfer.entry.revision);
        Ok(BackendSnapshot {
            scopes: state.view.table.scopes().collect(),
            revision: state.view.revision,
            remote_entries: state.view.entries.len() - entries.len(),
            entries,
            meta: state.fields(),
        })
    }

    fn claimant(&self) -> Option<&dyn PrepareTakeover> {
        Some(self)
    }

    fn standby(&self) -> Option<&dyn Standby> {
        Some(self)
    }

    fn import(&self, snapshot: BackendSnapshot) -> Result<(), RegistryError> {
        self.take_over(snapshot)
    }

    fn retire(&self) {
        self.shared.update(|state| {
            state.role = Role::Retired;
            state.reject_all();
        });
        self.shared.host.close();
    }

    fn forget(&self) {
        self.shared.update(|state| {
            // The view still has the entries, so this runs no destructor of a handle.
            drop(self.shared.readers.clear(&mut state.view.table));
            state.view.clear();
            state.writer = Writer::default();
        });
    }
}

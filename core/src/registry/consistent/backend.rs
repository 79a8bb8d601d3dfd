//! The `Backend` implementation of the consistent backend.

use super::config::OnLoss;
use super::job::{Job, Reply};
use super::shared::Consistent;
use super::view::{Effects, Role, View};
use crate::event::{HealthStatus, RegistryEvent};
use crate::label::Label;
use crate::process::reply::reply;
use crate::process::{ExitReason, ProcessId};
use crate::registry::backend::{
    Answer, Backend, BackendHealth, BackendSnapshot, BackendStats, NameConflict, PartitionStats,
    PrepareTakeover, ScopeStats, TransferEntry,
};
use crate::registry::data::{
    Cause, Key, Keys, Query, Registered, Registration, RegistryEntry, RegistryError, Removal,
    Update, Updated, Value,
};
use crate::registry::local::MemoryOptions;
use crate::registry::tables::{keys, sorted_keys, table_reads, unknown_scope};

type Response<T> = Answer<Result<T, RegistryError>>;

impl Consistent {
    /// Enqueues a change for the driver.
    fn submit<T: Send + 'static>(&self, job: impl FnOnce(Reply<T>) -> Job) -> Response<T> {
        let (sender, receiver) = reply();
        if let Err(error) = self.enqueue(job(sender)) {
            return Answer::Now(Err(error));
        }
        Answer::Later(Box::pin(async move {
            receiver.await.unwrap_or_else(|| Err(reply_dropped()))
        }))
    }

    fn write_field(&self, field: Label, value: Option<Value>) -> Response<Option<Value>> {
        self.submit(|reply| Job::Field {
            field,
            value,
            reply,
        })
    }

    fn enqueue(&self, job: Job) -> Result<(), RegistryError> {
        // A rejected job is dropped after the lock is released.
        let mut job = Some(job);
        self.shared.update(|view| {
            view.check_available()?;
            let most = view.config.queue_max;
            if view.queue.len() >= most {
                let why = format!("nothing has changed: the queue is full with {most} changes");
                return Err(RegistryError::unavailable(why));
            }
            view.queue.extend(job.take());
            Ok(())
        })
    }
}

/// Returns the error for a change whose reply was dropped.
fn reply_dropped() -> RegistryError {
    let why = "it may have happened: the session ended before the store responded";
    RegistryError::unavailable(why)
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
        Answer::Now(self.shared.step(|view| {
            if let Some(existing) = view.table.scope(&scope).map(|scope| scope.keys) {
                let opened = if existing == keys {
                    Ok(())
                } else {
                    Err(RegistryError::ScopeExists {
                        scope,
                        keys: existing,
                    })
                };
                return (opened, Effects::default());
            }
            self.shared.readers.open(&mut view.table, &scope, keys);
            let mut effects = view.scope_opened(&scope);
            effects.before = Some(RegistryEvent::ScopeOpened {
                registry,
                scope,
                keys,
            });
            (Ok(()), effects)
        }))
    }

    fn close_scope(&self, scope: &Label) -> Response<usize> {
        let registry = self.shared.host.registry().clone();
        let scope = scope.clone();
        Answer::Now(self.shared.step(|view| {
            let Some((count, mut effects)) = view.close_scope(&scope) else {
                return (Err(unknown_scope(&scope)), Effects::default());
            };
            self.shared.readers.close(&mut view.table, &scope);
            effects.after = Some(RegistryEvent::ScopeClosed { registry, scope });
            (Ok(count), effects)
        }))
    }

    fn scopes(&self) -> Vec<(Label, Keys)> {
        self.shared.lock().table.scopes().collect()
    }

    fn register(&self, request: Registration) -> Response<Registered> {
        self.register_all(vec![request]).map(|batch| {
            let mut registered = batch.map_err(|(_, error)| error)?;
            Ok(registered.pop().expect("a batch of one has one result"))
        })
    }

    fn register_all(
        &self,
        rows: Vec<Registration>,
    ) -> Answer<Result<Vec<Registered>, (usize, RegistryError)>> {
        // The driver would wait for the watch to deliver a transaction that changes nothing.
        if rows.is_empty() {
            let available = self.shared.lock().check_available();
            return Answer::Now(available.map(|()| Vec::new()).map_err(|error| (0, error)));
        }
        let admits = |process| self.shared.host.admits(process);
        if let Some(rejected) = self.shared.lock().first_rejected(&rows, &admits) {
            return Answer::Now(Err(rejected));
        }
        let (sender, receiver) = reply();
        let job = Job::Register {
            rows,
            reply: sender,
        };
        if let Err(error) = self.enqueue(job) {
            return Answer::Now(Err((0, error)));
        }
        Answer::Later(Box::pin(async move {
            receiver.await.unwrap_or_else(|| Err((0, reply_dropped())))
        }))
    }

    fn unregister(&self, removal: Removal) -> Response<RegistryEntry> {
        self.submit(|reply| Job::Unregister { removal, reply })
    }

    fn unregister_matching(
        &self,
        scope: &Label,
        query: &Query,
        owner: ProcessId,
    ) -> Response<Vec<RegistryEntry>> {
        Answer::Now(self.shared.step(|view| {
            if let Err(error) = keys(&view.table, scope) {
                return (Err(error), Effects::default());
            }
            let held = view.held.get(&owner).into_iter().flatten();
            let found =
                held.filter_map(|store_key| Some((store_key, view.rows.get(store_key)?.entry()?)));
            let found = found.filter(|(_, entry)| entry.key.scope == *scope);
            let found = found.filter(|(_, entry)| query.matches(entry));
            let mut found: Vec<_> = found
                .map(|(store_key, entry)| (store_key.clone(), entry))
                .collect();
            found.sort_by(|(_, one), (_, other)| {
                (&one.key, one.revision).cmp(&(&other.key, other.revision))
            });
            found.truncate(query.most().unwrap_or(usize::MAX));
            let mut effects = Effects::default();
            for (store_key, _) in &found {
                view.hide(store_key, Cause::Unregistered, &mut effects);
                view.delete_later(store_key);
            }
            let entries = found.into_iter().map(|(_, entry)| entry).collect();
            (Ok(entries), effects)
        }))
    }

    fn update(&self, update: Update) -> Response<Updated> {
        self.submit(|reply| Job::Update { update, reply })
    }

    table_reads!();

    fn put_meta(&self, field: Label, value: Value) -> Response<Option<Value>> {
        let limit = MemoryOptions::META_MAX;
        {
            let view = self.shared.lock();
            if !view.fields.contains_key(&field) && view.fields.len() >= limit {
                let what = "the number of registry-wide values";
                return Answer::Now(Err(RegistryError::limit_reached(what, limit)));
            }
        }
        self.write_field(field, Some(value))
    }

    fn meta(&self, field: &str) -> Option<Value> {
        self.shared.lock().fields.get(field).cloned()
    }

    fn delete_meta(&self, field: &str) -> Response<Option<Value>> {
        self.write_field(field.into(), None)
    }

    fn hand_over(&self) -> Response<usize> {
        Answer::Now(self.shared.step(|view| match view.check_available() {
            Ok(()) => {
                let (count, effects) = view.drain();
                (Ok(count), effects)
            }
            Err(why) => (Err(why), Effects::default()),
        }))
    }

    fn process_exited(&self, process: ProcessId) {
        self.shared.step(|view| ((), view.process_exited(process)));
    }

    fn health(&self) -> BackendHealth {
        let view = self.shared.lock();
        let entries = view.visible_count();
        match view.check_available() {
            Err(why) => BackendHealth::new(HealthStatus::Unhealthy, why.to_string(), entries),
            Ok(()) => {
                let waiting = view.queue.len();
                let removing = view.deletions.len();
                let detail = format!(
                    "{entries} registrations, {waiting} queued changes, {removing} pending deletions"
                );
                BackendHealth::new(HealthStatus::Healthy, detail, entries)
            }
        }
    }

    fn stats(&self) -> BackendStats {
        let view = self.shared.lock();
        let scopes = view.table.scopes().map(|(scope, keys)| {
            let (names, entries) = view.table.scope_counts(&scope);
            ScopeStats {
                scope,
                keys,
                names,
                entries,
            }
        });
        let partition = PartitionStats {
            entries: view.visible_count(),
            processes: view.table.counts().1,
            ..view.counts
        };
        let bytes = view.table.bytes();
        BackendStats::new(self.kind(), scopes.collect(), vec![partition], bytes)
    }

    fn audit(&self) -> Vec<Label> {
        let lives = |process| self.shared.host.lives(process);
        let view = self.shared.lock();
        let mut problems = view.audit(&lives);
        problems.extend(self.shared.readers.check_len(&view.table).err());
        problems
    }

    fn export(&self) -> Result<BackendSnapshot, RegistryError> {
        let view = self.shared.lock();
        let own = view.held.values().flatten();
        let own = own.filter_map(|store_key| view.rows.get(store_key));
        let own = own.filter_map(|stored| {
            Some(TransferEntry {
                entry: stored.entry()?,
                claimed: None,
            })
        });
        let mut entries: Vec<_> = own.collect();
        entries.sort_by_key(|transfer| transfer.entry.revision);
        Ok(BackendSnapshot {
            scopes: view.table.scopes().collect(),
            revision: view.revision,
            remote_entries: view.visible_count() - entries.len(),
            entries,
            meta: view.fields.clone(),
        })
    }

    fn claimant(&self) -> Option<&dyn PrepareTakeover> {
        Some(self)
    }

    fn import(&self, snapshot: BackendSnapshot) -> Result<(), RegistryError> {
        // Suppressed notifications are dropped after the lock is released.
        let (taken_over, _deferred) = {
            let mut view = self.shared.lock();
            for (scope, keys) in &snapshot.scopes {
                self.shared.readers.open(&mut view.table, scope, *keys);
            }
            let mut closed: Vec<_> = view.table.scopes().collect();
            closed.retain(|scope| !snapshot.scopes.contains(scope));
            let taken_over = view.take_over(snapshot);
            for (scope, _) in &closed {
                self.shared.readers.close(&mut view.table, scope);
            }
            (taken_over, std::mem::take(&mut view.deferred))
        };
        taken_over
    }

    fn retire(&self) {
        let unfinished = self.shared.update(|view| {
            view.role = Role::Retired;
            let jobs = std::mem::take(&mut view.queue);
            (jobs, std::mem::take(&mut view.deferred))
        });
        // This fails the requests of the jobs' callers, and runs destructors of the application.
        drop(unfinished);
    }

    fn forget(&self) {
        let removed = {
            let mut view = self.shared.lock();
            let handles = self.shared.readers.clear(&mut view.table);
            (handles, view.clear())
        };
        // User-supplied values are dropped after the lock is released.
        drop(removed);
    }
}

/// Number of names claimed per transaction. Their combined metadata is at most half of the
/// store's request size limit.
const CLAIM_BATCH: usize = 32;

impl PrepareTakeover for Consistent {
    fn stand_by(&self, active_kind: &str) {
        let replaces_store = active_kind == self.kind();
        self.shared.lock().role = Role::Candidate { replaces_store };
    }

    fn claim(&self, snapshot: BackendSnapshot) -> Answer<Result<Vec<NameConflict>, RegistryError>> {
        {
            let mut view = self.shared.lock();
            if let Err(error) = view.check_other_store(&snapshot) {
                return Answer::Now(Err(error));
            }
            view.revision = view.revision.max(snapshot.revision);
            for (scope, keys) in &snapshot.scopes {
                self.shared.readers.open(&mut view.table, scope, *keys);
            }
        }
        let backend = self.clone();
        Answer::Later(Box::pin(async move {
            backend.claim_all(snapshot.entries).await
        }))
    }

    fn take_charge(&self) -> Vec<(ProcessId, ExitReason)> {
        let step = |view: &mut View| ((), view.activate());
        self.shared.step_without_exits(step).1
    }
}

impl Consistent {
    /// Claims all entries, except names held elsewhere and those of processes that exit in
    /// the meantime.
    async fn claim_all(
        &self,
        entries: Vec<TransferEntry>,
    ) -> Result<Vec<NameConflict>, RegistryError> {
        let mut left = entries.into_iter().map(registration);
        let runtime = &self.shared.runtime;
        let batch_len = runtime.threshold("registry.claims", CLAIM_BATCH);
        let mut batch: Vec<_> = left.by_ref().take(batch_len).collect();
        let mut taken = Vec::new();
        while !batch.is_empty() {
            match self.register_all(batch.clone()).await {
                Ok(_) => batch.clear(),
                Err((row, RegistryError::AlreadyRegistered { key, holder })) => {
                    batch.remove(row);
                    let lost = || format!("{key} is held by {holder}").into();
                    let exits = self.shared.config.on_loss == OnLoss::Exit;
                    let exit = exits.then(|| ExitReason::Shutdown(Some(lost())));
                    taken.push(NameConflict { key, holder, exit });
                }
                // Other rows of the batch may have been registered. Any duplicate group
                // membership caused by the retry is removed when this backend takes over.
                Err((row, RegistryError::NoProcess { .. })) => drop(batch.remove(row)),
                Err((_, error)) => return Err(error),
            }
            let room = batch_len - batch.len();
            batch.extend(left.by_ref().take(room));
        }
        Ok(taken)
    }
}

fn registration(row: TransferEntry) -> Registration {
    let entry = row.entry;
    Registration {
        key: entry.key.clone(),
        process: entry.process,
        metadata: entry.metadata.clone(),
        handle: entry.handle.clone(),
        priority: entry.priority,
        by: Some(entry.process),
    }
}

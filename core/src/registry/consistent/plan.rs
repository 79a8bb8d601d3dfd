//! Builds the transaction for each change, and replies to the caller once the store has
//! responded and the view has caught up.
//!
//! A write with an unknown outcome may be missing from the view, or arrive after later ones. Each write
//! of a registration therefore requires the revision that the view had for its key.

use std::collections::BTreeMap;

use super::encoding::{Row, decoded, encoded};
use super::job::{BatchResult, Job, Pending, Reply, RowKey};
use super::view::{Effects, Role, StoredRow, View};
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{
    Key, Keys, Registered, Registration, RegistryEntry, RegistryError, Removal, Update, Updated,
    apply_update,
};
use crate::registry::tables::{Admits, Batch, NameClaim, already_registered, keys};
use crate::store::{self, Compare, Operation, TransactError, Transacted, Transaction};

const OVERTAKEN: &str =
    "nothing has changed: the registration was modified or removed concurrently";
const REMOVED: &str = "the registration was removed concurrently";

/// The transaction of a change, and the state needed to reply to its caller.
pub(super) type Planned = (Transaction, Pending);

/// Returns a conditional transaction that reads the compared keys if it fails.
pub(super) fn guarded(
    compares: Vec<Compare>,
    writes: impl IntoIterator<Item = Operation>,
) -> Transaction {
    let reads = Vec::from_iter(compares.iter().map(read_compared));
    Transaction::when(compares).then(writes).otherwise(reads)
}

fn read_compared(compare: &Compare) -> Operation {
    Operation::Read(store::Read::new(compare.range().clone()))
}

impl View {
    /// Returns the comparison that holds if the view has the latest write of a key, and records that
    /// another one is in flight.
    fn fence(&mut self, store_key: &store::Key) -> Compare {
        let Some(stored) = self.rows.get_mut(store_key) else {
            return Compare::missing(store_key.clone());
        };
        stored.is_in_doubt = true;
        Compare::mod_revision(store_key.clone(), stored.modified)
    }

    /// Returns the transaction for a job, or `None` if the job was completed without one.
    pub(super) fn plan(&mut self, job: Job, admits: Admits<'_>) -> Option<Planned> {
        match job {
            Job::Register { rows, reply } => match self.plan_register(&rows, admits) {
                Ok((transaction, store_keys)) => {
                    for (store_key, row) in last_rows(&rows, &store_keys) {
                        self.handles.add(store_key, row);
                    }
                    let pending = Pending::Register {
                        rows,
                        store_keys,
                        reply,
                    };
                    Some((transaction, pending))
                }
                Err(rejected) => {
                    // The caller may have stopped waiting.
                    drop(reply.send(Err(rejected)));
                    None
                }
            },
            Job::Unregister { removal, reply } => {
                let planned = self.removal_target(&removal);
                let (reply, (store_key, entry)) = reply_on_error(planned, reply)?;
                let is_repeated = !self.removing.insert(store_key.clone());
                let delete = Operation::delete(store_key.clone());
                let transaction = guarded(vec![self.fence(&store_key)], [delete]);
                let pending = Pending::Unregister {
                    store_key,
                    entry,
                    is_repeated,
                    reply,
                };
                Some((transaction, pending))
            }
            Job::Update { update, reply } => self.plan_update(update, reply),
            Job::Field {
                field,
                value,
                reply,
            } => {
                let store_key = self.layout.field(&field);
                let exists = Compare::exists(store_key.clone());
                // Any node may write the field, so the view need not have its previous value.
                let read = read_compared(&exists);
                let transaction = match value {
                    Some(value) => {
                        Transaction::of([read, Operation::put(store_key.clone(), encoded(&value))])
                    }
                    None => Transaction::when([exists])
                        .then([read, Operation::delete(store_key.clone())]),
                };
                Some((transaction, Pending::Field { store_key, reply }))
            }
        }
    }

    /// Checks that this node accepts changes.
    pub(super) fn check_available(&self) -> Result<(), RegistryError> {
        let retired = self.role == Role::Retired;
        let why = match (retired, &self.outage, self.driven) {
            (true, _, _) => "another backend has taken over".to_owned(),
            _ if self.drained => "this node has been drained".to_owned(),
            (false, Some(why), _) => format!("nothing has changed: {why}"),
            (false, None, false) => {
                "nothing has changed: the backend's driver is not running".to_owned()
            }
            (false, None, true) => return Ok(()),
        };
        Err(RegistryError::unavailable(why))
    }

    /// Returns the first row of a batch that must fail, if that can be determined locally.
    ///
    /// A name held by another process in the local view may already be free in the store.
    /// It therefore fails the batch only if another check fails too.
    pub(super) fn first_rejected(
        &self,
        rows: &[Registration],
        admits: Admits<'_>,
    ) -> Option<(usize, RegistryError)> {
        let mut held = None;
        let mut batch = Batch::default();
        let mut added = 0;
        for (index, request) in rows.iter().enumerate() {
            let key = &request.key;
            let keys = keys(&self.table, &key.scope).and_then(|keys| {
                self.rules.check_register(request, admits)?;
                self.check_available()?;
                Ok(keys)
            });
            let keys = match keys {
                Ok(keys) => keys,
                Err(error) => return held.or(Some((index, error))),
            };
            let already = |holder| (index, already_registered(key, holder));
            let holder = || self.table.holder(self.table.probe(key));
            match batch.claim(request, keys, holder) {
                NameClaim::New => {}
                NameClaim::Own => continue,
                NameClaim::Held(holder) => held = held.or(Some(already(holder))),
                NameClaim::Excluded(holder) => return held.or(Some(already(holder))),
            }
            let limit = self.config.entries_max;
            if self.own_count() + added >= limit {
                let what = "the number of registrations on this node";
                let error = RegistryError::limit_reached(what, limit);
                return held.or(Some((index, error)));
            }
            added += 1;
        }
        None
    }

    fn plan_register(
        &mut self,
        rows: &[Registration],
        admits: Admits<'_>,
    ) -> Result<(Transaction, Vec<RowKey>), (usize, RegistryError)> {
        if let Some(rejected) = self.first_rejected(rows, admits) {
            return Err(rejected);
        }
        let session = self.session.ok_or_else(|| {
            let why = "nothing has changed: there is no session with the store";
            (0, RegistryError::unavailable(why))
        })?;
        let mut compares = Vec::new();
        let mut puts: BTreeMap<store::Key, Row> = BTreeMap::new();
        let mut store_keys = Vec::new();
        for (index, request) in rows.iter().enumerate() {
            let keys = keys(&self.table, &request.key.scope);
            let keys = keys.map_err(|error| (index, error))?;
            let mut row = Row {
                process: request.process,
                metadata: request.metadata.clone(),
                priority: request.priority,
            };
            let store_key = self.store_key_for(&request.key, keys);
            let before = puts.get(&store_key).or_else(|| {
                let stored = self.rows.get(&store_key)?;
                stored.revision?;
                Some(&stored.row)
            });
            let again = before.filter(|before| before.process == row.process);
            let fresh = again.is_none();
            if let Some(again) = again {
                row.priority = again.priority;
            }
            if keys == Keys::Unique && !puts.contains_key(&store_key) {
                compares.push(if fresh {
                    Compare::missing(store_key.clone())
                } else {
                    self.fence(&store_key)
                });
            }
            puts.insert(store_key.clone(), row);
            store_keys.push(RowKey {
                key: store_key,
                fresh,
            });
        }
        let puts = puts.into_iter();
        let puts =
            puts.map(|(store_key, row)| Operation::put_leased(store_key, encoded(&row), session));
        Ok((guarded(compares, puts), store_keys))
    }

    fn store_key_for(&mut self, key: &Key, keys: Keys) -> store::Key {
        match keys {
            Keys::Unique => self.layout.name(key),
            Keys::Duplicate => {
                self.join_count += 1;
                self.layout
                    .member(key, self.node, self.incarnation, self.life, self.join_count)
            }
        }
    }

    fn plan_update(&mut self, update: Update, reply: Reply<Updated>) -> Option<Planned> {
        let planned = keys(&self.table, &update.key.scope).and_then(|keys| {
            let named = || self.table.entry(self.table.probe(&update.key));
            let entry = self.rules.check_update(keys, &update, named)?;
            let metadata = apply_update(&update.key, update.revision, &entry.metadata)?;
            Ok((entry, metadata))
        });
        let (reply, (entry, metadata)) = reply_on_error(planned, reply)?;
        let before = entry.metadata.clone();
        let store_key = self.layout.name(&entry.key);
        let stored = self.rows.get(&store_key);
        let stored = stored.filter(|stored| metadata != before || stored.is_in_doubt);
        let (Some(stored), Some(session)) = (stored, self.session) else {
            let updated = Updated { entry, before };
            // The update is a no-op. The caller may have stopped waiting.
            drop(reply.send(Ok(updated)));
            return None;
        };
        let row = Row {
            metadata,
            ..stored.row.clone()
        };
        let put = Operation::put_leased(store_key.clone(), encoded(&row), session);
        let transaction = guarded(vec![self.fence(&store_key)], [put]);
        let pending = Pending::Update {
            store_key,
            before,
            reply,
        };
        Some((transaction, pending))
    }

    /// Returns the store key and the local registration that a removal targets.
    fn removal_target(
        &self,
        removal: &Removal,
    ) -> Result<(store::Key, RegistryEntry), RegistryError> {
        let key = &removal.key;
        let keys = keys(&self.table, &key.scope)?;
        let probe = || self.table.probe(key);
        let named = || self.table.entry(probe());
        let joined = |process| self.table.membership(probe(), process);
        let entry = self.rules.check_removal(keys, removal, named, joined)?;
        if keys == Keys::Unique {
            return Ok((self.layout.name(key), entry));
        }
        let process = entry.process;
        let mut held = self.held.get(&process).into_iter().flatten();
        let store_key = held.find(|store_key| {
            let stored = self.rows.get(*store_key);
            stored
                .is_some_and(|stored| stored.key == *key && stored.revision == Some(entry.revision))
        });
        let store_key = store_key.ok_or(RegistryError::NotLocal { process })?;
        Ok((store_key.clone(), entry))
    }
}

pub(super) type TransactResult = Result<Transacted, TransactError>;

fn found(done: &Transacted) -> impl Iterator<Item = &store::Entry> {
    done.readings().flat_map(|reading| &reading.entries)
}

impl View {
    /// Returns whether reads reflect a transaction's effect, or the state of `store_keys` that has
    /// failed it. In that case the watch may never reach its revision, which can be of any key.
    pub(super) fn reflects(&self, done: &Transacted, store_keys: &[store::Key]) -> bool {
        let is_stale =
            |key: &store::Key| self.contains(key) && found(done).all(|it| it.key != *key);
        self.applied >= done.revision
            || !done.succeeded
                && found(done).all(|entry| self.applied >= entry.mod_revision)
                && !store_keys.iter().any(is_stale)
    }

    /// Sends the result of a change to its caller.
    pub(super) fn complete(
        &mut self,
        registry: &Label,
        pending: Pending,
        result: TransactResult,
        admits: Admits<'_>,
    ) -> Effects {
        let mut out = Effects::default();
        // The caller may have stopped waiting; it can look up the outcome.
        match pending {
            Pending::Register {
                rows,
                store_keys,
                reply,
            } => {
                let batch = self.registered(registry, &rows, &store_keys, result, admits, &mut out);
                drop(reply.send(batch));
                out.discarded.extend(self.handles.evict(rows.len()));
                out.discarded
                    .extend(rows.into_iter().filter_map(|row| row.handle));
            }
            Pending::Unregister {
                store_key,
                entry,
                is_repeated,
                reply,
            } => {
                // An indeterminate deletion stays marked as requested, since it may still
                // apply.
                let may_apply = is_repeated || matches!(&result, Err(TransactError::Unknown(_)));
                let removed = self.unregistered(&store_key, entry, result);
                if removed.is_err() && !may_apply {
                    self.removing.remove(&store_key);
                }
                drop(reply.send(removed));
            }
            Pending::Update {
                store_key,
                before,
                reply,
            } => {
                let done = self.updated(&store_key, result);
                drop(reply.send(done.map(|entry| Updated { entry, before })));
            }
            Pending::Field { reply, .. } => {
                let done =
                    result.map_err(|error| to_registry_error(error, "a value of the registry"));
                let before = done.map(|done| found(&done).find_map(|it| decoded(&it.value)));
                drop(reply.send(before));
            }
        }
        out
    }

    /// Returns the entry that a successful transaction has written, or `None` if it is gone. Fails if
    /// another write has replaced it.
    fn written(
        &self,
        store_key: &store::Key,
        done: &Transacted,
    ) -> Result<Option<RegistryEntry>, RegistryError> {
        match self.rows.get(store_key) {
            Some(stored) if stored.revision.is_some() && stored.modified != done.revision => Err(
                RegistryError::unavailable("the registration was replaced concurrently"),
            ),
            stored => Ok(stored.and_then(StoredRow::entry)),
        }
    }

    fn unregistered(
        &self,
        store_key: &store::Key,
        entry: RegistryEntry,
        result: TransactResult,
    ) -> Result<RegistryEntry, RegistryError> {
        let done = result.map_err(|error| to_registry_error(error, "unregister"))?;
        let held = self.held.get(&entry.process);
        if done.succeeded {
            Ok(entry)
        } else if held.is_some_and(|held| held.contains(store_key)) {
            Err(RegistryError::unavailable(OVERTAKEN))
        } else {
            Err(RegistryError::NotRegistered {
                key: entry.key.clone(),
            })
        }
    }

    /// Returns the reason why a registration that the store has accepted is being deleted.
    fn why_hidden(&self, row: &Registration, admits: Admits<'_>) -> RegistryError {
        let process = row.process;
        if self.drained {
            RegistryError::unavailable("this node has been drained")
        } else if !admits(process) {
            RegistryError::NoProcess { process }
        } else {
            let closed = keys(&self.table, &row.key.scope).err();
            closed.unwrap_or_else(|| RegistryError::unavailable(REMOVED))
        }
    }

    fn updated(
        &self,
        store_key: &store::Key,
        result: TransactResult,
    ) -> Result<RegistryEntry, RegistryError> {
        let done = result.map_err(|error| to_registry_error(error, "update"))?;
        if !done.succeeded {
            return Err(RegistryError::unavailable(OVERTAKEN));
        }
        self.written(store_key, &done)?
            .ok_or_else(|| RegistryError::unavailable(REMOVED))
    }

    fn registered(
        &mut self,
        registry: &Label,
        rows: &[Registration],
        store_keys: &[RowKey],
        result: TransactResult,
        admits: Admits<'_>,
        out: &mut Effects,
    ) -> BatchResult {
        let done = match result {
            Ok(done) => done,
            Err(error) => {
                let certain = !matches!(error, TransactError::Unknown(_));
                if certain {
                    self.forget_handles(rows, store_keys, out);
                }
                return Err((0, to_registry_error(error, "register")));
            }
        };
        if done.succeeded {
            let rows = rows.iter().zip(store_keys).enumerate();
            let registered = rows.map(|(index, (row, RowKey { key, fresh }))| {
                let entry = self.written(key, &done).map_err(|error| (index, error))?;
                let entry = entry.ok_or_else(|| (index, self.why_hidden(row, admits)))?;
                let fresh = *fresh;
                Ok(Registered { entry, fresh })
            });
            return registered.collect();
        }
        self.forget_handles(rows, store_keys, out);
        let holders: BTreeMap<_, _> = found(&done)
            .filter_map(|entry| Some((&entry.key, decoded::<Row>(&entry.value)?.process)))
            .collect();
        for (index, (row, RowKey { key: store_key, .. })) in rows.iter().zip(store_keys).enumerate()
        {
            let holder = holders.get(store_key).copied();
            if let Some(holder) = holder.filter(|holder| *holder != row.process) {
                self.record_rejection(registry, row, holder, out);
                let key = row.key.clone();
                return Err((index, RegistryError::AlreadyRegistered { key, holder }));
            }
        }
        let own = rows.iter().zip(store_keys);
        let own = own
            .enumerate()
            .find(|(_, (_, row_key))| holders.contains_key(&row_key.key));
        let (index, why) = match own {
            Some((index, (row, _))) => {
                let why = "was written by another request or session of this node";
                // If their metadata are equal, the entry may have received this request's handle.
                (index, format!("{} {why}", row.key))
            }
            None => {
                let why = "nothing has changed: a name was released concurrently";
                (0, why.to_owned())
            }
        };
        Err((index, RegistryError::unavailable(why)))
    }

    fn record_rejection(
        &mut self,
        registry: &Label,
        row: &Registration,
        holder: ProcessId,
        out: &mut Effects,
    ) {
        self.counts.refused += 1;
        // The event is emitted only if the holder is visible on this node.
        if self.table.holder(self.table.probe(&row.key)) == Some(holder) {
            out.after = Some(RegistryEvent::NameRefused {
                registry: registry.clone(),
                key: row.key.clone(),
                process: row.process,
                holder,
            });
        }
    }

    fn forget_handles(&mut self, rows: &[Registration], store_keys: &[RowKey], out: &mut Effects) {
        // In this order, each request is the last one in the list.
        for (store_key, row) in last_rows(rows, store_keys).into_iter().rev() {
            out.discarded
                .extend(self.handles.cancel(store_key, row.process));
        }
    }
}

/// Returns the row of a batch that is written to each key.
fn last_rows<'a>(
    rows: &'a [Registration],
    store_keys: &'a [RowKey],
) -> BTreeMap<&'a store::Key, &'a Registration> {
    store_keys.iter().map(|row| &row.key).zip(rows).collect()
}

/// Passes a successful plan through, or sends the error to the caller.
fn reply_on_error<T, P>(
    planned: Result<P, RegistryError>,
    reply: Reply<T>,
) -> Option<(Reply<T>, P)> {
    match planned {
        Ok(planned) => Some((reply, planned)),
        Err(error) => {
            // The caller may have stopped waiting.
            drop(reply.send(Err(error)));
            None
        }
    }
}

/// Converts a transaction error into the error for the caller.
fn to_registry_error(error: TransactError, operation: &str) -> RegistryError {
    match error {
        TransactError::Invalid(why) => RegistryError::Unsupported {
            operation: operation.into(),
            why: why.to_string().into(),
        },
        TransactError::Unknown(why) => {
            RegistryError::unavailable(format!("it may have happened: {why}"))
        }
        error @ (TransactError::Unavailable(_)
        | TransactError::LeaseNotFound { .. }
        | TransactError::Full { .. }) => {
            RegistryError::unavailable(format!("nothing has changed: {error}"))
        }
    }
}

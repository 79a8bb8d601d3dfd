//! Builds the transaction for each change, and replies to the caller once the store has
//! responded and the view has caught up.

use std::collections::BTreeMap;

use super::encoding::{Row, decoded, encoded};
use super::job::{Given, Job, Pending, Reply};
use super::view::{Known, Outcome, Role, View};
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::ProcessId;
use crate::registry::data::{
    Entry, Key, Keys, Registered, Registration, RegistryError, Removal, Update, Updated, revised,
};
use crate::registry::tables::{Admits, Batch, NameClaim, already_registered, keys};
use crate::store::{self, Compare, Operation, Revision, TransactError, Transacted, Transaction};

/// The transaction of a change, and the state needed to reply to its caller.
pub(super) type Planned = (Transaction, Pending);

type Places = Vec<(store::Key, bool)>;

impl View {
    /// Returns the transaction for a job, or `None` if the job was completed without one.
    pub(super) fn plan(&mut self, job: Job, admits: Admits<'_>) -> Option<Planned> {
        match job {
            Job::Register { rows, reply } => match self.registering(&rows, admits) {
                Ok((transaction, places)) => {
                    for ((place, _), row) in places.iter().zip(&rows) {
                        let handle = (row.process, row.handle.clone());
                        self.handles.insert(place.clone(), handle);
                    }
                    let pending = Pending::Register {
                        rows,
                        places,
                        reply,
                    };
                    Some((transaction, pending))
                }
                Err(refused) => {
                    // The caller may have stopped waiting.
                    drop(reply.send(Err(refused)));
                    None
                }
            },
            Job::Unregister { removal, reply } => {
                let planned = self.leaving_one(&removal);
                let (reply, (place, entry)) = answered(planned, reply)?;
                self.leaving.insert(place.clone());
                let create = self.rows.get(&place).map(|known| known.create);
                let create = create.unwrap_or(Revision::NONE);
                let transaction =
                    Transaction::when([Compare::create_revision(place.clone(), create)])
                        .then([Operation::delete(place.clone())]);
                let pending = Pending::Unregister {
                    place,
                    entry,
                    reply,
                };
                Some((transaction, pending))
            }
            Job::Update { update, reply } => self.updating(update, reply),
            Job::Field {
                field,
                value,
                reply,
            } => {
                let before = self.fields.get(&field).cloned();
                let place = self.naming.field(&field);
                let transaction = match value {
                    Some(value) => Transaction::of([Operation::put(place, encoded(&value))]),
                    None => Transaction::when([Compare::exists(place.clone())])
                        .then([Operation::delete(place)]),
                };
                Some((transaction, Pending::Field { before, reply }))
            }
        }
    }

    /// Checks that this node accepts changes.
    pub(super) fn serves(&self) -> Result<(), RegistryError> {
        let retired = self.role == Role::Retired;
        let why = match (retired, &self.silent, self.driven) {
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
    pub(super) fn first_refused(
        &self,
        rows: &[Registration],
        admits: Admits<'_>,
    ) -> Option<(usize, RegistryError)> {
        let (mut held, mut batch, mut added) = (None, Batch::default(), 0);
        for (index, wanted) in rows.iter().enumerate() {
            let key = &wanted.key;
            let keys = keys(&self.table, &key.scope).and_then(|keys| {
                self.rules.may_register(wanted, admits)?;
                self.serves()?;
                Ok(keys)
            });
            let keys = match keys {
                Ok(keys) => keys,
                Err(error) => return held.or(Some((index, error))),
            };
            let already = |holder| (index, already_registered(key, holder));
            let holder = || self.table.holder(self.table.probe(key));
            match batch.claim(wanted, keys, holder) {
                NameClaim::New => {}
                NameClaim::Own => continue,
                NameClaim::Held(holder) => held = held.or(Some(already(holder))),
                NameClaim::Excluded(holder) => return held.or(Some(already(holder))),
            }
            let limit = self.config.entries_max;
            if self.own() + added >= limit {
                let what = "the number of registrations on this node";
                let error = RegistryError::limit_reached(what, limit);
                return held.or(Some((index, error)));
            }
            added += 1;
        }
        None
    }

    fn registering(
        &mut self,
        rows: &[Registration],
        admits: Admits<'_>,
    ) -> Result<(Transaction, Places), (usize, RegistryError)> {
        if let Some(refused) = self.first_refused(rows, admits) {
            return Err(refused);
        }
        let session = self.session.ok_or_else(|| {
            let why = "nothing has changed: there is no session with the store";
            (0, RegistryError::unavailable(why))
        })?;
        let mut compares = Vec::new();
        let mut puts: BTreeMap<store::Key, Row> = BTreeMap::new();
        let mut places = Places::new();
        for (index, wanted) in rows.iter().enumerate() {
            let keys = keys(&self.table, &wanted.key.scope);
            let keys = keys.map_err(|error| (index, error))?;
            let mut row = Row {
                process: wanted.process,
                metadata: wanted.metadata.clone(),
                priority: wanted.priority,
            };
            let place = self.place_of(&wanted.key, keys);
            let before = puts.get(&place).or_else(|| {
                let known = self.rows.get(&place)?;
                known.shown?;
                Some(&known.row)
            });
            let again = before.filter(|before| before.process == row.process);
            let fresh = again.is_none();
            if let Some(again) = again {
                row.priority = again.priority;
            }
            if keys == Keys::Unique && !puts.contains_key(&place) {
                let create = self.rows.get(&place).filter(|_| !fresh);
                compares.push(match create.map(|known| known.create) {
                    Some(create) => Compare::create_revision(place.clone(), create),
                    None => Compare::missing(place.clone()),
                });
            }
            puts.insert(place.clone(), row);
            places.push((place, fresh));
        }
        let reads: Vec<_> = compares
            .iter()
            .map(|compare| Operation::Read(store::Read::new(compare.range().clone())))
            .collect();
        let puts = puts.into_iter();
        let puts = puts.map(|(place, row)| Operation::put_leased(place, encoded(&row), session));
        let transaction = Transaction::when(compares).then(puts).otherwise(reads);
        Ok((transaction, places))
    }

    fn place_of(&mut self, key: &Key, keys: Keys) -> store::Key {
        match keys {
            Keys::Unique => self.naming.name(key),
            Keys::Duplicate => {
                self.joins += 1;
                let (node, incarnation, life) = self.me;
                self.naming.member(key, node, incarnation, life, self.joins)
            }
        }
    }

    fn updating(&self, update: Update, reply: Reply<Updated>) -> Option<Planned> {
        let planned = keys(&self.table, &update.key.scope).and_then(|keys| {
            let named = || self.table.entry(self.table.probe(&update.key));
            let entry = self.rules.updated(keys, &update, named)?;
            let metadata = revised(&update.key, update.revision, &entry.metadata)?;
            Ok((entry, metadata))
        });
        let (reply, (entry, metadata)) = answered(planned, reply)?;
        let before = entry.metadata.clone();
        let place = self.naming.name(&entry.key);
        let known = self.rows.get(&place);
        let (Some(known), Some(session), true) = (known, self.session, metadata != before) else {
            let updated = Updated { entry, before };
            // The update is a no-op. The caller may have stopped waiting.
            drop(reply.send(Ok(updated)));
            return None;
        };
        let row = Row {
            metadata,
            ..known.row.clone()
        };
        let compare = Compare::create_revision(place.clone(), known.create);
        let put = Operation::put_leased(place.clone(), encoded(&row), session);
        let pending = Pending::Update {
            place,
            before,
            reply,
        };
        Some((Transaction::when([compare]).then([put]), pending))
    }

    /// Returns the store key and the local registration that a removal targets.
    fn leaving_one(&self, removal: &Removal) -> Result<(store::Key, Entry), RegistryError> {
        let key = &removal.key;
        let keys = keys(&self.table, &key.scope)?;
        let probe = || self.table.probe(key);
        let named = || self.table.entry(probe());
        let joined = |process| self.table.membership(probe(), process);
        let entry = self.rules.removed(keys, removal, named, joined)?;
        if keys == Keys::Unique {
            return Ok((self.naming.name(key), entry));
        }
        let process = entry.process;
        let mut held = self.held.get(&process).into_iter().flatten();
        let place = held.find(|place| {
            let known = self.rows.get(*place);
            known.is_some_and(|known| known.key == *key && known.shown == Some(entry.revision))
        });
        let place = place.ok_or(RegistryError::NotLocal { process })?;
        Ok((place.clone(), entry))
    }
}

type Answered = Result<Transacted, TransactError>;

/// Returns the revision that the view must reach before the reply is sent, so that the
/// caller's subsequent reads reflect the result.
pub(super) fn awaited(answer: &Answered) -> Revision {
    match answer {
        Ok(done) if done.succeeded => done.revision,
        Ok(done) => {
            let entries = found(done).map(|entry| entry.mod_revision);
            entries.max().unwrap_or(Revision::NONE)
        }
        Err(_) => Revision::NONE,
    }
}

fn found(done: &Transacted) -> impl Iterator<Item = &store::Entry> {
    done.readings().flat_map(|reading| &reading.entries)
}

impl View {
    /// Sends the result of a change to its caller.
    pub(super) fn conclude(
        &mut self,
        registry: &Label,
        pending: Pending,
        answer: Answered,
    ) -> Outcome {
        let mut out = Outcome::default();
        // The caller may have stopped waiting; it can look up the outcome.
        match pending {
            Pending::Register {
                rows,
                places,
                reply,
            } => {
                let batch = self.registered(registry, &rows, &places, answer, &mut out);
                drop(reply.send(batch));
            }
            Pending::Unregister {
                place,
                entry,
                reply,
            } => {
                // An indeterminate deletion stays marked as requested, since it may still
                // apply.
                let may_come = matches!(&answer, Err(TransactError::Unknown(_)));
                let gone = settled(answer, "unregister").and_then(|done| {
                    let key = entry.key.clone();
                    done.then_some(entry)
                        .ok_or(RegistryError::NotRegistered { key })
                });
                if gone.is_err() && !may_come {
                    self.leaving.remove(&place);
                }
                drop(reply.send(gone));
            }
            Pending::Update {
                place,
                before,
                reply,
            } => {
                let done = settled(answer, "update").and_then(|_| {
                    let known = self.rows.get(&place);
                    let entry = known.and_then(Known::entry);
                    entry.ok_or_else(|| {
                        RegistryError::unavailable("the registration was removed concurrently")
                    })
                });
                drop(reply.send(done.map(|entry| Updated { entry, before })));
            }
            Pending::Field { before, reply } => {
                let done = settled(answer, "a value of the registry");
                drop(reply.send(done.map(|_| before)));
            }
        }
        out
    }

    fn registered(
        &mut self,
        registry: &Label,
        rows: &[Registration],
        places: &[(store::Key, bool)],
        answer: Answered,
        out: &mut Outcome,
    ) -> Given {
        let done = match answer {
            Ok(done) => done,
            Err(error) => {
                let certain = !matches!(error, TransactError::Unknown(_));
                if certain {
                    self.forget_handles(places);
                }
                return Err((0, refusal(error, "register")));
            }
        };
        if done.succeeded {
            let rows = rows.iter().zip(places).enumerate();
            let given = rows.map(|(index, (row, (place, fresh)))| {
                let process = row.process;
                let entry = self.rows.get(place).and_then(Known::entry);
                // The registration is being deleted.
                let entry = entry.ok_or_else(|| match self.drained {
                    true => {
                        let why = "this node has been drained";
                        (index, RegistryError::unavailable(why))
                    }
                    // The process has exited in the meantime.
                    false => (index, RegistryError::NoProcess { process }),
                })?;
                let fresh = *fresh;
                Ok(Registered { entry, fresh })
            });
            return given.collect();
        }
        self.forget_handles(places);
        let holders: BTreeMap<_, _> = found(&done)
            .filter_map(|entry| Some((&entry.key, decoded::<Row>(&entry.value)?.process)))
            .collect();
        for (index, (row, (place, _))) in rows.iter().zip(places).enumerate() {
            let holder = holders.get(place).copied();
            if let Some(holder) = holder.filter(|holder| *holder != row.process) {
                self.refused(registry, row, holder, out);
                let key = row.key.clone();
                return Err((index, RegistryError::AlreadyRegistered { key, holder }));
            }
        }
        let own = rows.iter().zip(places);
        let own = own
            .enumerate()
            .find(|(_, (_, (place, _)))| holders.contains_key(place));
        let (index, why) = match own {
            Some((index, (row, _))) => {
                let why = "is or was recently held by another session of this node";
                (index, format!("nothing has changed: {} {why}", row.key))
            }
            None => {
                let why = "nothing has changed: a name was released concurrently";
                (0, why.to_owned())
            }
        };
        Err((index, RegistryError::unavailable(why)))
    }

    fn refused(
        &mut self,
        registry: &Label,
        row: &Registration,
        holder: ProcessId,
        out: &mut Outcome,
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

    fn forget_handles(&mut self, places: &[(store::Key, bool)]) {
        for (place, _) in places {
            self.handles.remove(place);
        }
    }
}

/// Passes a successful plan through, or sends the error to the caller.
fn answered<T, P>(planned: Result<P, RegistryError>, reply: Reply<T>) -> Option<(Reply<T>, P)> {
    match planned {
        Ok(planned) => Some((reply, planned)),
        Err(error) => {
            // The caller may have stopped waiting.
            drop(reply.send(Err(error)));
            None
        }
    }
}

/// Returns whether the transaction's comparisons succeeded.
fn settled(answer: Answered, operation: &str) -> Result<bool, RegistryError> {
    answer
        .map(|done| done.succeeded)
        .map_err(|error| refusal(error, operation))
}

/// Converts a transaction error into the error for the caller.
fn refusal(error: TransactError, operation: &str) -> RegistryError {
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

//! Calls that change no registration. The standard checkers compare queries with the events.

use std::collections::BTreeMap;

use steadfast::process::ProcessId;
use steadfast::registry::{
    KeyGuard, Keys, Outcome, Registry, RegistryEntry, RegistryError, RegistryKey, ViaError,
};
use steadfast::runtime::Identity as _;
use steadfast_sim::__private::notes::{Asked, Reading, Row};

use super::domain::query;
use super::request::{Stored, Tag};
use super::{
    DISPATCH_ONCE, ENTRY_AS_REQUESTED, Exerciser, LOCKS_IN_ORDER, MEMBERS_AGREE, REACHES_HOLDER,
    SCOPES, TABLES_CONSISTENT,
};
use crate::common::fault_profiles::has_reached_low_limit;
use crate::common::model::{LONG, Polled};
use crate::common::{EXPECTED_ERRORS, Rng, difference, ensure, listed, outcome};

/// A request for the lock on a key.
struct Claim<'a> {
    key: &'a RegistryKey,
    call: Polled<'a, Result<KeyGuard, RegistryError>>,
    /// The result of the call, once it has returned.
    guard: Option<Result<KeyGuard, RegistryError>>,
    /// Whether it found the queue at a low limit, and so has no place in it.
    is_refused: bool,
}

/// Converts an entry to the form that checkers read.
pub(crate) fn row(entry: &RegistryEntry) -> Row {
    Row {
        name: entry.key.name.clone(),
        process: entry.process,
        metadata: entry.metadata.clone(),
    }
}

pub(crate) fn describe(entries: &[RegistryEntry]) -> String {
    listed(entries.iter().map(Stored::of))
}

fn named(key: &RegistryKey) -> Asked {
    Asked {
        name: Some(key.name.clone()),
        ..Asked::default()
    }
}

/// Returns the registrations of `owner`'s node that `observer` lacks, with a positive count, or has
/// in excess. Ignores the scopes that `observer` has closed.
pub(crate) fn differences(owner: &Registry, observer: &Registry) -> BTreeMap<Stored, i64> {
    let node = owner.node().runtime().node();
    let mut counts = BTreeMap::new();
    for open in observer.scopes() {
        let is_exercised = SCOPES.iter().any(|(scope, _)| open.0 == *scope);
        for (registry, count) in [(owner, 1), (observer, -1)] {
            if is_exercised && registry.scopes().contains(&open) {
                let entries = registry.list(&open.0).into_iter().flatten();
                for entry in entries.filter(|entry| entry.process.node == node) {
                    let entry = Stored {
                        handle: None,
                        ..Stored::of(&entry)
                    };
                    *counts.entry(entry).or_default() += count;
                }
            }
        }
    }
    counts.retain(|_, count| *count != 0);
    counts
}

impl Exerciser {
    fn entries(&self) -> impl Iterator<Item = RegistryEntry> {
        let scopes = SCOPES.into_iter();
        scopes.flat_map(|(scope, _)| self.registry.list(scope).unwrap_or_default())
    }

    pub(super) fn local_entries(&self) -> impl Iterator<Item = RegistryEntry> {
        self.entries().filter(|entry| self.is_local(entry.process))
    }

    pub(crate) fn own_entries(&self) -> Vec<Stored> {
        let own = self.local_entries();
        own.map(|entry| Stored::of(&entry)).collect()
    }

    /// Returns the result of a valid read, which is empty if its scope is closed.
    fn or_empty<T: Default>(&self, result: Result<T, RegistryError>) -> T {
        result.unwrap_or_else(|error| {
            let is_closed = matches!(&error, RegistryError::UnknownScope { scope }
                if self.registry.scopes().iter().all(|(open, _)| open != scope));
            ensure!(self.runtime, is_closed, EXPECTED_ERRORS: "a valid read failed: {error}");
            T::default()
        })
    }

    pub(super) fn note_rows(&self, scope: &str, asked: Asked, entries: &[RegistryEntry]) {
        self.runtime.fact(Reading::Rows {
            registry: self.registry.name().clone(),
            scope: scope.into(),
            asked,
            rows: entries.iter().map(row).collect(),
        });
    }

    fn note_keys(&self, process: ProcessId) {
        self.runtime.fact(Reading::Keys {
            registry: self.registry.name().clone(),
            process,
            keys: self.registry.held_by(process),
        });
    }

    /// Returns the entries of a key, on which all kinds of lookups must agree.
    pub(crate) fn lookup(&self, key: &RegistryKey) -> Vec<RegistryEntry> {
        let registry = &self.registry;
        let members = self.or_empty(registry.members(&key.scope, &key.name));
        self.note_rows(&key.scope, named(key), &members);
        if let Ok(entry) = registry.lookup(&key.scope, &key.name) {
            let holder = registry.whereis(&key.scope, &key.name);
            let agree = entry.as_slice() == members
                && holder == Ok(entry.as_ref().map(|entry| entry.process));
            ensure!(self.runtime, agree, MEMBERS_AGREE:
                "for {key}, `lookup` returned {}, `whereis` {} and `members` {}",
                describe(entry.as_slice()), outcome(&holder.map(listed)), describe(&members));
        }
        members
    }

    /// Checks that no entry has appeared or changed since the last write.
    pub(super) fn check_own_entries(&self) {
        if let Some(known) = &self.writes.lock().result {
            for entry in self.own_entries() {
                ensure!(self.runtime, known.contains(&entry), ENTRY_AS_REQUESTED:
                    "{entry} has appeared or changed since the last write");
            }
        }
    }

    fn select(&self, scope: &str, asked: Asked) -> Vec<RegistryEntry> {
        let query = query(&asked);
        let entries = self.or_empty(self.registry.select(scope, &query));
        self.note_rows(scope, asked, &entries);
        let count = self.or_empty(self.registry.count(scope, &query));
        ensure!(self.runtime, count == entries.len(), TABLES_CONSISTENT:
            "in {scope}, `count` returned {count}, but `select` {} entries", entries.len());
        for entry in entries.iter().map(Stored::of) {
            let requested = self.requested(&entry.key, entry.process);
            let is_local = self.is_local(entry.process);
            if !is_local && !self.domain.knows_remote_claims {
                continue;
            }
            let is_valid = requested.iter().any(|row| row.priority == entry.priority)
                && requested
                    .iter()
                    .any(|row| row.handle.filter(|_| is_local) == entry.handle);
            ensure!(self.runtime, is_valid, ENTRY_AS_REQUESTED:
                "`select` returned {entry}, but the last request was {}", listed(requested.last()));
        }
        entries
    }

    /// Reads every scope and subscription.
    pub(crate) fn read_all(&self) {
        self.check_own_entries();
        for (scope, _) in SCOPES {
            self.select(scope, Asked::default());
        }
        for subscriber in &mut self.state.lock().subscribers {
            subscriber.take_if(|subscriber| !subscriber.receive(self, usize::MAX));
        }
    }

    /// Like [`Self::read_all`], and also compares all summaries and internal tables with the entries.
    pub(crate) fn audit(&self) {
        self.read_all();
        let registry = &self.registry;
        let scopes = registry.scopes();
        ensure!(self.runtime, scopes.is_sorted(), TABLES_CONSISTENT:
            "`scopes` is not sorted: {}", listed(scopes.iter().map(|(scope, _)| scope)));
        for (scope, keys) in &scopes {
            let entries = self.or_empty(registry.list(scope));
            self.note_rows(scope, Asked::default(), &entries);
            let names = self.or_empty(registry.names(scope));
            let expected = Vec::from_iter(entries.iter().map(|entry| entry.key.name.clone()));
            ensure!(self.runtime, *keys == Keys::Duplicate || names == expected, TABLES_CONSISTENT:
                "`names` of {scope} returned {}", difference(&names, &expected));
        }
        for process in self.state.lock().adopted.values() {
            self.note_keys(*process);
        }
        for stats in registry.stats().scopes {
            self.runtime.fact(Reading::Count {
                registry: registry.name().clone(),
                scope: stats.scope,
                asked: Asked::default(),
                count: stats.entries,
            });
        }
        self.check_tables();
    }

    fn check_tables(&self) {
        let findings = self.registry.audit();
        ensure!(self.runtime, findings.is_empty(), TABLES_CONSISTENT:
            "`audit` reports: {}", listed(findings.first()));
    }

    /// Runs a random query, and looks up and sends to a random key.
    pub(crate) fn read(&self, rng: &mut Rng) {
        let registry = &self.registry;
        let key = self.domain.key(rng);
        let mut holders = Vec::from_iter(self.entries().map(|entry| Some(entry.process)));
        holders.push(None);
        let holder = rng.one_of(&holders);
        let limit = rng.one_of(&[None, None, Some(1), Some(3)]);
        self.select(
            &key.scope,
            Asked {
                limit,
                ..self.domain.query(holder, rng)
            },
        );
        if let Some(process) = holder {
            self.note_keys(process);
        }
        let (members, found) = (self.select(&key.scope, named(&key)), self.lookup(&key));
        ensure!(self.runtime, found == members, MEMBERS_AGREE:
            "`members` of {key} returned {}, `select` {}", describe(&found), describe(&members));
        if let Ok(entry) = registry.lookup(&key.scope, &key.name) {
            self.send(&key, entry.as_ref().map(Stored::of));
        }
        self.dispatch(&key, &members);
        // An audit completes the incremental work of a replica, which must mostly stay incomplete.
        if rng.chance(0.1) {
            self.check_tables();
        }
    }

    fn send(&self, key: &RegistryKey, entry: Option<Stored>) {
        let mut state = self.state.lock();
        let via = state.vias.entry(key.clone());
        let sent = via
            .or_insert_with(|| self.registry.via(&key.scope, &key.name))
            .try_send(());
        let is_valid = match (&sent, &entry) {
            (Ok(()), Some(entry)) if entry.handle == Some(Tag::Address) => {
                let mailbox = state.mailboxes.get_mut(&entry.process);
                mailbox.is_some_and(|(_, mailbox)| mailbox.try_receive().is_some())
            }
            (Err(ViaError::Registry { error, .. }), _) => match (error, &entry) {
                (RegistryError::NotRegistered { .. }, None) => true,
                (RegistryError::NotLocal { process }, Some(entry)) => {
                    *process == entry.process && !self.is_local(*process)
                }
                (RegistryError::NoHandle { .. }, Some(entry)) => {
                    entry.handle != Some(Tag::Address) && self.is_local(entry.process)
                }
                _ => false,
            },
            _ => false,
        };
        ensure!(self.runtime, is_valid, REACHES_HOLDER:
            "`try_send` to {key} returned {}, which does not match the holder: {}",
            outcome(&sent.map(|()| "success")), listed(entry));
    }

    fn dispatch(&self, key: &RegistryKey, members: &[RegistryEntry]) {
        let sent = self.or_empty(self.registry.dispatch(&key.scope, &key.name, &()));
        let mailboxes = &mut self.state.lock().mailboxes;
        let mut reached = Vec::new();
        let expected =
            Vec::from_iter(
                members
                    .iter()
                    .map(|entry| match mailboxes.get_mut(&entry.process) {
                        None => Outcome::Elsewhere,
                        Some(_) if Stored::of(entry).handle != Some(Tag::Address) => {
                            Outcome::NoHandle
                        }
                        Some(_) if reached.contains(&entry.process) => Outcome::Full,
                        Some((_, mailbox)) => {
                            ensure!(self.runtime, mailbox.try_receive().is_some(), REACHES_HOLDER:
                                "`dispatch` to {key} did not reach {}", entry.process);
                            reached.push(entry.process);
                            Outcome::Delivered
                        }
                    }),
            );
        let sent = sent.iter().map(|sent| (sent.process, &sent.outcome));
        let expected = members.iter().map(|entry| entry.process).zip(&expected);
        let text = |(process, outcome)| format!("{outcome:?} for {process}");
        ensure!(self.runtime, sent.clone().eq(expected.clone()), DISPATCH_ONCE:
            "`dispatch` to {key} returned {}, expected {}",
            listed(sent.map(text)), listed(expected.map(text)));
        let called = self
            .registry
            .dispatch_with(&key.scope, &key.name, Clone::clone)
            .unwrap_or_default();
        let local = members.iter().filter(|entry| self.is_local(entry.process));
        let is_valid = called.iter().flat_map(|call| &call.done).eq(local);
        ensure!(self.runtime, is_valid, DISPATCH_ONCE:
            "`dispatch_with` of {key} made {} calls, but the members are {}",
            called.len(), describe(members));
    }

    /// Requests, cancels and releases two locks in a random order, without waiting.
    pub(crate) fn lock(&self, rng: &mut Rng) {
        let keys = [(); 2].map(|()| self.domain.key(rng));
        let mut claims = Vec::new();
        for _ in 0..12 {
            let key = &keys[usize::from(rng.chance(0.2))];
            if !claims.is_empty() && rng.chance(0.4) {
                let any = rng.between(0, claims.len() as u64 - 1) as usize;
                drop(claims.remove(rng.one_of(&[0, any])));
            } else if self.registry.members(&key.scope, &key.name).is_ok() {
                let mut call = Polled::start(self.registry.lock(&key.scope, &key.name, LONG));
                let guard = call.output();
                let is_refused = self.is_lock_refused(guard.as_ref(), key, &claims);
                claims.push(Claim {
                    key,
                    call,
                    guard,
                    is_refused,
                });
            }
            // A waiter may be cancelled after it was granted the lock and before its next poll.
            if rng.chance(0.3) {
                continue;
            }
            let mut earlier = Vec::new();
            for (index, claim) in claims.iter_mut().enumerate() {
                if claim.is_refused {
                    continue;
                }
                let Claim {
                    key, call, guard, ..
                } = claim;
                *guard = guard.take().or(call.output());
                let expected = (!earlier.contains(key)).then_some(true);
                let found = guard.as_ref().map(Result::is_ok);
                let state = found.map_or("waiting", |is_ok| if is_ok { "held" } else { "failed" });
                ensure!(self.runtime, found == expected, LOCKS_IN_ORDER:
                    "request {index} for the lock on {key} is {state} behind {} others",
                    earlier.iter().filter(|other| *other == key).count());
                earlier.push(*key);
            }
        }
    }

    /// Returns whether a new request for a lock was refused because the `earlier` ones fill its queue.
    fn is_lock_refused(
        &self,
        result: Option<&Result<KeyGuard, RegistryError>>,
        key: &RegistryKey,
        earlier: &[Claim<'_>],
    ) -> bool {
        let Some(Err(RegistryError::LimitReached { limit, .. })) = result else {
            return false;
        };
        let queued = earlier
            .iter()
            .filter(|claim| claim.key == key && !claim.is_refused);
        // The first of them holds the lock, and does not count against the limit.
        let waiters = queued.skip(1).count();
        has_reached_low_limit(&self.runtime, waiters, *limit)
    }
}

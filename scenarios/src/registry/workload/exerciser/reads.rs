//! Calls that change no registration. The standard checkers compare queries with the events.

use steadfast::__private::collections::SortedMap;
use steadfast::registry::{Outcome, Registry, RegistryEntry, RegistryKey};
use steadfast::runtime::Identity as _;
use steadfast_sim::__private::notes::{Asked, Reading};

use super::request::{Stored, Tag};
use super::{ENTRY_AS_REQUESTED, Exerciser, LOCKS_IN_ORDER, SCOPES};
use crate::common::Rng;
use crate::common::model::{LONG, Polled};
use crate::registry::workload::actions::{DISPATCH_ONCE, REACHES_HOLDER};
use crate::registry::workload::query::query;
use crate::registry::workload::reader::{MEMBERS_AGREE, TABLES_CONSISTENT, named, row};

/// Returns the registrations of `owner`'s node that `observer` lacks, with a positive count, or has
/// in excess. Ignores the scopes that `observer` has closed.
pub(crate) fn differences(owner: &Registry, observer: &Registry) -> SortedMap<Stored, i64> {
    let node = owner.node().runtime().node();
    let mut counts = SortedMap::new();
    for open in observer.scopes() {
        let is_exercised = SCOPES.iter().any(|(scope, _)| open.0 == *scope);
        for (registry, count) in [(owner, 1), (observer, -1)] {
            if is_exercised && registry.scopes().contains(&open) {
                let entries = registry.list(&open.0).into_iter().flatten();
                for entry in entries.filter(|it| it.process.node == node) {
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

    pub(super) fn own_entries(&self) -> Vec<Stored> {
        let own = self.entries().filter(|it| self.is_local(it.process));
        own.map(|it| Stored::of(&it)).collect()
    }

    /// Checks that no entry has appeared or changed since the last write.
    pub(super) fn check_own_entries(&self) {
        if let Some(known) = &self.writes.lock().result {
            for entry in self.own_entries() {
                self.ensure(known.contains(&entry), ENTRY_AS_REQUESTED, (entry, known));
            }
        }
    }

    fn select(&self, scope: &str, asked: Asked) -> Vec<RegistryEntry> {
        let query = query(&asked);
        let entries = self.registry.select(scope, &query).unwrap_or_default();
        let count = self.registry.count(scope, &query).unwrap_or_default();
        self.ensure(count == entries.len(), TABLES_CONSISTENT, (count, &entries));
        for entry in entries.iter().map(Stored::of) {
            let requested = self.requested(&entry.key, entry.process);
            let is_local = self.is_local(entry.process);
            let is_valid = requested.iter().any(|it| it.priority == entry.priority)
                && requested
                    .iter()
                    .any(|it| it.handle.filter(|_| is_local) == entry.handle);
            self.ensure(is_valid, ENTRY_AS_REQUESTED, (entry, requested));
        }
        self.runtime.fact(Reading::Rows {
            registry: self.registry.name().clone(),
            scope: scope.into(),
            asked,
            rows: entries.iter().map(row).collect(),
        });
        entries
    }

    /// Reads every scope and subscription.
    pub(crate) fn read_all(&self) {
        self.check_own_entries();
        for (scope, _) in SCOPES {
            self.select(scope, Asked::default());
        }
        for subscriber in &mut self.state.lock().subscribers {
            subscriber.take_if(|it| !it.receive(self, usize::MAX));
        }
    }

    pub(super) fn read(&self, rng: &mut Rng) {
        let registry = &self.registry;
        let key = self.domain.key(rng);
        let holders = Vec::from_iter(self.entries().map(|it| Some(it.process)).chain([None]));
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
            self.runtime.fact(Reading::Keys {
                registry: registry.name().clone(),
                process,
                keys: registry.held_by(process),
            });
        }
        let members = self.select(&key.scope, named(&key.name));
        let found = registry.members(&key.scope, &key.name).unwrap_or_default();
        self.ensure(found == members, MEMBERS_AGREE, (found, &members));
        if let Ok(entry) = registry.lookup(&key.scope, &key.name) {
            let holder = registry.whereis(&key.scope, &key.name);
            let agree =
                entry.as_slice() == members && holder == Ok(entry.as_ref().map(|it| it.process));
            self.ensure(agree, MEMBERS_AGREE, (&entry, holder, &members));
            self.send(&key, entry.as_ref().map(Stored::of));
        }
        self.dispatch(&key, &members);
        // An audit completes the incremental work of a replica, which must mostly stay incomplete.
        if rng.chance(0.1) {
            let findings = registry.audit();
            self.ensure(findings.is_empty(), TABLES_CONSISTENT, findings);
        }
    }

    fn send(&self, key: &RegistryKey, entry: Option<Stored>) {
        let mut state = self.state.lock();
        let via = state.vias.entry(key.clone());
        let sent = via
            .or_insert_with(|| self.registry.via(&key.scope, &key.name))
            .try_send(());
        let recipient = entry.filter(|it| it.handle == Some(Tag::Address));
        let is_valid = match recipient
            .as_ref()
            .and_then(|it| state.mailboxes.get_mut(&it.process))
        {
            Some((_, mailbox)) => sent.is_ok() && mailbox.try_receive().is_some(),
            None => sent.is_err(),
        };
        self.ensure(is_valid, REACHES_HOLDER, (key, recipient, sent));
    }

    fn dispatch(&self, key: &RegistryKey, members: &[RegistryEntry]) {
        let sent = self
            .registry
            .dispatch(&key.scope, &key.name, &())
            .unwrap_or_default();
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
                            self.ensure(mailbox.try_receive().is_some(), REACHES_HOLDER, entry);
                            reached.push(entry.process);
                            Outcome::Delivered
                        }
                    }),
            );
        let is_valid = sent.iter().map(|it| &it.outcome).eq(&expected);
        self.ensure(is_valid, DISPATCH_ONCE, (sent, expected));
        let called = self
            .registry
            .dispatch_with(&key.scope, &key.name, Clone::clone)
            .unwrap_or_default();
        let local = members.iter().filter(|it| self.is_local(it.process));
        let is_valid = called.iter().flat_map(|call| &call.done).eq(local);
        self.ensure(is_valid, DISPATCH_ONCE, &called);
    }

    /// Requests, cancels and releases two locks in a random order, without waiting.
    pub(super) fn lock(&self, rng: &mut Rng) {
        let keys = [(); 2].map(|()| self.domain.key(rng));
        let mut claims = Vec::new();
        for _ in 0..12 {
            let key = &keys[usize::from(rng.chance(0.2))];
            if !claims.is_empty() && rng.chance(0.4) {
                let any = rng.between(0, claims.len() as u64 - 1) as usize;
                drop(claims.remove(rng.one_of(&[0, any])));
            } else if self.registry.members(&key.scope, &key.name).is_ok() {
                let call = Polled::start(self.registry.lock(&key.scope, &key.name, LONG));
                claims.push((key, call, None));
            }
            // A waiter may be cancelled after it was granted the lock and before its next poll.
            if rng.chance(0.3) {
                continue;
            }
            let mut earlier = Vec::new();
            for (key, call, guard) in &mut claims {
                *guard = guard.take().or(call.output());
                let expected = (!earlier.contains(key)).then_some(true);
                let is_valid = guard.as_ref().map(Result::is_ok) == expected;
                self.ensure(is_valid, LOCKS_IN_ORDER, (&key, guard));
                earlier.push(*key);
            }
        }
    }
}

//! Random writes. One that overlaps with no other must match the specification exactly.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use steadfast::registry::{
    BackendSpec, Handle, Keys, Metadata, Registration, Registry, RegistryError, RegistryKey,
    Removal, SwitchError, SwitchOptions,
};
use steadfast::runtime::timeout;
use steadfast_sim::__private::notes::Reading;

use super::request::{Edit, Rejection, Request, Response, Specification, Stored, Tag};
use super::{Exerciser, Requested, SCOPES, SHUTDOWN, WRITE_AS_SPECIFIED};
use crate::common::model::{Checked, LONG, Polled};
use crate::common::{CONFIRMED_HOLDS, Rng};
use crate::registry::workload::edge_cases::WAITER_FINDS_NAME;

/// The writes of a node.
#[derive(Default)]
pub(super) struct Writes {
    started: u64,
    /// The number of those that are running, were cancelled or have an indeterminate result.
    open: u64,
    /// The node's entries after the last write, unless one is open.
    pub(super) result: Option<Vec<Stored>>,
}

pub(crate) const fn is_outage(error: &RegistryError) -> bool {
    matches!(
        error,
        RegistryError::Unavailable { .. } | RegistryError::DeadlineExceeded { .. }
    )
}

impl Exerciser {
    /// Counts a write as open. Returns its number, unless another one is open.
    fn begin(&self) -> Option<u64> {
        let mut writes = self.writes.lock();
        writes.started += 1;
        writes.open += 1;
        (writes.open == 1).then_some(writes.started)
    }

    /// Counts a write as complete.
    fn end(&self) {
        self.check_own_entries();
        let mut writes = self.writes.lock();
        writes.open -= 1;
        writes.result = (writes.open == 0).then(|| self.own_entries());
    }

    /// Declares that no earlier write can take effect any more.
    pub(crate) fn settle(&self) {
        self.writes.lock().open = 0;
    }

    fn registration(&self, key: RegistryKey, rng: &mut Rng) -> Checked<Registration> {
        let process = self.holder(rng)?;
        let may_join =
            key.scope == SCOPES[1].0 || key.scope == SCOPES[2].0 && self.domain.changes_keys;
        let metadata = if may_join && !self.domain.varies_joins {
            Metadata::new()
        } else {
            self.domain.metadata(rng)
        };
        let row = Registration::new(key.scope, key.name, process)
            .metadata(metadata)
            .priority(rng.one_of(&[0, 0, 0, 0, -1, 1]));
        Ok(match rng.between(0, 5) {
            0 => row,
            1 | 2 => row.address(&self.state.lock().mailboxes[&process].0),
            number => row.handle(Handle::new(Tag::Value(process, number))),
        })
    }

    fn request(&self, own: &[Stored], rng: &mut Rng) -> Checked<Request> {
        let other = self.holder(rng)?;
        let (mut key, mut holder) = (self.domain.key(rng), other);
        let [mut current, metadata] = [(); 2].map(|()| self.domain.metadata(rng));
        if let Some(held) = own.get(rng.between(0, own.len() as u64 * 3 / 2) as usize) {
            (key, holder, current) = (held.key.clone(), held.process, held.metadata.clone());
        }
        let processes = [Some(holder), Some(holder), Some(holder), Some(other), None];
        let [process, by] = [(); 2].map(|()| rng.one_of(&processes));
        let target = Removal { key, process, by };
        Ok(match rng.between(0, 23) {
            0..=3 => Request::Unregister(target),
            4 | 5 => {
                Request::UnregisterMatching(target.key.scope, self.domain.query(by, rng), holder)
            }
            6 | 7 => Request::Update(target, Edit::Replace(metadata)),
            8 | 9 => Request::Update(target, Edit::CompareAndSet(current, metadata)),
            10 => Request::Update(target, Edit::CompareAndSet(metadata, current)),
            11 => Request::Update(target, Edit::Toggle(current, metadata)),
            12 if rng.chance(0.5) => Request::Update(target, Edit::Panic),
            12 => Request::Update(target, Edit::Invalidate),
            13 => Request::Register(vec![self.registration(target.key, rng)?.by(by)]),
            14 if (own.len() as u64) < self.domain.batch_len * 2 => {
                let (key, batch) = (self.domain.key(rng), rng.between(0, 9));
                let names =
                    (0..self.domain.batch_len).map(|it| format!("{}/{it}/{batch}", key.name));
                let rows = names.map(|it| self.registration(RegistryKey::new(&key.scope, it), rng));
                Request::Register(rows.collect::<Checked<_>>()?)
            }
            _ => {
                let rows = 0..rng.one_of(&[1, 1, 1, 1, 2, 3]);
                let rows = rows.map(|_| self.registration(self.domain.key(rng), rng));
                Request::Register(rows.collect::<Checked<_>>()?)
            }
        })
    }

    /// Makes a call, and also returns whether it has completed without waiting.
    async fn submit(
        &self,
        request: &Request,
        limit: Duration,
        entries: &mut Vec<Stored>,
    ) -> (Result<Response, Rejection>, bool) {
        let requested = self.runtime.shared_state::<Requested>();
        for row in request.rows() {
            let key = (row.key.clone(), row.process);
            requested
                .0
                .lock()
                .entry(key)
                .or_default()
                .push(Stored::requested(row));
        }
        let registry = self.registry.clone().with_limit(limit);
        let mut call = pin!(request.clone().submit(&registry, entries));
        let mut polls = 0;
        let result = poll_fn(|task| {
            polls += 1;
            // A process can lose the name while its request waits for a switch.
            for row in request.rows() {
                self.runtime.fact(Reading::Wants {
                    registry: registry.name().clone(),
                    process: row.process,
                    key: row.key.clone(),
                });
            }
            call.as_mut().poll(task)
        });
        (result.await, polls == 1)
    }

    pub(super) async fn write(&self, limit: Duration, rng: &mut Rng) -> Checked {
        self.check_own_entries();
        let (before, scopes) = (self.own_entries(), self.registry.scopes());
        let request = self.request(&before, rng)?;
        let key = self.domain.key(rng);
        let waiter = self.registry.await_registered(&key.scope, &key.name, LONG);
        let waiter = rng.chance(0.2).then(|| Polled::start(waiter));
        self.writes.lock().result = None;
        let number = self.begin();
        let mut entries = Vec::new();
        let (result, is_immediate) = self.submit(&request, limit, &mut entries).await;
        if let Some(mut waiter) = waiter
            && let Ok([held, ..]) = self.registry.members(&key.scope, &key.name).as_deref()
        {
            self.ensure(waiter.output().is_some(), WAITER_FINDS_NAME, held);
        }
        let error = result.as_ref().err().map(|(_, error)| error);
        let mut exited = Vec::from_iter(request.rows().iter().map(|it| it.process));
        exited.extend(before.iter().map(|it| it.process));
        exited.retain(|it| !self.is_alive(*it));
        let is_alone = number == Some(self.writes.lock().started);
        let mut is_exact = is_immediate || is_alone && exited.is_empty();
        match error {
            Some(error) if error.may_have_happened() => return Err(error.clone().into()),
            Some(error @ RegistryError::Unavailable { .. }) => {
                self.end();
                // The node may have lost entries with its session, but it has no new one.
                let is_unchanged = self.own_entries().iter().all(|it| before.contains(it));
                let is_valid = !is_exact || is_unchanged;
                self.ensure(is_valid, WRITE_AS_SPECIFIED, (&request, error));
                return Err(error.clone().into());
            }
            Some(_) | None => self.end(),
        }
        // A process is rejected from the signal that terminates it, which precedes its exit.
        let mut exiting = None;
        if let Some(RegistryError::NoProcess { process }) = error {
            exiting = Some(*process);
            exited.push(*process);
            is_exact = is_immediate;
        }
        let model = Specification {
            config: self.registry.config(),
            scopes,
            entries: before,
            exited,
        };
        let is_valid = is_valid_response(&request, &result, &entries);
        self.ensure(is_valid, WRITE_AS_SPECIFIED, (&request, &result, &entries));
        if is_exact && let Err(problem) = self.check_effect(model, &request, &result) {
            // A write that waits can lose its session, or meet a late write of an earlier call.
            let detail = format!("{request:?} returned {result:?}: {problem}");
            self.ensure(!is_immediate, WRITE_AS_SPECIFIED, format_args!("{detail}"));
            return Err(format!("{WRITE_AS_SPECIFIED}: {detail}").into());
        }
        if let Some(process) = exiting {
            timeout(&self.runtime, limit, self.registry.node().exited(process)).await?;
        }
        Ok(())
    }

    fn check_effect(
        &self,
        mut model: Specification<'_>,
        request: &Request,
        result: &Result<Response, Rejection>,
    ) -> Result<(), String> {
        let before = model.entries.clone();
        let expected = model.apply(request);
        // A remote holder need not be visible yet, or any longer.
        let is_held_elsewhere = match (result, &expected) {
            (Err((_, RegistryError::AlreadyRegistered { key, holder })), _) => {
                !self.is_local(*holder) && before.iter().all(|it| it.key != *key)
            }
            (Err((_, error)), Err((_, RegistryError::NotRegistered { .. }))) => matches!(
                error,
                RegistryError::NotLocal { .. }
                    | RegistryError::NotOwner { .. }
                    | RegistryError::Changed { .. }
            ),
            _ => false,
        };
        if *result != expected && !is_held_elsewhere {
            return Err(format!("expected {expected:?}"));
        }
        let expected = if result.is_ok() {
            model.entries
        } else {
            before
        };
        let found = self.own_entries();
        if found != expected {
            return Err(format!("the entries are {found:?}, not {expected:?}"));
        }
        Ok(())
    }

    /// Closes or clears a scope, or opens all of them, or does both.
    pub(super) async fn change_scope(&self, limit: Duration, rng: &mut Rng) -> Checked {
        let registry = self.registry.clone().with_limit(limit);
        self.begin();
        if self.domain.closes_scopes && rng.chance(0.6) {
            let (scope, _) = SCOPES[rng.one_of(&[0, 1, 2, 2])];
            let mut held = self.own_entries();
            let result = if rng.chance(0.7) {
                held.clear();
                let result = registry.close_scope(scope).await.map(drop);
                let is_valid = result.is_err() || registry.list(scope).is_err();
                self.ensure(is_valid, CONFIRMED_HOLDS, ("close", scope));
                result
            } else {
                let grace = SHUTDOWN * rng.one_of(&[0, 1, 10]);
                registry.clear_scope(scope, grace).await.map(drop)
            };
            if !matches!(result, Err(RegistryError::UnknownScope { .. })) {
                result?;
                held.retain(|it| it.key.scope == scope && self.is_alive(it.process));
                self.ensure(held.is_empty(), CONFIRMED_HOLDS, ("clear", held));
            }
        }
        for (scope, mut keys) in SCOPES {
            let may_differ = self.domain.changes_keys && scope == SCOPES[2].0;
            if may_differ && rng.chance(0.5) {
                keys = Keys::Duplicate;
            }
            if rng.chance(0.8) {
                match registry.open_scope(scope, keys).await {
                    Err(RegistryError::ScopeExists { .. }) if may_differ => {}
                    result => result?,
                }
                let is_valid = registry.list(scope).is_ok();
                self.ensure(is_valid, CONFIRMED_HOLDS, ("open", scope));
            }
        }
        self.end();
        Ok(())
    }

    /// Switches the backend, and checks that the entries and subscriptions are intact.
    pub(crate) async fn switch(
        &self,
        backend: BackendSpec,
        options: SwitchOptions,
    ) -> Result<(), SwitchError> {
        self.begin();
        let result = Registry::switch_to(&self.registry, backend, options).await;
        self.end();
        self.read_all();
        result.map(drop)
    }

    pub(crate) fn has_local_backend(&self) -> bool {
        matches!(self.registry.backend_kind(), "memory" | "partitioned")
    }

    pub(crate) async fn drain(&self, limit: Duration) -> Result<(), RegistryError> {
        let registry = self.registry.clone().with_limit(limit);
        self.begin();
        let result = Registry::drain(&registry).await.map(drop);
        // After a timeout, it may still take effect.
        if !matches!(result, Err(RegistryError::DeadlineExceeded { .. })) {
            self.end();
            let is_expected = if self.has_local_backend() {
                matches!(result, Err(RegistryError::Unsupported { .. }))
            } else {
                matches!(result, Ok(()) | Err(RegistryError::Unavailable { .. }))
            };
            self.ensure(is_expected, WRITE_AS_SPECIFIED, &result);
        }
        result
    }
}

/// Checks the part of a response that is independent of concurrent writes and faults.
fn is_valid_response(
    request: &Request,
    result: &Result<Response, Rejection>,
    entries: &[Stored],
) -> bool {
    let selects = |target: &Removal, entry: &Stored| {
        entry.key == target.key && target.process.is_none_or(|it| it == entry.process)
    };
    match (request, result) {
        // A backend may return the last of several rows with the same key for each of them.
        (Request::Register(rows), Ok(_)) => {
            rows.iter()
                .map(|it| &it.key)
                .eq(entries.iter().map(|it| &it.key))
                && entries.iter().all(|entry| {
                    let priority = entry.priority;
                    rows.iter().any(|row| {
                        *entry
                            == Stored {
                                priority,
                                ..Stored::requested(row)
                            }
                    })
                })
        }
        (Request::Unregister(target), Ok(Response::Removed(all))) => selects(target, &all[0]),
        (Request::Update(target, edit), Ok(Response::Updated { before, entry })) => {
            selects(target, entry) && edit.apply(&entry.key, before).as_ref() == Ok(&entry.metadata)
        }
        _ => true,
    }
}

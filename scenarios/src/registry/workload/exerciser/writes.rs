//! Random writes. One that overlaps with no other must match the specification exactly.

use std::future::poll_fn;
use std::pin::pin;
use std::time::Duration;

use steadfast::process::ProcessId;
use steadfast::registry::backend::BackendSpec;
use steadfast::registry::{
    Handle, Keys, Metadata, Registration, Registry, RegistryEntry, RegistryError, RegistryKey,
    Removal, SwitchError, SwitchOptions,
};
use steadfast::runtime::timeout;
use steadfast_sim::__private::notes::Reading;

use super::request::{
    Edit, Rejection, Request, Response, Returned, Specification, Stored, Tag, describe,
};
use super::{Exerciser, Requested, SCOPES, SHUTDOWN, WAITER_FINDS_NAME, WRITE_AS_SPECIFIED};
use crate::common::model::{Checked, LONG, Polled};
use crate::common::{CONFIRMED_HOLDS, Rng, difference, ensure, fail, listed, outcome};

/// A kind of write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Write {
    /// Registers a unique name for this process.
    Claim(ProcessId),
    Join(ProcessId),
    /// Registers a name on behalf of its holder or of another process.
    RegisterBy,
    /// Registers this many of the domain's names atomically.
    Contended(u64),
    /// Registers this many other names atomically.
    Batch(u64),
    Unregister,
    Leave,
    UnregisterMatching,
    Replace,
    Swap,
    StaleSwap,
    Toggle,
    Panic,
    Invalidate,
}

/// Returns the output of a call, and whether it has completed without waiting.
pub(super) async fn immediately<F: Future>(call: F) -> (F::Output, bool) {
    let mut call = pin!(call);
    let mut polls = 0;
    let output = poll_fn(|task| {
        polls += 1;
        call.as_mut().poll(task)
    });
    (output.await, polls == 1)
}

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

    /// Runs a call that may change the node's entries, so that no concurrent write must be exact.
    pub(crate) async fn as_write<F: Future>(&self, call: F) -> F::Output {
        self.begin();
        let output = call.await;
        self.end();
        output
    }

    /// Declares that no earlier write can take effect any more.
    pub(crate) fn settle(&self) {
        self.writes.lock().open = 0;
    }

    fn registration(&self, key: RegistryKey, rng: &mut Rng) -> Checked<Registration> {
        let process = self.holder(rng)?;
        Ok(self.registration_of(process, key, rng))
    }

    fn registration_of(&self, process: ProcessId, key: RegistryKey, rng: &mut Rng) -> Registration {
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
        match rng.between(0, 5) {
            0 => row,
            1 | 2 => row.address(&self.state.lock().mailboxes[&process].0),
            number => row.handle(Handle::new(Tag::Value(process, number))),
        }
    }

    /// Returns a random kind of write for a node that has `held` entries.
    fn any_write(&self, held: usize, rng: &mut Rng) -> Write {
        let batch_len = self.domain.batch_len;
        match rng.between(0, 23) {
            0..=3 => Write::Unregister,
            4 | 5 => Write::UnregisterMatching,
            6 | 7 => Write::Replace,
            8 | 9 => Write::Swap,
            10 => Write::StaleSwap,
            11 => Write::Toggle,
            12 if rng.chance(0.5) => Write::Panic,
            12 => Write::Invalidate,
            13 => Write::RegisterBy,
            14 if (held as u64) < batch_len * 2 => Write::Batch(batch_len),
            _ => Write::Contended(rng.one_of(&[1, 1, 1, 1, 2, 3])),
        }
    }

    fn request(&self, write: Option<Write>, own: &[Stored], rng: &mut Rng) -> Checked<Request> {
        let other = self.holder(rng)?;
        let (mut key, mut holder) = (self.domain.key(rng), other);
        let mut own = Vec::from_iter(own);
        let [(names, _), (groups, _), _] = SCOPES;
        if matches!(write, Some(Write::Join(_) | Write::Leave)) {
            key.scope = groups.into();
            own.retain(|entry| entry.key.scope == groups);
        } else if matches!(write, Some(Write::Claim(_))) && key.scope == groups {
            key.scope = names.into();
        }
        // Callers with equal generators contend for this key, whatever their nodes hold.
        let drawn = key.clone();
        let [mut current, metadata] = [(); 2].map(|()| self.domain.metadata(rng));
        if let Some(held) = own.get(rng.between(0, own.len() as u64 * 3 / 2) as usize) {
            (key, holder, current) = (held.key.clone(), held.process, held.metadata.clone());
        }
        let processes = [Some(holder), Some(holder), Some(holder), Some(other), None];
        let [process, by] = [(); 2].map(|()| rng.one_of(&processes));
        let target = Removal { key, process, by };
        let write = write.unwrap_or_else(|| self.any_write(own.len(), rng));
        Ok(match write {
            Write::Claim(process) | Write::Join(process) => {
                Request::Register(vec![self.registration_of(process, drawn, rng)])
            }
            Write::Unregister | Write::Leave => Request::Unregister(target),
            Write::UnregisterMatching => {
                Request::UnregisterMatching(target.key.scope, self.domain.query(by, rng), holder)
            }
            Write::Replace => Request::Update(target, Edit::Replace(metadata)),
            Write::Swap => Request::Update(target, Edit::CompareAndSet(current, metadata)),
            Write::StaleSwap => Request::Update(target, Edit::CompareAndSet(metadata, current)),
            Write::Toggle => Request::Update(target, Edit::Toggle(current, metadata)),
            Write::Panic => Request::Update(target, Edit::Panic),
            Write::Invalidate => Request::Update(target, Edit::Invalidate),
            Write::RegisterBy => {
                Request::Register(vec![self.registration(target.key, rng)?.by(by)])
            }
            Write::Batch(len) => {
                let (key, batch) = (self.domain.key(rng), rng.between(0, 9));
                let names = (0..len).map(|index| format!("{}/{index}/{batch}", key.name));
                let keys = names.map(|name| RegistryKey::new(&key.scope, name));
                let rows = keys.map(|key| self.registration(key, rng));
                Request::Register(rows.collect::<Checked<_>>()?)
            }
            Write::Contended(len) => {
                let rows = (0..len).map(|_| self.registration(self.domain.key(rng), rng));
                Request::Register(rows.collect::<Checked<_>>()?)
            }
        })
    }

    /// Makes a call, and also returns whether it has completed without waiting.
    async fn submit(
        &self,
        request: &Request,
        limit: Duration,
        returned: &mut Returned,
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
        // Another node can acquire a name before this one has applied its removal.
        for (key, process) in requested.0.lock().keys() {
            if self.is_local(*process) && request.may_remove(key, *process) {
                self.runtime.fact(Reading::Leaves {
                    registry: registry.name().clone(),
                    process: *process,
                    key: key.clone(),
                });
            }
        }
        let mut call = pin!(request.clone().submit(&registry, returned));
        let result = poll_fn(|task| {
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
        immediately(result).await
    }

    /// Makes a write of this kind, or else of any. Returns an error as [`Self::step`] does.
    pub(crate) async fn write(
        &self,
        write: Option<Write>,
        limit: Duration,
        rng: &mut Rng,
    ) -> Checked {
        self.check_own_entries();
        let local = Vec::from_iter(self.local_entries());
        let before = Vec::from_iter(local.iter().map(Stored::of));
        let scopes = self.registry.scopes();
        let request = self.request(write, &before, rng)?;
        let key = self.domain.key(rng);
        let waiter = self.registry.await_registered(&key.scope, &key.name, LONG);
        let waiter = rng.chance(0.2).then(|| Polled::start(waiter));
        self.writes.lock().result = None;
        let number = self.begin();
        let mut returned = Returned::default();
        let (result, is_immediate) = self.submit(&request, limit, &mut returned).await;
        if let Some(mut waiter) = waiter
            && let Ok([held, ..]) = self.registry.members(&key.scope, &key.name).as_deref()
        {
            ensure!(self.runtime, waiter.output().is_some(), WAITER_FINDS_NAME:
                "`await_registered` of {key} still waits, but {} holds the name", held.process);
        }
        let error = result.as_ref().err().map(|(_, error)| error);
        let mut exited = Vec::from_iter(request.rows().iter().map(|row| row.process));
        exited.extend(before.iter().map(|entry| entry.process));
        exited.retain(|process| !self.is_alive(*process));
        let is_alone = number == Some(self.writes.lock().started);
        let mut is_exact = is_immediate || is_alone && exited.is_empty();
        match error {
            Some(error) if error.may_have_happened() => return Err(error.clone().into()),
            Some(error @ RegistryError::Unavailable { .. }) => {
                self.end();
                // The node may have lost entries with its session, but it has no new one.
                let is_unchanged = self.own_entries().iter().all(|own| before.contains(own));
                ensure!(self.runtime, !is_exact || is_unchanged, WRITE_AS_SPECIFIED:
                    "{request} added or changed an entry, although it failed: {error}");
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
            config: &self.config,
            scopes,
            entries: before,
            exited,
        };
        let is_valid = is_valid_response(&request, &result, &returned);
        ensure!(self.runtime, is_valid, WRITE_AS_SPECIFIED:
            "{request} returned {}, which contradicts the request", describe(&result));
        if is_exact && let Err(problem) = self.check_effect(model, &request, &result) {
            // A write that waits can lose its session, or meet a late write of an earlier call.
            let detail = format!("{request} returned {}, but {problem}", describe(&result));
            if is_immediate {
                // The checker of queries names the cause if the reads are wrong, not the write.
                self.read_all();
                fail(&self.runtime, WRITE_AS_SPECIFIED, &detail);
            }
            return Err(format!("{WRITE_AS_SPECIFIED}: {detail}").into());
        }
        if is_immediate {
            self.check_returned(&request, &returned, &local);
        }
        if let Some(process) = exiting {
            timeout(&self.runtime, limit, self.registry.node().exited(process)).await?;
        }
        Ok(())
    }

    /// Checks that the entries of a result equal those of reads, including their revisions.
    fn check_returned(&self, request: &Request, returned: &Returned, before: &[RegistryEntry]) {
        // A later row of a batch may replace an earlier one.
        let last = returned.written.last();
        let absent = last.filter(|entry| !self.lookup(&entry.key).contains(entry));
        let mut removed = returned.removed.iter();
        let absent = absent.or_else(|| removed.find(|entry| !before.contains(entry)));
        ensure!(self.runtime, absent.is_none(), WRITE_AS_SPECIFIED:
            "{request} returned {}, which reads do not return", listed(absent.map(Stored::of)));
    }

    /// Returns whether an error agrees with the visible holder of its name.
    fn matches_holder(&self, request: &Request, error: &RegistryError) -> bool {
        let holder = |key: &RegistryKey| self.registry.whereis(&key.scope, &key.name).ok()?;
        match (request, error) {
            // The names of a joining node become visible together, slightly later.
            (_, RegistryError::AlreadyRegistered { key, holder: named }) => {
                holder(key).is_none_or(|holder| holder == *named)
            }
            (_, RegistryError::NotRegistered { key }) => holder(key).is_none(),
            (
                Request::Update(target, _),
                RegistryError::NotLocal { .. }
                | RegistryError::NotOwner { .. }
                | RegistryError::Changed { .. },
            ) => holder(&target.key).is_some(),
            _ => true,
        }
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
                !self.is_local(*holder) && before.iter().all(|entry| entry.key != *key)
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
            return Err(format!("should return {}", describe(&expected)));
        }
        if let Err((_, error)) = result
            && self.domain.is_synchronous
            // A batch can conflict with its own rows.
            && request.rows().len() <= 1
            && !self.matches_holder(request, error)
        {
            return Err("a lookup returns another holder".into());
        }
        let expected = if result.is_ok() {
            model.entries
        } else {
            before
        };
        let found = self.own_entries();
        if found != expected {
            return Err(format!("the node has {}", difference(&found, &expected)));
        }
        Ok(())
    }

    /// Closes a scope, and returns the number of its entries.
    pub(crate) async fn close_scope(
        &self,
        registry: &Registry,
        scope: &str,
    ) -> Result<usize, RegistryError> {
        let own = self.own_entries().into_iter();
        let (closed, others): (Vec<_>, Vec<_>) = own.partition(|entry| entry.key.scope == scope);
        let len = registry.list(scope).map(|entries| entries.len());
        let (result, is_immediate) = immediately(registry.close_scope(scope)).await;
        let count = result?;
        ensure!(self.runtime, registry.list(scope).is_err(), CONFIRMED_HOLDS:
            "{scope} is still open after `close_scope`");
        if is_immediate {
            // A replica first applies its pending snapshots, whose entries count and win conflicts.
            let is_replica = registry.backend_kind() == "replicated";
            let is_counted = len == Ok(count) || is_replica && count >= closed.len();
            ensure!(self.runtime, is_counted, WRITE_AS_SPECIFIED:
                "`close_scope` of {scope} counted {count} entries, but `list` {}", outcome(&len));
            let after = self.own_entries();
            for entry in others.iter().filter(|entry| !after.contains(entry)) {
                let winner = registry.whereis(&entry.key.scope, &entry.key.name);
                let is_lost = is_replica && matches!(winner, Ok(Some(_)));
                ensure!(self.runtime, is_lost, WRITE_AS_SPECIFIED:
                    "`close_scope` of {scope} removed {entry}");
            }
        }
        Ok(count)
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
                self.close_scope(&registry, scope).await.map(drop)
            } else {
                let grace = SHUTDOWN * rng.one_of(&[0, 1, 10]);
                registry.clear_scope(scope, grace).await.map(drop)
            };
            if !matches!(result, Err(RegistryError::UnknownScope { .. })) {
                result?;
                held.retain(|entry| entry.key.scope == scope && self.is_alive(entry.process));
                ensure!(self.runtime, held.is_empty(), CONFIRMED_HOLDS:
                    "the holder {} is alive after `clear_scope` of {scope}", listed(held.first()));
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
                ensure!(self.runtime, registry.list(scope).is_ok(), CONFIRMED_HOLDS:
                    "{scope} is not open after `open_scope`");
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
        let switch = Registry::switch_to(&self.registry, backend, options);
        let result = self.as_write(switch).await;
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
            ensure!(self.runtime, is_expected, WRITE_AS_SPECIFIED:
                "`drain` of the {} backend returned {}",
                registry.backend_kind(), outcome(&result.as_ref().map(|()| "success")));
        }
        result
    }
}

/// Checks the part of a response that is independent of concurrent writes and faults.
fn is_valid_response(
    request: &Request,
    result: &Result<Response, Rejection>,
    returned: &Returned,
) -> bool {
    let entries = Vec::from_iter(returned.written.iter().map(Stored::of));
    let selects = |target: &Removal, entry: &Stored| {
        entry.key == target.key && target.process.is_none_or(|id| id == entry.process)
    };
    match (request, result) {
        // A backend may return the last of several rows with the same key for each of them.
        (Request::Register(rows), Ok(_)) => {
            rows.iter()
                .map(|row| &row.key)
                .eq(entries.iter().map(|entry| &entry.key))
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
        (Request::Register(rows), Err((index, _))) => {
            let row = rows.get(*index).map(|row| &row.key);
            returned.failed.as_ref().is_none_or(|key| row == Some(key))
        }
        (Request::Unregister(target), Ok(Response::Removed(all))) => selects(target, &all[0]),
        (Request::Update(target, edit), Ok(Response::Updated { before, entry })) => {
            selects(target, entry) && edit.apply(&entry.key, before).as_ref() == Ok(&entry.metadata)
        }
        _ => true,
    }
}

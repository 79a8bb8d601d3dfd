//! Callers' changes: their validation, their writes and their results.

use std::collections::{BTreeMap, BTreeSet};

use super::encoding::{Release, Row, encoded_by};
use super::state::{Author, Role, State, no_effect};
use super::writer::{Action, Input, Outcome, RequestId, Write};
use crate::event::RegistryEvent;
use crate::label::Label;
use crate::process::reply::ReplySender;
use crate::registry::data::{
    Key, Keys, MetadataUpdate, Registered, Registration, RegistryEntry, RegistryError, Removal,
    Update, Updated, Value, apply_update,
};
use crate::registry::local::MemoryOptions;
use crate::registry::tables::{Batch, NameClaim, Rules, already_registered, keys};
use crate::store::{self, LeaseId, Limits, Revision};

/// The end of the reason why a change is refused by a full queue.
const QUEUE_MAX: &str = "(`queue_max`)";

/// An error, with the index of the row that has caused it.
pub(super) type Rejection = (usize, RegistryError);

pub(super) type Reply<T> = ReplySender<Result<T, Rejection>>;

/// A change, with the channel for its result.
pub(super) enum Job {
    Register(Vec<Registration>, Reply<Vec<Registered>>),
    Unregister(Removal, Reply<RegistryEntry>),
    Update(Update, Reply<Updated>),
    Field(Label, Option<Value>, Origin, Reply<Option<Value>>),
}

/// The origin of a change to a registry-wide value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Caller,
    /// A switch of the cluster, which must not change the value of another cluster.
    Switch,
}

impl Job {
    fn is_awaited(&self) -> bool {
        match self {
            Self::Register(_, reply) => reply.is_awaited(),
            Self::Unregister(_, reply) => reply.is_awaited(),
            Self::Update(_, reply) => reply.is_awaited(),
            Self::Field(.., reply) => reply.is_awaited(),
        }
    }

    fn reject(self, rejection: Rejection) {
        // The caller may have stopped waiting.
        match self {
            Self::Register(rows, reply) => {
                drop(rows);
                drop(reply.send(Err(rejection)));
            }
            Self::Unregister(_, reply) => drop(reply.send(Err(rejection))),
            Self::Update(_, reply) => drop(reply.send(Err(rejection))),
            Self::Field(.., reply) => drop(reply.send(Err(rejection))),
        }
    }
}

/// One row of a registration.
struct Claim {
    store_key: store::Key,
    keys: Keys,
    row: Row,
    /// Whether the process did not hold the name, not even through an earlier row.
    is_fresh: bool,
}

/// The facts on which the result of a started job depends.
enum Plan {
    Register(Vec<Claim>),
    /// The entry is hidden, and awaits its deletion.
    Unregister(store::Key, RegistryEntry),
    /// The entry, and the row that replaces it.
    Update(RegistryEntry, Row),
    /// The previous value.
    Field(Option<Value>),
}

impl Plan {
    fn added(&self) -> usize {
        let Self::Register(claims) = self else {
            return 0;
        };
        claims.iter().filter(|claim| claim.is_fresh).count()
    }
}

struct Started {
    job: Job,
    plan: Plan,
    /// The last job that was queued before this one started.
    horizon: RequestId,
}

#[derive(Default)]
pub(super) struct Requests {
    queued: BTreeMap<RequestId, Job>,
    started: BTreeMap<RequestId, Started>,
    /// The last number of a job or a group membership.
    last: u64,
    /// Whether the store was too full for the last job that needed space.
    pub(super) is_store_full: bool,
}

impl Requests {
    pub(super) fn len(&self) -> usize {
        self.queued.len() + self.started.len()
    }

    const fn next_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }
}

/// Admitting and starting jobs.
impl State {
    pub(super) fn enqueue(&mut self, job: Job) -> Result<(), Rejection> {
        let mut admitted = Ok(());
        if let Job::Register(rows, _) = &job {
            admitted = self.check_rows(rows, false);
        }
        let most = self.config.queue_max;
        let places = match job {
            // The number of values bounds the copies.
            Job::Field(.., Origin::Switch, _) => usize::MAX,
            // Removals have a reserve, because the other changes may wait for what they free.
            Job::Unregister(..) | Job::Field(_, None, ..) => most.saturating_mul(2),
            Job::Register(..) | Job::Update(..) | Job::Field(_, Some(_), ..) => most,
        };
        if admitted.is_ok() && self.requests.len() >= places {
            let why = format!("the queue is full with {places} changes {QUEUE_MAX}");
            admitted = Err((0, no_effect(why)));
        }
        let admitted = admitted.and_then(|()| self.check_available().map_err(|error| (0, error)));
        if admitted.is_ok() {
            let id = self.requests.next_number();
            self.requests.queued.insert(id, job);
        } else {
            self.view.out.discard(job);
        }
        admitted
    }

    /// Confirms removals, drops cancelled jobs, and starts those whose keys are free.
    pub(super) fn advance(&mut self, limits: &Limits) {
        let (mut removed, mut cancelled) = (Vec::new(), Vec::new());
        for (id, Started { job, plan, .. }) in &self.requests.started {
            if let Plan::Unregister(key, _) = plan {
                removed.extend((!self.writer.is_dirty(key) || !job.is_awaited()).then_some(*id));
            } else if !job.is_awaited() {
                cancelled.push(*id);
            }
        }
        for id in removed {
            self.complete(id, Outcome::Committed);
        }
        for id in cancelled {
            self.step(Input::Cancel(id));
        }
        let Some(lease) = self.writer.lease() else {
            return;
        };
        self.write_inherited();
        if self.requests.queued.is_empty() {
            return;
        }
        // Jobs for one name start in order.
        let mut blocked = BTreeSet::new();
        let started = self.requests.started.values();
        let mut adding: usize = started.map(|started| started.plan.added()).sum();
        for (id, mut job) in std::mem::take(&mut self.requests.queued) {
            if !job.is_awaited() {
                self.view.out.discard(job);
                continue;
            }
            let keys = self.keys_of(&job);
            // Whether it exceeds the limit depends on the outcome of the started jobs.
            let may_exceed = adding > 0
                && self.writer.held().len() + adding + keys.len() > self.config.entries_max;
            let is_blocked = |key: &store::Key| self.writer.is_busy(key) || blocked.contains(key);
            if let Some(error) = self.writer.fence_refusal().map(no_effect) {
                // The transaction in flight may never end, but a removal does not depend on it.
                if !matches!(job, Job::Unregister(..)) {
                    self.reject(job, (0, error));
                    continue;
                }
            } else if may_exceed || self.writer.is_in_flight() || keys.iter().any(is_blocked) {
                blocked.extend(keys);
                self.requests.queued.insert(id, job);
                continue;
            }
            match self.plan(&mut job, lease, limits) {
                Err(rejection) => self.reject(job, rejection),
                Ok((plan, writes)) => {
                    adding += plan.added();
                    let is_removal = matches!(plan, Plan::Unregister(..));
                    let horizon = self.requests.last;
                    self.requests
                        .started
                        .insert(id, Started { job, plan, horizon });
                    if !writes.is_empty() {
                        self.step(Input::Submit(id, writes));
                    } else if !is_removal {
                        self.complete(id, Outcome::Committed);
                    }
                }
            }
        }
    }

    fn write_inherited(&mut self) {
        for (field, value) in self.inherited.clone() {
            if !self.writer.is_busy(&self.layout.field(&field)) {
                let id = self.requests.next_number();
                self.step(Input::Submit(id, self.field_writes(&field, Some(&value))));
            }
        }
    }

    /// Returns the keys that a job needs for itself. No write has the name of a group as its key.
    fn keys_of(&self, job: &Job) -> Vec<store::Key> {
        match job {
            Job::Register(rows, _) => rows.iter().map(|row| self.layout.name(&row.key)).collect(),
            Job::Unregister(Removal { key, .. }, _) | Job::Update(Update { key, .. }, _) => {
                vec![self.layout.name(key)]
            }
            Job::Field(field, ..) => vec![self.layout.field(field)],
        }
    }

    fn rules(&self) -> Rules {
        Rules::new(&*self.host, self.config.owner_only)
    }

    fn write(&self, key: store::Key, action: Action) -> Write {
        Write {
            expected: self.writer.mirror.modified(&key),
            key,
            action,
        }
    }

    fn hold(&self, row: &Row) -> Action {
        Action::Hold(encoded_by(row, self.cluster.as_ref()))
    }

    fn plan(
        &mut self,
        job: &mut Job,
        lease: LeaseId,
        limits: &Limits,
    ) -> Result<(Plan, Vec<Write>), Rejection> {
        let planned = match job {
            Job::Register(rows, _) => return self.plan_register(rows, lease, limits),
            Job::Unregister(removal, _) => self.plan_removal(removal),
            Job::Update(update, _) => self.plan_update(update),
            Job::Field(field, value, origin, _) => self.plan_field(field, value.as_ref(), *origin),
        };
        let (plan, writes) = planned.map_err(|error| (0, error))?;
        for write in &writes {
            check_size(write, limits).map_err(|error| (0, error))?;
        }
        Ok((plan, writes))
    }

    /// Fails with the first row of a batch that must fail, if that can be determined locally.
    ///
    /// A remote holder in the view may have released the name, and so may a local one before the
    /// job starts. Such a holder fails the batch only if another check fails too.
    fn check_rows(&self, rows: &[Registration], is_starting: bool) -> Result<(), Rejection> {
        let table = &self.view.table;
        let (mut batch, mut held, mut added) = (Batch::default(), None, 0);
        for (index, request) in rows.iter().enumerate() {
            let key = &request.key;
            let checked = keys(table, &key.scope).and_then(|keys| {
                self.rules()
                    .check_register(request, |process| self.host.admits(process))?;
                self.check_available()?;
                match batch.claim(request, keys, || table.holder(table.probe(key))) {
                    NameClaim::New => {}
                    NameClaim::Own => return Ok(()),
                    NameClaim::Held(holder) if !(is_starting && self.host.is_local(holder)) => {
                        held.get_or_insert((index, already_registered(key, holder)));
                    }
                    NameClaim::Held(holder) | NameClaim::Excluded(holder) => {
                        return Err(already_registered(key, holder));
                    }
                }
                added += 1;
                let limit = self.config.entries_max;
                if self.writer.held().len() + added > limit {
                    let what = "the number of registrations on this node";
                    return Err(RegistryError::limit_reached(what, limit));
                }
                Ok(())
            });
            checked.map_err(|error| held.take().unwrap_or((index, error)))?;
        }
        Ok(())
    }

    fn plan_register(
        &mut self,
        rows: &[Registration],
        lease: LeaseId,
        limits: &Limits,
    ) -> Result<(Plan, Vec<Write>), Rejection> {
        self.check_rows(rows, true)?;
        let mut claims = Vec::new();
        let mut writes = BTreeMap::<store::Key, (i32, Write)>::new();
        for (
            index,
            Registration {
                key,
                process,
                metadata,
                priority,
                ..
            },
        ) in rows.iter().enumerate()
        {
            let keys = keys(&self.view.table, &key.scope).map_err(|error| (index, error))?;
            let store_key = match keys {
                Keys::Unique => self.layout.name(key),
                Keys::Duplicate => {
                    let number = self.requests.next_number();
                    self.layout
                        .member(key, process.node, process.incarnation, lease.0, number)
                }
            };
            let visible = self.view.entries.get(&store_key);
            let held = visible.filter(|row| row.process == *process);
            let first = writes
                .get(&store_key)
                .map(|write| write.0)
                .or(held.map(|row| row.priority));
            let row = Row {
                process: *process,
                metadata: metadata.clone(),
                priority: first.unwrap_or(*priority),
            };
            let mut write = self.write(store_key.clone(), self.hold(&row));
            if held.is_none() {
                // The mirror may show another holder, whose row this write must not replace.
                write.expected = Revision::NONE;
            }
            check_size(&write, limits).map_err(|error| (index, error))?;
            writes.insert(store_key.clone(), (row.priority, write));
            claims.push(Claim {
                store_key,
                keys,
                row,
                is_fresh: first.is_none(),
            });
        }
        let in_order = claims
            .iter()
            .filter_map(|claim| writes.remove(&claim.store_key));
        let writes = in_order.map(|(_, write)| write).collect();
        Ok((Plan::Register(claims), writes))
    }

    fn plan_removal(&mut self, removal: &Removal) -> Result<(Plan, Vec<Write>), RegistryError> {
        let (table, key) = (&self.view.table, &removal.key);
        let keys = keys(table, &key.scope)?;
        let named = || table.entry(table.probe(key));
        let joined = |process| table.membership(table.probe(key), process);
        let entry = self.rules().check_removal(keys, removal, named, joined)?;
        let store_key = match keys {
            Keys::Unique => self.layout.name(key),
            Keys::Duplicate => self.view.key_of(&entry).expect("the entry is visible"),
        };
        self.release(&store_key, Release::Unregistered);
        Ok((Plan::Unregister(store_key, entry), Vec::new()))
    }

    fn plan_update(&self, update: &mut Update) -> Result<(Plan, Vec<Write>), RegistryError> {
        let table = &self.view.table;
        let named = || table.entry(table.probe(&update.key));
        let entry = self
            .rules()
            .check_update(keys(table, &update.key.scope)?, update, named)?;
        let before = entry.metadata.clone();
        let edit = std::mem::replace(
            &mut update.revision,
            MetadataUpdate::Replace(before.clone()),
        );
        let metadata = apply_update(&update.key, edit, &before)?;
        // A function runs only once, even if the job starts again.
        update.revision = MetadataUpdate::CompareAndSet(before, metadata.clone());
        let row = Row {
            process: entry.process,
            metadata,
            priority: entry.priority,
        };
        let write = || self.write(self.layout.name(&entry.key), self.hold(&row));
        let writes = Vec::from_iter((row.metadata != entry.metadata).then(write));
        Ok((Plan::Update(entry, row), writes))
    }

    fn plan_field(
        &self,
        field: &str,
        value: Option<&Value>,
        origin: Origin,
    ) -> Result<(Plan, Vec<Write>), RegistryError> {
        let key = self.layout.field(field);
        let before = self.stored(&key);
        if origin == Origin::Switch && self.check_copy(field, value)? {
            // The new revision fences the late writes of an undone switch.
            let same = Action::Put(self.writer.mirror.entries[&key].value.clone());
            return Ok((Plan::Field(before), vec![self.write(key, same)]));
        }
        let limit = MemoryOptions::META_MAX;
        let is_new = |started: &&Started| {
            matches!(
                (&started.job, &started.plan),
                (Job::Field(_, Some(_), ..), Plan::Field(None))
            )
        };
        if before.is_none()
            && value.is_some()
            && self.field_keys().count() + self.requests.started.values().filter(is_new).count()
                >= limit
        {
            return Err(RegistryError::limit_reached(
                "the number of registry-wide values",
                limit,
            ));
        }
        Ok((Plan::Field(before), self.field_writes(field, value)))
    }

    /// Any node may write a field, so a write that arrives late must find it unchanged. A missing
    /// key has no revision, so a new field compares that of the last deletion instead.
    fn field_writes(&self, field: &str, value: Option<&Value>) -> Vec<Write> {
        let put = |value| Action::Put(encoded_by(value, self.cluster.as_ref()));
        let action = value.map_or(Action::Delete, put);
        let write = self.write(self.layout.field(field), action);
        let guard = match value {
            None => Action::Touch,
            Some(_) if write.expected == Revision::NONE => Action::Check,
            Some(_) => return vec![write],
        };
        vec![write, self.write(self.layout.last_deletion(), guard)]
    }
}

/// Replying.
impl State {
    /// Fails the jobs that have not started, because the store or the session is unavailable.
    pub(super) fn reject_queued(&mut self, why: &str) {
        for job in std::mem::take(&mut self.requests.queued).into_values() {
            self.reject(job, (0, no_effect(why)));
        }
    }

    /// Fails all jobs, because the backend stops.
    pub(super) fn reject_all(&mut self) {
        self.reject_queued("the backend has stopped");
        for id in Vec::from_iter(self.requests.started.keys().copied()) {
            self.complete(id, Outcome::Unknown);
        }
    }

    fn reject(&mut self, job: Job, rejection: Rejection) {
        if let (Job::Register(rows, _), (index, RegistryError::AlreadyRegistered { key, holder })) =
            (&job, &rejection)
        {
            self.view.counts.refused += 1;
            // The event is emitted only if the holder is visible on this node.
            if self.view.table.holder(self.view.table.probe(key)) == Some(*holder) {
                self.view.out.announce(RegistryEvent::NameRefused {
                    registry: self.host.registry().clone(),
                    key: key.clone(),
                    process: rows[*index].process,
                    holder: *holder,
                });
            }
        }
        let reject = || job.reject(rejection);
        self.view.out.unlocked.push(Box::new(reject));
    }

    fn reply<T: Send + 'static>(&mut self, reply: Reply<T>, value: T) {
        // The caller may have stopped waiting.
        let send = || drop(reply.send(Ok(value)));
        self.view.out.unlocked.push(Box::new(send));
    }

    pub(super) fn complete(&mut self, id: RequestId, outcome: Outcome) {
        let Some(Started { job, plan, horizon }) = self.requests.started.remove(&id) else {
            return;
        };
        let needs_space = matches!(
            job,
            Job::Register(..) | Job::Update(..) | Job::Field(_, Some(_), ..)
        );
        if needs_space {
            self.requests.is_store_full = matches!(outcome, Outcome::Full(_));
        }
        let rejection = match outcome {
            Outcome::Committed => return self.confirm(job, plan),
            Outcome::Conflict => self.conflict(&job, &plan),
            Outcome::Refused(error) => Some((0, no_effect(error))),
            Outcome::Full(reason) => Some((0, no_effect(reason))),
            Outcome::Dropped => Some((0, no_effect("the session with the store has ended"))),
            Outcome::Unknown => Some((0, self.config.unknown_outcome())),
        };
        self.view.out.discard(plan);
        let Some(rejection) = rejection else {
            self.requests.queued.insert(id, job);
            return;
        };
        if let (_, error @ RegistryError::AlreadyRegistered { key, .. }) = &rejection {
            // The response is also valid for the calls that were waiting for this one.
            let is_rival = |_: &_, job: &mut Job| matches!(job, Job::Register(rows, _) if matches!(&rows[..], [row] if row.key == *key));
            for (_, rival) in Vec::from_iter(self.requests.queued.extract_if(..=horizon, is_rival))
            {
                self.reject(rival, (0, error.clone()));
            }
        }
        self.reject(job, rejection);
    }

    /// Returns the error for a job whose keys have changed, or `None` if it can start again.
    fn conflict(&self, job: &Job, plan: &Plan) -> Option<Rejection> {
        let (Job::Register(rows, _), Plan::Register(claims)) = (job, plan) else {
            return None;
        };
        let index = claims.iter().position(|Claim { store_key, .. }| {
            self.writer.mirror.entries.contains_key(store_key)
                && !self.writer.is_dirty(store_key)
                && !self.writer.held().contains_key(store_key)
        })?;
        let (key, store_key) = (&rows[index].key, &claims[index].store_key);
        Some(match self.stored::<Row>(store_key) {
            Some(row) if !self.is_leftover(&row) => (index, already_registered(key, row.process)),
            Some(_) => (index, held_by_session(key, &self.author::<Row>(store_key))),
            None => (
                index,
                no_effect(format!("the store has an invalid value for {key}")),
            ),
        })
    }

    fn confirm(&mut self, job: Job, plan: Plan) {
        match (job, plan) {
            (Job::Register(rows, reply), Plan::Register(claims)) => {
                // The caller may have looked the names up since it stopped waiting.
                let is_withdrawn = !reply.is_awaited() && claims.iter().all(|claim| claim.is_fresh);
                let rows = rows.into_iter().zip(claims);
                let registered = rows
                    .map(|(row, claim)| self.confirm_row(row, claim, is_withdrawn))
                    .collect();
                self.reply(reply, registered);
            }
            (Job::Update(_, reply), Plan::Update(old, row)) => {
                let store_key = self.layout.name(&old.key);
                let entry = self
                    .view
                    .entry(&store_key, old.key.clone(), row, old.handle.clone());
                // The name may have been released or lost during the write, and must not become
                // visible again.
                if self.writer.held().contains_key(&store_key) {
                    self.view.show(&store_key, entry.clone());
                }
                self.reply(
                    reply,
                    Updated {
                        entry,
                        before: old.metadata.clone(),
                    },
                );
            }
            (Job::Unregister(_, reply), Plan::Unregister(_, entry)) => self.reply(reply, entry),
            (Job::Field(.., reply), Plan::Field(before)) => self.reply(reply, before),
            _ => unreachable!("a job has a plan of its own kind"),
        }
    }

    /// Makes a committed row visible. An exit, a drain or the end of its scope during the write
    /// counts as having followed it.
    fn confirm_row(
        &mut self,
        request: Registration,
        claim: Claim,
        is_withdrawn: bool,
    ) -> Registered {
        let Claim {
            store_key,
            keys,
            row,
            is_fresh,
        } = claim;
        let entry = self
            .view
            .entry(&store_key, request.key, row, request.handle);
        if self.writer.held().contains_key(&store_key) {
            if is_fresh && !self.host.admits(entry.process) {
                self.release(&store_key, Release::Exited);
            } else if self.role == Role::Drained {
                self.release(&store_key, Release::NodeGone);
            } else if !self.is_open(&entry.key.scope, keys) {
                self.release(&store_key, Release::ScopeClosed);
            } else if is_withdrawn {
                self.release(&store_key, Release::Unregistered);
            } else {
                self.view.show(&store_key, entry.clone());
            }
        }
        Registered {
            entry,
            fresh: is_fresh,
        }
    }
}

/// Returns `true` if a full queue has caused the error, which has no variant of its own.
pub(in crate::registry) fn is_queue_full(error: &RegistryError) -> bool {
    matches!(error, RegistryError::Unavailable { why } if why.ends_with(QUEUE_MAX))
}

/// Returns the error for a name that another session holds with the ID of this node.
pub(super) fn held_by_session(key: &Key, author: &Author) -> RegistryError {
    RegistryError::unavailable(match author {
        Author::Own => format!(
            "another session of this node holds {key} in this store: use another store, or retry \
             after the session's TTL if an earlier switch has failed"
        ),
        Author::Unknown | Author::Other(_) => format!(
            "a node of {author} with this node's ID holds {key}: give each node its own `id`, use \
             another `etcd_prefix`, or retry after the session's TTL if that node has stopped"
        ),
    })
}

/// Rejects a write that would make the store reject the other requests of its transaction.
fn check_size(Write { key, action, .. }: &Write, limits: &Limits) -> Result<(), RegistryError> {
    let (what, len, limit) = match action {
        Action::Hold(value) | Action::Put(value) if value.len() > limits.value_len_max => {
            ("value", value.len(), limits.value_len_max)
        }
        _ if key.len() > limits.key_len_max => ("key", key.len(), limits.key_len_max),
        Action::Hold(_) | Action::Put(_) | Action::Delete | Action::Check | Action::Touch => {
            return Ok(());
        }
    };
    Err(RegistryError::Unsupported {
        operation: "this change".into(),
        why: format!("its {what} in the store has {len} bytes, but `{what}_len_max` is {limit}")
            .into(),
    })
}

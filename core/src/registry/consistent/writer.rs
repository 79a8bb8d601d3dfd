//! The node's only writer, as a pure state machine over the keys of the store.
//!
//! One transaction is in flight at a time, and queued requests share it. It compares and rewrites
//! the session's record. If its outcome is unknown, the next transaction is a *fence*, which
//! rewrites only that record. Exactly one of the two takes effect, and the record shows which. A
//! request therefore ends with an exact result unless the session ends first, and no write of a
//! session can arrive after a later one.
//!
//! A full store may reject the fence. Until it accepts one, the attempts alternate with deletions,
//! which need no space and also read the record.
//!
//! The keys that the node holds follow from responses, so a lagging watch delays no write.
//!
//! A request that exceeds one transaction is *staged*: the record makes other nodes hide its rows
//! until the last one is written. If it fails, they are repaired like released keys.
//!
//! A session can have several leases, because etcd checks a restricted user's permission for every
//! key of a lease in each put under it. Each lease has its own record, so other nodes, including
//! those of earlier releases, treat it as a session. The writer uses one at a time, and changes to
//! another only while no transaction is in flight.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::encoding::{Release, SessionRecord, decoded, encoded};
use super::mirror::{Mirror, Stored};
use crate::store::{
    Change, Changes, Compare, Entry, Key, LeaseId, Operation, Revision, TransactError, Transacted,
    Transaction, Value,
};

pub(super) type RequestId = u64;

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) enum Action {
    /// Puts a value under the session's lease. The node then holds the key.
    Hold(Value),
    Put(Value),
    Delete,
    /// Only compares the revision.
    Check,
    /// Gives the key a new revision, whichever it has.
    Touch,
}

impl Action {
    /// Returns `false` if concurrent requests may have this action on one key.
    const fn is_exclusive(&self) -> bool {
        !matches!(self, Self::Check | Self::Touch)
    }
}

/// A change of one key, provided that it was last modified in the `expected` revision.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Write {
    pub(super) key: Key,
    pub(super) expected: Revision,
    pub(super) action: Action,
}

impl Write {
    /// Returns `true` if its key was seen with another revision than the expected one.
    fn conflicts_with(&self, seen: &States) -> bool {
        let Some(state) = seen.get(&self.key) else {
            return false;
        };
        let modified = state
            .as_ref()
            .map_or(Revision::NONE, |stored| stored.modified);
        self.action != Action::Touch && modified != self.expected
    }
}

/// The size of a transaction, without the session's records.
#[derive(Debug, Clone, Copy)]
pub(super) struct Room {
    pub(super) writes: usize,
    pub(super) bytes: usize,
    /// The number of keys from which a lease is used only if no other has fewer.
    pub(super) lease_keys: usize,
}

impl Room {
    /// Takes the room for a write, if there is enough.
    fn take(&mut self, write: &Write) -> bool {
        let value_len = match &write.action {
            Action::Hold(value) | Action::Put(value) => value.len(),
            Action::Delete | Action::Check | Action::Touch => 0,
        };
        // The key is compared, written and read.
        let bytes = 3 * write.key.len() + value_len;
        let fits = self.writes > 0 && self.bytes >= bytes;
        if fits {
            self.writes -= 1;
            self.bytes -= bytes;
        }
        fits
    }
}

#[derive(Debug, Clone, strum_macros::IntoStaticStr)]
pub(super) enum Input {
    /// Adds a lease, with this key for its record. The first one starts a session.
    Opened(LeaseId, Key),
    /// The session has ended.
    Closed,
    /// Queues writes that take effect together. No key that they change may be
    /// [busy](Writer::is_busy).
    Submit(RequestId, Vec<Write>),
    /// Drops a request, unless it is in flight.
    Cancel(RequestId),
    /// Stops holding a key, and deletes it unless another lease takes it first.
    Release(Key, Release),
    /// Requests the next transaction. A missing response to the last one counts as unknown.
    Send(Room),
    Response(Result<Transacted, TransactError>),
    Watched(Changes),
    /// All keys at one revision.
    Loaded(Vec<Entry>, Revision),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Outcome {
    Committed,
    /// No effect: a key had another revision, which the mirror now reflects.
    Conflict,
    /// No effect: the store rejected the transaction.
    Refused(TransactError),
    /// No effect: the store is full, with this cause and remedy.
    Full(String),
    /// No effect: it was cancelled, or the session ended.
    Dropped,
    /// It may have taken effect, but the node holds no new key.
    Unknown,
}

#[derive(Debug, Clone)]
pub(super) enum Output {
    Send(Transaction),
    /// The mirror has changed. Contains the key's previous lease.
    Changed(Key, Option<LeaseId>),
    /// The node no longer holds a key that it has not released.
    Lost(Key),
    Done(RequestId, Outcome),
    /// A transaction other than a fence has taken effect.
    Progress,
    /// The session has ended while the node held this many keys.
    Ended(usize),
}

#[derive(Debug, Clone, Hash)]
struct Request {
    id: RequestId,
    writes: Vec<Write>,
    /// The number of writes that earlier transactions have staged.
    staged: usize,
}

impl Request {
    fn needs_space(&self) -> bool {
        let is_put = |write: &Write| matches!(write.action, Action::Hold(_) | Action::Put(_));
        self.writes.iter().any(is_put)
    }

    /// Returns `true` if the request puts a registry-wide value, which gets no reserve in a full store.
    fn puts_value(&self) -> bool {
        let is_value = |write: &Write| matches!(write.action, Action::Put(_));
        self.writes.iter().any(is_value)
    }
}

/// One lease of the session, and its record.
#[derive(Debug, Clone, Hash)]
struct Session {
    lease: LeaseId,
    key: Key,
    /// The revision of the record, from the last response.
    written: Revision,
    /// The sequence number of the last transaction.
    sequence: u64,
    /// See [`SessionRecord::staged_after`].
    staged_after: Option<Revision>,
}

/// The transaction whose outcome is not known yet.
#[derive(Debug, Clone, Hash)]
struct Flight {
    writes: Vec<Write>,
    /// Empty if the transaction repairs keys.
    requests: Vec<Request>,
    /// `None` for the deletions in a full store, which accepts no put. They are idempotent.
    record: Option<SessionRecord>,
    awaits: Awaited,
    /// The reason why a full store has rejected the last fence.
    fence_refusal: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Awaited {
    Response,
    Fence,
    /// A read of the record, after a full store has failed the transaction with this reason. It can
    /// no longer arrive, but may have been applied.
    Read(String),
    /// The deletions between two fences, which may be none. If they overtake the transaction and
    /// share a key with it, its comparison fails.
    Deletions(Vec<Write>),
}

#[derive(Debug, Clone, Default, Hash)]
pub(super) struct Writer {
    pub(super) mirror: Mirror,
    /// The lease in use.
    session: Option<Session>,
    /// The other leases of the session.
    spares: Vec<Session>,
    /// The confirmed values of the keys that this node holds.
    held: BTreeMap<Key, Value>,
    /// The keys to repair while they have this lease: to restore if held, and otherwise to delete.
    dirty: BTreeMap<Key, (Option<LeaseId>, Release)>,
    queue: VecDeque<Request>,
    /// The keys that unfinished requests change.
    reserved: BTreeSet<Key>,
    flight: Option<Flight>,
    /// Whether the last transaction was a repair. Repairs and requests alternate.
    has_repaired: bool,
    /// Whether the store was too full for the current repairs.
    is_full: bool,
}

impl Writer {
    pub(super) fn step(&mut self, input: Input) -> Vec<Output> {
        let mut out = Vec::new();
        match input {
            Input::Opened(lease, _) if self.owns(Some(lease)) => {}
            Input::Opened(lease, key) => {
                self.spares.push(Session {
                    lease,
                    key,
                    written: Revision::NONE,
                    sequence: 0,
                    staged_after: None,
                });
                self.session = self.session.take().or_else(|| self.spares.pop());
            }
            Input::Closed => self.close(&mut out),
            Input::Submit(id, writes) => {
                let changed = writes.iter().filter(|write| write.action.is_exclusive());
                self.reserved.extend(changed.map(|write| write.key.clone()));
                self.queue.push_back(Request {
                    id,
                    writes,
                    staged: 0,
                });
            }
            Input::Cancel(id) => {
                let index = self.queue.iter().position(|request| request.id == id);
                if let Some(request) = index.and_then(|index| self.queue.remove(index)) {
                    self.finish(request, Outcome::Dropped, &mut out);
                }
            }
            Input::Release(key, release) => {
                if self.held.remove(&key).is_some() {
                    self.dirty.remove(&key);
                }
                self.mark_dirty(key, release);
            }
            Input::Send(room) => out.extend(self.send(room).map(Output::Send)),
            Input::Response(Ok(done)) => self.on_response(&done, &mut out),
            Input::Response(Err(error)) => self.on_error(&error, &mut out),
            Input::Watched(Changes { revision, changes }) => {
                let states = changes.into_iter().map(|change| match change {
                    Change::Put { entry, .. } => (entry.key.clone(), Some(Stored::from(&entry))),
                    Change::Deleted { key, .. } => (key, None),
                });
                self.observe(states.collect(), revision, &mut out);
                self.mirror.advance(revision);
            }
            Input::Loaded(entries, revision) => {
                let known = self.mirror.entries.keys();
                self.observe(states(known, &entries), revision, &mut out);
                self.mirror.advance(revision);
            }
        }
        self.detect_losses(&mut out);
        out
    }

    pub(super) fn lease(&self) -> Option<LeaseId> {
        self.session.as_ref().map(|session| session.lease)
    }

    fn leases(&self) -> impl Iterator<Item = &Session> {
        self.session.iter().chain(&self.spares)
    }

    pub(super) fn lease_count(&self) -> usize {
        self.leases().count()
    }

    pub(super) fn owns(&self, lease: Option<LeaseId>) -> bool {
        self.leases().any(|own| Some(own.lease) == lease)
    }

    /// Returns `true` if each of the session's leases has at least this many keys.
    pub(super) fn has_filled_leases(&self, keys: usize) -> bool {
        self.leases()
            .all(|own| self.mirror.attached(own.lease) >= keys)
    }

    /// Returns the revision of the session's last write.
    pub(super) fn written(&self) -> Revision {
        let written = self.leases().map(|own| own.written);
        written.max().unwrap_or(Revision::NONE)
    }

    pub(super) const fn held(&self) -> &BTreeMap<Key, Value> {
        &self.held
    }

    pub(super) fn is_dirty(&self, key: &Key) -> bool {
        self.dirty.contains_key(key)
    }

    pub(super) fn is_busy(&self, key: &Key) -> bool {
        self.reserved.contains(key) || self.is_dirty(key)
    }

    pub(super) fn dirty_len(&self) -> usize {
        self.dirty.len()
    }

    pub(super) const fn is_in_flight(&self) -> bool {
        self.flight.is_some()
    }

    /// Returns the cause and the remedy if the store is too full to end the transaction in flight.
    /// The writer then only deletes released keys.
    pub(super) fn fence_refusal(&self) -> Option<&str> {
        self.flight.as_ref()?.fence_refusal.as_deref()
    }

    /// Returns `true` if the store may have keys of this node that it does not hold.
    pub(super) fn is_behind(&self) -> bool {
        self.is_in_flight() || !self.dirty.is_empty()
    }

    /// Returns `true` if a response reveals a removal that the watch has not delivered yet.
    pub(super) fn overtakes_watch(&self, done: &Transacted) -> bool {
        let mut writes = self.flight.iter().flat_map(|request| &request.writes);
        self.mirror.watched < done.revision
            && writes.any(|Write { key, expected, .. }| {
                let known = self.mirror.lease(key);
                *expected == Revision::NONE
                    && known.is_some()
                    && !found(done).any(|entry| {
                        entry.key == *key && entry.mod_revision == self.mirror.modified(key)
                    })
            })
    }

    fn mark_dirty(&mut self, key: Key, release: Release) {
        if let Some(stored) = self.mirror.entries.get(&key) {
            self.dirty.entry(key).or_insert((stored.lease, release));
        }
    }

    fn observe(&mut self, states: States, revision: Revision, out: &mut Vec<Output>) {
        for (key, state) in states {
            let before = self.mirror.lease(&key);
            let after = state.as_ref().map(|state| state.lease);
            if self.mirror.observe(&key, state, revision) {
                // The key is gone or has another lease, so a repair would delete the row of its
                // next holder.
                if let Some((lease, _)) = self.dirty.get(&key)
                    && Some(*lease) != after
                {
                    self.dirty.remove(&key);
                }
                out.push(Output::Changed(key, before));
            }
        }
    }

    /// Detects that the lease has ended, or that another client has deleted a held key.
    fn detect_losses(&mut self, out: &mut Vec<Output>) {
        let Some(session) = &self.session else { return };
        // Only this writer changes the record, so a lower revision means that it was deleted.
        if self.mirror.modified(&session.key) < session.written {
            return self.close(out);
        }
        let mut lost = Vec::new();
        for output in out.iter() {
            if let Output::Changed(key, _) = output
                && !self.is_leased(key)
                && self.held.remove(key).is_some()
            {
                lost.push(Output::Lost(key.clone()));
            }
        }
        out.append(&mut lost);
    }

    fn close(&mut self, out: &mut Vec<Output>) {
        let Some(session) = self.session.take() else {
            return;
        };
        let leases = self.spares.drain(..).chain([session]);
        let records = BTreeMap::from_iter(leases.map(|own| (Some(own.lease), own.key)));
        out.push(Output::Ended(self.held.len()));
        out.extend(std::mem::take(&mut self.held).into_keys().map(Output::Lost));
        let flight = self.flight.take();
        // The transaction in flight may have taken effect, unlike the requests that are still
        // queued.
        for request in flight.into_iter().flat_map(|flight| flight.requests) {
            self.finish(request, Outcome::Unknown, out);
        }
        for request in std::mem::take(&mut self.queue) {
            self.finish(request, Outcome::Dropped, out);
        }
        // The lease may outlast the session. Its record stays, because it fences late writes.
        for (key, stored) in &self.mirror.entries {
            if let Some(record) = records.get(&stored.lease)
                && record != key
            {
                self.dirty
                    .entry(key.clone())
                    .or_insert((stored.lease, Release::NodeGone));
            }
        }
    }

    fn finish(&mut self, request: Request, outcome: Outcome, out: &mut Vec<Output>) {
        for (
            index,
            Write {
                key,
                expected,
                action,
            },
        ) in request.writes.into_iter().enumerate()
        {
            if action.is_exclusive() {
                self.reserved.remove(&key);
            }
            let Action::Hold(value) = action else {
                continue;
            };
            if outcome == Outcome::Committed {
                // An update does not revive a key that was released in the meantime.
                if expected == Revision::NONE || self.held.contains_key(&key) {
                    self.held.insert(key, value);
                }
            } else if index < request.staged && self.is_leased(&key) {
                self.mark_dirty(key, Release::Unregistered);
            }
        }
        out.push(Output::Done(request.id, outcome));
    }

    pub(super) fn is_leased(&self, key: &Key) -> bool {
        self.owns(self.mirror.lease(key))
    }
}

/// Building transactions.
impl Writer {
    /// Changes to the lease with the fewest keys, if the current one is filled.
    fn select_lease(&mut self, lease_keys: usize) -> Option<()> {
        let keys = |own: &Session| self.mirror.attached(own.lease);
        let current = self
            .session
            .as_mut()
            .filter(|own| keys(own) >= lease_keys)?;
        let emptier = self
            .spares
            .iter_mut()
            .filter(|spare| keys(spare) < keys(current));
        let next = emptier.min_by_key(|spare| keys(spare))?;
        next.sequence = current.sequence;
        if current.staged_after.is_some() {
            next.staged_after.get_or_insert(next.written);
        }
        std::mem::swap(current, next);
        Some(())
    }

    fn send(&mut self, room: Room) -> Option<Transaction> {
        self.flight.take_if(|flight| flight.record.is_none());
        if self.flight.is_none() && !self.queue.is_empty() {
            self.select_lease(room.lease_keys);
        }
        let mut session = self.session.clone()?;
        let unchanged = Compare::mod_revision(&session.key, session.written);
        let transaction = Transaction::when([unchanged]).otherwise([Operation::read(&session.key)]);
        if let Some(mut flight) = self.flight.take() {
            let transaction = match &mut flight.awaits {
                Awaited::Read(_) => transaction,
                Awaited::Deletions(writes) => {
                    *writes = self.repairs(true, room);
                    with_writes(transaction, writes, session.lease)
                }
                Awaited::Response | Awaited::Fence => {
                    flight.awaits = Awaited::Fence;
                    transaction.then([session.put(&session.fence())])
                }
            };
            self.flight = Some(flight);
            return Some(transaction);
        }
        // Every other number belongs to a fence.
        session.sequence += 2;
        let is_staging = self.queue.front().is_some_and(|next| next.staged > 0);
        let is_rolling_back = session.staged_after.is_some() && !is_staging;
        self.is_full &= !self.dirty.is_empty();
        self.has_repaired = !self.dirty.is_empty()
            && (!self.has_repaired || is_rolling_back || self.queue.is_empty());
        let flight = if self.has_repaired {
            self.next_repairs(&session, is_staging, room)
        } else {
            self.next_requests(&session, room)?
        };
        let mut transaction =
            transaction.then(flight.record.iter().map(|record| session.put(record)));
        if let Some(record) = &flight.record {
            let unstaged = self
                .spares
                .iter()
                .filter(|spare| spare.is_unstaged_by(record));
            transaction = transaction.then(unstaged.map(|spare| spare.put(record)));
        }
        let transaction = with_writes(transaction, &flight.writes, session.lease);
        self.session = Some(session);
        self.flight = Some(flight);
        Some(transaction)
    }

    fn has_deletions(&self) -> bool {
        self.dirty.keys().any(|key| !self.held.contains_key(key))
    }

    /// Returns the writes for as many dirty keys as fit.
    fn repairs(&self, only_deletes: bool, mut room: Room) -> Vec<Write> {
        let mut writes = Vec::new();
        for key in self.dirty.keys() {
            let action = match self.held.get(key) {
                Some(_) if only_deletes => continue,
                Some(value) => Action::Hold(value.clone()),
                None => Action::Delete,
            };
            let write = Write {
                key: key.clone(),
                expected: self.mirror.modified(key),
                action,
            };
            if !room.take(&write) && !writes.is_empty() {
                break;
            }
            writes.push(write);
        }
        writes
    }

    fn next_repairs(&self, session: &Session, is_staging: bool, room: Room) -> Flight {
        let only_deletes = self.is_full && self.has_deletions();
        let writes = self.repairs(only_deletes, room);
        let deletions = writes.iter().filter(|write| write.action == Action::Delete);
        let stays_staged = is_staging || writes.len() < self.dirty.len();
        let record = SessionRecord {
            sequence: session.sequence,
            staged_after: session.staged_after.filter(|_| stays_staged),
            releases: deletions.map(|write| self.dirty[&write.key].1).collect(),
        };
        Flight {
            writes,
            requests: Vec::new(),
            record: (!only_deletes).then_some(record),
            awaits: Awaited::Response,
            fence_refusal: None,
        }
    }

    fn next_requests(&mut self, session: &Session, mut room: Room) -> Option<Flight> {
        let first = self.queue.pop_front()?;
        let rest = &first.writes[first.staged..];
        let fitting = rest.iter().take_while(|write| room.take(write));
        let len = fitting.count().max(1);
        let mut writes = rest[..len].to_vec();
        let staged_after = match (len < rest.len(), first.staged) {
            (false, _) => None,
            (true, 0) => Some(session.written),
            (true, _) => session.staged_after,
        };
        let is_shared = len == first.writes.len();
        // A full store would reject the names in a transaction that also has a value.
        let puts_value = first.puts_value();
        let mut requests = vec![first];
        let mut fits = |next: &mut Request| {
            is_shared
                && next.puts_value() == puts_value
                && next.writes.iter().all(|write| room.take(write))
        };
        while let Some(next) = self.queue.pop_front_if(&mut fits) {
            writes.extend_from_slice(&next.writes);
            requests.push(next);
        }
        let record = SessionRecord {
            sequence: session.sequence,
            staged_after,
            releases: Vec::new(),
        };
        Some(Flight {
            writes,
            requests,
            record: Some(record),
            awaits: Awaited::Response,
            fence_refusal: None,
        })
    }
}

/// Handling their results.
impl Writer {
    fn on_error(&mut self, error: &TransactError, out: &mut Vec<Output>) {
        let is_gone = matches!(error, TransactError::LeaseNotFound { .. });
        // The error of a fence reveals nothing about the transaction before it.
        if let Some(mut flight) = self.flight.take_if(|sent| sent.awaits == Awaited::Response) {
            self.is_full |= error.is_full();
            let reason = error.full_reason();
            if let TransactError::Unknown(_) = error {
                flight.awaits = reason.map_or(Awaited::Fence, Awaited::Read);
                self.flight = Some(flight);
            } else if let Some(reason) = reason {
                self.refuse_for_space(flight.requests, &Outcome::Full(reason), out);
            } else {
                for request in flight.requests {
                    self.finish(request, Outcome::Refused(error.clone()), out);
                }
            }
        } else if let Some(flight) = &mut self.flight {
            if flight.awaits == Awaited::Fence {
                flight.fence_refusal = error.full_reason();
                if error.is_full() {
                    flight.awaits = Awaited::Deletions(Vec::new());
                }
            } else if let Awaited::Deletions(_) = flight.awaits {
                flight.awaits = Awaited::Fence;
            }
        }
        if is_gone {
            self.close(out);
        }
    }

    /// Refuses the requests of a transaction that a full store has failed. It may accept the
    /// deletions without the other requests.
    fn refuse_for_space(
        &mut self,
        mut requests: Vec<Request>,
        outcome: &Outcome,
        out: &mut Vec<Output>,
    ) {
        if requests.iter().any(Request::needs_space) {
            let retried = requests.extract_if(.., |request| !request.needs_space());
            self.requeue(retried.collect());
        }
        for request in requests {
            self.finish(request, outcome.clone(), out);
        }
    }

    fn on_response(&mut self, done: &Transacted, out: &mut Vec<Output>) {
        let Some(session) = &mut self.session else {
            return;
        };
        let Some(mut flight) = self.flight.take() else {
            return;
        };
        let is_direct = flight.awaits == Awaited::Response;
        if done.succeeded && is_direct {
            return self.commit(flight, done.revision, out);
        }
        if let Awaited::Deletions(writes) = &flight.awaits {
            let record = found(done).find(|entry| entry.key == session.key);
            let modified = record.map_or(Revision::NONE, |entry| entry.mod_revision);
            // With an unchanged record, the transaction can still arrive.
            if done.succeeded || modified == session.written {
                let deleted = writes.iter().map(|write| &write.key);
                let rows = found(done).filter(|entry| entry.key != session.key);
                let seen = states(deleted, rows);
                self.observe(seen, done.revision, out);
                out.extend(done.succeeded.then_some(Output::Progress));
                if !(done.succeeded && self.has_deletions()) {
                    flight.awaits = Awaited::Fence;
                }
                self.flight = Some(flight);
                return;
            }
        }
        let mut seen = States::new();
        if !done.succeeded {
            let record = found(done).find(|entry| entry.key == session.key);
            let modified = record.map_or(Revision::NONE, |entry| entry.mod_revision);
            // The record is gone, so the lease has ended. The flight is put back for `close` to
            // fail its requests.
            if modified < session.written {
                self.flight = Some(flight);
                return self.close(out);
            }
            // The record is this transaction's own, so it has taken effect although its response
            // was lost.
            if flight.record.is_some()
                && record.and_then(|entry| decoded(&entry.value)) == flight.record
            {
                return self.commit(flight, modified, out);
            }
            session.written = modified;
            let written = flight.writes.iter().map(|write| &write.key);
            seen = states(written.filter(|_| is_direct), found(done));
        } else if flight.awaits == Awaited::Fence {
            session.written = done.revision;
            seen.insert(session.key.clone(), Some(session.stored(&session.fence())));
        } else if let Awaited::Read(reason) = flight.awaits {
            // The first record of a lease is also absent if it was written and has expired. Values
            // and the rows under other leases would have outlasted it.
            let is_value = |write: &Write| matches!(write.action, Action::Put(_));
            let may_outlast = flight.writes.iter().any(is_value)
                || self.spares.iter().any(|spare| spare.staged_after.is_some());
            let outcome = if session.written == Revision::NONE && may_outlast {
                Outcome::Unknown
            } else {
                Outcome::Full(reason)
            };
            return self.refuse_for_space(flight.requests, &outcome, out);
        }
        let conflicts = |write: &Write| write.conflicts_with(&seen);
        let (failed, retried): (Vec<_>, Vec<_>) = flight
            .requests
            .into_iter()
            .partition(|request| request.writes.iter().any(conflicts));
        self.observe(seen, done.revision, out);
        for request in failed {
            self.finish(request, Outcome::Conflict, out);
        }
        self.requeue(retried);
    }

    fn requeue(&mut self, requests: Vec<Request>) {
        for request in requests.into_iter().rev() {
            self.queue.push_front(request);
        }
    }

    fn commit(&mut self, flight: Flight, modified: Revision, out: &mut Vec<Output>) {
        let Some(session) = &mut self.session else {
            return;
        };
        let mut states = States::new();
        if let Some(record) = &flight.record {
            let unstaged = self
                .spares
                .iter_mut()
                .filter(|spare| spare.is_unstaged_by(record));
            for own in unstaged.chain([&mut *session]) {
                own.written = modified;
                own.staged_after = record.staged_after;
                states.insert(own.key.clone(), Some(own.stored(record)));
            }
        }
        let len = flight.writes.len();
        for Write { key, action, .. } in flight.writes {
            if flight.requests.is_empty() && self.held.contains_key(&key) {
                self.dirty.remove(&key);
            }
            let state = match action {
                Action::Hold(value) => Some((value, Some(session.lease))),
                Action::Put(value) => Some((value, None)),
                Action::Delete => None,
                Action::Touch => Some(("".into(), None)),
                Action::Check => continue,
            };
            states.insert(
                key,
                state.map(|(value, lease)| Stored {
                    value,
                    modified,
                    lease,
                }),
            );
        }
        self.observe(states, modified, out);
        out.push(Output::Progress);
        for mut request in flight.requests {
            request.staged = request.writes.len().min(request.staged + len);
            // The watch may be ahead of the response.
            let is_lost = |write: &Write| {
                matches!(write.action, Action::Hold(_))
                    && write.expected == Revision::NONE
                    && !self.is_leased(&write.key)
            };
            if request.staged < request.writes.len() {
                self.queue.push_front(request);
            } else if request.writes.iter().any(is_lost) {
                self.finish(request, Outcome::Unknown, out);
            } else {
                self.finish(request, Outcome::Committed, out);
            }
        }
    }
}

impl Session {
    /// Returns `true` if a record of another lease ends a batch with rows under this one. It is
    /// written for both, so that all rows become visible in one revision.
    const fn is_unstaged_by(&self, record: &SessionRecord) -> bool {
        self.staged_after.is_some() && record.staged_after.is_none()
    }

    const fn fence(&self) -> SessionRecord {
        SessionRecord {
            sequence: self.sequence + 1,
            staged_after: self.staged_after,
            releases: Vec::new(),
        }
    }

    fn put(&self, record: &SessionRecord) -> Operation {
        Operation::put_leased(&self.key, encoded(record), self.lease)
    }

    fn stored(&self, record: &SessionRecord) -> Stored {
        Stored {
            value: encoded(record),
            modified: self.written,
            lease: Some(self.lease),
        }
    }
}

fn with_writes(mut transaction: Transaction, writes: &[Write], lease: LeaseId) -> Transaction {
    let mut touched = BTreeSet::new();
    for Write {
        key,
        expected,
        action,
    } in writes
    {
        if *action != Action::Touch {
            transaction
                .compares
                .push(Compare::mod_revision(key, *expected));
        }
        transaction.failure.push(Operation::read(key));
        transaction.success.extend(match action {
            Action::Hold(value) => Some(Operation::put_leased(key, value, lease)),
            Action::Put(value) => Some(Operation::put(key, value)),
            Action::Delete => Some(Operation::delete(key)),
            Action::Touch => touched.insert(key).then(|| Operation::put(key, "")),
            Action::Check => None,
        });
    }
    transaction
}

type States = BTreeMap<Key, Option<Stored>>;

/// Returns the result of a read that covers the keys `read`.
fn states<'a>(
    read: impl Iterator<Item = &'a Key>,
    found: impl IntoIterator<Item = &'a Entry>,
) -> States {
    let mut states: States = read.map(|key| (key.clone(), None)).collect();
    for entry in found {
        states.insert(entry.key.clone(), Some(entry.into()));
    }
    states
}

fn found(done: &Transacted) -> impl Iterator<Item = &Entry> {
    done.readings().flat_map(|reading| &reading.entries)
}

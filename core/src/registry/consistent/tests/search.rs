//! An exhaustive search of the writer's real `step` against the store's real state machine.
//!
//! Callers make a bounded number of requests, and the environment a bounded number of moves: it
//! loses, delays or repeats a transaction, loses a response, fills the store, ends the session, or
//! writes as another node. The watch may lag or lead by any amount.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use super::super::encoding::{Release, SessionRecord, decoded, encoded};
use super::super::writer::{Action, Input, Outcome, Output, Room, Write, Writer};
use crate::__private::few_or_all;
use crate::store::machine::{Command, Machine, Refusal, Response};
use crate::store::{
    Entry, Key, KeyRange, LeaseId, Limits, Operation, Read, Revision, TransactError, Transacted,
    Transaction, Unknown, Value,
};

const RIVAL: LeaseId = LeaseId(99);
const ROOM: Room = Room {
    writes: 2,
    bytes: 1_000,
    lease_keys: 2,
};
/// The keys of the possible requests. The first two share a transaction, and the last is staged.
const REQUESTS: [&[&str]; 3] = [&["a"], &["b"], &["a", "c", "b"]];

#[derive(Debug, Clone, Copy)]
enum Move {
    Submit(usize),
    Release,
    Cancel,
    /// Sends a transaction, which the store applies. The response is still on its way.
    Send,
    Respond,
    Watch,
    Deliver(usize),
    // Faults.
    LoseResponse,
    /// Times out. The transaction arrives later, or never.
    Delay,
    /// Like `Send`, but a copy of a successful transaction may arrive later.
    Repeat,
    Full,
    /// `Delay`, after which a full store rejects the fence.
    DelayUntilFull,
    /// The error of a full etcd, which may have applied the transaction.
    Alarm {
        is_applied: bool,
    },
    /// Another node takes `b`, or another client deletes it.
    Rival,
    Expire,
    Reopen,
}

#[derive(Clone)]
struct World {
    writer: Writer,
    store: Machine,
    /// The last lease, and the number of leases of each session.
    lease: LeaseId,
    leases: u8,
    response: Option<Result<Transacted, TransactError>>,
    late: Vec<Transaction>,
    /// The keys and the outcome of each request. Its index is also the value that it writes.
    requests: Vec<(usize, Option<Outcome>)>,
    /// The keys that callers hold, according to the outputs alone.
    confirmed: BTreeMap<Key, Value>,
    /// The keys that were released or lost while a request updated them.
    ended: BTreeSet<Key>,
    calls: u8,
    faults: u8,
    /// Whether the store ignores the comparison of the session's record.
    is_unfenced: bool,
}

fn value(request: usize) -> Value {
    vec![request as u8].into()
}

fn session_key(lease: LeaseId) -> Key {
    format!("session {}", lease.0).into()
}

impl World {
    fn apply(&mut self, command: Command) -> Result<Response, Refusal> {
        self.store.apply(command.into()).answer
    }

    fn grant(&mut self, lease: LeaseId) {
        let (lease, ttl) = (Some(lease), Duration::from_secs(1));
        self.store.apply(Command::Grant { lease, ttl }.into());
    }

    fn reopen(&mut self) {
        self.step(Input::Closed);
        self.response = None;
        for _ in 0..self.leases {
            self.lease.0 += 1;
            self.grant(self.lease);
            self.step(Input::Opened(self.lease, session_key(self.lease)));
        }
    }

    fn entries(&self) -> Vec<Entry> {
        let reading = self.store.read(&Read::new(KeyRange::all()));
        reading.unwrap().entries
    }

    fn transact(&mut self, mut transaction: Transaction) -> Result<Transacted, TransactError> {
        if self.is_unfenced {
            let compares = &mut transaction.compares;
            compares.retain(|compare| compare.range().start().len() == 1);
        }
        match self.apply(Command::Transact(transaction)) {
            Ok(Response::Transacted(done)) => Ok(done),
            Err(Refusal::LeaseNotFound(lease)) => Err(TransactError::LeaseNotFound { lease }),
            other => panic!("{other:?}"),
        }
    }

    fn step(&mut self, input: Input) -> Option<Transaction> {
        let mut sent = None;
        for output in self.writer.step(input) {
            match output {
                Output::Send(transaction) => sent = Some(transaction),
                Output::Lost(key) => self.end(key),
                Output::Done(id, outcome) => {
                    let (kind, result) = &mut self.requests[id as usize];
                    for key in REQUESTS[*kind].iter().map(|name| Key::from(*name)) {
                        if outcome == Outcome::Committed && !self.ended.contains(&key) {
                            self.confirmed.insert(key, value(id as usize));
                        }
                    }
                    assert_eq!(result.replace(outcome), None, "a request has two outcomes");
                }
                Output::Changed(..) | Output::Progress | Output::Ended(_) => {}
            }
        }
        sent
    }

    fn end(&mut self, key: Key) {
        self.confirmed.remove(&key);
        self.ended.insert(key);
    }

    fn submit(&mut self, kind: usize) -> Option<()> {
        let (id, mut writes) = (self.requests.len(), Vec::new());
        self.writer.lease()?;
        for key in REQUESTS[kind].iter().map(|name| Key::from(*name)) {
            (!self.writer.is_busy(&key)).then_some(())?;
            self.ended.remove(&key);
            let held = self.confirmed.get(&key);
            let expected = held.map_or(Revision::NONE, |_| self.writer.mirror.modified(&key));
            writes.push(Write {
                key,
                expected,
                action: Action::Hold(value(id)),
            });
        }
        self.requests.push((kind, None));
        self.step(Input::Submit(id as u64, writes));
        Some(())
    }

    fn send(&mut self) -> Option<Transaction> {
        let is_idle = self.response.is_none();
        is_idle.then(|| self.step(Input::Send(ROOM)))?
    }

    fn write_as_rival(&mut self) {
        let is_taken = self.entries().iter().any(|entry| &*entry.key == b"b");
        let write = if is_taken {
            Operation::delete("b")
        } else {
            Operation::put_leased("b", "rival", RIVAL)
        };
        self.transact(Transaction::of([write])).unwrap();
    }

    /// Makes a move. Returns `None` if it is impossible.
    fn make(&mut self, action: Move) -> Option<()> {
        let unknown = || Input::Response(Err(Unknown::LeaderChanged.into()));
        match action {
            Move::Submit(kind) => self.submit(kind)?,
            Move::Release => {
                let key = self.confirmed.keys().next()?.clone();
                self.end(key.clone());
                self.step(Input::Release(key, Release::Exited));
            }
            Move::Cancel => {
                let id = self.requests.iter().position(|entry| entry.1.is_none())?;
                self.step(Input::Cancel(id as u64));
                self.requests[id].1.as_ref()?;
            }
            Move::Send | Move::Repeat => {
                let transaction = self.send()?;
                let response = self.transact(transaction.clone());
                if matches!(action, Move::Repeat) {
                    response.as_ref().ok().filter(|done| done.succeeded)?;
                    self.late.push(transaction);
                }
                self.response = Some(response);
            }
            Move::Respond => {
                let response = self.response.take()?;
                self.step(Input::Response(response));
            }
            Move::Watch => {
                let from = self.writer.mirror.watched.next();
                let changes = self.store.next_changes(&KeyRange::all(), from)?;
                self.step(Input::Watched(changes));
            }
            Move::Deliver(index) => {
                let transaction = self.late.remove(index);
                drop(self.transact(transaction));
            }
            Move::LoseResponse => {
                drop(self.response.take()?);
                self.step(unknown());
            }
            Move::Delay => {
                let transaction = self.send()?;
                self.late.push(transaction);
                self.step(unknown());
            }
            Move::Full => {
                self.send()?;
                let full = TransactError::Full {
                    bytes: 1,
                    bytes_max: 0,
                };
                self.step(Input::Response(Err(full)));
            }
            Move::DelayUntilFull => {
                self.make(Move::Delay)?;
                self.make(Move::Full)?;
            }
            Move::Alarm { is_applied } => {
                let transaction = self.send()?;
                if is_applied {
                    drop(self.transact(transaction));
                }
                let reason = String::new();
                self.step(Input::Response(Err(Unknown::Full { reason }.into())));
            }
            Move::Rival => self.write_as_rival(),
            Move::Expire => drop(self.apply(Command::Revoke(self.lease)).ok()?),
            Move::Reopen => self.reopen(),
        }
        Some(())
    }

    /// Returns the moves within the bounds, with their cost in calls and faults.
    fn moves(&self) -> Vec<(Move, u8, u8)> {
        use Move::*;
        let late = (0..self.late.len()).map(Deliver);
        let free = [Send, Respond, Watch].into_iter().chain(late);
        let mut moves: Vec<_> = free.map(|action| (action, 0, 0)).collect();
        let calls = [Submit(0), Submit(1), Submit(2), Release, Cancel];
        moves.extend(calls.map(|call| (call, 1, 0)));
        let faults = [LoseResponse, Delay, Repeat, Full, Rival, Expire, Reopen];
        moves.extend(faults.map(|fault| (fault, 0, 1)));
        moves.extend([false, true].map(|is_applied| (Alarm { is_applied }, 0, 1)));
        moves.push((DelayUntilFull, 0, 1));
        moves.retain(|(_, calls, faults)| *calls <= self.calls && *faults <= self.faults);
        moves
    }

    fn check(&self) -> Result<(), &'static str> {
        let ensure = |holds: bool, problem| holds.then_some(()).ok_or(problem);
        let is_same = *self.writer.held() == self.confirmed;
        ensure(is_same, "the held keys differ from the results")?;
        let entries = self.entries();
        let is_own = |row: &&Entry| row.key.len() == 1 && row.lease != Some(RIVAL);
        let own = || entries.iter().filter(is_own);
        for row in own() {
            let session = session_key(row.lease.unwrap());
            let record = entries.iter().find(|entry| entry.key == session);
            let record: SessionRecord = decoded(&record.unwrap().value).unwrap();
            let staged_after = record.staged_after;
            let is_staged = staged_after.is_some_and(|after| row.mod_revision > after);
            let outcome = &self.requests[usize::from(row.value[0])].1;
            let has_failed = matches!(
                outcome,
                Some(Outcome::Conflict | Outcome::Refused(_) | Outcome::Full(_) | Outcome::Dropped)
            );
            let is_allowed = is_staged || !has_failed;
            ensure(is_allowed, "a definite error has had an effect")?;
            let confirmed = self.confirmed.get(&row.key);
            let confirmed = confirmed.filter(|_| self.writer.owns(row.lease));
            let is_kept = confirmed.is_none_or(|value| *value <= row.value);
            ensure(is_kept, "a confirmed write was undone")?;
            let is_hidden = is_staged
                && confirmed == Some(&row.value)
                && self
                    .requests
                    .iter()
                    .all(|(_, outcome)| *outcome == Some(Outcome::Committed));
            ensure(!is_hidden, "a confirmed write stays hidden")?;
        }
        let is_quiet = self.response.is_none()
            && self.writer.mirror.watched >= self.store.revision()
            && self.clone().send().is_none();
        if is_quiet {
            let are_done = self.requests.iter().all(|(_, outcome)| outcome.is_some());
            ensure(are_done, "a request has no outcome")?;
            let stored = own().filter(|row| self.writer.owns(row.lease));
            let is_same = stored.map(|row| (&row.key, &row.value)).eq(&self.confirmed);
            ensure(is_same, "the store differs from the results")?;
        }
        Ok(())
    }

    fn fingerprint(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        let response = self.response.as_ref().map(|result| result.as_ref().ok());
        encoded(&(&self.store, &self.late, response)).hash(&mut hasher);
        for (kind, outcome) in &self.requests {
            (kind, outcome.as_ref().map(std::mem::discriminant)).hash(&mut hasher);
        }
        (&self.writer, &self.ended, self.calls, self.faults).hash(&mut hasher);
        hasher.finish()
    }
}

fn visit(world: &World, path: &mut Vec<Move>, seen: &mut BTreeSet<u64>) -> Result<(), String> {
    let checked = world.check();
    checked.map_err(|problem| format!("{problem} after {path:?}"))?;
    let is_short = path.len() < 80;
    assert!(is_short, "the writer does not come to rest: {path:?}");
    for (action, calls, faults) in world.moves() {
        let mut next = world.clone();
        next.calls -= calls;
        next.faults -= faults;
        if next.make(action).is_some() && seen.insert(next.fingerprint()) {
            path.push(action);
            visit(&next, path, seen)?;
            path.pop();
        }
    }
    Ok(())
}

/// Returns the number of states, or the first violation.
fn search(leases: u8, calls: u8, faults: u8, is_unfenced: bool) -> Result<usize, String> {
    let mut world = World {
        writer: Writer::default(),
        store: Machine::new(Limits::default()),
        lease: LeaseId(0),
        leases,
        response: None,
        late: Vec::new(),
        requests: Vec::new(),
        confirmed: BTreeMap::new(),
        ended: BTreeSet::new(),
        calls,
        faults,
        is_unfenced,
    };
    world.grant(RIVAL);
    world.reopen();
    let mut seen = BTreeSet::new();
    visit(&world, &mut Vec::new(), &mut seen)?;
    Ok(seen.len())
}

#[test]
#[expect(clippy::print_stdout, reason = "it reports the size of the search")]
fn results_are_exact_under_late_lost_and_repeated_writes() {
    let (calls, faults) = few_or_all((2, 1), (2, 2));
    for leases in [1, 2] {
        println!("{} states", search(leases, calls, faults, false).unwrap());
    }
}

#[test]
fn one_fault_breaks_a_writer_without_the_fence() {
    assert!(search(1, 2, 0, true).is_ok());
    assert!(search(1, 2, 1, true).is_err());
}

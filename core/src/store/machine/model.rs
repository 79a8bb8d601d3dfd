//! A naive reference model of the store that keeps a full copy of the state for every
//! revision.

use std::collections::BTreeMap;
use std::time::Duration;

use super::command::{Command, Refusal, Response};
use crate::store::{
    Change, Changes, Compare, Done, Entry, Granted, Key, KeyRange, LeaseId, Operand, Operation,
    Reading, Relation, Revision, Revoked, Transacted, Transaction,
};

type Keys = BTreeMap<Key, Entry>;

pub(super) struct Model {
    /// The state at every revision, starting with the empty one.
    states: BTreeMap<Revision, Keys>,
    /// The order in which a revision changed its keys.
    changed: BTreeMap<Revision, Vec<Key>>,
    leases: BTreeMap<LeaseId, Duration>,
    /// Every lease that was ever granted.
    grants: Vec<LeaseId>,
    compacted: Revision,
    chosen: u64,
}

impl Model {
    pub(super) fn new() -> Self {
        Self {
            states: BTreeMap::from([(Revision::FIRST, Keys::new())]),
            changed: BTreeMap::new(),
            leases: BTreeMap::new(),
            grants: Vec::new(),
            compacted: Revision::NONE,
            chosen: 0,
        }
    }

    pub(super) fn revision(&self) -> Revision {
        *self.states.keys().next_back().unwrap()
    }

    pub(super) const fn compacted(&self) -> Revision {
        self.compacted
    }

    pub(super) fn lease_keys(&self, lease: LeaseId) -> Vec<Key> {
        let now = self.now();
        let entries = now.values().filter(|entry| entry.lease == Some(lease));
        entries.map(|entry| entry.key.clone()).collect()
    }

    pub(super) fn leases(&self) -> Vec<LeaseId> {
        self.leases.keys().copied().collect()
    }

    pub(super) fn entries_at(&self, range: &KeyRange, revision: Revision) -> Vec<Entry> {
        let entries = self.states[&revision].values();
        let inside = entries.filter(|entry| range.contains(&entry.key));
        inside.cloned().collect()
    }

    /// Returns all changes in the range starting at a revision, without previous entries.
    pub(super) fn changes(&self, range: &KeyRange, from: Revision) -> Vec<Changes> {
        let mut all = Vec::new();
        for (revision, keys) in self.changed.range(from..) {
            let state = &self.states[revision];
            let keys = keys.iter().filter(|key| range.contains(key));
            let changes: Vec<_> = keys
                .map(|key| match state.get(key) {
                    Some(entry) => Change::Put {
                        entry: entry.clone(),
                        previous: None,
                    },
                    None => Change::Deleted {
                        key: key.clone(),
                        previous: None,
                    },
                })
                .collect();
            if !changes.is_empty() {
                let revision = *revision;
                all.push(Changes { revision, changes });
            }
        }
        all
    }

    pub(super) fn apply(&mut self, command: Command) -> Result<Response, Refusal> {
        match command {
            Command::Transact(transaction) => self.transact(transaction).map(Response::Transacted),
            Command::Grant { lease, ttl } => {
                if let Some(lease) = lease.filter(|lease| self.leases.contains_key(lease)) {
                    return Err(Refusal::LeaseExists(lease));
                }
                let lease = lease.unwrap_or_else(|| {
                    loop {
                        self.chosen += 1;
                        if !self.leases.contains_key(&LeaseId(self.chosen)) {
                            break LeaseId(self.chosen);
                        }
                    }
                });
                self.leases.insert(lease, ttl);
                self.grants.push(lease);
                let revision = self.revision();
                Ok(Response::Granted(Granted {
                    lease,
                    ttl,
                    revision,
                }))
            }
            Command::Revoke(lease) => {
                let revoked = self.end(lease).ok_or(Refusal::LeaseNotFound(lease))?;
                Ok(Response::Revoked(revoked))
            }
            Command::Expire { leases, grants } => {
                let leases = leases.into_iter().filter(|lease| {
                    let number = self.grants.iter().rposition(|granted| granted == lease);
                    number.is_some_and(|number| (number as u64) < grants)
                });
                let leases: Vec<_> = leases.collect();
                let ended = leases.into_iter().filter_map(|lease| self.end(lease));
                Ok(Response::Expired(ended.count()))
            }
            Command::Compact(requested) => {
                let (compacted, current) = (self.compacted, self.revision());
                if requested <= compacted {
                    return Err(Refusal::Compacted {
                        requested,
                        compacted,
                    });
                }
                if requested > current {
                    return Err(Refusal::Future { requested, current });
                }
                self.compacted = requested;
                Ok(Response::Compacted)
            }
            Command::OpenSession => panic!("the model has no sessions"),
        }
    }

    fn now(&self) -> &Keys {
        &self.states[&self.revision()]
    }

    fn commit(&mut self, state: Keys, changed: Vec<Key>) -> Revision {
        if !changed.is_empty() {
            let revision = self.revision().next();
            self.states.insert(revision, state);
            self.changed.insert(revision, changed);
        }
        self.revision()
    }

    fn end(&mut self, lease: LeaseId) -> Option<Revoked> {
        self.leases.remove(&lease)?;
        let mut state = self.now().clone();
        let keys: Vec<_> = state
            .extract_if(.., |_, entry| entry.lease == Some(lease))
            .map(|(key, _)| key)
            .collect();
        let revision = self.commit(state, keys);
        Some(Revoked { revision })
    }

    fn transact(&mut self, transaction: Transaction) -> Result<Transacted, Refusal> {
        let mut compares = transaction.compares.iter();
        let succeeded = compares.all(|compare| holds(self.now(), compare));
        let operations = if succeeded {
            transaction.success
        } else {
            transaction.failure
        };
        let next = self.revision().next();
        let mut state = self.now().clone();
        let (mut changed, mut done) = (Vec::new(), Vec::new());
        for operation in operations {
            done.push(match operation {
                Operation::Put { key, value, lease } => {
                    if let Some(lease) = lease.filter(|lease| !self.leases.contains_key(lease)) {
                        return Err(Refusal::LeaseNotFound(lease));
                    }
                    let previous = state.get(&key).cloned();
                    let entry = Entry {
                        key: key.clone(),
                        value,
                        create_revision: previous.as_ref().map_or(next, |e| e.create_revision),
                        mod_revision: next,
                        version: previous.as_ref().map_or(0, |e| e.version) + 1,
                        lease,
                    };
                    state.insert(key.clone(), entry);
                    changed.push(key);
                    Done::Put { previous }
                }
                Operation::Delete(range) => {
                    let deleted = state.extract_if(.., |key, _| range.contains(key));
                    let deleted: Vec<_> = deleted.map(|(key, _)| key).collect();
                    let count = deleted.len();
                    changed.extend(deleted);
                    Done::Deleted { count }
                }
                Operation::Read(read) => {
                    let inside = state.values().filter(|e| read.range.contains(&e.key));
                    let entries: Vec<_> = inside.cloned().collect();
                    Done::Read(Reading {
                        revision: Revision::NONE,
                        count: entries.len(),
                        entries,
                        more: false,
                    })
                }
            });
        }
        let revision = self.commit(state, changed);
        for done in &mut done {
            if let Done::Read(reading) = done {
                reading.revision = revision;
            }
        }
        Ok(Transacted {
            succeeded,
            revision,
            done,
        })
    }
}

fn holds(state: &Keys, compare: &Compare) -> bool {
    let inside: Vec<_> = state
        .values()
        .filter(|entry| compare.range.contains(&entry.key))
        .collect();
    if inside.is_empty() {
        return match &compare.operand {
            Operand::Value(_) => false,
            Operand::Version(version) => related(&0, version, compare.relation),
            Operand::CreateRevision(revision) | Operand::ModRevision(revision) => {
                related(&Revision(0), revision, compare.relation)
            }
            Operand::Lease(lease) => related(&None, lease, compare.relation),
        };
    }
    inside.into_iter().all(|entry| match &compare.operand {
        Operand::Value(value) => related(&entry.value, value, compare.relation),
        Operand::Version(version) => related(&entry.version, version, compare.relation),
        Operand::CreateRevision(revision) => {
            related(&entry.create_revision, revision, compare.relation)
        }
        Operand::ModRevision(revision) => related(&entry.mod_revision, revision, compare.relation),
        Operand::Lease(lease) => related(&entry.lease, lease, compare.relation),
    })
}

fn related<T: Ord>(found: &T, given: &T, relation: Relation) -> bool {
    match relation {
        Relation::Equal => found == given,
        Relation::NotEqual => found != given,
        Relation::Less => found < given,
        Relation::Greater => found > given,
    }
}

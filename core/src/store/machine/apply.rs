//! The state machine: applies proposals in order.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::command::{Applied, Command, LeaseChange, Proposal, Refusal, Response, Stamp};
use super::evaluate;
use super::key_space::KeySpace;
use super::leases::Leases;
use super::sessions::{Lookup, Sessions};
use super::snapshot::{self, SnapshotError};
use crate::store::reserve::Occupancy;
use crate::store::{
    Changes, Done, Granted, Key, KeyRange, LeaseId, Limits, Operation, Read, ReadError, Reading,
    Revision, Revoked, Transacted, Transaction,
};

/// The deterministic state machine of a store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Machine {
    pub(super) limits: Limits,
    pub(super) keys: KeySpace,
    pub(super) leases: Leases,
    pub(super) sessions: Sessions,
    /// Whether all replicas understand control commands.
    #[serde(skip)]
    pub(super) upgraded: bool,
}

impl Machine {
    /// Creates an empty state machine.
    #[must_use]
    pub const fn new(limits: Limits) -> Self {
        Self {
            limits,
            keys: KeySpace::new(),
            leases: Leases::new(),
            sessions: Sessions::new(),
            upgraded: false,
        }
    }

    /// Decodes a snapshot.
    ///
    /// # Errors
    ///
    /// Returns [`SnapshotError`] if the bytes are not a valid snapshot of a supported
    /// version.
    pub fn from_snapshot(bytes: &[u8]) -> Result<Self, SnapshotError> {
        snapshot::decode(bytes)
    }

    /// Encodes the state as a snapshot. The encoding is deterministic.
    #[must_use]
    pub fn snapshot(&self) -> Vec<u8> {
        snapshot::encode(self)
    }

    /// Returns the limits of the store.
    #[must_use]
    pub const fn limits(&self) -> &Limits {
        &self.limits
    }

    /// Sets [`Limits::bytes_max`].
    pub(crate) const fn set_quota(&mut self, bytes_max: usize) {
        self.limits.bytes_max = bytes_max;
    }

    /// Returns the current revision.
    #[must_use]
    pub const fn revision(&self) -> Revision {
        self.keys.revision()
    }

    /// Returns the total size of the live keys and values, which [`Limits::bytes_max`] limits.
    #[must_use]
    pub const fn bytes(&self) -> usize {
        self.keys.live_bytes()
    }

    /// Returns the use of the quota.
    pub(in crate::store) const fn occupancy(&self) -> Occupancy {
        Occupancy {
            bytes: self.keys.live_bytes(),
            coordination_bytes: self.keys.coordination_bytes(),
            quota: self.limits.bytes_max,
        }
    }

    /// Returns the number of leases, unless `lease` is one of them.
    pub(in crate::store) fn leases_before(&self, lease: Option<LeaseId>) -> Option<usize> {
        let exists = lease.is_some_and(|lease| self.leases.contains(lease));
        (!exists).then_some(self.leases.len())
    }

    /// Returns the oldest revision that can be read and watched, or [`Revision::NONE`] if
    /// nothing has been compacted.
    #[must_use]
    pub const fn compacted(&self) -> Revision {
        self.keys.compacted()
    }

    /// Applies a proposal, whose command must be within the [`Limits`]. A rejected command
    /// changes only the responses cached for retries.
    pub fn apply(&mut self, proposal: Proposal) -> Applied {
        let Proposal { stamp, command } = proposal;
        self.apply_command(stamp, &command)
    }

    /// Like [`apply`](Self::apply), for a command that stays in the log.
    pub(crate) fn apply_command(&mut self, stamp: Option<Stamp>, command: &Command) -> Applied {
        let before = self.revision();
        let mut leases = Vec::new();
        let lookup = match stamp {
            Some(stamp) => self.sessions.lookup(stamp),
            None => Lookup::Fresh,
        };
        let answer = match lookup {
            Lookup::Cached(answer) => answer,
            Lookup::Fresh => {
                let answer = self.execute(command, &mut leases);
                if let Some(stamp) = stamp {
                    self.sessions.cache(stamp, answer.clone(), &self.limits);
                }
                answer
            }
        };
        Applied {
            answer,
            before,
            leases,
        }
    }

    /// Skips revisions that another copy of this state may have issued. Compacts the
    /// history before the new revision.
    pub fn skip_revisions(&mut self, revisions: u64) {
        self.keys.skip(revisions);
    }

    /// Reads at the requested revision, or at the current one if none is given.
    ///
    /// # Errors
    ///
    /// Returns [`ReadError::Compacted`] or [`ReadError::Future`] if the revision is outside
    /// the retained history.
    pub fn read(&self, read: &Read) -> Result<Reading, ReadError> {
        evaluate::read(&self.keys, read)
    }

    /// Returns the changes of the first revision at or after `from` that affects the range.
    /// Changes before [`compacted`](Self::compacted) are unavailable.
    #[must_use]
    pub fn next_changes(&self, range: &KeyRange, from: Revision) -> Option<Changes> {
        self.keys.next_changes(range, from)
    }

    /// Returns `true` if a revision has changes in the range.
    #[must_use]
    pub fn touches(&self, range: &KeyRange, revision: Revision) -> bool {
        self.keys.touches(range, revision)
    }

    /// Returns all leases and their TTLs, ordered by ID.
    pub fn leases(&self) -> impl Iterator<Item = (LeaseId, Duration)> {
        self.leases.iter()
    }

    /// Returns the total number of leases ever granted.
    #[must_use]
    pub const fn grants(&self) -> u64 {
        self.leases.granted()
    }

    /// Returns the cached response to the command with this stamp, if any.
    #[must_use]
    pub fn answer(&self, stamp: Stamp) -> Option<Result<Response, Refusal>> {
        self.sessions.cached_response(stamp).cloned()
    }

    /// Returns the TTL of a lease, if it exists.
    #[must_use]
    pub fn lease_ttl(&self, lease: LeaseId) -> Option<Duration> {
        self.leases.ttl(lease)
    }

    /// Returns the remaining TTL of a lease, if a leader has recorded it since the last renewal.
    pub(crate) fn lease_checkpoint(&self, lease: LeaseId) -> Option<Duration> {
        self.leases.checkpoint(lease)
    }

    /// Returns the keys attached to a lease, sorted.
    pub fn lease_keys(&self, lease: LeaseId) -> impl Iterator<Item = &Key> {
        self.leases.keys(lease)
    }

    fn execute(
        &mut self,
        command: &Command,
        changes: &mut Vec<LeaseChange>,
    ) -> Result<Response, Refusal> {
        match *command {
            Command::Transact(ref transaction) => {
                self.transact(transaction).map(Response::Transacted)
            }
            Command::Grant { lease, ttl } => {
                let granted = self.grant(lease, ttl)?;
                changes.push(LeaseChange::Granted(granted.lease, granted.ttl));
                Ok(Response::Granted(granted))
            }
            Command::Revoke(lease) => {
                let revoked = self.end(lease).ok_or(Refusal::LeaseNotFound(lease))?;
                changes.push(LeaseChange::Ended(lease));
                Ok(Response::Revoked(revoked))
            }
            Command::Expire { ref leases, grants } => {
                for &lease in leases {
                    // A lease that was granted again under its ID since the proposal is not due.
                    if self.leases.was_granted_by(lease, grants) {
                        let ended = self.end(lease);
                        changes.extend(ended.map(|_| LeaseChange::Ended(lease)));
                    }
                }
                Ok(Response::Expired(changes.len()))
            }
            Command::Compact(revision) => self.compact(revision),
            Command::OpenSession => Ok(Response::Opened(self.sessions.open(&self.limits))),
        }
    }

    fn transact(&mut self, transaction: &Transaction) -> Result<Transacted, Refusal> {
        let now = self.revision();
        let mut compares = transaction.compares.iter();
        let succeeded = compares.all(|compare| evaluate::holds(&self.keys, compare, now));
        let operations = if succeeded {
            &transaction.success
        } else {
            &transaction.failure
        };
        self.check_puts(operations)?;
        let mut writing = self.keys.write();
        let mut done = Vec::with_capacity(operations.len());
        for operation in operations {
            done.push(match operation {
                Operation::Put { key, value, lease } => {
                    let previous = writing.put(key, value.clone(), *lease);
                    let from = previous.as_ref().and_then(|entry| entry.lease);
                    self.leases.attach(key, from, *lease);
                    Done::Put { previous }
                }
                Operation::Delete(range) => {
                    let found = writing.delete_range(range);
                    for entry in &found {
                        self.leases.attach(&entry.key, entry.lease, None);
                    }
                    Done::Deleted { count: found.len() }
                }
                Operation::Read(read) => {
                    let revision = writing.revision();
                    let keys = writing.keys();
                    let len_max = self.limits.read_len_max;
                    Done::Read(evaluate::read_at(keys, read, revision, len_max))
                }
            });
        }
        let revision = writing.finish();
        // The revision of the transaction is known only after its last write.
        for done in &mut done {
            if let Done::Read(reading) = done {
                reading.revision = revision;
            }
        }
        self.keys.compact_to(&self.limits);
        Ok(Transacted {
            succeeded,
            revision,
            done,
        })
    }

    /// Checks all puts before applying any, so that a rejected transaction changes nothing.
    fn check_puts(&self, operations: &[Operation]) -> Result<(), Refusal> {
        let puts = operations.iter().filter_map(|operation| match operation {
            Operation::Put { key, value, lease } => Some((key, key.len() + value.len(), *lease)),
            Operation::Delete(_) | Operation::Read(_) => None,
        });
        let mut leases = puts.clone().filter_map(|(_, _, lease)| lease);
        if let Some(lease) = leases.find(|lease| !self.leases.contains(*lease)) {
            return Err(Refusal::LeaseNotFound(lease));
        }
        let mut bytes = self.keys.live_bytes();
        let bytes_max = self.limits.bytes_max;
        // Only a store near its quota needs the sizes of the replaced values.
        if bytes + puts.clone().map(|(_, len, _)| len).sum::<usize>() <= bytes_max {
            return Ok(());
        }
        for (key, len, _) in puts {
            let replaced = self.keys.entry_at(key, self.revision());
            let freed = replaced.map_or(0, |entry| key.len() + entry.value.len());
            bytes = bytes.saturating_sub(freed) + len;
        }
        // A store above its quota still accepts puts that do not make it grow.
        if bytes > bytes_max && bytes > self.keys.live_bytes() {
            return Err(Refusal::Full { bytes, bytes_max });
        }
        Ok(())
    }

    fn grant(&mut self, lease: Option<LeaseId>, ttl: Duration) -> Result<Granted, Refusal> {
        if let Some(lease) = lease.filter(|lease| self.leases.contains(*lease)) {
            return Err(Refusal::LeaseExists(lease));
        }
        if self.leases.len() >= self.limits.leases_max {
            return Err(Refusal::TooManyLeases(self.limits.leases_max));
        }
        let lease = lease.unwrap_or_else(|| self.leases.choose());
        let ttl = ttl.max(self.limits.lease_ttl_min);
        self.leases.insert(lease, ttl);
        Ok(Granted {
            lease,
            ttl,
            revision: self.revision(),
        })
    }

    /// Removes a lease and deletes its keys in one revision.
    fn end(&mut self, lease: LeaseId) -> Option<Revoked> {
        let keys = self.leases.remove(lease)?;
        let mut writing = self.keys.write();
        for key in keys.iter() {
            writing.delete(key);
        }
        let revision = writing.finish();
        self.keys.compact_to(&self.limits);
        Some(Revoked { revision })
    }

    fn compact(&mut self, requested: Revision) -> Result<Response, Refusal> {
        let compacted = self.compacted();
        let current = self.revision();
        if requested <= compacted {
            return Err(Refusal::Compacted {
                requested,
                compacted,
            });
        }
        if requested > current {
            return Err(Refusal::Future { requested, current });
        }
        self.keys.compact(requested);
        Ok(Response::Compacted)
    }
}

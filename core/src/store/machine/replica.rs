//! The parts of the state machine that only a replicated store needs.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::apply::Machine;
use super::command::Command;
use crate::store::{KeyRange, LeaseId, Operation};

/// The number of keys above which an operation takes too long for the thread that sends
/// heartbeats.
const INLINE_KEYS_MAX: usize = 20_000;

/// A command from the leader itself. Replicas of the first log format cannot decode these.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Control {
    /// Records that all replicas understand control commands.
    Upgrade,
    /// Sets [`Limits::bytes_max`](crate::store::Limits::bytes_max).
    Quota(usize),
    /// Records the remaining TTLs of leases, from which the next leader continues.
    Checkpoint {
        /// The term in which they were measured. In any other, they may have been renewed.
        term: u64,
        /// The grant count at that time, because a lease ID can be granted again.
        grants: u64,
        leases: Vec<(LeaseId, Duration)>,
    },
    /// Removes the checkpoint of a lease.
    Renewed(LeaseId),
}

impl Machine {
    /// Applies a control command from the leader of `leader_term`.
    pub(crate) fn control(&mut self, control: Control, leader_term: u64) {
        match control {
            Control::Upgrade => self.upgraded = true,
            Control::Quota(bytes_max) => self.set_quota(bytes_max),
            Control::Checkpoint {
                term,
                grants,
                leases,
            } => {
                for (lease, remaining) in leases {
                    if term == leader_term && self.leases.was_granted_by(lease, grants) {
                        self.leases.set_checkpoint(lease, Some(remaining));
                    }
                }
            }
            Control::Renewed(lease) => self.leases.set_checkpoint(lease, None),
        }
    }

    /// Removes everything that can hold deleted or overwritten data: the history and the cached
    /// responses. The result must [skip revisions](Self::skip_revisions) before it serves watches.
    pub(crate) fn retain_live_data(&mut self) {
        self.keys.clear_history();
        self.sessions.clear_responses();
    }

    /// Returns `true` if any client has ever opened a session.
    pub(crate) const fn has_opened_session(&self) -> bool {
        self.sessions.opened() > 0
    }

    /// Returns `true` if all replicas understand control commands.
    pub(crate) const fn is_upgraded(&self) -> bool {
        self.upgraded
    }

    /// Returns a hash of the live keys, their values and metadata, and the counters of
    /// revisions, leases and sessions. Takes constant time.
    pub(crate) fn state_hash(&self) -> u64 {
        let numbers = [
            self.keys.hash(),
            self.revision().0,
            self.leases.len() as u64,
            self.leases.granted(),
            self.sessions.opened(),
        ];
        xxh3_64(numbers.map(u64::to_le_bytes).as_flattened())
    }

    /// Returns the approximate size of a snapshot, in bytes.
    pub(crate) const fn snapshot_len(&self) -> usize {
        self.keys.total_bytes() + 12 * (self.keys.item_count() + self.leases.len())
    }

    /// Returns `true` if reading the range visits many keys.
    pub(crate) fn is_wide(&self, range: &KeyRange) -> bool {
        self.keys.span(range) > INLINE_KEYS_MAX
    }

    /// Returns `true` if applying the commands visits many keys.
    pub(crate) fn is_slow<'a>(&self, commands: impl Iterator<Item = &'a Command>) -> bool {
        if self.keys.item_count() <= INLINE_KEYS_MAX {
            return false;
        }
        let cost: usize = commands.map(|command| self.cost(command)).sum();
        cost + self.keys.compaction_cost(&self.limits) > INLINE_KEYS_MAX
    }

    fn cost(&self, command: &Command) -> usize {
        match command {
            Command::Transact(transaction) => {
                let operations = transaction.success.iter().chain(&transaction.failure);
                let ranges = operations.filter_map(|operation| match operation {
                    Operation::Put { .. } => None,
                    Operation::Delete(range) => Some(range),
                    Operation::Read(read) => Some(&read.range),
                });
                let compared = transaction.compares.iter().map(|compare| &compare.range);
                let spans = ranges.chain(compared).map(|range| self.keys.span(range));
                spans.sum()
            }
            Command::Revoke(lease) => self.leases.key_count(*lease),
            Command::Expire { leases, .. } => leases
                .iter()
                .map(|lease| self.leases.key_count(*lease))
                .sum(),
            Command::Compact(_) => self.keys.history_len(),
            Command::Grant { .. } | Command::OpenSession => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{Limits, Transaction};

    fn transact(operations: impl IntoIterator<Item = Operation>) -> Command {
        Command::Transact(Transaction::of(operations))
    }

    #[test]
    fn state_hash_depends_on_values_and_survives_both_snapshot_formats() {
        let machine = |value: &str| {
            let mut machine = Machine::new(Limits::default());
            for (key, value) in [("a", "1"), ("b", "2"), ("a", value)] {
                machine.apply(transact([Operation::put(key, value)]).into());
            }
            machine
        };
        assert_ne!(machine("x").state_hash(), machine("y").state_hash());
        let decoded = Machine::from_snapshot(&machine("x").snapshot()).unwrap();
        assert_eq!(decoded.state_hash(), machine("x").state_hash());
    }

    #[test]
    fn checkpoint_from_another_term_or_an_earlier_grant_is_ignored() {
        let lease = LeaseId(7);
        let ttl = Duration::from_secs(9);
        let mut machine = Machine::new(Limits::default());
        let grant = Command::Grant {
            lease: Some(lease),
            ttl,
        };
        machine.apply(grant.into());
        for (term, grants, expected) in [(2, 1, None), (3, 0, None), (3, 1, Some(ttl / 2))] {
            let leases = vec![(lease, ttl / 2)];
            let checkpoint = Control::Checkpoint {
                term,
                grants,
                leases,
            };
            machine.control(checkpoint, 3);
            assert_eq!(machine.lease_checkpoint(lease), expected);
        }
        machine.control(Control::Renewed(lease), 4);
        assert_eq!(machine.lease_checkpoint(lease), None);
    }

    #[test]
    fn only_commands_that_visit_many_keys_are_slow() {
        let mut machine = Machine::new(Limits::default());
        for batch in 0..250 {
            let puts = (0..100).map(|key| Operation::put(format!("{batch:03}/{key:02}"), ""));
            machine.apply(transact(puts).into());
        }
        let delete = |prefix: &str| transact([Operation::Delete(KeyRange::prefix(prefix))]);
        assert!(machine.is_slow([delete("")].iter()));
        assert!(!machine.is_slow([delete("007/")].iter()));
    }
}

//! Space beyond the quota, so that a full store still grants locks and names, and cluster children
//! can still move.
//!
//! There are two bounded reserves, and neither party can use that of the other:
//!
//! - A transaction that puts only [coordination keys](is_coordination_key) gets its reserve
//!   without a request.
//! - The cluster supervisor requests a [`Reserve`] with a comparison that always holds.
//!
//! The engine raises the quota for that transaction alone, with commands that earlier releases also
//! apply, so the rules of the state machine are the same on all replicas. etcd has no reserve.

use super::Revision;
use super::machine::Command;
use super::transaction::{Compare, Operation, Transaction};

/// A key that is never written.
const MARKER: &str = "steadfast-reserve";

/// The smallest size of each reserve, in bytes.
const LEN_MIN: usize = 4 << 20;

/// The space that a transaction may use beyond the quota, on request.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reserve {
    /// An eighth of the quota, for the final states of children and actors.
    States,
    /// Any amount, for the small keys of running nodes and children. Without them, no actor could
    /// start to delete its state. Also for the marks that end a wait for a lock or barrier.
    Records,
}

impl Reserve {
    fn marker(self) -> Compare {
        match self {
            Self::States => Compare::missing(MARKER),
            Self::Records => Compare::mod_revision(MARKER, Revision::NONE),
        }
    }

    /// Returns the transaction with a request for this reserve.
    pub(crate) fn request(self, mut transaction: Transaction) -> Transaction {
        transaction.compares.push(self.marker());
        transaction
    }

    pub(super) fn of(transaction: &Transaction) -> Option<Self> {
        let last = transaction.compares.last();
        let last = last.filter(|compare| compare.range.start().as_bytes() == MARKER.as_bytes())?;
        [Self::States, Self::Records]
            .into_iter()
            .find(|reserve| reserve.marker() == *last)
    }
}

/// Returns `true` for a key of a session, lock, election, barrier or name under the default root.
/// Counters, decisions and the values of a registry are data of the application.
pub(crate) fn is_coordination_key(key: &[u8]) -> bool {
    let Some(key) = key.strip_prefix(b"steadfast/") else {
        return false;
    };
    let mut parts = key.splitn(2, |byte| *byte == b'/');
    let (Some(recipe), Some(rest)) = (parts.next(), parts.next()) else {
        return false;
    };
    match recipe.strip_suffix(b"-wanted").unwrap_or(recipe) {
        b"session"
        | b"mutex"
        | b"rwlock"
        | b"semaphore"
        | b"semaphore-capacity"
        | b"election"
        | b"barrier"
        | b"double-barrier" => true,
        // See `registry/consistent/encoding.rs`: the kind follows the registry's name and its length.
        b"registry" => rest.split_first_chunk().is_some_and(|(len, rest)| {
            let kind = rest.get(usize::from(u16::from_be_bytes(*len)));
            matches!(kind, Some(b'n' | b'g' | b's' | b'd'))
        }),
        _ => false,
    }
}

/// Returns `true` if a transaction has puts, and all of them are of coordination keys.
fn is_coordination(transaction: &Transaction) -> bool {
    let operations = transaction.success.iter().chain(&transaction.failure);
    let mut keys = operations.filter_map(|operation| match operation {
        Operation::Put { key, .. } => Some(key.as_bytes()),
        Operation::Delete(_) | Operation::Read(_) => None,
    });
    keys.next().is_some_and(is_coordination_key) && keys.all(is_coordination_key)
}

/// The use of a store's quota, in bytes.
#[derive(Debug, Clone, Copy)]
pub struct Occupancy {
    /// The size of all live keys and values.
    pub(super) bytes: usize,
    /// The part of `bytes` that belongs to coordination keys.
    pub(super) coordination_bytes: usize,
    pub(super) quota: usize,
}

impl Occupancy {
    /// Returns the size of each bounded reserve.
    fn reserve_len(self) -> usize {
        (self.quota / 8).max(LEN_MIN)
    }

    /// Returns the size up to which a transaction with this reserve may fill the store.
    pub(super) fn limit_with(self, reserve: Reserve) -> usize {
        match reserve {
            Reserve::States => {
                let of_coordination = self.coordination_bytes.min(self.reserve_len());
                let beyond = self.reserve_len() + of_coordination;
                self.quota.saturating_add(beyond)
            }
            Reserve::Records => usize::MAX,
        }
    }

    /// Returns the size up to which coordination keys may fill the store. Their reserve begins
    /// above all other keys, which final states or a lowered quota can take beyond the quota.
    fn coordination_limit(self) -> usize {
        let others = self.bytes - self.coordination_bytes;
        others.max(self.quota).saturating_add(self.reserve_len())
    }

    /// Returns the quota for one command, if it may use a reserve.
    ///
    /// The occupancy may lack the writes in flight. They are smaller than a reserve, so a store
    /// with that much room has no need for one.
    pub(super) fn raised_quota(self, command: &Command) -> Option<usize> {
        let Command::Transact(transaction) = command else {
            return None;
        };
        if let Some(reserve) = Reserve::of(transaction) {
            return Some(self.limit_with(reserve));
        }
        let has_room = self.quota.saturating_sub(self.bytes) > self.reserve_len();
        (!has_room && is_coordination(transaction)).then(|| self.coordination_limit())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUOTA: usize = 8 * LEN_MIN;
    const LOCK: &str = "steadfast/mutex/1:a/0";

    fn occupancy(others: usize, coordination_bytes: usize) -> Occupancy {
        Occupancy {
            bytes: others + coordination_bytes,
            coordination_bytes,
            quota: QUOTA,
        }
    }

    fn puts(keys: &[&str]) -> Command {
        let puts = keys.iter().map(|key| Operation::put(*key, ""));
        Command::Transact(Transaction::of(puts))
    }

    #[test]
    fn only_a_transaction_of_coordination_keys_in_an_almost_full_store_gets_their_reserve() {
        let full = occupancy(QUOTA, 0);
        assert_eq!(full.raised_quota(&puts(&[LOCK])), Some(QUOTA + LEN_MIN));
        assert_eq!(occupancy(0, 0).raised_quota(&puts(&[LOCK])), None);
        let counter = "steadfast/counter/1:a/value";
        for keys in [&[][..], &["mutex/a"], &[counter], &[LOCK, "order"]] {
            assert_eq!(full.raised_quota(&puts(keys)), None, "{keys:?}");
        }
    }

    #[test]
    fn neither_reserve_shrinks_as_the_other_is_used() {
        for used in [0, 1, LEN_MIN / 2, LEN_MIN] {
            let with_locks = occupancy(QUOTA, used);
            let room = with_locks.limit_with(Reserve::States) - with_locks.bytes;
            assert_eq!(room, LEN_MIN);
            assert_eq!(with_locks.coordination_limit(), QUOTA + LEN_MIN);

            let with_states = occupancy(QUOTA + used, 0);
            let room = with_states.coordination_limit() - with_states.bytes;
            assert_eq!(room, LEN_MIN);
            assert_eq!(with_states.limit_with(Reserve::States), QUOTA + LEN_MIN);
        }
    }
}

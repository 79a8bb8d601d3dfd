//! Space beyond the quota, with which cluster children can still move when the store is full.
//!
//! A transaction requests it with a comparison that always holds. The engine then raises the quota
//! for that transaction alone, with commands that earlier releases also apply, so the rules of the
//! state machine are the same on all replicas. etcd has no reserve.

use super::Revision;
use super::machine::Command;
use super::transaction::{Compare, Transaction};

/// A key that is never written.
const MARKER: &str = "steadfast-reserve";

/// The smallest reserve, in bytes.
const LEN_MIN: usize = 4 << 20;

/// The space that a transaction may use beyond the quota.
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

    pub(super) fn requested_by(command: &Command) -> Option<Self> {
        let Command::Transact(transaction) = command else {
            return None;
        };
        Self::of(transaction)
    }

    pub(super) fn of(transaction: &Transaction) -> Option<Self> {
        let last = transaction.compares.last();
        let last = last.filter(|compare| compare.range.start().as_bytes() == MARKER.as_bytes())?;
        [Self::States, Self::Records]
            .into_iter()
            .find(|reserve| reserve.marker() == *last)
    }

    /// Returns the sum of a quota and this reserve.
    pub(super) fn raise(self, quota: usize) -> usize {
        match self {
            Self::States => quota.saturating_add((quota / 8).max(LEN_MIN)),
            Self::Records => usize::MAX,
        }
    }
}

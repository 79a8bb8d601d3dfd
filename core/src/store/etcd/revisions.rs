//! Detection of a cluster whose revision went backwards.

use std::sync::atomic::{AtomicU64, Ordering};

use super::wire::{Wire, WireError};
use crate::store::{
    Consistency, Done, Operation, Read, Reading, Revision, Transacted, Transaction, Unavailable,
};
use crate::sync::Latch;

/// The highest revision that any member has returned, and whether the cluster has lost it.
///
/// Members return only committed revisions, so a linearizable request cannot return a lower
/// one than was known when it was sent. Other responses may come from a member that lags,
/// and only raise the highest revision.
#[derive(Debug, Default)]
pub(super) struct Revisions {
    highest: AtomicU64,
    /// The revisions before and after a restore. It is never reset, because the node's views
    /// and tokens belong to the history that was lost.
    pub(super) restored: Latch<(Revision, Revision)>,
}

impl Revisions {
    /// Fails if a restore has been detected.
    pub(super) fn check(&self) -> Result<(), Unavailable> {
        match self.restored.get() {
            Some((seen, current)) => Err(Unavailable::Restored { seen, current }),
            None => Ok(()),
        }
    }

    pub(super) fn observe(&self, revision: Revision) {
        self.highest.fetch_max(revision.0, Ordering::AcqRel);
    }

    fn highest(&self) -> Revision {
        Revision(self.highest.load(Ordering::Acquire))
    }

    /// Compares the result of a linearizable request with a revision that preceded it.
    pub(super) fn compare(&self, seen: Revision, current: Revision) {
        if current < seen {
            self.restored.set((seen, current));
        }
    }

    /// Sends a read and records its revision.
    pub(super) async fn range(
        &self,
        wire: &dyn Wire,
        endpoint: usize,
        read: Read,
    ) -> Result<Reading, WireError> {
        let seen = self.highest();
        let is_linearizable = read.consistency == Consistency::Linearizable;
        let reading = wire.range(endpoint, read).await?;
        if is_linearizable {
            self.compare(seen, reading.revision);
        }
        self.observe(reading.revision);
        Ok(reading)
    }

    /// Sends a transaction and records its revision.
    pub(super) async fn txn(
        &self,
        wire: &dyn Wire,
        endpoint: usize,
        transaction: Transaction,
    ) -> Result<Transacted, WireError> {
        let seen = self.highest();
        let is_linearizable = is_linearizable(&transaction);
        let transacted = wire.txn(endpoint, transaction).await?;
        if is_linearizable {
            self.compare(seen, revision_before(&transacted));
        }
        self.observe(transacted.revision);
        Ok(transacted)
    }
}

/// Returns `false` for a transaction that a member may serve from its local state.
fn is_linearizable(transaction: &Transaction) -> bool {
    let mut operations = transaction.success.iter().chain(&transaction.failure);
    operations.any(|operation| match operation {
        Operation::Read(read) => read.consistency == Consistency::Linearizable,
        Operation::Put { .. } | Operation::Delete(_) => true,
    })
}

/// Returns the store's revision before a transaction. A write must not reuse a revision.
fn revision_before(transacted: &Transacted) -> Revision {
    let has_written = transacted.done.iter().any(|done| match done {
        Done::Put { .. } => true,
        Done::Deleted { count } => *count > 0,
        Done::Read(_) => false,
    });
    Revision(transacted.revision.0.saturating_sub(has_written.into()))
}

//! Detection of a cluster whose revision went backwards.

use std::sync::atomic::{AtomicU64, Ordering};

use super::wire::{Call, Wire, WireError, WireRefusal};
use crate::store::{
    Consistency, Done, LeaseId, Operation, Read, Reading, Revision, Transacted, Transaction,
    Unavailable,
};
use crate::sync::Latch;

/// The highest revision that any member has returned, and whether the cluster has lost it.
///
/// Members return only committed revisions, so a request that goes through etcd's log cannot
/// return a lower one than was known when it was sent. Nor should a linearizable read, but some
/// releases serve a stale one after a pause. Other responses may come from a member that lags, and
/// only raise the highest revision.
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

    /// Sends a linearizable request that bypasses etcd's log. A stale response is discarded, and
    /// shows a restore only if it recurs after the member has caught up.
    async fn read_confirmed<'a, T>(
        &self,
        wire: &dyn Wire,
        endpoint: usize,
        send: impl Fn() -> Call<'a, T>,
        revision_of: fn(&T) -> Revision,
    ) -> Result<T, WireError> {
        let seen = self.highest();
        let mut response = send().await?;
        if revision_of(&response) < seen {
            catch_up(wire, endpoint).await?;
            response = send().await?;
            self.compare(seen, revision_of(&response));
        }
        Ok(response)
    }

    /// Sends a read and records its revision.
    pub(super) async fn range(
        &self,
        wire: &dyn Wire,
        endpoint: usize,
        read: Read,
    ) -> Result<Reading, WireError> {
        let reading = if read.consistency == Consistency::Linearizable {
            let send = || wire.range(endpoint, read.clone());
            self.read_confirmed(wire, endpoint, send, |reading| reading.revision)
                .await?
        } else {
            wire.range(endpoint, read).await?
        };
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
        let operations = || transaction.success.iter().chain(&transaction.failure);
        let transacted = if operations().any(is_write) {
            let seen = self.highest();
            let transacted = wire.txn(endpoint, transaction).await?;
            self.compare(seen, revision_before(&transacted));
            transacted
        } else if operations().any(is_linearizable_read) {
            let send = || wire.txn(endpoint, transaction.clone());
            self.read_confirmed(wire, endpoint, send, revision_before)
                .await?
        } else {
            wire.txn(endpoint, transaction).await?
        };
        self.observe(transacted.revision);
        Ok(transacted)
    }
}

/// Waits until a member has applied every acknowledged write. Revoking an invalid lease goes
/// through the log, changes nothing, and needs neither space nor permission for a key.
pub(super) async fn catch_up(wire: &dyn Wire, endpoint: usize) -> Result<(), WireError> {
    match wire.lease_revoke(endpoint, LeaseId(0)).await {
        Ok(_) | Err(WireError::Refused(WireRefusal::LeaseNotFound)) => Ok(()),
        Err(error) => Err(error),
    }
}

const fn is_write(operation: &Operation) -> bool {
    matches!(operation, Operation::Put { .. } | Operation::Delete(_))
}

fn is_linearizable_read(operation: &Operation) -> bool {
    matches!(operation, Operation::Read(read) if read.consistency == Consistency::Linearizable)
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

//! The operations of a replicated store.

use std::sync::MutexGuard;
use std::task::{Context, Poll};
use std::time::Duration;

use super::engine::{RaftEngine, RequestFailure};
use crate::runtime::{AnyRuntime, Clock, Observer as _};
use crate::store::budgets::Budgets;
use crate::store::machine::Command;
use crate::store::raft::state::{ReplicaState, SharedState};
use crate::store::raft::transport::{Request, Response, RpcError};
use crate::store::reserve::Occupancy;
use crate::store::{
    Changes, CompactError, Consistency, Done, Engine, Granted, LeaseError, LeaseId, LeaseInfo,
    Limits, Operation, Pending, Read, ReadError, Reading, Revision, Revoked, TransactError,
    Transacted, Transaction, Unavailable, Unknown, Watch, WatchError, WatchFrom, WatchSource,
    response,
};

macro_rules! failures {
    ($($error:ty),+) => {$(
        impl From<RequestFailure> for $error {
            fn from(failed: RequestFailure) -> Self {
                match failed {
                    RequestFailure::Unavailable(unavailable) => unavailable.into(),
                    RequestFailure::Unknown(unknown) => unknown.into(),
                }
            }
        }
    )+};
}

failures!(TransactError, LeaseError, CompactError);

/// Locks this node's state if it is serving. The state may be stale.
fn serving(shared: &SharedState) -> Result<MutexGuard<'_, ReplicaState>, Unavailable> {
    let state = shared.lock();
    state.check_halted()?;
    state.check_member()?;
    if state.open {
        Ok(state)
    } else {
        Err(Unavailable::NotRunning)
    }
}

/// Evaluates a read. One of many keys uses a copy of the state, so that it does not block
/// writes and heartbeats while it runs.
fn evaluate(state: MutexGuard<'_, ReplicaState>, read: &Read) -> Result<Reading, ReadError> {
    if !state.machine.is_wide(&read.range) {
        return state.machine.read(read);
    }
    let machine = state.machine.clone();
    drop(state);
    machine.read(read)
}

impl RaftEngine {
    /// Reads through a transaction at the leader. Used when this node lags too far because
    /// its disk is stalled.
    async fn read_at_leader(&self, read: Read, limit: Duration) -> Result<Reading, ReadError> {
        let command = Command::Transact(Transaction::of([Operation::Read(read)]));
        let timed_out = Unavailable::TimedOut { limit };
        let response = match self.propose(command, limit).await {
            Ok(response) => response,
            Err(RequestFailure::Unavailable(unavailable)) => return Err(unavailable.into()),
            Err(RequestFailure::Unknown(_)) => return Err(timed_out.into()),
        };
        let done =
            response::transacted(response).map(|transacted| transacted.done.into_iter().next());
        let Ok(Some(Done::Read(reading))) = done else {
            // This node's session was evicted. A retry opens a new one.
            return Err(timed_out.into());
        };
        Ok(reading)
    }

    /// Sends a lease request to the leader. The request is idempotent, so it is retried if
    /// the response is lost.
    async fn lease_request<T>(
        &self,
        request: fn(LeaseId) -> Request,
        read: fn(Response) -> Result<Option<T>, RpcError>,
        lease: LeaseId,
        limit: Duration,
    ) -> Result<T, LeaseError> {
        let deadline = self.runtime.now() + limit;
        let found = self
            .at_leader(|| request(lease), read, deadline, limit)
            .await?;
        found.ok_or(LeaseError::NotFound { lease })
    }
}

impl Engine for RaftEngine {
    fn audited(&self) -> Option<(&AnyRuntime, Option<u128>)> {
        self.runtime.is_audited().then(|| {
            let replica = self.replica().ok();
            let cluster = replica.and_then(|replica| replica.identity.get().cluster());
            (&self.runtime, cluster.map(|cluster| cluster.0))
        })
    }

    fn occupancy(&self) -> Option<Occupancy> {
        Some(serving(&self.shared).ok()?.machine.occupancy())
    }

    fn leases_before(&self, lease: Option<LeaseId>) -> Option<usize> {
        serving(&self.shared).ok()?.machine.leases_before(lease)
    }

    fn budgets(&self) -> Option<&Budgets> {
        Some(&self.budgets)
    }

    fn kind(&self) -> &'static str {
        "raft"
    }

    fn limits(&self) -> &Limits {
        &self.options.limits
    }

    fn read(&self, read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
        Box::pin(async move {
            let deadline = self.runtime.now() + limit;
            if read.consistency == Consistency::Linearizable {
                let max_wait = self.options.election;
                if self.try_catch_up(deadline, limit, max_wait).await? {
                    if let Ok(state) = serving(&self.shared) {
                        return evaluate(state, &read);
                    }
                } else if read.revision.is_none() {
                    let remaining = deadline.since(self.runtime.now());
                    return self.read_at_leader(read, remaining).await;
                }
            }
            let remaining = deadline.since(self.runtime.now());
            self.with_state(read.consistency, remaining, |_| ()).await?;
            evaluate(serving(&self.shared)?, &read)
        })
    }

    fn transact(
        &self,
        transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        Box::pin(async move {
            let command = Command::Transact(transaction);
            response::transacted(self.propose(command, limit).await?)
        })
    }

    fn grant(
        &self,
        lease: Option<LeaseId>,
        ttl: Duration,
        limit: Duration,
    ) -> Pending<'_, Granted, LeaseError> {
        Box::pin(async move {
            let command = Command::Grant { lease, ttl };
            response::granted(self.propose(command, limit).await?)
        })
    }

    fn keep_alive(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Duration, LeaseError> {
        let read = Response::into_kept_alive;
        Box::pin(self.lease_request(Request::KeepAlive, read, lease, limit))
    }

    fn revoke(&self, lease: LeaseId, limit: Duration) -> Pending<'_, Revoked, LeaseError> {
        Box::pin(async move {
            let command = Command::Revoke(lease);
            response::revoked(self.propose(command, limit).await?)
        })
    }

    fn lease(&self, lease: LeaseId, limit: Duration) -> Pending<'_, LeaseInfo, LeaseError> {
        let read = Response::into_lease;
        Box::pin(async move {
            let info = self.lease_request(Request::Lease, read, lease, limit).await;
            // The request has no effect, so its outcome is never in doubt.
            match info {
                Err(LeaseError::Unknown(Unknown::Stopped)) => Err(Unavailable::NotRunning.into()),
                Err(LeaseError::Unknown(_)) => Err(Unavailable::TimedOut { limit }.into()),
                info => info,
            }
        })
    }

    fn leases(&self, limit: Duration) -> Pending<'_, Vec<LeaseId>, ReadError> {
        Box::pin(async move {
            let leases = self.with_state(Consistency::Linearizable, limit, |state| {
                state.machine.leases().map(|(lease, _)| lease).collect()
            });
            Ok(leases.await?)
        })
    }

    fn watch(&self, from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        Box::pin(async move {
            let range = from.range;
            // Linearizable: the watch starts after every previously acknowledged write.
            let registered = self.with_state(Consistency::Linearizable, limit, |state| {
                let watchers = &mut state.watchers;
                let machine = &state.machine;
                watchers.begin(machine, range, from.revision)
            });
            let number = registered.await??;
            let shared = self.shared.clone();
            Ok(Watch::new(RaftWatch { shared, number }))
        })
    }

    fn compact(&self, revision: Revision, limit: Duration) -> Pending<'_, (), CompactError> {
        Box::pin(async move {
            let command = Command::Compact(revision);
            response::compacted(self.propose(command, limit).await?)
        })
    }
}

/// A watch on this node's state machine.
struct RaftWatch {
    shared: SharedState,
    number: u64,
}

impl WatchSource for RaftWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        let mut state = match serving(&self.shared) {
            Ok(state) => state,
            Err(error) => return Poll::Ready(Err(error.into())),
        };
        let state = &mut *state;
        state
            .watchers
            .poll_next(&state.machine, self.number, context.waker())
    }

    fn position(&self) -> Revision {
        let state = self.shared.lock();
        // The watcher is registered for the lifetime of `self`.
        state.watchers.position(self.number).unwrap_or_default()
    }
}

impl Drop for RaftWatch {
    fn drop(&mut self) {
        self.shared.lock().watchers.end(self.number);
    }
}

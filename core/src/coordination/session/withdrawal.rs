//! Background removal of withdrawn queue entries.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Poll, Waker};

use futures_util::future::join_all;

use super::state::SessionState;
use crate::coordination::keyspace::EntryKeys;
use crate::coordination::resource::Resource;
use crate::failure::Severity;
use crate::runtime::AnyRuntime;
use crate::store::{
    Compare, Key, KeyRange, LeaseId, Operand, Operation, Relation, TransactError, Transaction,
};
use crate::sync::{Mutex, first};
use crate::types::FencingToken;

/// The length above which a queue is a backlog. A shorter one is processed in order, so that the
/// traces of a few withdrawals do not depend on the order of responses.
const ORDERED_MAX: usize = 8;
/// The number of withdrawals of a backlog that are processed concurrently.
const BATCH_MAX: usize = 128;

/// The entries of one request, to be removed from the store.
#[derive(Clone)]
pub(crate) struct Withdrawal {
    /// The session that owns the entries.
    pub(crate) session: Arc<SessionState>,
    pub(crate) entries: Vec<EntryKeys>,
    /// The entries' token, or `None` if it is unknown whether they exist or will exist.
    pub(crate) token: Option<FencingToken>,
    pub(crate) resource: Arc<Resource>,
}

#[derive(Default)]
struct State {
    /// The number of slots in use, by live entries and by pending withdrawals.
    taken: usize,
    /// One for each [`Lane`].
    queues: [VecDeque<Withdrawal>; 2],
    driver: Option<Waker>,
}

/// A withdrawal queue. The lanes run concurrently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Lane {
    /// Entries that exist and can be deleted immediately.
    Entered,
    /// Entries that a delayed request may still create, which must be fenced first. That
    /// can block until the store accepts writes again.
    Uncertain,
}

/// The withdrawals of one coordinator.
///
/// A request reserves a [`Slot`] before creating an entry, so there is always room for its
/// withdrawal: entering can be rejected, withdrawing cannot.
pub(crate) struct Withdrawals {
    limit: usize,
    state: Mutex<State>,
}

impl Withdrawals {
    pub(crate) fn new(limit: usize) -> Arc<Self> {
        let state = Mutex::default();
        Arc::new(Self { limit, state })
    }

    /// Reserves a slot for one withdrawal. Returns the limit as the error if none is free.
    pub(crate) fn reserve(self: &Arc<Self>, runtime: &AnyRuntime) -> Result<Slot, usize> {
        let limit = runtime.budget("steadfast.limit.lock_requests", self.limit);
        let mut state = self.state.lock();
        if state.taken >= limit {
            return Err(limit);
        }
        state.taken += 1;
        drop(state);
        Ok(Slot(Some(self.clone())))
    }

    /// Carries out the withdrawals of both lanes.
    pub(super) async fn run(&self) -> Infallible {
        let work = async |lane| -> Infallible {
            loop {
                let batch = self.next(lane).await;
                join_all(batch.iter().map(remove)).await;
                self.done(lane, batch.len());
            }
        };
        first(work(Lane::Entered), work(Lane::Uncertain)).await
    }

    /// Waits for the next withdrawals of a lane. They stay in the queue until they are
    /// [done](Self::done), so that a restarted process finds them again.
    async fn next(&self, lane: Lane) -> Vec<Withdrawal> {
        std::future::poll_fn(|context| {
            let mut state = self.state.lock();
            let queue = &state.queues[lane as usize];
            if !queue.is_empty() {
                // A fence would invalidate the comparisons of its session's concurrent deletions.
                let is_backlog = lane == Lane::Entered && queue.len() > ORDERED_MAX;
                let count = if is_backlog { BATCH_MAX } else { 1 };
                return Poll::Ready(queue.iter().take(count).cloned().collect());
            }
            state.driver = Some(context.waker().clone());
            Poll::Pending
        })
        .await
    }

    /// Removes the first withdrawals of a lane.
    fn done(&self, lane: Lane, count: usize) {
        let done = {
            let mut state = self.state.lock();
            state.taken -= count;
            Vec::from_iter(state.queues[lane as usize].drain(..count))
        };
        drop(done);
    }

    /// Returns `true` if a withdrawal of this session's key is pending.
    pub(crate) fn is_pending(&self, session: LeaseId, key: &Key) -> bool {
        let state = self.state.lock();
        let all = state.queues.iter().flatten();
        all.filter(|withdrawal| withdrawal.session.id() == session)
            .flat_map(|withdrawal| &withdrawal.entries)
            .any(|entry| entry.key == *key)
    }

    fn push(&self, withdrawal: Withdrawal) {
        let driver = {
            let mut state = self.state.lock();
            let lane = match withdrawal.token {
                Some(_) => Lane::Entered,
                None => Lane::Uncertain,
            };
            state.queues[lane as usize].push_back(withdrawal);
            state.driver.take()
        };
        if let Some(driver) = driver {
            driver.wake();
        }
    }

    fn release(&self) {
        self.state.lock().taken -= 1;
    }
}

/// A reservation for one withdrawal. Dropping it frees the slot.
pub(crate) struct Slot(Option<Arc<Withdrawals>>);

impl Slot {
    /// Removes the entries in the background.
    pub(crate) fn withdraw(mut self, withdrawal: Withdrawal) {
        if let Some(withdrawals) = self.0.take() {
            withdrawals.push(withdrawal);
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(withdrawals) = self.0.take() {
            withdrawals.release();
        }
    }
}

/// Removes the entries of one request, or returns when their session ends, which also
/// removes them.
async fn remove(withdrawal: &Withdrawal) {
    let session = &withdrawal.session;
    let removing = async {
        if withdrawal.token.is_none() {
            // Otherwise a delayed request could create the entries after they were deleted.
            session.fence_late_requests().await;
        }
        delete(session, withdrawal).await
    };
    if let Ok(true) = session.unless_ended(removing).await {
        let id = session.id();
        let token = withdrawal.token;
        session.emit_all(withdrawal.resource.removed(id, token));
    }
}

/// Deletes the entries that still belong to the session. Returns `false` on a permanent
/// error.
async fn delete(session: &SessionState, withdrawal: &Withdrawal) -> bool {
    let operation = "removing a queue entry";
    let mut backoff = session.backoff();
    for entry in &withdrawal.entries {
        let key = &entry.key;
        // Another session may have taken over the entry.
        let own = Operand::Lease(Some(session.id()));
        let own = Compare::new(KeyRange::key(key), Relation::Equal, own);
        let unchanged = match withdrawal.token {
            Some(token) => Compare::create_revision(key, token.0),
            // A delayed duplicate of this request must not delete an entry that the session
            // later resumes.
            None => session.unchanged_since_fence(key),
        };
        // The revocation key remains if an operator has deleted the entry.
        let revocation = entry.revocation.iter().map(Operation::delete);
        let delete = Transaction::when([own, unchanged])
            .then([Operation::delete(key)])
            .then(revocation.clone())
            .otherwise(revocation);
        loop {
            match session.store().transact(delete.clone()).await {
                // Deleted by this or an earlier attempt, or never created.
                Ok(_) => break,
                Err(
                    error @ (TransactError::Invalid(_)
                    | TransactError::LeaseNotFound { .. }
                    | TransactError::Full { .. }),
                ) => {
                    session.client().report(Severity::Error, operation, error);
                    return false;
                }
                Err(error) => backoff.sleep(operation, error).await,
            }
        }
    }
    true
}

/// A guard that removes queue entries in the background when dropped.
pub(crate) struct WithdrawOnDrop(Option<(Slot, Withdrawal)>);

impl WithdrawOnDrop {
    pub(crate) const fn new(slot: Slot, withdrawal: Withdrawal) -> Self {
        Self(Some((slot, withdrawal)))
    }

    /// Cancels the removal and returns the reserved slot.
    pub(crate) fn cancel(&mut self) -> Option<Slot> {
        self.0.take().map(|(slot, _)| slot)
    }
}

impl Drop for WithdrawOnDrop {
    fn drop(&mut self) {
        if let Some((slot, withdrawal)) = self.0.take() {
            slot.withdraw(withdrawal);
        }
    }
}

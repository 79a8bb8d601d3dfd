//! Moving a saved leadership to another session.

use std::sync::Arc;
use std::time::Duration;

use super::leader::LeaderRecord;
use crate::coordination::keyspace::EntryKeys;
use crate::coordination::queue::{Grant, QueueError, encode, prepare_retry, reserve, with_timeout};
use crate::coordination::resource::Resource;
use crate::coordination::session::{Claim, Hold, SessionRef, WithdrawOnDrop, Withdrawal};
use crate::event::{CoordinationEvent, ElectionEvent};
use crate::label::Label;
use crate::runtime::Clock as _;
use crate::store::{
    Compare, KeyRange, Operation, Reading, Revision, TransactError, Transacted, Transaction, Value,
};
use crate::types::PermitRequest;

const REMOVAL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A saved leadership and the session to move it to.
pub(super) struct Resume<'a> {
    pub(super) session: &'a SessionRef,
    pub(super) election: &'a Label,
    /// The key range of the candidates.
    pub(super) range: KeyRange,
    pub(super) record: &'a LeaderRecord,
    pub(super) value: Value,
}

impl Resume<'_> {
    /// Moves the leadership. Returns `None` if it no longer exists. If the future is
    /// dropped after the move, the leadership is removed in the background.
    pub(super) async fn run(self, claim: Claim) -> Result<Option<Grant>, QueueError> {
        let session = self.session;
        let slot = reserve(session)?;
        let term = self.record.term;
        let entry = EntryKeys {
            queue: self.range.clone(),
            key: self.record.key.clone(),
            revocation: None,
        };
        let resource = Arc::new(Resource::Election(self.election.clone()));
        let withdrawal = Withdrawal {
            session: session.state().clone(),
            entries: vec![entry.clone()],
            // A request to move it may be in flight.
            token: None,
            resource: resource.clone(),
        };
        // The guard exists before the request is sent, so that a cancelled move cannot leave a
        // leadership without a holder.
        let mut removal = WithdrawOnDrop::new(slot, withdrawal);
        let within = session.store().limit();
        let moved = with_timeout(session, within, self.take_over()).await??;
        let Some(since) = moved else {
            drop(removal.cancel());
            return Ok(None);
        };
        let resumed = ElectionEvent::Resumed {
            election: self.election.clone(),
            session: session.id(),
            term,
        };
        let resumed = CoordinationEvent::Election(resumed);
        let attempt = session.next_attempt();
        let now = session.runtime().now();
        let hold = Hold::new(attempt, resource, Some(claim), term, now);
        let hold = session.hold(hold, vec![resumed]);
        let hold = hold.map_err(QueueError::Session)?;
        let slot = removal.cancel();
        let grant = Grant::new(since, session.clone(), hold, vec![entry], slot);
        Ok(Some(grant))
    }

    /// Retries the move until its outcome is known. Returns its revision, or `None` if the
    /// leadership no longer exists.
    async fn take_over(&self) -> Result<Option<Revision>, QueueError> {
        let session = self.session;
        let mut backoff = session.backoff();
        let term = self.record.term;
        let key = &self.record.key;
        let value = encode(PermitRequest::ALL_OF_ONE, &self.value);
        // A pending removal from an earlier call would also delete the entry that this call
        // takes over.
        while session.withdrawals().is_pending(session.id(), key) {
            let runtime = session.runtime();
            runtime.reached("steadfast.coordination.resume_awaits_a_removal");
            let interval = runtime.interval("coordination.resume.poll", REMOVAL_POLL_INTERVAL);
            runtime.sleep(interval).await;
        }
        let mut written = term.0;
        loop {
            // A delayed duplicate of the request must not undo later changes.
            let unchanged = Compare::mod_revision(key, written);
            let same = Compare::create_revision(key, term.0);
            let reads = [Operation::read(session.fence_key()), Operation::read(key)];
            let put = Transaction::when([session.fence(), same, unchanged])
                .then([Operation::put_leased(key, &value, session.id())])
                .otherwise(reads);
            let error = match session.store().transact(put).await {
                Ok(done) if done.succeeded => {
                    if written > term.0 {
                        session
                            .runtime()
                            .reached("steadfast.coordination.proclaimed_term_is_resumed");
                    }
                    return Ok(Some(done.revision));
                }
                Ok(done) => match self.diagnose(&done) {
                    Mismatch::LeadershipGone => return Ok(None),
                    Mismatch::Modified(revision) => {
                        written = revision;
                        continue;
                    }
                    Mismatch::SessionGone => TransactError::LeaseNotFound {
                        lease: session.id(),
                    },
                },
                Err(error) => error,
            };
            prepare_retry(session, &mut backoff, "resuming a leadership", error).await?;
        }
    }

    /// Returns the reason why the transaction of [`take_over`](Self::take_over) did not succeed.
    fn diagnose(&self, done: &Transacted) -> Mismatch {
        let mut reads = done.readings().cloned().map(Reading::into_first);
        let Some(fence) = reads.next().flatten() else {
            return Mismatch::SessionGone;
        };
        let entry = reads.next().flatten();
        self.session.observe_fence(fence.mod_revision);
        match entry {
            Some(entry) if entry.create_revision == self.record.term.0 => {
                Mismatch::Modified(entry.mod_revision)
            }
            Some(_) | None => Mismatch::LeadershipGone,
        }
    }
}

/// The comparison that failed in an attempt to take over a leadership.
enum Mismatch {
    /// The new session no longer exists.
    SessionGone,
    /// The leadership no longer exists.
    LeadershipGone,
    /// The leadership exists, and was last modified at this revision.
    Modified(Revision),
}

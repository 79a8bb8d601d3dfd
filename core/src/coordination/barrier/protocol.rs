//! The double barrier protocol: entering, waiting, withdrawing and leaving.

use std::sync::Arc;
use std::time::Duration;

use super::error::BarrierError;
use super::keys::{BarrierKeys, Generation, ParticipantId, Phase};
use super::state::{Admission, BarrierState, EntryConditions, Exit, Progress};
use crate::coordination::keyspace::EntryKeys;
use crate::coordination::queue::{
    Grant, QueueError, ReleaseError, UpdateOutcome, prepare_retry, reserve, with_timeout,
};
use crate::coordination::resource::{BarrierRole, Resource};
use crate::coordination::retry::{CallBackoff, IdempotentRetry};
use crate::coordination::session::{Hold, HoldEnd, SessionRef, Slot, Withdrawal};
use crate::event::{BarrierEvent, CoordinationEvent};
use crate::failure::Severity;
use crate::label::Label;
use crate::runtime::{BoxFuture, Clock as _, timeout};
use crate::store::{
    Compare, Key, KeyRange, Operation, Read, Reading, Reserve, Revision, TransactError, Transacted,
    Transaction, Unknown,
};
use crate::types::{FencingToken, LossCause};

/// One session's client for a double barrier.
#[derive(Clone)]
pub(super) struct BarrierClient {
    session: SessionRef,
    barrier: Label,
    keys: BarrierKeys,
}

impl BarrierClient {
    pub(super) fn new(session: &SessionRef, barrier: &Label) -> Self {
        Self {
            session: session.clone(),
            barrier: barrier.clone(),
            keys: BarrierKeys::new(session.keyspace("double-barrier", barrier)),
        }
    }

    /// Returns the maximum number of participants. The last one compares all entries in one
    /// transaction, which needs two further comparisons.
    pub(super) fn expected_max(session: &SessionRef) -> u64 {
        let compares = session.store().limits().transaction_len_max;
        compares.saturating_sub(2) as u64
    }

    /// Enters, and waits for the others.
    pub(super) fn enter(
        self,
        expected: u64,
        within: Duration,
    ) -> BoxFuture<'static, Result<Participant, BarrierError>> {
        Box::pin(async move {
            let expected_max = Self::expected_max(&self.session);
            if expected == 0 || expected > expected_max {
                return Err(BarrierError::Count {
                    barrier: self.barrier,
                    expected,
                    expected_max,
                });
            }
            EnterRequest::new(self, expected)?.run(within).await
        })
    }

    /// Ends the current generation, if any, and returns it.
    pub(super) fn reset(self) -> BoxFuture<'static, Result<Option<Revision>, BarrierError>> {
        Box::pin(async move {
            let session = &self.session;
            let limit = session.store().limit();
            let resetting = timeout(session.runtime(), limit, self.end_generation());
            let ended = match session.unless_ended(resetting).await {
                Err(end) => return Err(self.error(QueueError::Session(end))),
                Ok(Err(_)) => {
                    let source = TransactError::Unknown(Unknown::TimedOut { limit });
                    return Err(self.error(QueueError::Transact(source)));
                }
                Ok(Ok(ended)) => ended?,
            };
            if let Some(generation) = ended {
                let barrier = self.barrier.clone();
                self.emit(BarrierEvent::Reset {
                    barrier,
                    generation,
                });
            }
            Ok(ended)
        })
    }

    async fn end_generation(&self) -> Result<Option<Revision>, BarrierError> {
        let operation = "resetting a barrier";
        let mut backoff = self.session.backoff();
        let read = Read::new(KeyRange::key(self.keys.generation()));
        let reading = backoff.read(operation, read).await;
        let reading = reading.map_err(|error| self.error(QueueError::Read(error)))?;
        let Some(generation) = reading.into_first().map(|entry| entry.create_revision) else {
            return Ok(None);
        };
        // The transaction names the generation, so that a retry cannot end the next one.
        let mut retry = IdempotentRetry::default();
        let end = self.keys.end(generation);
        let done = retry.transact(&mut backoff, end, operation).await;
        let done = done.map_err(|error| self.error(QueueError::Transact(error)))?;
        // The comparison also fails if an attempt whose response was lost has ended the generation.
        Ok((done.succeeded || retry.in_doubt).then_some(generation))
    }

    /// Ends a generation that has no participants. If this fails, the next entrant ends it.
    async fn end_if_empty(&self, generation: Revision) {
        let end = self.keys.end_if_empty(generation);
        if let Err(error) = self.session.store().transact(end).await {
            self.session
                .client()
                .report(Severity::Warning, "ending a generation", error);
        }
    }

    async fn read_state(
        &self,
        backoff: &mut CallBackoff<'_>,
    ) -> Result<BarrierState, BarrierError> {
        let range = self.keys.range();
        let read = Read::new(range.clone());
        let reading = backoff.read("reading a barrier", read).await;
        let reading = reading.map_err(|error| self.error(QueueError::Read(error)))?;
        // Local participants whose entries are gone are notified before this one acts on the state.
        let held_entries = self.session.held_entries();
        held_entries.detect_losses(&range, &reading.entries, reading.revision);
        self.parse_state(Some(&reading))
    }

    fn parse_state(&self, reading: Option<&Reading>) -> Result<BarrierState, BarrierError> {
        let state = reading.and_then(|reading| BarrierState::from_reading(&self.keys, reading));
        state.ok_or_else(|| self.corrupt_error())
    }

    fn resource(&self, generation: Revision, leaves: bool) -> Resource {
        Resource::Barrier(BarrierRole::Participant {
            barrier: self.barrier.clone(),
            generation,
            leaves,
        })
    }

    fn emit(&self, event: BarrierEvent) {
        let event = CoordinationEvent::Barrier(event);
        self.session.emit(event);
    }

    fn emit_error(&self, error: &BarrierError) {
        self.emit(BarrierEvent::Refused {
            barrier: self.barrier.clone(),
            session: self.session.id(),
            why: Label::from(format!("{error}")),
        });
    }

    fn error(&self, error: QueueError) -> BarrierError {
        BarrierError::from_queue(error, self.barrier.clone())
    }

    fn corrupt_error(&self) -> BarrierError {
        let barrier = self.barrier.clone();
        BarrierError::Corrupt { barrier }
    }

    fn reset_error(&self) -> BarrierError {
        let barrier = self.barrier.clone();
        BarrierError::Reset { barrier }
    }
}

/// A participant's entry.
#[derive(Clone)]
struct ParticipantEntry {
    generation: Revision,
    key: Key,
}

impl ParticipantEntry {
    fn keys(&self, barrier: &BarrierKeys) -> EntryKeys {
        EntryKeys {
            queue: barrier.participants(self.generation),
            key: self.key.clone(),
            revocation: None,
        }
    }
}

/// Whether a participant has an entry.
enum Entered {
    /// There is no entry, and no request in flight can create one.
    No,
    /// An unacknowledged request may have created the entry, or may still do so.
    Unknown(ParticipantEntry),
    Yes(ParticipantEntry, FencingToken),
}

/// One call to enter. Dropping it at any point removes its entry in the background.
struct EnterRequest {
    barrier: BarrierClient,
    id: ParticipantId,
    expected: u64,
    slot: Option<Slot>,
    entered: Entered,
    /// The number of other participants at the last read.
    others: u64,
}

impl EnterRequest {
    fn new(barrier: BarrierClient, expected: u64) -> Result<Self, BarrierError> {
        let session = &barrier.session;
        let slot = reserve(session).map_err(|error| barrier.error(error))?;
        let id = ParticipantId {
            session: session.id(),
            attempt: session.next_attempt(),
        };
        Ok(Self {
            barrier,
            id,
            expected,
            slot: Some(slot),
            entered: Entered::No,
            others: 0,
        })
    }

    async fn run(mut self, within: Duration) -> Result<Participant, BarrierError> {
        let session = self.barrier.session.clone();
        let waiting = timeout(session.runtime(), within, self.wait(&session));
        let outcome = match session.unless_ended(waiting).await {
            Err(end) => Err(self.barrier.error(QueueError::Session(end))),
            Ok(Err(_)) => self.handle_timeout(&session, within).await,
            Ok(Ok(outcome)) => outcome,
        };
        let passed = outcome.and_then(|()| self.hold(&session));
        passed.inspect_err(|error| self.barrier.emit_error(error))
    }

    /// Converts the entry into a hold.
    fn hold(&mut self, session: &SessionRef) -> Result<Participant, BarrierError> {
        let Entered::Yes(entry, token) = &self.entered else {
            return Err(self.barrier.error(QueueError::Removed));
        };
        let generation = entry.generation;
        let token = *token;
        let entries = vec![entry.keys(&self.barrier.keys)];
        let resource = Arc::new(self.barrier.resource(generation, false));
        let passed = resource.granted(session.id(), token, Duration::ZERO, 0);
        let now = session.runtime().now();
        let hold = Hold::new(self.id.attempt, resource, None, token, now);
        let hold = session.hold(hold, passed);
        let hold = hold.map_err(|end| self.barrier.error(QueueError::Session(end)))?;
        // From here on the grant removes the entry, so the destructor of this request must not.
        self.entered = Entered::No;
        let slot = self.slot.take();
        Ok(Participant {
            grant: Grant::new(token.0, session.clone(), hold, entries, slot),
            barrier: self.barrier.clone(),
            generation,
        })
    }

    /// Enters and waits until all participants have arrived.
    async fn wait(&mut self, session: &SessionRef) -> Result<(), BarrierError> {
        let (ParticipantEntry { generation, key }, state) = self.enter(session).await?;
        let mut known = Some(state);
        let mut backoff = session.backoff();
        loop {
            let state = match known.take() {
                Some(state) => state,
                None => self.barrier.read_state(&mut backoff).await?,
            };
            self.others = state.others(generation, &key);
            if let Some(outcome) = self.outcome(state.progress(generation, &key)) {
                return outcome;
            }
            let keys = &self.barrier.keys;
            let range = KeyRange::key(keys.generation());
            let operation = "watching a barrier";
            let after = state.revision;
            let may_end = |change: &_| keys.may_end_gathering(change);
            backoff
                .wait_for_change(operation, range, after, may_end)
                .await;
        }
    }

    /// Converts progress into a result. Returns `None` if the participant must keep
    /// waiting.
    fn outcome(&self, progress: Progress) -> Option<Result<(), BarrierError>> {
        match progress {
            Progress::Gathering => None,
            Progress::Passed => Some(Ok(())),
            Progress::Reset => Some(Err(self.barrier.reset_error())),
            Progress::Missing => Some(Err(self.barrier.error(QueueError::Removed))),
        }
    }

    /// Enters the barrier. Returns the participant's entry and the barrier state.
    ///
    /// Each transaction succeeds only if no other participant has entered since the barrier
    /// was read. The last participant can therefore identify itself, and marks the barrier
    /// as complete in the transaction that enters it.
    async fn enter(
        &mut self,
        session: &SessionRef,
    ) -> Result<(ParticipantEntry, BarrierState), BarrierError> {
        let mut known = None;
        let mut backoff = session.backoff();
        loop {
            let state = match known.take() {
                Some(state) => state,
                None => self.barrier.read_state(&mut backoff).await?,
            };
            let admission = self.apply_state(&state);
            let barrier = self.barrier.barrier.clone();
            let expected = self.expected;
            let step = match admission {
                Admission::Begin => self.barrier.keys.begin(expected),
                Admission::End(generation) => self.barrier.keys.end(generation),
                Admission::Enter(conditions) => {
                    let entry = self.entry(conditions.generation);
                    let enter = self.enter_transaction(session, &entry, &conditions);
                    // This precedes the request, so that a timeout or a drop during it withdraws
                    // the entry.
                    self.entered = Entered::Unknown(entry);
                    enter
                }
                Admission::Entered(generation, _) => {
                    self.emit_arrival(generation);
                    return Ok((self.entry(generation), state));
                }
                Admission::Reset(..) => return Err(self.barrier.reset_error()),
                Admission::Full => return Err(BarrierError::TooMany { barrier, expected }),
                Admission::Mismatch { found } => {
                    return Err(BarrierError::Mismatch {
                        barrier,
                        expected,
                        found,
                    });
                }
            };
            known = self.step(session, &mut backoff, step).await?;
        }
    }

    /// Updates this participant from a barrier state. No request with an unknown outcome
    /// may be in flight.
    fn apply_state(&mut self, state: &BarrierState) -> Admission {
        let admission = state.admission(&self.barrier.keys, self.id, self.expected);
        match &admission {
            Admission::Entered(generation, token) | Admission::Reset(generation, token) => {
                let entry = self.entry(*generation);
                self.others = state.others(*generation, &entry.key);
                self.entered = Entered::Yes(entry, *token);
            }
            Admission::Begin
            | Admission::End(_)
            | Admission::Enter(_)
            | Admission::Full
            | Admission::Mismatch { .. } => {
                self.others = state.arrived();
                self.entered = Entered::No;
            }
        }
        admission
    }

    fn entry(&self, generation: Revision) -> ParticipantEntry {
        let key = self.barrier.keys.participant(generation, self.id);
        ParticipantEntry { generation, key }
    }

    fn emit_arrival(&self, generation: Revision) {
        self.barrier.emit(BarrierEvent::Arrived {
            barrier: self.barrier.barrier.clone(),
            session: self.id.session,
            generation,
            arrived: self.others + 1,
            expected: self.expected,
        });
    }

    fn enter_transaction(
        &self,
        session: &SessionRef,
        entry: &ParticipantEntry,
        conditions: &EntryConditions,
    ) -> Transaction {
        let generation = self.barrier.keys.generation();
        // A withdrawal or an expired lease leaves the generation's key unchanged, so the last
        // participant must also compare the entries that it has counted.
        let others = conditions.others.iter();
        let others = others.map(|(key, token)| Compare::create_revision(key, token.0));
        let mut compares = vec![session.fence(), Compare::missing(&entry.key)];
        compares.push(Compare::mod_revision(&generation, conditions.changed));
        compares.extend(others);
        let value = BarrierKeys::participant_value(false);
        Transaction::when(compares).then([
            Operation::put_leased(&entry.key, value, session.id()),
            Operation::put(&generation, conditions.stored.encode()),
        ])
    }

    /// Attempts one transaction and returns the resulting state, or `None` if the barrier
    /// must be read again. A request with an unknown outcome has been fenced by then.
    async fn step(
        &mut self,
        session: &SessionRef,
        backoff: &mut CallBackoff<'_>,
        step: Transaction,
    ) -> Result<Option<BarrierState>, BarrierError> {
        let read = Operation::Read(Read::new(self.barrier.keys.range()));
        let step = step.then([read.clone()]);
        let step = step.otherwise([Operation::read(session.fence_key()), read]);
        let error = match session.store().transact(step).await {
            Ok(done) => return self.handle_response(session, &done).map(Some),
            Err(error) => error,
        };
        match &error {
            TransactError::Unknown(unknown) if unknown.is_settled() => {
                let state = self.barrier.read_state(backoff).await?;
                // No request is in flight any more, so this read shows whether the attempt
                // succeeded.
                if let Admission::Entered(..) = self.apply_state(&state) {
                    return Ok(Some(state));
                }
                return Err(self.barrier.error(QueueError::Transact(error)));
            }
            TransactError::Unknown(_) => {}
            TransactError::Invalid(_)
            | TransactError::LeaseNotFound { .. }
            | TransactError::Full { .. }
            | TransactError::Unavailable(_) => self.entered = Entered::No,
        }
        let waited = prepare_retry(session, backoff, "entering a barrier", error).await;
        waited.map_err(|error| self.barrier.error(error))?;
        Ok(None)
    }

    fn handle_response(
        &self,
        session: &SessionRef,
        done: &Transacted,
    ) -> Result<BarrierState, BarrierError> {
        let mut readings = done.readings();
        if !done.succeeded {
            let fence = readings.next().cloned().and_then(Reading::into_first);
            let Some(fence) = fence else {
                return Err(self.barrier.error(QueueError::Session(session.mark_gone())));
            };
            session.observe_fence(fence.mod_revision);
        }
        self.barrier.parse_state(readings.next())
    }

    /// Handles a timeout by removing the entry, unless all participants have arrived
    /// meanwhile, in which case this one passes. Takes at most one store operation timeout;
    /// anything unresolved by then is finished in the background.
    async fn handle_timeout(
        &mut self,
        session: &SessionRef,
        within: Duration,
    ) -> Result<(), BarrierError> {
        let limit = session.store().limit();
        let withdrawing = timeout(session.runtime(), limit, self.withdraw(session));
        match session.unless_ended(withdrawing).await {
            Err(end) => Err(self.barrier.error(QueueError::Session(end))),
            Ok(Ok(Ok(false))) => Ok(()),
            Ok(Ok(Err(error))) => Err(error),
            Ok(Err(_) | Ok(Ok(true))) => Err(BarrierError::Incomplete {
                barrier: self.barrier.barrier.clone(),
                within,
                arrived: self.others,
                expected: self.expected,
            }),
        }
    }

    /// Withdraws the entry. Returns `true` if it definitely does not exist, or `false` if
    /// all participants have arrived.
    async fn withdraw(&mut self, session: &SessionRef) -> Result<bool, BarrierError> {
        if let Entered::Unknown(_) = self.entered {
            // Without the fence, a delayed request could create the entry after the read has found
            // none.
            session.fence_late_requests().await;
            let state = self.barrier.read_state(&mut session.backoff()).await?;
            if let Admission::Entered(generation, _) = self.apply_state(&state) {
                self.emit_arrival(generation);
            }
        }
        let Entered::Yes(ParticipantEntry { generation, key }, token) = &self.entered else {
            return Ok(true);
        };
        let generation = *generation;
        let key = key.clone();
        let token = *token;
        let remove = self.withdraw_transaction(generation, &key, token);
        let mut retry = IdempotentRetry::default();
        let mut backoff = session.backoff();
        let removing = retry.transact(&mut backoff, remove, "withdrawing from a barrier");
        let done = removing.await;
        let done = done.map_err(|error| self.barrier.error(QueueError::Transact(error)))?;
        let state = self.barrier.parse_state(done.readings().next())?;
        let progress = state.progress(generation, &key);
        // After a lost response, a missing entry is attributed to that attempt. Otherwise it was
        // removed by another party, which is an error.
        let removed = done.succeeded || (retry.in_doubt && progress == Progress::Missing);
        if !removed {
            let outcome = self
                .outcome(progress)
                .map(|outcome| outcome.map(|()| false));
            // Otherwise the comparisons and the read contradict each other.
            return outcome.unwrap_or_else(|| Err(self.barrier.corrupt_error()));
        }
        self.others = state.others(generation, &key);
        self.entered = Entered::No;
        let resource = self.barrier.resource(generation, false);
        session.emit_all(resource.withdrawn(session.id(), Some(token)));
        if self.others == 0 {
            self.barrier.end_if_empty(generation).await;
        }
        Ok(true)
    }

    /// Returns a transaction that deletes the entry unless all participants have arrived,
    /// and reads the barrier.
    fn withdraw_transaction(
        &self,
        generation: Revision,
        entry: &Key,
        token: FencingToken,
    ) -> Transaction {
        let gathering = Generation {
            expected: self.expected,
            phase: Phase::Gathering,
        };
        let keys = &self.barrier.keys;
        let key = keys.generation();
        let read = Read::new(keys.range());
        // Once the last participant has counted this entry, the others pass, so it must stay.
        let compares = [
            Compare::create_revision(entry, token.0),
            Compare::create_revision(&key, generation),
            Compare::value(&key, gathering.encode()),
        ];
        Transaction::when(compares)
            .then([Operation::delete(entry), Operation::Read(read.clone())])
            .otherwise([Operation::Read(read)])
    }
}

impl Drop for EnterRequest {
    fn drop(&mut self) {
        let (entry, token) = match std::mem::replace(&mut self.entered, Entered::No) {
            Entered::No => return,
            Entered::Unknown(entry) => (entry, None),
            Entered::Yes(entry, token) => (entry, Some(token)),
        };
        let Some(slot) = self.slot.take() else { return };
        let resource = Arc::new(self.barrier.resource(entry.generation, false));
        let session = self.barrier.session.clone();
        session.emit_all(resource.withdrawn(session.id(), token));
        slot.withdraw(Withdrawal {
            session: session.state().clone(),
            entries: vec![entry.keys(&self.barrier.keys)],
            token,
            resource,
        });
    }
}

/// A participant that has entered. Dropping it removes its entry in the background.
pub(super) struct Participant {
    grant: Grant,
    barrier: BarrierClient,
    generation: Revision,
}

impl Participant {
    pub(super) const fn grant(&self) -> &Grant {
        &self.grant
    }

    pub(super) const fn barrier(&self) -> &Label {
        &self.barrier.barrier
    }

    pub(super) const fn generation(&self) -> Revision {
        self.generation
    }

    /// Waits until all participants are leaving, then removes the entry.
    pub(super) fn leave(&self, within: Duration) -> BoxFuture<'_, Result<(), BarrierError>> {
        Box::pin(async move {
            let session = &self.barrier.session;
            let outcome = with_timeout(session, within, Box::pin(self.wait(session))).await;
            let outcome = outcome.map_err(|error| self.barrier.error(error)).flatten();
            outcome.inspect_err(|error| self.barrier.emit_error(error))?;
            let left = self.barrier.resource(self.generation, true);
            self.grant.set_resource(left);
            // All participants are leaving, so it does not matter how the entry is removed.
            if let Err(ReleaseError::Unconfirmed(error)) = self.grant.release().await {
                session
                    .client()
                    .report(Severity::Warning, "leaving a barrier", error);
            }
            self.barrier.end_if_empty(self.generation).await;
            Ok(())
        })
    }

    /// Marks the entry as leaving and waits until all participants are leaving.
    async fn wait(&self, session: &SessionRef) -> Result<(), BarrierError> {
        let value = BarrierKeys::participant_value(true);
        let mark = |key| Operation::put_leased(key, &value, session.id());
        let entries = self.grant.entries().iter().map(|entry| &entry.key);
        let leave = Transaction::when(self.grant.still_held()).then(entries.map(mark));
        let operation = "leaving a barrier";
        let mut outcome = self.grant.change(leave.clone(), operation).await;
        // The other participants wait for this mark.
        if let Err(TransactError::Full { .. }) = outcome {
            let leave = Reserve::Records.request(leave);
            outcome = self.grant.change(leave, operation).await;
        }
        match outcome {
            Ok(UpdateOutcome::Done) => {}
            Ok(UpdateOutcome::NotHeld { .. } | UpdateOutcome::SessionEnded(_)) => {
                let end = match self.grant.mark_lost() {
                    HoldEnd::Lost(LossCause::Session(end)) => QueueError::Session(end),
                    HoldEnd::Lost(LossCause::Removed) | HoldEnd::Released => QueueError::Removed,
                };
                return Err(self.barrier.error(end));
            }
            Err(error) => return Err(self.barrier.error(QueueError::Transact(error))),
        }
        let keys = &self.barrier.keys;
        let mut backoff = session.backoff();
        loop {
            let state = self.barrier.read_state(&mut backoff).await?;
            let inside = match state.exit(self.generation) {
                Exit::Open => return Ok(()),
                Exit::Blocked(inside) => inside,
                Exit::Reset => return Err(self.barrier.reset_error()),
            };
            let operation = "watching a barrier";
            let after = state.revision;
            let may_end = |change: &_| keys.may_end_leaving(change, &inside);
            backoff
                .wait_for_change(operation, keys.range(), after, may_end)
                .await;
        }
    }
}

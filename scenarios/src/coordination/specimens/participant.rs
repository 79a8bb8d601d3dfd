//! The steps from which the specimens build their primitives.

use std::time::Duration;

use steadfast::coordination::{Coordinator, FencingToken, Session, SessionOptions};
use steadfast::event::{CoordinationEvent, Event};
use steadfast::runtime::{Clock as _, EntropyStream, Observer as _};
use steadfast::store::{Compare, Operation, Revision, Store, TransactError, Transaction};
use steadfast_sim::{SimRuntime, Simulated as _};

use crate::coordination::workload::pause;

/// A client with one session, whose primitive has a bug of type `B`.
pub(super) struct Participant<B> {
    pub(super) runtime: SimRuntime,
    pub(super) session: Session,
    pub(super) bug: B,
}

impl<B: Copy> Participant<B> {
    /// Opens a session after a [`pause`] of up to `pause_max` milliseconds.
    pub(super) async fn open(
        coordinator: &Coordinator,
        bug: B,
        ttl: Duration,
        pause_max: u64,
        rng: &mut EntropyStream,
    ) -> Self {
        let runtime = coordinator.node().simulator().clone();
        loop {
            pause(&runtime, rng, pause_max).await;
            if let Ok(session) = coordinator.session(SessionOptions::ttl(ttl)).await {
                return Self {
                    runtime,
                    session,
                    bug,
                };
            }
        }
    }

    pub(super) fn store(&self) -> &Store {
        self.session.store()
    }

    pub(super) fn emit(&self, event: CoordinationEvent) {
        self.runtime.observe(&Event::Coordination(event));
    }

    /// Writes a key under the session. Returns the revision, or `None` if the condition fails.
    pub(super) async fn put_if(
        &self,
        condition: Option<Compare>,
        key: &str,
    ) -> Result<Option<Revision>, TransactError> {
        let put = Operation::put_leased(key, "here", self.session.id());
        let done = self
            .store()
            .transact(Transaction::when(condition).then([put]))
            .await?;
        Ok(done.succeeded.then_some(done.revision))
    }

    /// Creates a key if it is free. With `checks_first`, the check and the write are not atomic.
    pub(super) async fn create(
        &self,
        key: &str,
        checks_first: bool,
    ) -> Result<Option<Revision>, TransactError> {
        if !checks_first {
            return self.put_if(Some(Compare::missing(key)), key).await;
        }
        match self.store().get(key).await {
            Ok(None) => self.put_if(None, key).await,
            Ok(Some(_)) | Err(_) => Ok(None),
        }
    }

    /// Deletes a key, if it was `created` at that revision or none is given. Returns whether the
    /// condition held.
    pub(super) async fn delete(
        &self,
        key: &str,
        created: Option<Revision>,
    ) -> Result<bool, TransactError> {
        let condition = created.map(|revision| Compare::create_revision(key, revision));
        let delete = Transaction::when(condition).then([Operation::delete(key)]);
        Ok(self.store().transact(delete).await?.succeeded)
    }

    /// Returns the token of a new key, or else one that is derived from the node's clock.
    pub(super) fn token(&self, created: Revision, by_clock: bool) -> FencingToken {
        let time = Revision(self.runtime.unix_time().as_micros() as u64);
        FencingToken(if by_clock { time } else { created })
    }
}

/// A guard that emits the end of a hold when it is dropped, even if the holder is killed.
pub(super) struct OnDrop<F: Fn()>(pub(super) F);

impl<F: Fn()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        self.0();
    }
}

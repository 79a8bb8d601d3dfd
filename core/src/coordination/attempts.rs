//! Retries of one call within its timeout, for recipes without a session.

use std::error::Error;
use std::time::Duration;

use super::coordinator_state::CoordinatorState;
use super::patience::{Patience, may_pass};
use crate::runtime::{Clock as _, Timestamp};
use crate::store::{Key, KeyRange, Read, ReadError, Reading, Store, TransactError};

/// Retries until the outcome is known, an error is permanent, or the timeout elapses. The
/// first attempt is made even with a zero timeout.
pub(super) struct Attempts<'a> {
    coordinator: &'a CoordinatorState,
    began: Timestamp,
    within: Duration,
    patience: Patience,
}

impl<'a> Attempts<'a> {
    /// The minimum timeout of one attempt, if that much time remains.
    const SHORTEST: Duration = Duration::from_millis(50);

    pub(super) fn begin(coordinator: &'a CoordinatorState, within: Duration) -> Self {
        Self {
            coordinator,
            began: coordinator.node.runtime().now(),
            within,
            patience: Patience::new(),
        }
    }

    pub(super) const fn within(&self) -> Duration {
        self.within
    }

    /// Returns the time elapsed since the call began.
    pub(super) fn took(&self) -> Duration {
        self.coordinator.node.runtime().now().since(self.began)
    }

    pub(super) fn left(&self) -> Duration {
        self.within.saturating_sub(self.took())
    }

    /// Returns a store handle for one attempt. Its timeout is half of the remaining time,
    /// which leaves the rest to resolve an attempt with an unknown outcome.
    pub(super) fn store(&self) -> Store {
        let (store, left) = (&self.coordinator.store, self.left());
        let limit = (left / 2).max(Self::SHORTEST).min(left);
        store.within(limit.min(store.limit()))
    }

    /// Performs a linearizable read of one key.
    pub(super) async fn read(
        &mut self,
        doing: &'static str,
        key: &Key,
    ) -> Result<Reading, ReadError> {
        loop {
            let read = Read::new(KeyRange::key(key));
            let error = match self.store().read(read).await {
                Ok(reading) => return Ok(reading),
                Err(error) => error,
            };
            let may_pass = matches!(&error, ReadError::Unavailable(error) if error.may_pass());
            if !may_pass || !self.pause(doing, error.clone()).await {
                return Err(error);
            }
        }
    }

    /// Backs off after a failed transaction. Returns `true` if it should be retried.
    pub(super) async fn after(&mut self, doing: &'static str, error: &TransactError) -> bool {
        may_pass(error) && self.pause(doing, error.clone()).await
    }

    /// Backs off before the next attempt. Returns `true` if time remains for it.
    async fn pause<E>(&mut self, doing: &'static str, error: E) -> bool
    where
        E: Error + Send + 'static,
    {
        let pause = self.patience.next_pause(self.coordinator, doing, error);
        let pause = pause.min(self.left());
        self.coordinator.node.runtime().sleep(pause).await;
        !self.left().is_zero()
    }
}

//! Retries of store requests with exponential backoff.

use std::error::Error;
use std::time::Duration;

use super::client::StoreClient;
use crate::failure::Severity;
use crate::runtime::{Clock as _, Timestamp};
use crate::store::{
    Change, Key, KeyRange, Read, ReadError, Reading, Revision, Store, TransactError, Transacted,
    Transaction, Unknown, WatchError,
};
use crate::supervision::Backoff;

const BACKOFF: Backoff = Backoff::doubling(Duration::from_millis(10), Duration::from_millis(500));

/// The backoff state of one call, and whether an error has been reported.
pub(crate) struct CallBackoff<'a> {
    client: &'a StoreClient,
    next: Duration,
    reported: bool,
}

impl<'a> CallBackoff<'a> {
    pub(crate) const fn new(client: &'a StoreClient) -> Self {
        Self {
            client,
            next: BACKOFF.base,
            reported: false,
        }
    }

    /// Waits before the next attempt. Only the first error of a call is reported, as a
    /// warning; the others are most likely the same.
    pub(crate) async fn sleep(
        &mut self,
        operation: &'static str,
        error: impl Error + Send + 'static,
    ) {
        let delay = self.next_delay(operation, error);
        self.client.runtime().sleep(delay).await;
    }

    /// Like [`sleep`](Self::sleep), but returns the delay instead of sleeping.
    fn next_delay(
        &mut self,
        operation: &'static str,
        error: impl Error + Send + 'static,
    ) -> Duration {
        let runtime = self.client.runtime();
        let delay = runtime.interval("coordination.retry", self.next);
        self.next = BACKOFF.after(self.next);
        if !self.reported {
            self.reported = true;
            self.client.report(Severity::Warning, operation, error);
        }
        delay
    }

    /// Retries a read until it succeeds or fails permanently.
    pub(crate) async fn read(
        &mut self,
        operation: &'static str,
        read: Read,
    ) -> Result<Reading, ReadError> {
        loop {
            match self.client.coordination_store.read(read.clone()).await {
                Err(ReadError::Unavailable(unavailable)) if unavailable.is_retryable() => {
                    self.sleep(operation, unavailable).await;
                }
                result => return result,
            }
        }
    }

    /// Waits for the first change after `after` that satisfies `is_relevant`. Returns `false`
    /// if the watch failed first, in which case the caller must read again.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub(crate) async fn wait_for_change(
        &mut self,
        operation: &'static str,
        range: KeyRange,
        after: Revision,
        is_relevant: impl Fn(&Change) -> bool + Send,
    ) -> bool {
        let watching = async {
            let store = &self.client.coordination_store;
            let mut watch = store.watch_from(range, after.next()).await?;
            loop {
                let changes = watch.next().await?;
                if changes.changes.iter().any(&is_relevant) {
                    return Ok(());
                }
            }
        };
        match watching.await {
            Ok(()) => return true,
            // The store is available, and the caller's next read gets a newer revision, so there is
            // no need to back off.
            Err(WatchError::Compacted { .. }) => {}
            Err(error) => self.sleep(operation, error).await,
        }
        false
    }
}

/// Returns `true` if retrying the transaction may have a different outcome.
pub(crate) const fn is_retryable(error: &TransactError) -> bool {
    match error {
        TransactError::Unknown(_) => true,
        TransactError::Unavailable(error) => error.is_retryable(),
        TransactError::Invalid(_)
        | TransactError::LeaseNotFound { .. }
        | TransactError::Full { .. } => false,
    }
}

/// The state of a retried transaction. Kept outside the retrying future so that it can be
/// inspected after a timeout.
#[derive(Default)]
pub(crate) struct IdempotentRetry {
    /// Whether an attempt had an unknown outcome and may have taken effect.
    pub(crate) in_doubt: bool,
    /// The first unknown outcome, or else the rejection of the last attempt if that has ended.
    error: Option<TransactError>,
}

impl IdempotentRetry {
    /// Retries `change`, which must be idempotent, until it completes or fails permanently.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change may or may not take effect.
    pub(crate) async fn transact(
        &mut self,
        backoff: &mut CallBackoff<'_>,
        change: Transaction,
        operation: &'static str,
    ) -> Result<Transacted, TransactError> {
        loop {
            // A timeout during this attempt leaves its outcome unknown, so an earlier rejection
            // must not be returned for it.
            if !self.in_doubt {
                self.error = None;
            }
            let store = &backoff.client.coordination_store;
            let error = match store.transact(change.clone()).await {
                Ok(done) => return Ok(done),
                Err(error) => error,
            };
            if !self.in_doubt {
                self.in_doubt = matches!(error, TransactError::Unknown(_));
                self.error = Some(error.clone());
            }
            if is_retryable(&error) {
                backoff.sleep(operation, error).await;
            } else if let TransactError::Unavailable(_) | TransactError::Full { .. } = error {
                // These promise that there was no effect, which an earlier unknown outcome
                // contradicts.
                return Err(self.error.take().unwrap_or(error));
            } else {
                return Err(error);
            }
        }
    }

    /// Returns the error of a transaction that has timed out after `limit`. Its outcome is unknown
    /// unless the store has rejected every attempt.
    pub(crate) fn into_timeout_error(self, limit: Duration) -> TransactError {
        self.error.unwrap_or(Unknown::TimedOut { limit }.into())
    }
}

/// Retries until the outcome is known, an error is permanent, or the timeout elapses. The
/// first attempt is made even with a zero timeout.
pub(crate) struct RetryBudget<'a> {
    client: &'a StoreClient,
    started_at: Timestamp,
    within: Duration,
    backoff: CallBackoff<'a>,
}

impl<'a> RetryBudget<'a> {
    /// The minimum timeout of one attempt, if that much time remains.
    const MIN_ATTEMPT_TIMEOUT: Duration = Duration::from_millis(50);

    pub(crate) fn new(client: &'a StoreClient, within: Duration) -> Self {
        Self {
            client,
            started_at: client.runtime().now(),
            within,
            backoff: CallBackoff::new(client),
        }
    }

    pub(crate) const fn within(&self) -> Duration {
        self.within
    }

    /// Returns the time elapsed since the call began.
    pub(crate) fn elapsed(&self) -> Duration {
        self.client.runtime().now().since(self.started_at)
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.within.saturating_sub(self.elapsed())
    }

    /// Returns a store handle for one attempt. Its timeout is half of the remaining time,
    /// which leaves the rest to resolve an attempt with an unknown outcome.
    pub(crate) fn store(&self) -> Store {
        let store = &self.client.application_store;
        let remaining = self.remaining();
        let limit = (remaining / 2)
            .max(Self::MIN_ATTEMPT_TIMEOUT)
            .min(remaining);
        store.within(limit.min(store.limit()))
    }

    /// Performs a linearizable read of one key.
    pub(crate) async fn read(
        &mut self,
        operation: &'static str,
        key: &Key,
    ) -> Result<Reading, ReadError> {
        loop {
            let read = Read::new(KeyRange::key(key));
            let error = match self.store().read(read).await {
                Ok(reading) => return Ok(reading),
                Err(error) => error,
            };
            let is_retryable =
                matches!(&error, ReadError::Unavailable(error) if error.is_retryable());
            if !is_retryable || !self.sleep(operation, error.clone()).await {
                return Err(error);
            }
        }
    }

    /// Backs off after a failed transaction. Returns `true` if it should be retried.
    pub(crate) async fn should_retry(
        &mut self,
        operation: &'static str,
        error: &TransactError,
    ) -> bool {
        is_retryable(error) && self.sleep(operation, error.clone()).await
    }

    /// Backs off before the next attempt. Returns `true` if time remains for it.
    async fn sleep(&mut self, operation: &'static str, error: impl Error + Send + 'static) -> bool {
        let delay = self.backoff.next_delay(operation, error);
        let delay = delay.min(self.remaining());
        self.client.runtime().sleep(delay).await;
        !self.remaining().is_zero()
    }
}

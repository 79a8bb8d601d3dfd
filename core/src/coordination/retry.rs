//! Retries of store requests with exponential backoff.

use std::error::Error;
use std::time::Duration;

use super::client::StoreClient;
use crate::failure::Severity;
use crate::runtime::{Clock as _, Timestamp};
use crate::store::{
    Change, Key, KeyRange, Read, ReadError, Reading, Revision, Store, TransactError, Transacted,
    Transaction, WatchError,
};

/// The backoff state of one call, and whether an error has been reported.
pub(crate) struct Patience<'a> {
    client: &'a StoreClient,
    next: Duration,
    reported: bool,
}

impl<'a> Patience<'a> {
    const FIRST: Duration = Duration::from_millis(10);
    const LONGEST: Duration = Duration::from_millis(500);

    pub(crate) const fn new(client: &'a StoreClient) -> Self {
        Self {
            client,
            next: Self::FIRST,
            reported: false,
        }
    }

    /// Waits before the next attempt. Only the first error of a call is reported, as a
    /// warning; the others are most likely the same.
    pub(crate) async fn pause(&mut self, doing: &'static str, error: impl Error + Send + 'static) {
        let delay = self.next_pause(doing, error);
        self.client.runtime().sleep(delay).await;
    }

    /// Like [`pause`](Self::pause), but returns the delay instead of sleeping.
    fn next_pause(&mut self, doing: &'static str, error: impl Error + Send + 'static) -> Duration {
        let delay = self.next;
        self.next = (self.next * 2).min(Self::LONGEST);
        if !std::mem::replace(&mut self.reported, true) {
            self.client.report(Severity::Warning, doing, error);
        }
        delay
    }

    /// Retries a read until it succeeds or fails permanently.
    pub(crate) async fn read(
        &mut self,
        doing: &'static str,
        read: Read,
    ) -> Result<Reading, ReadError> {
        loop {
            match self.client.store.read(read.clone()).await {
                Err(ReadError::Unavailable(unavailable)) if unavailable.may_pass() => {
                    self.pause(doing, unavailable).await;
                }
                answer => return answer,
            }
        }
    }

    /// Waits for the first change after `after` that satisfies `matters`. Returns `false`
    /// if the watch failed first, in which case the caller must read again.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub(crate) async fn wait_for_change(
        &mut self,
        doing: &'static str,
        range: KeyRange,
        after: Revision,
        matters: impl Fn(&Change) -> bool + Send,
    ) -> bool {
        let watching = async {
            let mut watch = self.client.store.watch_from(range, after.next()).await?;
            loop {
                let changes = watch.next().await?;
                if changes.changes.iter().any(&matters) {
                    return Ok(());
                }
            }
        };
        match watching.await {
            Ok(()) => return true,
            Err(WatchError::Compacted { .. }) => {}
            Err(error) => self.pause(doing, error).await,
        }
        false
    }
}

/// Returns `true` if retrying the transaction may have a different outcome.
pub(crate) const fn may_pass(error: &TransactError) -> bool {
    match error {
        TransactError::Unknown(_) => true,
        TransactError::Unavailable(error) => error.may_pass(),
        TransactError::Invalid(_)
        | TransactError::LeaseNotFound { .. }
        | TransactError::Full { .. } => false,
    }
}

/// The state of a retried transaction. Kept outside the retrying future so that it can be
/// inspected after a timeout.
#[derive(Default)]
pub(crate) struct RetryUntilKnown {
    /// Whether an attempt had an unknown outcome and may have taken effect.
    pub(crate) in_doubt: bool,
    pub(crate) last_error: Option<TransactError>,
}

impl RetryUntilKnown {
    /// Retries `change`, which must be idempotent, until it completes or fails permanently.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change may or may not take effect.
    pub(crate) async fn transact(
        &mut self,
        patience: &mut Patience<'_>,
        change: Transaction,
        doing: &'static str,
    ) -> Result<Transacted, TransactError> {
        loop {
            let error = match patience.client.store.transact(change.clone()).await {
                Ok(done) => return Ok(done),
                Err(error) if !may_pass(&error) => return Err(error),
                Err(error) => error,
            };
            self.in_doubt |= matches!(error, TransactError::Unknown(_));
            self.last_error = Some(error.clone());
            patience.pause(doing, error).await;
        }
    }
}

/// Retries until the outcome is known, an error is permanent, or the timeout elapses. The
/// first attempt is made even with a zero timeout.
pub(crate) struct Attempts<'a> {
    client: &'a StoreClient,
    began: Timestamp,
    within: Duration,
    patience: Patience<'a>,
}

impl<'a> Attempts<'a> {
    /// The minimum timeout of one attempt, if that much time remains.
    const SHORTEST: Duration = Duration::from_millis(50);

    pub(crate) fn begin(client: &'a StoreClient, within: Duration) -> Self {
        Self {
            client,
            began: client.runtime().now(),
            within,
            patience: Patience::new(client),
        }
    }

    pub(crate) const fn within(&self) -> Duration {
        self.within
    }

    /// Returns the time elapsed since the call began.
    pub(crate) fn took(&self) -> Duration {
        self.client.runtime().now().since(self.began)
    }

    pub(crate) fn left(&self) -> Duration {
        self.within.saturating_sub(self.took())
    }

    /// Returns a store handle for one attempt. Its timeout is half of the remaining time,
    /// which leaves the rest to resolve an attempt with an unknown outcome.
    pub(crate) fn store(&self) -> Store {
        let (store, left) = (&self.client.store, self.left());
        let limit = (left / 2).max(Self::SHORTEST).min(left);
        store.within(limit.min(store.limit()))
    }

    /// Performs a linearizable read of one key.
    pub(crate) async fn read(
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
    pub(crate) async fn after(&mut self, doing: &'static str, error: &TransactError) -> bool {
        may_pass(error) && self.pause(doing, error.clone()).await
    }

    /// Backs off before the next attempt. Returns `true` if time remains for it.
    async fn pause(&mut self, doing: &'static str, error: impl Error + Send + 'static) -> bool {
        let delay = self.patience.next_pause(doing, error);
        self.client.runtime().sleep(delay.min(self.left())).await;
        !self.left().is_zero()
    }
}

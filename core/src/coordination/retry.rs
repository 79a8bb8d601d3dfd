//! Retries of store requests with exponential backoff.

use std::error::Error;
use std::time::Duration;

use super::queue::QueueError;
use super::session::{CoordinatorState, SessionState};
use crate::failure::Severity;
use crate::runtime::{Clock as _, Timestamp};
use crate::store::{
    Change, Key, KeyRange, Read, ReadError, Reading, Revision, Store, TransactError, Transacted,
    Transaction, WatchError,
};

/// The backoff state of one call, and whether an error has been reported.
pub(crate) struct Patience {
    next: Duration,
    reported: bool,
}

impl Patience {
    const FIRST: Duration = Duration::from_millis(10);
    const LONGEST: Duration = Duration::from_millis(500);

    pub(crate) const fn new() -> Self {
        Self {
            next: Self::FIRST,
            reported: false,
        }
    }

    /// Waits before the next attempt. Only the first error of a call is reported, as a
    /// warning; the others are most likely the same.
    pub(crate) async fn pause<E>(&mut self, session: &SessionState, doing: &'static str, error: E)
    where
        E: Error + Send + 'static,
    {
        let pause = self.next_pause(session.coordinator(), doing, error);
        session.runtime().sleep(pause).await;
    }

    /// Like [`pause`](Self::pause), for callers without a session. Returns the delay
    /// instead of sleeping.
    pub(crate) fn next_pause<E>(
        &mut self,
        coordinator: &CoordinatorState,
        doing: &'static str,
        error: E,
    ) -> Duration
    where
        E: Error + Send + 'static,
    {
        let pause = self.next;
        self.next = (self.next * 2).min(Self::LONGEST);
        if !std::mem::replace(&mut self.reported, true) {
            coordinator.report(Severity::Warning, doing, error);
        }
        pause
    }

    /// Retries a read until it succeeds or fails permanently.
    pub(crate) async fn read(
        &mut self,
        session: &SessionState,
        doing: &'static str,
        read: Read,
    ) -> Result<Reading, ReadError> {
        loop {
            match session.store().read(read.clone()).await {
                Err(ReadError::Unavailable(unavailable)) if unavailable.may_pass() => {
                    self.pause(session, doing, unavailable).await;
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
        session: &SessionState,
        doing: &'static str,
        range: KeyRange,
        after: Revision,
        matters: impl Fn(&Change) -> bool + Send,
    ) -> bool {
        let watching = async {
            let mut watch = session.store().watch_from(range, after.next()).await?;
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
            Err(error) => self.pause(session, doing, error).await,
        }
        false
    }

    /// Handles a failed transaction: backs off if it is retryable, and returns the error
    /// otherwise. A transaction with an unknown outcome is fenced, so that it cannot take
    /// effect after the next one.
    pub(crate) async fn after(
        &mut self,
        session: &SessionState,
        doing: &'static str,
        error: TransactError,
    ) -> Result<(), QueueError> {
        if let TransactError::LeaseNotFound { .. } = error {
            return Err(QueueError::Session(session.gone()));
        }
        if !may_pass(&error) {
            return Err(QueueError::Transact(error));
        }
        let is_unknown = matches!(error, TransactError::Unknown(_));
        self.pause(session, doing, error).await;
        if is_unknown {
            session.fence_late_requests().await;
        }
        Ok(())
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
        session: &SessionState,
        patience: &mut Patience,
        change: Transaction,
        doing: &'static str,
    ) -> Result<Transacted, TransactError> {
        loop {
            let error = match session.store().transact(change.clone()).await {
                Ok(done) => return Ok(done),
                Err(error) if !may_pass(&error) => return Err(error),
                Err(error) => error,
            };
            self.in_doubt |= matches!(error, TransactError::Unknown(_));
            self.last_error = Some(error.clone());
            patience.pause(session, doing, error).await;
        }
    }
}

/// Retries until the outcome is known, an error is permanent, or the timeout elapses. The
/// first attempt is made even with a zero timeout.
pub(crate) struct Attempts<'a> {
    coordinator: &'a CoordinatorState,
    began: Timestamp,
    within: Duration,
    patience: Patience,
}

impl<'a> Attempts<'a> {
    /// The minimum timeout of one attempt, if that much time remains.
    const SHORTEST: Duration = Duration::from_millis(50);

    pub(crate) fn begin(coordinator: &'a CoordinatorState, within: Duration) -> Self {
        Self {
            coordinator,
            began: coordinator.node.runtime().now(),
            within,
            patience: Patience::new(),
        }
    }

    pub(crate) const fn within(&self) -> Duration {
        self.within
    }

    /// Returns the time elapsed since the call began.
    pub(crate) fn took(&self) -> Duration {
        self.coordinator.node.runtime().now().since(self.began)
    }

    pub(crate) fn left(&self) -> Duration {
        self.within.saturating_sub(self.took())
    }

    /// Returns a store handle for one attempt. Its timeout is half of the remaining time,
    /// which leaves the rest to resolve an attempt with an unknown outcome.
    pub(crate) fn store(&self) -> Store {
        let (store, left) = (&self.coordinator.store, self.left());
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

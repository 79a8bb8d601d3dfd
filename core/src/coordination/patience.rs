//! Retries with exponential backoff.

use std::error::Error;
use std::time::Duration;

use super::coordinator_state::CoordinatorState;
use super::error::QueueError;
use super::session::SessionState;
use crate::failure::Severity;
use crate::runtime::Clock as _;
use crate::store::{
    Change, KeyRange, Read, ReadError, Reading, Revision, TransactError, WatchError,
};

/// The backoff state of one call, and whether an error has been reported.
pub(super) struct Patience {
    next: Duration,
    reported: bool,
}

impl Patience {
    const FIRST: Duration = Duration::from_millis(10);
    const LONGEST: Duration = Duration::from_millis(500);

    pub(super) const fn new() -> Self {
        Self {
            next: Self::FIRST,
            reported: false,
        }
    }

    /// Waits before the next attempt. Only the first error of a call is reported, as a
    /// warning; the others are most likely the same.
    pub(super) async fn pause<E>(&mut self, session: &SessionState, doing: &'static str, error: E)
    where
        E: Error + Send + 'static,
    {
        let pause = self.next_pause(session.coordinator(), doing, error);
        session.runtime().sleep(pause).await;
    }

    /// Like [`pause`](Self::pause), for callers without a session. Returns the delay
    /// instead of sleeping.
    pub(super) fn next_pause<E>(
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
    pub(super) async fn read(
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
    pub(super) async fn wait_for_change(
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
    pub(super) async fn after(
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
pub(super) const fn may_pass(error: &TransactError) -> bool {
    match error {
        TransactError::Unknown(_) => true,
        TransactError::Unavailable(error) => error.may_pass(),
        TransactError::Invalid(_)
        | TransactError::LeaseNotFound { .. }
        | TransactError::Full { .. } => false,
    }
}

//! Retrying an idempotent transaction until its outcome is known.

use super::patience::{Patience, may_pass};
use super::session::SessionState;
use crate::store::{TransactError, Transacted, Transaction};

/// The state of a retried transaction. Kept outside the retrying future so that it can be
/// inspected after a timeout.
#[derive(Default)]
pub(super) struct RetryUntilKnown {
    /// Whether an attempt had an unknown outcome and may have taken effect.
    pub(super) in_doubt: bool,
    pub(super) last_error: Option<TransactError>,
}

impl RetryUntilKnown {
    /// Retries `change`, which must be idempotent, until it completes or fails permanently.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the change may or may not take effect.
    pub(super) async fn transact(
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

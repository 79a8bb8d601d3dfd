//! Observation of leader changes.

use std::fmt;

use super::error::ElectionError;
use super::leader::{LeaderChange, attest_leader};
use super::view::View;
use crate::coordination::queue::QueueError;
use crate::coordination::session::{Session, SessionState};
use crate::event::{CoordinationEvent, ElectionEvent};
use crate::label::Label;
use crate::runtime::BoxFuture;
use crate::store::{KeyRange, Read, Watch, WatchError};

/// Observes the leader of an election. Does nothing unless [`next`](Self::next) is called.
pub struct Observer {
    state: ObserverState,
    session: Session,
}

impl Observer {
    pub(super) fn new(session: &Session, election: Label, range: KeyRange) -> Self {
        let state = ObserverState {
            election,
            range,
            number: session.state().next_observer(),
            view: View::default(),
            stale: true,
            watch: None,
        };
        let session = session.clone();
        Self { state, session }
    }

    /// Waits for the next change. The first call returns the current leader; later calls
    /// return each change of the leader or its value. Retries while the store is
    /// unavailable.
    ///
    /// If the observer falls behind compaction, it skips the compacted changes and
    /// continues with the current leader.
    ///
    /// # Errors
    ///
    /// Returns [`ElectionError`] if the session has ended (`SessionEnded`) or a read fails
    /// permanently (`Unreadable`). The observer can be called again.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future loses no change.
    pub async fn next(&mut self) -> Result<LeaderChange, ElectionError> {
        self.state.next(self.session.state()).await
    }
}

impl fmt::Debug for Observer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Observer")
            .field("election", &self.state.election)
            .field("revision", &self.state.view.revision())
            .finish_non_exhaustive()
    }
}

struct ObserverState {
    election: Label,
    /// The key range of the candidates.
    range: KeyRange,
    number: u64,
    view: View,
    /// Whether the candidates must be read before the next change.
    stale: bool,
    watch: Option<Watch>,
}

impl ObserverState {
    fn next<'a>(
        &'a mut self,
        session: &'a SessionState,
    ) -> BoxFuture<'a, Result<LeaderChange, ElectionError>> {
        Box::pin(async move {
            let change = session.unless_ended(self.advance(session)).await;
            let change = change.map_err(|end| self.error(QueueError::Session(end)))??;
            let observed = ElectionEvent::Observed {
                election: self.election.clone(),
                observer: self.number,
                term: change.leader.as_ref().map(|leader| leader.term),
                revision: change.revision,
            };
            session.emit(CoordinationEvent::Election(observed));
            attest_leader(
                session.runtime(),
                &self.election,
                "observe",
                change.leader.as_ref(),
            );
            Ok(change)
        })
    }

    async fn advance(&mut self, session: &SessionState) -> Result<LeaderChange, ElectionError> {
        let operation = "observing an election";
        let mut backoff = session.backoff();
        loop {
            if self.stale {
                let read = Read::new(self.range.clone());
                let reading = backoff.read(operation, read).await;
                let reading = reading.map_err(|error| self.error(QueueError::Read(error)))?;
                self.stale = false;
                self.watch = None;
                if let Some(change) = self.view.read(&reading) {
                    return Ok(change);
                }
            }
            match self.watch(session).await {
                Ok(Some(change)) => return Ok(change),
                Ok(None) => {}
                Err(WatchError::Compacted { .. }) => self.stale = true,
                Err(error) => {
                    self.watch = None;
                    // If the error is permanent, the next read returns it.
                    self.stale |=
                        matches!(&error, WatchError::Unavailable(cause) if !cause.is_retryable());
                    backoff.sleep(operation, error).await;
                }
            }
        }
    }

    /// Applies the next changes from the store.
    async fn watch(&mut self, session: &SessionState) -> Result<Option<LeaderChange>, WatchError> {
        let watch = match &mut self.watch {
            Some(watch) => watch,
            None => {
                let from = self.view.revision().next();
                let watch = session.store().watch_from(self.range.clone(), from).await?;
                self.watch.insert(watch)
            }
        };
        let changes = watch.next().await?;
        Ok(self.view.change(&changes))
    }

    fn error(&self, error: QueueError) -> ElectionError {
        ElectionError::from_queue(error, self.election.clone())
    }
}

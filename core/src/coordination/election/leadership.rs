//! The leadership of a session.

use std::fmt;
use std::sync::Arc;

use super::leader::LeaderRecord;
use crate::coordination::error::{ElectionError, ReleaseError};
use crate::coordination::held::{Changed, Held};
use crate::coordination::kind::PermitRequest;
use crate::coordination::session::{HoldEnd, Session};
use crate::event::{CoordinationEvent, ElectionEvent};
use crate::label::Label;
use crate::runtime::{AnyRuntime, BoxFuture, Runtime};
use crate::store::{Operation, Transacted, Transaction, Value};
use crate::types::{FencingToken, LossCause};

/// Leads an election. Cheap to clone; dropping the last clone resigns in the background.
///
/// A leadership can be lost while it exists, if its session ends. The leader learns that from
/// [`lost`](Self::lost) or [`is_leading`](Self::is_leading), at least a session's
/// [delay](crate::coordination::SessionOptions::delay) before the next one leads, as long as
/// the clocks of leader and store run at nearly the same pace and nobody
/// [ends the session in the store](Session#lost-sessions). A leader that does not look, or is
/// paused, learns nothing: pass the [`term`](Self::term) to whatever it writes to.
#[must_use = "a leader leads as long as its leadership exists"]
pub struct Leadership<R: Runtime = AnyRuntime> {
    led: Arc<Led>,
    // Dropped last: it may be what keeps the session open.
    session: Session<R>,
}

impl<R: Runtime> Clone for Leadership<R> {
    fn clone(&self) -> Self {
        Self::new(self.led.clone(), &self.session)
    }
}

impl<R: Runtime> Leadership<R> {
    pub(super) fn new(led: Arc<Led>, session: &Session<R>) -> Self {
        let session = session.clone();
        Self { led, session }
    }

    /// The term: higher than that of every earlier leader of this election.
    #[must_use]
    pub fn term(&self) -> FencingToken {
        self.led.held.token()
    }

    /// The session that leads.
    #[must_use]
    pub fn session(&self) -> &Session<R> {
        &self.session
    }

    /// Whether the session leads now, as far as this node knows: by its clock, by what the
    /// store has said, and by who else on this node was elected.
    #[must_use]
    pub fn is_leading(&self) -> bool {
        self.led.held.is_held()
    }

    /// Waits until the leadership is lost: its session has ended, or somebody deleted its key
    /// from the store. Never completes once it was resigned.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses nothing.
    pub async fn lost(&self) -> LossCause {
        self.led.held.lost().await
    }

    /// What to save so that [`Election::resume`](super::Election::resume) can continue the
    /// leadership after a restart.
    #[must_use]
    pub fn record(&self) -> Option<LeaderRecord> {
        self.led.record()
    }

    /// Changes the value that observers see.
    ///
    /// # Errors
    ///
    /// See [`ElectionError`]; `NotLeader` if the leadership was lost or resigned.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future leaves open whether the value changes.
    pub async fn proclaim(&self, value: impl Into<Value>) -> Result<(), ElectionError> {
        self.led.proclaim(value.into()).await
    }

    /// Executes operations in the store only if the session still leads: the check and the
    /// operations are one transaction.
    ///
    /// # Errors
    ///
    /// See [`ElectionError`]; `NotLeader` if the session does not lead, and nothing happened.
    /// An unknown outcome is `Refused`.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future leaves open whether the operations are executed.
    pub async fn transact(
        &self,
        operations: impl IntoIterator<Item = Operation>,
    ) -> Result<Transacted, ElectionError> {
        self.led.transact(operations.into_iter().collect()).await
    }

    /// Resigns, and waits until the store has confirmed it, for the
    /// [limit](crate::store::Store::limit) of one operation at most. Then the next candidate
    /// leads.
    ///
    /// # Errors
    ///
    /// See [`ReleaseError`]. The session does not lead any more in any case.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future resigns in the background.
    pub async fn resign(&self) -> Result<(), ReleaseError> {
        self.led.held.release().await
    }
}

impl<R: Runtime> fmt::Debug for Leadership<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leadership")
            .field("election", &self.led.election)
            .field("term", &self.term())
            .field("leading", &self.is_leading())
            .finish_non_exhaustive()
    }
}

/// What the clones of a leadership share.
pub(super) struct Led {
    election: Label,
    pub(super) held: Held,
}

impl Led {
    pub(super) const fn new(election: Label, held: Held) -> Self {
        Self { election, held }
    }

    fn record(&self) -> Option<LeaderRecord> {
        let place = self.held.places().first()?;
        Some(LeaderRecord {
            key: place.key.clone(),
            term: self.held.token(),
        })
    }

    pub(super) fn proclaim(&self, value: Value) -> BoxFuture<'_, Result<(), ElectionError>> {
        Box::pin(async move {
            self.check()?;
            let election = self.election.clone();
            let put = self
                .held
                .put(PermitRequest::ALL_OF_ONE, &value, "proclaiming");
            match put.await {
                Ok(Changed::Done) => {
                    let session = self.held.session();
                    let proclaimed = ElectionEvent::Proclaimed {
                        election,
                        session: session.id(),
                        term: self.held.token(),
                    };
                    session.announce_all(vec![CoordinationEvent::Election(proclaimed)]);
                    Ok(())
                }
                Ok(Changed::NotHeld { .. } | Changed::SessionEnded(_)) => {
                    Err(self.not_leader(self.held.not_held()))
                }
                Err(source) => Err(ElectionError::Refused { election, source }),
            }
        })
    }

    fn transact(
        &self,
        operations: Vec<Operation>,
    ) -> BoxFuture<'_, Result<Transacted, ElectionError>> {
        Box::pin(async move {
            self.check()?;
            let guarded = Transaction::when(self.held.still_held()).then(operations);
            match self.held.session().store().transact(guarded).await {
                Ok(done) if done.succeeded => Ok(done),
                Ok(_) => Err(self.not_leader(self.held.not_held())),
                Err(source) => {
                    let election = self.election.clone();
                    Err(ElectionError::Refused { election, source })
                }
            }
        })
    }

    fn check(&self) -> Result<(), ElectionError> {
        let ended = self.held.ended();
        ended.map_or(Ok(()), |end| Err(self.not_leader(end)))
    }

    fn not_leader(&self, end: HoldEnd) -> ElectionError {
        ElectionError::NotLeader {
            election: self.election.clone(),
            cause: match end {
                HoldEnd::Released => None,
                HoldEnd::Lost(cause) => Some(cause),
            },
        }
    }
}

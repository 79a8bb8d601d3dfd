//! A barrier that a fixed number of participants enter and leave together.

use std::fmt;
use std::time::Duration;

use super::error::BarrierError;
use super::protocol::{BarrierClient, Participant};
use crate::coordination::session::Session;
use crate::label::Label;
use crate::store::Revision;
use crate::types::LossCause;

/// A distributed double barrier, like Curator's `DistributedDoubleBarrier`: no participant
/// enters before all have arrived, and none leaves before all others are leaving or gone.
/// Creating one does not access the store.
///
/// All participants must specify the same count; others are rejected with
/// [`Mismatch`](BarrierError::Mismatch). A participant that arrives while all are inside is
/// rejected with [`TooMany`](BarrierError::TooMany). Once all are leaving, the next
/// generation can enter immediately.
///
/// "All have arrived" means that all had an entry at the same store revision. A participant
/// stops counting once its session ends or its call returns an error. Each call to
/// [`enter`](Self::enter) is a separate participant, even within one session. A generation
/// whose participants all crashed leaves one key behind, which the next generation reuses.
///
/// Entering takes as many attempts as there are concurrent entrants; waiting takes one read
/// once all have arrived.
///
/// ```
/// # use std::time::Duration;
/// # use steadfast::coordination::{
/// #     Coordinator, CoordinatorOptions, DoubleBarrier, SessionOptions,
/// # };
/// # use steadfast::process::Node;
/// # use steadfast::runtime::{NodeId, tokio::TokioRuntime};
/// # use steadfast::store::LocalStore;
/// # let executor = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
/// # executor.block_on(async {
/// # let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
/// # let store = LocalStore::start(&node, "store", Default::default())?;
/// # let options = CoordinatorOptions::default();
/// # let coordinator = Coordinator::start(&node, "coordination", store, options).await?;
/// let session = coordinator.session(SessionOptions::default()).await?;
/// let limit = Duration::from_secs(5);
/// let barrier = DoubleBarrier::new(&session, "round", 2);
/// let other = DoubleBarrier::new(&session, "round", 2);
/// let beside = tokio::spawn(async move {
///     let guard = other.enter(limit).await?;
///     guard.leave(limit).await
/// });
/// let guard = barrier.enter(limit).await?;
/// guard.leave(limit).await?;
/// beside.await??;
/// # session.close().await?;
/// # node.stop(Duration::from_secs(1)).await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct DoubleBarrier {
    session: Session,
    name: Label,
    expected: u64,
}

impl DoubleBarrier {
    /// Creates a handle to the named double barrier with `expected` participants, for a
    /// session.
    pub fn new(session: &Session, name: impl Into<Label>, expected: u64) -> Self {
        Self {
            session: session.clone(),
            name: name.into(),
            expected,
        }
    }

    /// Returns the name of the barrier.
    #[must_use]
    pub const fn name(&self) -> &Label {
        &self.name
    }

    /// Returns the expected number of participants.
    #[must_use]
    pub const fn expected(&self) -> u64 {
        self.expected
    }

    /// Returns the maximum number of participants that the store supports.
    #[must_use]
    pub fn expected_max(&self) -> u64 {
        BarrierClient::expected_max(self.session.state())
    }

    fn client(&self) -> BarrierClient {
        BarrierClient::new(self.session.state(), &self.name)
    }

    /// Enters the barrier and waits up to `within` for all participants to arrive. On
    /// timeout, withdrawing takes up to one more store
    /// [timeout](crate::store::Store::limit), and the call still succeeds if the last
    /// participant arrives by then. Only if the store does not respond in that time either
    /// may this participant still count after the error, until its entry is removed in the
    /// background or with its session.
    ///
    /// # Errors
    ///
    /// Returns [`BarrierError`] on failure, in particular `Incomplete`, with the number of
    /// other participants present, if not all arrived in time.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the participant in the background or, if the store is
    /// unavailable, when its session ends.
    pub async fn enter(&self, within: Duration) -> Result<DoubleBarrierGuard, BarrierError> {
        let participant = self.client().enter(self.expected, within).await?;
        let session = self.session.clone();
        Ok(DoubleBarrierGuard {
            participant,
            session,
        })
    }

    /// Ends the current generation. All participants waiting to enter or leave fail with
    /// [`Reset`](BarrierError::Reset), and a new generation can begin. Returns the
    /// generation that was ended, if any.
    ///
    /// # Errors
    ///
    /// Returns [`BarrierError`] if the session has ended or the store fails. After
    /// `Refused`, the reset may still take effect.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the barrier may or may not be reset.
    pub async fn reset(&self) -> Result<Option<Revision>, BarrierError> {
        self.client().reset().await
    }
}

impl fmt::Debug for DoubleBarrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DoubleBarrier")
            .field("name", &self.name)
            .field("expected", &self.expected)
            .finish_non_exhaustive()
    }
}

/// A guard for a participant inside a [`DoubleBarrier`]. Dropping it leaves in the
/// background without waiting for the others.
#[must_use = "a participant stays inside as long as its guard exists"]
pub struct DoubleBarrierGuard {
    participant: Participant,
    // Dropped last: it may be the last handle that keeps the session open.
    session: Session,
}

impl DoubleBarrierGuard {
    /// Returns the generation, which is shared by all participants that entered together
    /// and increases with each round.
    #[must_use]
    pub const fn generation(&self) -> Revision {
        self.participant.generation()
    }

    /// Returns the participant's session.
    #[must_use]
    pub const fn session(&self) -> &Session {
        &self.session
    }

    /// Returns `true` if, as far as this node knows, the others still wait for this
    /// participant before leaving.
    #[must_use]
    pub fn is_inside(&self) -> bool {
        self.participant.grant().is_held()
    }

    /// Waits until this participant no longer counts, because its session ended or its key
    /// was deleted from the store.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) -> LossCause {
        self.participant.grant().lost().await
    }

    /// Leaves the barrier. Waits up to `within` until all others are leaving or gone, then
    /// up to one store [timeout](crate::store::Store::limit) for this participant's entry
    /// to be removed.
    ///
    /// # Errors
    ///
    /// Returns [`BarrierError`] on failure, typically `TimedOut`, `Reset`, `SessionEnded`
    /// or `Removed`. After an error, this participant has left without the others.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future leaves without waiting for the others.
    pub async fn leave(self, within: Duration) -> Result<(), BarrierError> {
        self.participant.leave(within).await
    }
}

impl fmt::Debug for DoubleBarrierGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DoubleBarrierGuard")
            .field("barrier", self.participant.barrier())
            .field("generation", &self.generation())
            .field("inside", &self.is_inside())
            .finish_non_exhaustive()
    }
}

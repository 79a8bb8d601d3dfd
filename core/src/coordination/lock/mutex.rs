//! A distributed mutex.

use std::fmt;
use std::time::Duration;

use super::acquire::{Wait, request_revocation};
use super::error::LockError;
use super::guard::LockGuard;
use crate::coordination::session::Session;
use crate::label::Label;
use crate::types::LockKind;

/// The recipe name of mutexes in keys and claims.
pub(super) const RECIPE: &str = "mutex";

/// A distributed mutex, held by one session at a time. Requests are granted in FIFO order
/// of their arrival at the store. Creating one does not access the store.
///
/// **Not reentrant.** If a session that holds or is waiting for the lock requests it again,
/// through any handle, the request fails immediately with
/// [`WouldDeadlock`](LockError::WouldDeadlock). Tasks that must exclude each other need
/// separate sessions.
///
/// ```
/// # use std::time::Duration;
/// # use steadfast::coordination::{Coordinator, CoordinatorOptions, Mutex, SessionOptions};
/// # use steadfast::process::Node;
/// # use steadfast::runtime::{NodeId, tokio::TokioRuntime};
/// # use steadfast::store::LocalStore;
/// # let executor = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
/// # executor.block_on(async {
/// # let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
/// let store = LocalStore::start(&node, "store", Default::default())?;
/// let options = CoordinatorOptions::default();
/// let coordinator = Coordinator::start(&node, "coordination", store, options).await?;
/// let session = coordinator.session(SessionOptions::default()).await?;
///
/// let mutex = Mutex::new(&session, "invoices");
/// let guard = mutex.lock(Duration::from_secs(5)).await?;
/// // Pass `guard.token()` to the protected resource, and let it refuse lower ones.
/// guard.release().await?;
/// # session.close().await?;
/// # node.stop(Duration::from_secs(1)).await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Mutex {
    session: Session,
    name: Label,
}

impl Mutex {
    /// Creates a handle to the named mutex for a session.
    pub fn new(session: &Session, name: impl Into<Label>) -> Self {
        let session = session.clone();
        let name = name.into();
        Self { session, name }
    }

    /// Returns the name of the mutex.
    #[must_use]
    pub const fn name(&self) -> &Label {
        &self.name
    }

    /// Acquires the lock, waiting up to `within`.
    ///
    /// # Errors
    ///
    /// Returns [`LockError`] if the wait times out, the session ends, or the request is
    /// rejected.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the request. Its queue entry is removed immediately
    /// or, if the store is unavailable, when the session ends.
    pub async fn lock(&self, within: Duration) -> Result<LockGuard, LockError> {
        self.acquire(Wait::Within(within)).await
    }

    /// Acquires the lock if it has no holder or waiter. A failed attempt leaves nothing in
    /// the store. A lock whose guard was dropped rather than released may remain locked
    /// briefly.
    ///
    /// # Errors
    ///
    /// Returns [`LockError`] on failure, in particular `Locked` if the lock has a holder or
    /// waiter.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the request.
    pub async fn try_lock(&self) -> Result<LockGuard, LockError> {
        self.acquire(Wait::No).await
    }

    /// Requests that all current holders release the lock, notifying them through
    /// [`revocation_requested`](LockGuard::revocation_requested). Returns the number of
    /// holders notified. The request persists for as long as the holder has the lock.
    ///
    /// # Errors
    ///
    /// Returns [`LockError`] if the session has ended or the store fails. Some holders may
    /// have been notified.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, some holders may have been notified.
    pub async fn request_revocation(&self) -> Result<usize, LockError> {
        request_revocation(self.session.state(), RECIPE, &self.name).await
    }

    async fn acquire(&self, wait: Wait) -> Result<LockGuard, LockError> {
        let names = vec![self.name.clone()];
        LockGuard::acquire(&self.session, RECIPE, names, LockKind::Mutex, wait).await
    }
}

impl fmt::Debug for Mutex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Mutex")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

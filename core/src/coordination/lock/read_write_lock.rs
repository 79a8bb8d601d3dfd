//! A distributed read-write lock.

use std::fmt;
use std::ops::Deref;
use std::time::Duration;

use super::acquire::{Wait, request_revocation};
use super::error::LockError;
use super::guard::LockGuard;
use crate::coordination::queue::ReleaseError;
use crate::coordination::session::Session;
use crate::label::Label;
use crate::types::LockKind;

/// The recipe name of read-write locks in keys and claims.
const RECIPE: &str = "rwlock";

/// A distributed read-write lock: shared among readers, exclusive for a writer. Requests
/// are granted in FIFO order: readers that arrive after a waiting writer wait for it, so no
/// request starves.
///
/// **Not reentrant**, like [`Mutex`](super::Mutex). **No upgrade**: a session that holds a
/// read lock and requests the write lock is rejected with
/// [`NoUpgrade`](LockError::NoUpgrade), because two such sessions would deadlock. A writer
/// may [downgrade](WriteGuard::downgrade).
pub struct ReadWriteLock {
    session: Session,
    name: Label,
}

impl ReadWriteLock {
    /// Creates a handle to the named lock for a session.
    pub fn new(session: &Session, name: impl Into<Label>) -> Self {
        let session = session.clone();
        let name = name.into();
        Self { session, name }
    }

    /// Returns the name of the lock.
    #[must_use]
    pub const fn name(&self) -> &Label {
        &self.name
    }

    /// Acquires a read lock, waiting up to `within`.
    ///
    /// # Errors
    ///
    /// Returns [`LockError`] if the wait times out, the session ends, or the request is
    /// rejected.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the request.
    pub async fn read(&self, within: Duration) -> Result<LockGuard, LockError> {
        self.acquire(LockKind::Read, Wait::Within(within)).await
    }

    /// Acquires a read lock if no writer holds or is waiting for the lock. A failed attempt
    /// leaves nothing in the store.
    ///
    /// # Errors
    ///
    /// Returns [`LockError`] on failure, in particular `Locked` if a writer holds or is
    /// waiting for the lock.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the request.
    pub async fn try_read(&self) -> Result<LockGuard, LockError> {
        self.acquire(LockKind::Read, Wait::No).await
    }

    /// Acquires the write lock, waiting up to `within`.
    ///
    /// # Errors
    ///
    /// Returns [`LockError`] if the wait times out, the session ends, or the request is
    /// rejected.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the request.
    pub async fn write(&self, within: Duration) -> Result<WriteGuard, LockError> {
        let wait = Wait::Within(within);
        self.acquire(LockKind::Write, wait).await.map(WriteGuard)
    }

    /// Acquires the write lock if the lock has no holder or waiter. A failed attempt leaves
    /// nothing in the store.
    ///
    /// # Errors
    ///
    /// Returns [`LockError`] on failure, in particular `Locked` if the lock has a holder or
    /// waiter.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future withdraws the request.
    pub async fn try_write(&self) -> Result<WriteGuard, LockError> {
        self.acquire(LockKind::Write, Wait::No)
            .await
            .map(WriteGuard)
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

    async fn acquire(&self, kind: LockKind, wait: Wait) -> Result<LockGuard, LockError> {
        let names = vec![self.name.clone()];
        LockGuard::acquire(&self.session, RECIPE, names, kind, wait).await
    }
}

impl fmt::Debug for ReadWriteLock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReadWriteLock")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// A guard for a write lock. Dereferences to a [`LockGuard`].
#[must_use = "a lock is held as long as its guard exists"]
pub struct WriteGuard(LockGuard);

impl WriteGuard {
    /// Atomically downgrades the write lock to a read lock, so that no other writer can
    /// intervene. The token is unchanged.
    ///
    /// # Errors
    ///
    /// Returns [`ReleaseError`] if the lock is no longer held or the downgrade was not
    /// acknowledged. Unless it was lost, the lock is then released in the background.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future releases the lock.
    pub async fn downgrade(self) -> Result<LockGuard, ReleaseError> {
        crate::process::gate::before_unlock().await;
        self.0.grant().downgrade().await?;
        Ok(self.0)
    }

    /// Makes the calling process the only holder of this guard. See [`LockGuard::adopt`].
    ///
    /// # Errors
    ///
    /// Returns [`ReleaseError`] if the lock is no longer held.
    pub fn adopt(&mut self) -> Result<(), ReleaseError> {
        self.0.adopt()
    }
}

impl Deref for WriteGuard {
    type Target = LockGuard;
    fn deref(&self) -> &LockGuard {
        &self.0
    }
}

impl fmt::Debug for WriteGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("WriteGuard").field(&self.0).finish()
    }
}

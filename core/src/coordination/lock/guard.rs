//! The guard of a held lock.

use std::fmt;

use super::acquire::{Wait, acquire};
use super::error::LockError;
use crate::coordination::queue::{Grant, ReleaseError};
use crate::coordination::session::Session;
use crate::label::Label;
use crate::runtime::{AnyRuntime, Runtime};
use crate::types::{FencingToken, LockKind, LossCause};

/// A guard for a lock of any kind. Dropping it releases the lock in the background, so the
/// next waiter may wait slightly longer than after [`release`](Self::release).
///
/// A lock is lost if its session ends, even while the guard exists. [`lost`](Self::lost)
/// and [`is_held`](Self::is_held) report the loss at least the session's
/// [delay](crate::coordination::SessionOptions::delay) before the next holder acquires the lock, provided
/// that clock drift between holder and store is small and the session is not [revoked in
/// the store](Session#lost-sessions). Time during which the machine is suspended
/// [counts](crate::runtime::Clock::now). A holder that is paused or does not check will not
/// notice, so pass the [`token`](Self::token) to the protected resource.
#[must_use = "a lock is held as long as its guard exists"]
pub struct LockGuard<R: Runtime = AnyRuntime> {
    grant: Grant,
    // Dropped last: it may be the last handle that keeps the session open.
    session: Session<R>,
}

impl<R: Runtime> LockGuard<R> {
    pub(super) async fn acquire(
        session: &Session<R>,
        recipe: &'static str,
        names: Vec<Label>,
        kind: LockKind,
        wait: Wait,
    ) -> Result<Self, LockError> {
        let grant = acquire(session.state(), recipe, names, kind, wait).await?;
        let session = session.clone();
        Ok(Self { grant, session })
    }

    pub(super) const fn grant(&self) -> &Grant {
        &self.grant
    }

    /// Returns the fencing token, which is higher than that of every earlier grant of the
    /// lock.
    #[must_use]
    pub fn token(&self) -> FencingToken {
        self.grant.token()
    }

    /// Returns the session that holds the lock.
    #[must_use]
    pub const fn session(&self) -> &Session<R> {
        &self.session
    }

    /// Returns `true` if the lock is still held according to this node's clock, the store's
    /// responses, and grants to other local sessions.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.grant.is_held()
    }

    /// Waits until the lock is lost because its session ended or its key was deleted from
    /// the store. Never completes once the lock is released.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) -> LossCause {
        self.grant.lost().await
    }

    /// Waits until revocation of the lock is requested. The request is advisory.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn revocation_requested(&self) {
        self.grant.revocation_requested().await;
    }

    /// Releases the lock and waits for the store's acknowledgement, up to its operation
    /// [timeout](crate::store::Store::limit). A delayed release never affects the next
    /// holder, because the store compares the token.
    ///
    /// # Errors
    ///
    /// Returns [`ReleaseError`] if the lock was already released or lost, or the release
    /// was not acknowledged. In every case, the lock is no longer held.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future releases the lock in the background.
    pub async fn release(&self) -> Result<(), ReleaseError> {
        self.grant.release().await
    }
}

impl<R: Runtime> fmt::Debug for LockGuard<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockGuard")
            .field("token", &self.token())
            .field("held", &self.is_held())
            .finish_non_exhaustive()
    }
}

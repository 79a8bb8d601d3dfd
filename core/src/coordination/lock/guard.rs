//! The guard of a held lock.

use std::fmt;
use std::sync::Arc;

use super::acquire::{Wait, acquire};
use super::error::LockError;
use crate::coordination::queue::{Grant, ReleaseError};
use crate::coordination::session::{Session, Usage};
use crate::label::Label;
use crate::process::gate;
use crate::types::{FencingToken, LockKind, LossCause};

/// A guard for a lock of any kind. Dropping it releases the lock in the background, so the
/// next waiter may wait slightly longer than after [`release`](Self::release).
///
/// # Lost locks
///
/// A lock is lost if its session ends, even while the guard exists. The next holder acquires it only
/// after the session's [delay](crate::coordination::SessionOptions::delay), 1 s by default. Within
/// that time, each process that still holds the guard is stopped:
///
/// | Time after the loss | Event |
/// |---|---|
/// | none | [`lost`](Self::lost) and [`is_held`](Self::is_held) report the loss, and [`while_held`](Self::while_held) cancels its work. If none of them was ever called, the process receives the exit signal `Shutdown`. |
/// | half of the delay | Otherwise, it receives that signal now. |
/// | three quarters of the delay | A process that traps exits, such as a local actor, is killed. |
///
/// Dropping or releasing the guard cancels the remaining steps. A warning reports each step, and the
/// supervisor [restarts the process](crate::supervision#when-a-child-loses-its-name-or-lock). If the
/// session is closed or revoked, or the lock's key is deleted, at most 1 s of the delay applies.
///
/// The holders of a guard are the process that has acquired it and every process of the same node
/// that has called one of its methods. After moving a guard to another process, call
/// [`adopt`](Self::adopt) there. A task that is not a process, such as `main` or one of
/// `tokio::spawn`, cannot receive a signal, and must use [`while_held`](Self::while_held).
///
/// All of this assumes that the session is not [revoked in the store](Session#lost-sessions), and
/// that the rest of the delay covers the drift between the clocks of the holder and the store. With
/// the defaults, the three steps tolerate 9%, 4% and 2%. Time during which the machine is suspended
/// [counts](crate::runtime::Clock::now). A holder that is paused or blocks its thread cannot be
/// stopped in time, so pass the [`token`](Self::token) to the protected resource.
#[must_use = "a lock is held as long as its guard exists"]
pub struct LockGuard {
    usage: Usage,
    grant: Arc<Grant>,
    // Dropped last: it may be the last handle that keeps the session open.
    session: Session,
}

impl LockGuard {
    pub(super) async fn acquire(
        session: &Session,
        recipe: &'static str,
        names: Vec<Label>,
        kind: LockKind,
        wait: Wait,
    ) -> Result<Self, LockError> {
        gate::before_lock().await;
        let grant = acquire(session.state(), recipe, names, kind, wait).await?;
        Ok(Self {
            usage: grant.usage(),
            grant: Arc::new(grant),
            session: session.clone(),
        })
    }

    pub(super) fn grant(&self) -> &Grant {
        self.usage.record();
        &self.grant
    }

    /// Returns the fencing token, which is higher than that of every earlier grant of the
    /// lock.
    #[must_use]
    pub fn token(&self) -> FencingToken {
        self.grant().token()
    }

    /// Returns the session that holds the lock.
    #[must_use]
    pub const fn session(&self) -> &Session {
        &self.session
    }

    /// Returns `true` if the lock is still held according to this node's clock, the store's
    /// responses, and grants to other local sessions.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.usage.record_check();
        self.grant.is_held()
    }

    /// Waits until the lock is lost because its session ended or its key was deleted from
    /// the store. Never completes once the lock is released.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) -> LossCause {
        self.usage.record_check();
        self.grant.lost().await
    }

    /// Runs `work`, and cancels it as soon as the lock is lost or released. It is never polled after
    /// that. The lock remains held when `work` completes.
    ///
    /// # Errors
    ///
    /// Returns [`ReleaseError::Lost`] or [`ReleaseError::NotHeld`] if the lock was not held until
    /// `work` had completed. The calling process then gets no exit signal for this guard.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops `work`, and leaves the lock held.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use steadfast::{System, SystemError};
    ///
    /// #[tokio::main]
    /// async fn main() -> Result<(), SystemError> {
    ///     let system = System::builder().store().start().await?;
    ///
    ///     let lock = system.lock("archive", Duration::from_secs(60)).await?;
    ///     lock.while_held(async {
    ///         println!("archiving with token {}", lock.token().get());
    ///     })
    ///     .await?;
    ///     lock.release().await?;
    ///
    ///     system.stop().await
    /// }
    /// ```
    pub async fn while_held<F: Future>(&self, work: F) -> Result<F::Output, ReleaseError> {
        self.grant.while_held(&self.usage, work).await
    }

    /// Makes the calling process the only holder of this guard, so that the process that has passed
    /// it on gets no [exit signal](Self#lost-locks) for it. Outside a process, none remains.
    ///
    /// # Errors
    ///
    /// Returns [`ReleaseError::Lost`] or [`ReleaseError::NotHeld`] if the lock is no longer held.
    pub fn adopt(&mut self) -> Result<(), ReleaseError> {
        self.usage.adopt();
        self.grant.check()
    }

    /// Waits until revocation of the lock is requested. The request is advisory.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn revocation_requested(&self) {
        self.grant().revocation_requested().await;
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
    /// Dropping the future releases the lock in the background. In a cluster actor, the future first
    /// [waits for its sends](crate::actor::ClusterActor#the-output-gate), and has no effect until then.
    pub async fn release(&self) -> Result<(), ReleaseError> {
        gate::before_unlock().await;
        self.usage.release();
        self.grant.release().await
    }
}

impl Drop for LockGuard {
    fn drop(&mut self) {
        let keep = || (self.grant.clone(), self.session.clone());
        gate::unlock_after_sends(|| self.grant.is_held().then(keep));
    }
}

impl fmt::Debug for LockGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LockGuard")
            .field("token", &self.grant.token())
            .field("held", &self.grant.is_held())
            .finish_non_exhaustive()
    }
}

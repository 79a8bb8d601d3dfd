//! A barrier that one session holds while others wait.

use std::fmt;
use std::time::Duration;

use super::error::BarrierError;
use crate::coordination::keyspace::Keyspace;
use crate::coordination::queue::{Grant, QueueError, ReleaseError, Request, with_timeout};
use crate::coordination::resource::{BarrierRole, Resource};
use crate::coordination::session::{Session, SessionRef};
use crate::event::{BarrierEvent, CoordinationEvent};
use crate::label::Label;
use crate::runtime::BoxFuture;
use crate::store::{Change, Key, Read, Reading, Revision};
use crate::types::LossCause;

/// A distributed barrier, like Curator's `DistributedBarrier`: one session holds it, and
/// others wait until it is released. Creating one does not access the store.
///
/// On release, all current waiters pass, even if the barrier is immediately held again. The
/// barrier is also released when its holder's session ends. A session can wait on a barrier
/// that it holds; the wait lasts until it times out or another task releases the barrier.
///
/// ```
/// # use std::time::Duration;
/// # use steadfast::coordination::{Barrier, Coordinator, CoordinatorOptions, SessionOptions};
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
/// let migration = Barrier::new(&session, "migration");
/// let held = migration.hold().await?;
/// assert!(migration.wait(Duration::from_millis(10)).await.is_err());
/// held.release().await?;
/// migration.wait(Duration::from_secs(5)).await?;
/// # session.close().await?;
/// # node.stop(Duration::from_secs(1)).await;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// # })?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Barrier {
    session: Session,
    name: Label,
}

impl Barrier {
    /// Creates a handle to the named barrier for a session.
    pub fn new(session: &Session, name: impl Into<Label>) -> Self {
        let session = session.clone();
        let name = name.into();
        Self { session, name }
    }

    /// Returns the name of the barrier.
    #[must_use]
    pub const fn name(&self) -> &Label {
        &self.name
    }

    /// Holds the barrier if it is free. A barrier whose guard was dropped rather than
    /// released may remain held briefly. Takes at most the store's operation
    /// [timeout](crate::store::Store::limit).
    ///
    /// # Errors
    ///
    /// Returns [`BarrierError`] on failure, in particular `AlreadyHeld` if the barrier is
    /// held, possibly by the same session.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future restores the barrier's previous state, immediately or in the
    /// background.
    pub async fn hold(&self) -> Result<BarrierGuard, BarrierError> {
        let grant = hold(self.session.state(), &self.name).await?;
        let session = self.session.clone();
        Ok(BarrierGuard { grant, session })
    }

    /// Waits up to `within` for the current holder to release the barrier. Returns
    /// immediately if it is not held. Does not write to the store.
    ///
    /// # Errors
    ///
    /// Returns [`BarrierError`] if the wait times out (`TimedOut`), the session ends
    /// (`SessionEnded`), or the barrier cannot be read.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no effect. A later call waits for the holder at that time.
    pub async fn wait(&self, within: Duration) -> Result<(), BarrierError> {
        wait(self.session.state(), &self.name, within).await
    }
}

impl fmt::Debug for Barrier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Barrier")
            .field("name", &self.name)
            .finish_non_exhaustive()
    }
}

/// A guard that holds a barrier. Dropping it releases the barrier in the background, so
/// waiters may wait slightly longer than after [`release`](Self::release).
#[must_use = "a barrier is held as long as its guard exists"]
pub struct BarrierGuard {
    grant: Grant,
    // Dropped last: it may be the last handle that keeps the session open.
    session: Session,
}

impl BarrierGuard {
    /// Returns the generation, which increases each time the barrier is held.
    #[must_use]
    pub fn generation(&self) -> Revision {
        self.grant.token().0
    }

    /// Returns the session that holds the barrier.
    #[must_use]
    pub const fn session(&self) -> &Session {
        &self.session
    }

    /// Returns `true` if the barrier is still held according to this node's clock, the
    /// store's responses, and the local waiters that have passed.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.grant.is_held()
    }

    /// Waits until the barrier is lost because its session ended or its key was deleted
    /// from the store. Never completes once the barrier is released.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn lost(&self) -> LossCause {
        self.grant.lost().await
    }

    /// Releases the barrier and waits for the store's acknowledgement, up to its operation
    /// [timeout](crate::store::Store::limit).
    ///
    /// # Errors
    ///
    /// Returns [`ReleaseError`] if the barrier was already released or lost, or the release
    /// was not acknowledged. In every case, this guard no longer holds the barrier.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future releases the barrier in the background.
    pub async fn release(&self) -> Result<(), ReleaseError> {
        self.grant.release().await
    }
}

impl fmt::Debug for BarrierGuard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BarrierGuard")
            .field("generation", &self.generation())
            .field("held", &self.is_held())
            .finish_non_exhaustive()
    }
}

fn keyspace(session: &SessionRef, barrier: &Label) -> Keyspace {
    session.keyspace("barrier", barrier)
}

fn hold<'a>(
    session: &'a SessionRef,
    barrier: &'a Label,
) -> BoxFuture<'a, Result<Grant, BarrierError>> {
    Box::pin(async move {
        let keyspace = keyspace(session, barrier);
        let resource = Resource::Barrier(BarrierRole::Holder(barrier.clone()));
        let failed = |error| BarrierError::from_queue(error, barrier.clone());
        let request = Request::exclusive(session, resource, None, keyspace, Vec::new());
        let request = request.map_err(failed)?;
        request.try_acquire().await.map_err(failed)
    })
}

fn wait<'a>(
    session: &'a SessionRef,
    barrier: &'a Label,
    within: Duration,
) -> BoxFuture<'a, Result<(), BarrierError>> {
    Box::pin(async move {
        let outcome = wait_until_open(session, barrier, within).await;
        let id = session.id();
        let barrier = barrier.clone();
        let event = match &outcome {
            Ok(generation) => BarrierEvent::Passed {
                barrier,
                session: id,
                generation: *generation,
            },
            Err(error) => BarrierEvent::Refused {
                barrier,
                session: id,
                why: Label::from(format!("{error}")),
            },
        };
        session.emit(CoordinationEvent::Barrier(event));
        outcome.map(drop)
    })
}

async fn wait_until_open(
    session: &SessionRef,
    barrier: &Label,
    within: Duration,
) -> Result<Revision, BarrierError> {
    let failed = |error| BarrierError::from_queue(error, barrier.clone());
    if let Err(end) = session.check() {
        return Err(failed(QueueError::Session(end)));
    }
    let waiting = with_timeout(session, within, wait_for_release(session, barrier));
    waiting.await.flatten().map_err(failed)
}

/// Waits for the release and returns the generation that was waited for.
async fn wait_for_release(session: &SessionRef, barrier: &Label) -> Result<Revision, QueueError> {
    let range = keyspace(session, barrier).range();
    let held_entries = session.held_entries();
    let mut waiter = Waiter::default();
    let mut backoff = session.backoff();
    loop {
        let read = Read::new(range.clone());
        let reading = backoff.read("reading a barrier", read).await;
        let reading = reading.map_err(QueueError::Read)?;
        held_entries.detect_losses(&range, &reading.entries, reading.revision);
        if waiter.observe(&reading) {
            return Ok(waiter.generation());
        }
        let operation = "watching a barrier";
        let after = reading.revision;
        let is_release = |change: &_| waiter.is_release(change);
        let released = backoff.wait_for_change(operation, range.clone(), after, is_release);
        if released.await {
            // Notify a local holder of its loss before any waiter passes.
            held_entries.detect_losses(&range, &[], waiter.generation());
            return Ok(waiter.generation());
        }
    }
}

/// Pure logic that decides when a waiter may pass.
///
/// A waiter waits for the end of the first generation it observed, not for the barrier to
/// be free, so a barrier that is immediately held again does not block earlier waiters.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Waiter {
    /// The holder's key and create revision at the first read.
    held: Option<(Key, Revision)>,
}

impl Waiter {
    /// Processes a read of the holders. Returns `true` if the waiter may pass.
    fn observe(&mut self, reading: &Reading) -> bool {
        let holders = reading.entries.iter();
        let mut holders = holders.map(|entry| (&entry.key, entry.create_revision));
        match &self.held {
            Some((key, since)) => !holders.any(|holder| holder == (key, *since)),
            None => {
                let first = holders.min_by_key(|(_, since)| *since);
                self.held = first.map(|(key, since)| (key.clone(), since));
                self.held.is_none()
            }
        }
    }

    /// Returns `true` if a change may end the wait.
    fn is_release(&self, change: &Change) -> bool {
        let held = self.held.as_ref();
        matches!(change, Change::Deleted { key, .. } if held.is_some_and(|(own, _)| own == key))
    }

    /// Returns the awaited generation, or [`Revision::NONE`] if the barrier was not held.
    fn generation(&self) -> Revision {
        let held = self.held.as_ref();
        held.map_or(Revision::NONE, |(_, since)| *since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordination::tests::samples::{deleted, put, reading, stored};

    fn holder(key: &str, since: u64) -> Reading {
        reading(100, vec![stored(key, "", since)])
    }

    #[test]
    fn free_barrier_is_passed_immediately() {
        let mut waiter = Waiter::default();
        assert!(waiter.observe(&reading(100, Vec::new())));
        assert_eq!(waiter.generation(), Revision::NONE);
    }

    #[test]
    fn only_the_end_of_the_generation_releases_a_waiter() {
        let mut waiter = Waiter::default();
        assert!(!waiter.observe(&holder("a", 5)));
        assert!(!waiter.is_release(&deleted("b")));
        assert!(!waiter.is_release(&put(stored("a", "", 5))));
        assert!(!waiter.observe(&holder("a", 5)));
        assert!(waiter.is_release(&deleted("a")));
        assert!(waiter.observe(&reading(100, Vec::new())));
        assert_eq!(waiter.generation(), Revision(5));
    }

    #[test]
    fn new_holder_does_not_block_earlier_waiters() {
        let mut waiter = Waiter::default();
        assert!(!waiter.observe(&holder("a", 5)));
        assert!(waiter.observe(&holder("b", 8)));
        assert_eq!(waiter.generation(), Revision(5));
        // The same key, recreated by an external writer.
        let mut waiter = Waiter::default();
        assert!(!waiter.observe(&holder("a", 5)));
        assert!(waiter.observe(&holder("a", 8)));
    }
}

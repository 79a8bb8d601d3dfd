//! The trait for an engine under test.

use std::future::Future;
use std::time::Duration;

use crate::runtime::Clock;
use crate::store::handle::Store;

/// An engine under test: runs an empty store for one case, without injected faults.
pub trait Harness: Send + Sync + 'static {
    /// The type of the clock.
    type Clock: Clock + Clone + Send + Sync + 'static;

    /// Returns a handle that is ready for use. For a replicated store, each call may return
    /// the handle of a different node.
    fn store(&self) -> impl Future<Output = Store> + Send;

    /// Returns the clock of the store's clients.
    fn clock(&self) -> Self::Clock;

    /// Deposes the leader that expires leases, as a crash would. Another node, or the same
    /// one, takes over; the store may be unavailable meanwhile. Completes when the old
    /// leader has lost leadership.
    fn depose(&self) -> impl Future<Output = ()> + Send;

    /// Returns a short TTL that the engine grants exactly.
    fn ttl(&self) -> Duration;

    /// Returns the maximum delay of a lease's expiry past its TTL, absent a leader change.
    fn slack(&self) -> Duration;

    /// Waits for `duration`.
    fn pass(&self, duration: Duration) -> impl Future<Output = ()> + Send {
        let clock = self.clock();
        async move { clock.sleep(duration).await }
    }
}

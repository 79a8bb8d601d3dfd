//! Tasks that stay on one thread. They run inside the task that polls their set, both in
//! simulation and on tokio, so this module wraps tokio's set and only replaces the join
//! handles.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::task::LocalEnterGuard;

use super::JoinHandle;
use crate::runtime::Runtime;

/// A set of tasks that run on the thread that polls the set.
#[derive(Debug, Default)]
pub struct LocalSet(tokio::task::LocalSet);

impl LocalSet {
    /// Creates an empty set.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Enters the set's context: [`spawn_local`] spawns on this set until the guard is
    /// dropped.
    pub fn enter(&self) -> LocalEnterGuard {
        self.0.enter()
    }

    /// Spawns a task on the set.
    #[track_caller]
    pub fn spawn_local<F: Future + 'static>(&self, future: F) -> JoinHandle<F::Output> {
        JoinHandle::new(self.0.spawn_local(future), None)
    }

    /// Runs a future to completion on `runtime`, along with the tasks of the set.
    ///
    /// # Panics
    ///
    /// See [`Runtime::block_on`].
    #[track_caller]
    pub fn block_on<F: Future>(&self, runtime: &Runtime, future: F) -> F::Output {
        runtime.block_on(self.run_until(future))
    }

    /// Runs the tasks of the set until the future completes.
    pub async fn run_until<F: Future>(&self, future: F) -> F::Output {
        self.0.run_until(future).await
    }

    pub(super) const fn inner(&self) -> &tokio::task::LocalSet {
        &self.0
    }
}

impl Future for LocalSet {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        Pin::new(&mut self.0).poll(context)
    }
}

/// Spawns a task on the current [`LocalSet`].
///
/// # Panics
///
/// Panics if called outside a local set. On a simulated node, every task has an implicit
/// set, whose tasks are dropped when that task exits.
#[track_caller]
#[expect(
    clippy::disallowed_methods,
    reason = "programs under test start tasks as they like"
)]
pub fn spawn_local<F: Future + 'static>(future: F) -> JoinHandle<F::Output> {
    JoinHandle::new(tokio::task::spawn_local(future), None)
}

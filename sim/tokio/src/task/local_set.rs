//! Tasks that stay on one thread. They run inside the task that polls their set, both in
//! simulation and on tokio, so this module wraps tokio's set.

use std::fmt;
use std::future::{Future, poll_fn};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use steadfast_sim::SimRuntime;

use super::JoinHandle;
use super::local_context::{Scope, check_spawn_local};
use super::spawn::track;
use crate::runtime::{Id, Runtime};

/// A set of tasks that run on the thread that polls the set.
#[derive(Default)]
pub struct LocalSet {
    set: tokio::task::LocalSet,
    /// Set on drop. It outlives `set`, because the destructors of tasks run inside the set.
    dropping: Option<Scope>,
}

/// A guard that keeps a [`LocalSet`] entered until it is dropped.
#[derive(Debug)]
pub struct LocalEnterGuard {
    _guard: tokio::task::LocalEnterGuard,
    _scope: Scope,
}

impl LocalSet {
    /// Creates an empty set.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Enters the set's context: [`spawn_local`] spawns on this set until the guard is
    /// dropped.
    pub fn enter(&self) -> LocalEnterGuard {
        LocalEnterGuard {
            _guard: self.set.enter(),
            _scope: Scope::entered(),
        }
    }

    /// Spawns a task on the set.
    #[track_caller]
    pub fn spawn_local<F: Future + 'static>(&self, future: F) -> JoinHandle<F::Output> {
        let (future, owner) = track::<F, _>(SimRuntime::current().as_ref(), future);
        JoinHandle::tracked(self.set.spawn_local(future), None, owner)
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
        let mut running = pin!(self.set.run_until(future));
        poll_fn(|context| {
            let _scope = Scope::running();
            running.as_mut().poll(context)
        })
        .await
    }

    /// Returns the set's ID.
    #[must_use]
    pub fn id(&self) -> Id {
        self.set.id()
    }

    pub(super) const fn inner(&self) -> &tokio::task::LocalSet {
        &self.set
    }
}

impl Future for LocalSet {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let _scope = Scope::running();
        Pin::new(&mut self.set).poll(context)
    }
}

impl Drop for LocalSet {
    fn drop(&mut self) {
        self.dropping = Some(Scope::running());
    }
}

impl fmt::Debug for LocalSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.set.fmt(f)
    }
}

/// Spawns a task on the current [`LocalSet`].
///
/// # Panics
///
/// Panics if called outside a local set.
#[track_caller]
#[expect(
    clippy::disallowed_methods,
    reason = "programs under test start tasks as they like"
)]
pub fn spawn_local<F: Future + 'static>(future: F) -> JoinHandle<F::Output> {
    check_spawn_local();
    let (future, owner) = track::<F, _>(SimRuntime::current().as_ref(), future);
    JoinHandle::tracked(tokio::task::spawn_local(future), None, owner)
}

//! Handles to a runtime.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use steadfast_base::runtime::{Identity as _, Incarnation, NodeId};
use steadfast_sim::__private::isolation::leave_simulation;
use steadfast_sim::SimRuntime;
use tokio::runtime::{Id, RuntimeFlavor, RuntimeMetrics, TryCurrentError};

use crate::existing::{is_current_thread, is_existing_test};
use crate::node::unsupported;
use crate::task::{
    JoinHandle, may_block, spawn_blocking_on, spawn_blocking_on_tokio, spawn_on, spawn_on_tokio,
};

/// A handle to a simulated node or a tokio runtime.
#[derive(Debug, Clone)]
pub struct Handle(pub(crate) Kind);

#[derive(Debug, Clone)]
pub(crate) enum Kind {
    Simulated(SimRuntime),
    Tokio(tokio::runtime::Handle),
}

/// The runtime IDs of the incarnations in a run.
#[derive(Default)]
struct Ids(Mutex<BTreeMap<(NodeId, Incarnation), Id>>);

/// A guard that keeps the current thread in a runtime's context until it is dropped. On a
/// simulated node, the context is always the node.
#[derive(Debug)]
#[must_use = "dropping the guard leaves the runtime"]
pub struct EnterGuard<'a> {
    _guard: Option<tokio::runtime::EnterGuard<'a>>,
}

impl Handle {
    /// Returns a handle to the current runtime.
    ///
    /// # Panics
    ///
    /// Panics if called outside a simulated node or a tokio runtime.
    #[must_use]
    #[track_caller]
    pub fn current() -> Self {
        Self(match SimRuntime::current() {
            Some(node) => Kind::Simulated(node),
            None => Kind::Tokio(tokio::runtime::Handle::current()),
        })
    }

    /// Returns a handle to the current runtime, if there is one.
    ///
    /// # Errors
    ///
    /// Returns an error if called outside a simulated node or a tokio runtime.
    pub fn try_current() -> Result<Self, TryCurrentError> {
        Ok(Self(match SimRuntime::current() {
            Some(node) => Kind::Simulated(node),
            None => Kind::Tokio(tokio::runtime::Handle::try_current()?),
        }))
    }

    /// Enters the runtime context on the current thread.
    pub fn enter(&self) -> EnterGuard<'_> {
        let _guard = match &self.0 {
            Kind::Simulated(_) => None,
            Kind::Tokio(handle) => Some(handle.enter()),
        };
        EnterGuard { _guard }
    }

    /// Spawns a task.
    #[track_caller]
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        match &self.0 {
            Kind::Simulated(node) => spawn_on(node, future),
            Kind::Tokio(handle) => spawn_on_tokio(handle, future),
        }
    }

    /// Runs a blocking function; see [`spawn_blocking`](crate::task::spawn_blocking).
    #[track_caller]
    pub fn spawn_blocking<F, T>(&self, work: F) -> JoinHandle<T>
    where
        F: FnOnce() -> T + Send + 'static,
        T: Send + 'static,
    {
        match &self.0 {
            Kind::Simulated(node) => spawn_blocking_on(node, work),
            Kind::Tokio(handle) => spawn_blocking_on_tokio(handle, work),
        }
    }

    /// Runs a future to completion, blocking the current thread.
    ///
    /// # Panics
    ///
    /// Panics on a tokio thread that must not block. On a simulated node, panics if the
    /// future has to wait: the node has a single thread, so blocking it would deadlock.
    #[track_caller]
    pub fn block_on<F: Future>(&self, future: F) -> F::Output {
        match &self.0 {
            Kind::Simulated(_) => block_on_node(future),
            Kind::Tokio(handle) => handle.block_on(future),
        }
    }

    /// Returns the runtime's ID. Each incarnation of a node has its own. Like a task's ID, its
    /// value does not depend on the seed alone.
    #[must_use]
    pub fn id(&self) -> Id {
        let node = match &self.0 {
            Kind::Simulated(node) => node,
            Kind::Tokio(handle) => return handle.id(),
        };
        let ids = node.shared_state::<Ids>();
        let mut ids = ids.0.lock().unwrap_or_else(PoisonError::into_inner);
        let id = ids.entry((node.node(), node.incarnation()));
        // `Id` has no constructor, but local sets and runtimes draw from the same counter.
        *id.or_insert_with(|| tokio::task::LocalSet::new().id())
    }

    /// Returns the runtime's name. A simulated node's runtime has none.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        match &self.0 {
            Kind::Simulated(_) => None,
            Kind::Tokio(handle) => handle.name(),
        }
    }

    /// Returns the runtime's metrics.
    ///
    /// # Panics
    ///
    /// Panics for a simulated node, whose tasks are not scheduled by tokio.
    #[must_use]
    #[track_caller]
    pub fn metrics(&self) -> RuntimeMetrics {
        let Kind::Tokio(handle) = &self.0 else {
            let reason =
                "its tasks are not scheduled by tokio; omit the call with `cfg(not(madsim))`";
            panic!("{}", unsupported("Handle::metrics", reason));
        };
        handle.metrics()
    }

    /// Returns the runtime flavor. A simulated node reports `MultiThread`, because programs
    /// check the flavor before calling [`block_in_place`](tokio::task::block_in_place),
    /// which works there. A `#[tokio::test]` has its own flavor.
    #[must_use]
    pub fn runtime_flavor(&self) -> RuntimeFlavor {
        match &self.0 {
            Kind::Simulated(_) if is_current_thread() => RuntimeFlavor::CurrentThread,
            Kind::Simulated(_) => RuntimeFlavor::MultiThread,
            Kind::Tokio(handle) => handle.runtime_flavor(),
        }
    }
}

/// Polls a future for as long as it wakes itself, and panics if it has to wait.
#[track_caller]
fn block_on_node<F: Future>(future: F) -> F::Output {
    struct Woken(AtomicBool);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    // The program of a host can stand for a `main` that is not async, but the body of a test cannot.
    assert!(
        !is_existing_test() || may_block(),
        "Cannot start a runtime from within a runtime: `block_on` would block a thread that drives tasks"
    );
    let woken = Arc::new(Woken(AtomicBool::new(true)));
    let waker = Waker::from(woken.clone());
    // The calling task's budget is not renewed between these polls.
    let mut future = pin!(tokio::task::coop::unconstrained(future));
    while woken.0.swap(false, Ordering::Relaxed) {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return output;
        }
    }
    leave_simulation(|| "it waits in `block_on`".to_owned());
    panic!(
        "`block_on` cannot wait on a simulated node, which has a single thread: make the caller \
         async and `.await` the future, or spawn it with `tokio::spawn`"
    );
}

//! Building and accessing runtimes. A simulated node has a built-in runtime and cannot
//! build another. `Handle::metrics` panics there.

mod builder;
mod handle;

use std::future::Future;
use std::time::Duration;

pub use builder::Builder;
pub(crate) use handle::Kind;
pub use handle::{EnterGuard, Handle};
pub use tokio::runtime::{
    Id, LocalOptions, RuntimeFlavor, RuntimeMetrics, TryCurrentError, is_rt_shutdown_err,
    worker_index,
};

use crate::task::{JoinHandle, track};

/// Defines the methods that both kinds of runtime have.
macro_rules! shared_methods {
    ($runtime:ident) => {
        fn from_tokio(runtime: tokio::runtime::$runtime) -> Self {
            let handle = Handle(Kind::Tokio(runtime.handle().clone()));
            Self { runtime, handle }
        }

        /// Returns a handle to the runtime.
        #[must_use]
        pub const fn handle(&self) -> &Handle {
            &self.handle
        }

        /// Runs a function on the blocking thread pool.
        #[track_caller]
        pub fn spawn_blocking<F, T>(&self, work: F) -> JoinHandle<T>
        where
            F: FnOnce() -> T + Send + 'static,
            T: Send + 'static,
        {
            self.handle.spawn_blocking(work)
        }

        /// Runs a future to completion, blocking the current thread.
        ///
        /// # Panics
        ///
        /// Panics if called on a thread that must not block.
        #[track_caller]
        pub fn block_on<F: Future>(&self, future: F) -> F::Output {
            self.runtime.block_on(future)
        }

        /// Enters the runtime context on the current thread.
        pub fn enter(&self) -> EnterGuard<'_> {
            self.handle.enter()
        }

        /// Returns the runtime's metrics.
        #[must_use]
        pub fn metrics(&self) -> RuntimeMetrics {
            self.runtime.metrics()
        }

        /// Shuts down the runtime, waiting at most `duration` for blocking tasks.
        pub fn shutdown_timeout(self, duration: Duration) {
            self.runtime.shutdown_timeout(duration);
        }

        /// Shuts down the runtime without waiting for blocking tasks.
        pub fn shutdown_background(self) {
            self.runtime.shutdown_background();
        }
    };
}

/// A tokio runtime. It cannot be built on a simulated node; see [`Builder::build`].
#[derive(Debug)]
pub struct Runtime {
    runtime: tokio::runtime::Runtime,
    handle: Handle,
}

impl Runtime {
    /// Creates a multi-thread runtime with all drivers enabled.
    ///
    /// # Errors
    ///
    /// See [`Builder::build`].
    #[track_caller]
    pub fn new() -> std::io::Result<Self> {
        let runtime = Builder::new_multi_thread().enable_all().prepare()?.build();
        runtime.map(Self::from_tokio)
    }

    /// Spawns a task.
    #[track_caller]
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.handle.spawn(future)
    }

    shared_methods!(Runtime);
}

/// A tokio runtime whose tasks need not be `Send`. It cannot be built on a simulated node, where a
/// [`LocalSet`](crate::task::LocalSet) runs such tasks.
#[derive(Debug)]
pub struct LocalRuntime {
    runtime: tokio::runtime::LocalRuntime,
    handle: Handle,
}

impl LocalRuntime {
    /// Creates a runtime with all drivers enabled.
    ///
    /// # Errors
    ///
    /// See [`Builder::build`].
    #[track_caller]
    pub fn new() -> std::io::Result<Self> {
        let mut builder = Builder::new_current_thread();
        let builder = builder.enable_all().prepare()?;
        let runtime = builder.build_local(LocalOptions::default());
        runtime.map(Self::from_tokio)
    }

    /// Spawns a task.
    #[track_caller]
    pub fn spawn_local<F: Future + 'static>(&self, future: F) -> JoinHandle<F::Output> {
        let (future, owner) = track::<F, _>(None, Box::pin(future));
        JoinHandle::tracked(self.runtime.spawn_local(future), None, owner)
    }

    shared_methods!(LocalRuntime);
}

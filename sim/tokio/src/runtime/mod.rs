//! Building and accessing runtimes. A simulated node has a built-in runtime and cannot
//! build another. `Handle::metrics` panics there.

mod builder;
mod handle;

use std::future::Future;
use std::time::Duration;

pub use builder::Builder;
pub(crate) use handle::Kind;
pub use handle::{EnterGuard, Handle};
pub use tokio::runtime::{RuntimeFlavor, RuntimeMetrics, TryCurrentError};

use crate::task::JoinHandle;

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
    #[cfg_attr(
        simulator_in_release,
        deprecated = "this release build links the simulator: build for production with \
                      `RUSTFLAGS=`, or set STEADFAST_ALLOW_RELEASE_SIMULATOR=1 for simulations"
    )]
    pub fn new() -> std::io::Result<Self> {
        Builder::new_multi_thread().enable_all().finish()
    }

    fn from_tokio(runtime: tokio::runtime::Runtime) -> Self {
        let handle = Handle(Kind::Tokio(runtime.handle().clone()));
        Self { runtime, handle }
    }

    /// Returns a handle to the runtime.
    #[must_use]
    pub const fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Spawns a task.
    #[track_caller]
    pub fn spawn<F>(&self, future: F) -> JoinHandle<F::Output>
    where
        F: Future<Output: Send> + Send + 'static,
    {
        self.handle.spawn(future)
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
}

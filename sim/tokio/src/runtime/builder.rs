//! Runtime configuration.

use std::panic::Location;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use steadfast_sim::__private::tokio::RuntimeTasks;
use steadfast_sim::SimRuntime;

use super::{LocalOptions, LocalRuntime, Runtime};
use crate::node::located;

/// Builds a tokio runtime.
pub struct Builder(tokio::runtime::Builder, Option<ParkCallback>);

type ParkCallback = Arc<dyn Fn() + Send + Sync>;

impl fmt::Debug for Builder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Defines methods that forward to tokio's builder.
macro_rules! settings {
    ($($(#[$attribute:meta])* $name:ident $([$($generics:tt)*])? ( $($argument:ident : $type:ty)? );)*) => {
        impl Builder {
            $(
                $(#[$attribute])*
                #[track_caller]
                pub fn $name $(<$($generics)*>)? (&mut self, $($argument: $type)?) -> &mut Self {
                    self.0.$name($($argument)?);
                    self
                }
            )*
        }
    };
}

settings! {
    /// Enables the time driver, and the I/O driver if it is compiled in.
    enable_all();
    /// Enables the time driver.
    enable_time();
    /// Enables the I/O driver.
    enable_io();
    /// Sets the maximum number of I/O events processed per tick.
    max_io_events_per_tick(events: usize);
    /// Sets that maximum for a worker that has tasks to run.
    max_io_events_per_busy_tick(events: usize);
    /// Sets the name of the runtime.
    name(name: impl Into<String>);
    /// Sets the number of worker threads.
    worker_threads(threads: usize);
    /// Sets the maximum number of blocking threads.
    max_blocking_threads(threads: usize);
    /// Sets how long an idle blocking thread is kept alive.
    thread_keep_alive(duration: Duration);
    /// Sets the name of the runtime's threads.
    thread_name(name: impl Into<String>);
    /// Sets a function that generates thread names.
    thread_name_fn[F: Fn() -> String + Send + Sync + 'static](name: F);
    /// Sets the stack size of the threads, in bytes.
    thread_stack_size(bytes: usize);
    /// Sets a callback that runs after each thread starts.
    on_thread_start[F: Fn() + Send + Sync + 'static](work: F);
    /// Sets a callback that runs before each thread stops.
    on_thread_stop[F: Fn() + Send + Sync + 'static](work: F);
    /// Sets a callback that runs after a thread unparks.
    on_thread_unpark[F: Fn() + Send + Sync + 'static](work: F);
    /// Sets the number of scheduler ticks between polls of the global task queue.
    global_queue_interval(tasks: u32);
    /// Sets the number of scheduler ticks between polls for timer and I/O events.
    event_interval(tasks: u32);
    /// Sets whether the clock starts paused.
    #[cfg(feature = "test-util")]
    start_paused(paused: bool);
}

impl Builder {
    /// Returns a builder for a current-thread runtime.
    #[must_use]
    pub fn new_current_thread() -> Self {
        Self(tokio::runtime::Builder::new_current_thread(), None)
    }

    /// Returns a builder for a multi-thread runtime.
    #[must_use]
    pub fn new_multi_thread() -> Self {
        Self(tokio::runtime::Builder::new_multi_thread(), None)
    }

    /// Sets a callback that runs before a thread parks.
    pub fn on_thread_park<F: Fn() + Send + Sync + 'static>(&mut self, work: F) -> &mut Self {
        self.1 = Some(Arc::new(work));
        self
    }

    /// Builds the runtime.
    ///
    /// # Errors
    ///
    /// Returns an error if a system call fails. Always fails on a simulated node, which
    /// already has a runtime: pass the test the async function that the new runtime would
    /// have run.
    #[track_caller]
    pub fn build(&mut self) -> io::Result<Runtime> {
        self.prepare()?.build().map(Runtime::from_tokio)
    }

    /// Builds a runtime whose tasks need not be `Send`.
    ///
    /// # Errors
    ///
    /// See [`build`](Self::build).
    #[track_caller]
    pub fn build_local(&mut self, options: LocalOptions) -> io::Result<LocalRuntime> {
        let runtime = self.prepare()?.build_local(options);
        runtime.map(LocalRuntime::from_tokio)
    }

    /// Returns tokio's builder, without the warning of [`build`](Self::build); see `build.rs`.
    #[track_caller]
    pub(super) fn prepare(&mut self) -> io::Result<&mut tokio::runtime::Builder> {
        if SimRuntime::current().is_some() {
            let text = "cannot build a runtime on a simulated node, which already has one (with \
                        `Builder::build`, `Runtime::new` or `#[tokio::main]`): call the async \
                        function directly instead";
            return Err(located(text.to_owned(), Location::caller()));
        }
        // tokio has no stable hook for the tasks of libraries, so a process host gets only their number.
        let (tasks, callback) = (RuntimeTasks::default(), self.1.clone());
        self.0.on_thread_park(move || {
            if let Ok(runtime) = tokio::runtime::Handle::try_current() {
                tasks.set(runtime.metrics().num_alive_tasks());
            }
            if let Some(callback) = &callback {
                callback();
            }
        });
        Ok(&mut self.0)
    }
}

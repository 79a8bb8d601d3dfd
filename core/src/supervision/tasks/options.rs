//! Options of task supervisors, tasks and streams.

use std::fmt;
use std::time::Duration;

use super::error::StreamOptionsError;
use crate::label::Label;
use crate::supervision::ShutdownPolicy;

/// The limits of a task supervisor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct TaskSupervisorOptions {
    /// The maximum number of concurrent tasks, including those being stopped.
    pub max_children: usize,
    /// The shutdown policy for tasks whose [`TaskSpec`] does not set one.
    pub shutdown: ShutdownPolicy,
}

impl TaskSupervisorOptions {
    /// Sets [`max_children`](Self::max_children).
    #[must_use]
    pub const fn max_children(mut self, max_children: usize) -> Self {
        self.max_children = max_children;
        self
    }

    /// Sets [`shutdown`](Self::shutdown).
    #[must_use]
    pub const fn shutdown(mut self, shutdown: ShutdownPolicy) -> Self {
        self.shutdown = shutdown;
        self
    }
}

impl Default for TaskSupervisorOptions {
    /// Returns a limit of 100,000 tasks and a shutdown timeout of 5 s, as for an OTP
    /// worker.
    fn default() -> Self {
        Self {
            max_children: 100_000,
            shutdown: ShutdownPolicy::Timeout(Duration::from_secs(5)),
        }
    }
}

/// The name and shutdown policy of a task. Names need not be unique.
///
/// A name converts into a `TaskSpec`, so it can be passed wherever a spec is expected.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskSpec {
    pub(super) name: Label,
    pub(super) shutdown: Option<ShutdownPolicy>,
}

impl TaskSpec {
    /// Creates a spec that uses the supervisor's default shutdown policy.
    pub fn new(name: impl Into<Label>) -> Self {
        Self {
            name: name.into(),
            shutdown: None,
        }
    }

    /// Sets the shutdown policy, which applies when the task's handle is dropped, when
    /// waiting for it times out, and when its supervisor shuts down.
    #[must_use]
    pub const fn shutdown(mut self, shutdown: ShutdownPolicy) -> Self {
        self.shutdown = Some(shutdown);
        self
    }
}

impl From<&str> for TaskSpec {
    fn from(name: &str) -> Self {
        Self::new(name)
    }
}

impl From<String> for TaskSpec {
    fn from(name: String) -> Self {
        Self::new(name)
    }
}

impl From<Label> for TaskSpec {
    fn from(name: Label) -> Self {
        Self::new(name)
    }
}

/// The action that a stream takes when a task times out.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum OnTimeout {
    /// Kills the task and yields a timeout error for it. Other tasks continue.
    Kill,
    /// Stops the stream and all its tasks, and sends the caller an exit signal with the
    /// timeout as the reason, as in Elixir. A caller that traps exits receives the signal,
    /// and the timeout as the stream's last item.
    Exit,
}

/// Options for a task stream with inputs of type `I`.
pub struct StreamOptions<I> {
    pub(super) name: Label,
    pub(super) max_concurrency: usize,
    pub(super) ordered: bool,
    pub(super) waiting_max: usize,
    pub(super) timeout: Duration,
    pub(super) on_timeout: OnTimeout,
    pub(super) clone_input: Option<fn(&I) -> I>,
}

impl<I> StreamOptions<I> {
    /// Creates options for at most `max_concurrency` concurrent tasks, with Elixir's
    /// defaults: results in input order, a timeout of 5 s per task, and
    /// [`OnTimeout::Exit`].
    #[must_use]
    pub fn new(max_concurrency: usize) -> Self {
        Self {
            name: "stream".into(),
            max_concurrency,
            ordered: true,
            waiting_max: 1_024,
            timeout: Duration::from_secs(5),
            on_timeout: OnTimeout::Exit,
            clone_input: None,
        }
    }

    /// Sets the name of the tasks.
    #[must_use]
    pub fn name(mut self, name: impl Into<Label>) -> Self {
        self.name = name.into();
        self
    }

    /// Sets whether results are yielded in input order or in completion order.
    #[must_use]
    pub const fn ordered(mut self, ordered: bool) -> Self {
        self.ordered = ordered;
        self
    }

    /// Sets the number of buffered results at which the stream stops starting new tasks.
    #[must_use]
    pub const fn waiting_max(mut self, waiting_max: usize) -> Self {
        self.waiting_max = waiting_max;
        self
    }

    /// Sets the per-task timeout and the action to take when it elapses.
    #[must_use]
    pub const fn timeout(mut self, timeout: Duration, on_timeout: OnTimeout) -> Self {
        self.timeout = timeout;
        self.on_timeout = on_timeout;
        self
    }

    /// Includes the input of a failed task in its error.
    #[must_use]
    pub const fn keep_inputs(mut self) -> Self
    where
        I: Clone,
    {
        self.clone_input = Some(I::clone);
        self
    }

    pub(super) const fn check(&self) -> Result<(), StreamOptionsError> {
        if self.max_concurrency == 0 {
            Err(StreamOptionsError::NoConcurrency)
        } else if self.timeout.is_zero() {
            Err(StreamOptionsError::NoTime)
        } else if self.waiting_max == 0 {
            Err(StreamOptionsError::NoRoom)
        } else {
            Ok(())
        }
    }
}

impl<I> fmt::Debug for StreamOptions<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StreamOptions")
            .field("name", &self.name)
            .field("max_concurrency", &self.max_concurrency)
            .field("ordered", &self.ordered)
            .field("waiting_max", &self.waiting_max)
            .field("timeout", &self.timeout)
            .field("on_timeout", &self.on_timeout)
            .finish_non_exhaustive()
    }
}

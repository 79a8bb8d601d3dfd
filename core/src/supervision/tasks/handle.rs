//! The handle of a task supervisor.

use std::fmt;
use std::sync::Arc;

use super::error::{StartTaskError, StreamOptionsError};
use super::options::{StreamOptions, TaskSpec};
use super::shared_state::{SharedState, callers};
use super::stream::TaskStream;
use super::task::Task;
use crate::label::Label;
use crate::process::{Context, ExitReason, IntoExit, ProcessId};
use crate::runtime::BoxFuture;
use crate::sync::Mutex;

/// A handle to a task supervisor, for starting tasks. Cheap to clone.
///
/// The handle remains valid across restarts of the supervisor and always refers to its
/// current process. While there is none, starting a task returns
/// [`StartTaskError::NotRunning`].
///
/// In all methods, `work` is an async function that takes the [`Context`] of the task's own
/// process. It is called inside that process, so a panic terminates only the task.
#[derive(Clone)]
pub struct TaskSupervisorRef {
    /// The state of the current or most recent supervisor process.
    current: Arc<Mutex<Option<Arc<SharedState>>>>,
}

impl TaskSupervisorRef {
    /// Starts a fire-and-forget task.
    ///
    /// If the task fails, the task supervisor reports the failure. The task can outlive the
    /// caller, but not the task supervisor.
    ///
    /// # Errors
    ///
    /// See [`StartTaskError`].
    pub fn start_child<W, F>(
        &self,
        caller: &Context,
        spec: impl Into<TaskSpec>,
        work: W,
    ) -> Result<ProcessId, StartTaskError>
    where
        W: FnOnce(Context) -> F + Send + 'static,
        F: Future + Send + 'static,
        F::Output: IntoExit,
    {
        let body = move |context: Context| -> BoxFuture<'static, ExitReason> {
            Box::pin(async move { work(context).await.into_exit() })
        };
        let callers = callers(caller.id(), caller.callers());
        let shared = self.shared()?;
        shared.spawn(callers, spec.into(), None, None, Box::new(body))
    }

    /// Starts a task that returns a value and is linked to the caller. If the task fails, the
    /// caller receives an exit signal with the reason.
    ///
    /// Dropping the [`Task`] unlinks the task and shuts it down. A caller that fails while it owns
    /// the handle drops it before exiting, so the task does not receive the caller's reason.
    ///
    /// # Errors
    ///
    /// See [`StartTaskError`].
    pub fn spawn_async<T, W, F>(
        &self,
        caller: &Context,
        spec: impl Into<TaskSpec>,
        work: W,
    ) -> Result<Task<T>, StartTaskError>
    where
        T: Send + 'static,
        W: FnOnce(Context) -> F + Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        Task::start(self.shared()?, caller, spec.into(), true, work)
    }

    /// Starts a task that returns a value and is not linked to the caller. If it fails,
    /// waiting for it returns an error and the caller keeps running.
    ///
    /// # Errors
    ///
    /// See [`StartTaskError`].
    pub fn spawn_async_nolink<T, W, F>(
        &self,
        caller: &Context,
        spec: impl Into<TaskSpec>,
        work: W,
    ) -> Result<Task<T>, StartTaskError>
    where
        T: Send + 'static,
        W: FnOnce(Context) -> F + Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        Task::start(self.shared()?, caller, spec.into(), false, work)
    }

    /// Runs `work` on each input with bounded concurrency, in tasks linked to the caller.
    /// No task starts before the first call to [`next`](TaskStream::next).
    ///
    /// # Errors
    ///
    /// See [`StreamOptionsError`].
    pub fn stream<'a, Inputs, T, W, F>(
        &self,
        caller: &'a Context,
        inputs: Inputs,
        options: StreamOptions<Inputs::Item>,
        work: W,
    ) -> Result<TaskStream<'a, Inputs::IntoIter, W, T>, StreamOptionsError>
    where
        Inputs: IntoIterator,
        Inputs::Item: Send + 'static,
        T: Send + 'static,
        W: Fn(Context, Inputs::Item) -> F + Send + Sync + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let inputs = inputs.into_iter();
        TaskStream::new(self.clone(), caller, inputs, options, true, work)
    }

    /// Like [`stream`](Self::stream), but the tasks are not linked. A failed task yields an
    /// error item.
    ///
    /// # Errors
    ///
    /// See [`StreamOptionsError`].
    pub fn stream_nolink<'a, Inputs, T, W, F>(
        &self,
        caller: &'a Context,
        inputs: Inputs,
        options: StreamOptions<Inputs::Item>,
        work: W,
    ) -> Result<TaskStream<'a, Inputs::IntoIter, W, T>, StreamOptionsError>
    where
        Inputs: IntoIterator,
        Inputs::Item: Send + 'static,
        T: Send + 'static,
        W: Fn(Context, Inputs::Item) -> F + Send + Sync + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let inputs = inputs.into_iter();
        TaskStream::new(self.clone(), caller, inputs, options, false, work)
    }

    /// Returns the supervisor's process id, or `None` if it has not been started.
    #[must_use]
    pub fn id(&self) -> Option<ProcessId> {
        self.current().map(|shared| shared.supervisor())
    }

    /// Returns the current tasks and the names used for them in events, oldest first.
    #[must_use]
    pub fn tasks(&self) -> Vec<(ProcessId, Label)> {
        let shared = self.current();
        shared.map_or_else(Vec::new, |shared| shared.with_table(|table| table.list()))
    }

    /// Returns the number of tasks, including those being stopped.
    #[must_use]
    pub fn task_count(&self) -> usize {
        let shared = self.current();
        shared.map_or(0, |shared| shared.with_table(|table| table.len()))
    }

    /// Shuts down the supervisor and waits until it and all its tasks have exited.
    ///
    /// Intended for top-level task supervisors. If the caller is one of the tasks and traps
    /// exits, this returns without waiting, to avoid a deadlock.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe. If the future is dropped, the shutdown continues.
    pub async fn stop(&self) {
        if let Some(shared) = self.current() {
            shared.stop().await;
        }
    }

    pub(super) fn detached() -> Self {
        Self {
            current: Arc::default(),
        }
    }

    pub(super) fn attach(&self, shared: Arc<SharedState>) {
        let before = self.current.lock().replace(shared);
        // Drop outside the lock: this may be the last reference to a node.
        drop(before);
    }

    pub(super) fn shared(&self) -> Result<Arc<SharedState>, StartTaskError> {
        self.current().ok_or(StartTaskError::NotRunning)
    }

    fn current(&self) -> Option<Arc<SharedState>> {
        let shared = self.current.lock();
        shared.clone()
    }
}

impl fmt::Debug for TaskSupervisorRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskSupervisorRef")
            .field("process", &self.id())
            .field("tasks", &self.task_count())
            .finish()
    }
}

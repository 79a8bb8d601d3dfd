//! The handle of a task.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context as PollContext, Poll};
use std::time::Duration;

use super::error::{StartTaskError, TaskError};
use super::options::TaskSpec;
use super::shared_state::{ExitCallback, Request, SharedState, TaskExit, callers};
use crate::failure::{Failure, Severity, Unread};
use crate::label::Label;
use crate::process::reply::{ReplyReceiver, ReplySender, reply};
use crate::process::{Context, ExitReason, Link, ProcessId};
use crate::runtime::audit::{FailureEvidence, Owner};
use crate::runtime::{AnyRuntime, BoxFuture, timeout};
use crate::supervision::ShutdownPolicy;
use crate::sync::Mutex;

/// The outcome that the handle receives after the task's process exits.
enum Outcome<T> {
    Value(T),
    /// The task exited without a value, but did not fail.
    Stopped(ExitReason),
    Failed(Failure<TaskError>),
    SupervisorEnded,
}

/// A handle to a running task whose result is a `T`.
///
/// Unlike tokio's `JoinHandle`, dropping the handle stops the task, using the shutdown
/// policy of its [`TaskSpec`]. To detach the task, call [`ignore`](Self::ignore). The value
/// is available once the task's process and all its descendants have exited.
#[must_use = "dropping the handle shuts the task down"]
pub struct Task<T = ()> {
    shared: Arc<SharedState>,
    name: Label,
    process: ProcessId,
    caller: ProcessId,
    link: Option<Link>,
    // Whether the handle has yet to remove the link.
    linked: bool,
    // Whether the caller may have received the task's exit signal through the link.
    notified: bool,
    receiver: ReplyReceiver<Outcome<T>>,
    // Whether the task is unaffected by dropping the handle.
    released: bool,
    owner: Owner,
}

impl<T: Send + 'static> Task<T> {
    pub(super) fn start<W, F>(
        shared: Arc<SharedState>,
        caller: &Context,
        spec: TaskSpec,
        linked: bool,
        work: W,
    ) -> Result<Self, StartTaskError>
    where
        W: FnOnce(Context) -> F + Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let (sender, receiver) = reply();
        let value = Arc::new(Mutex::new(None));
        let name = spec.name.clone();
        let on_exit = exit_callback(value.clone(), sender);
        let body = move |context: Context| -> BoxFuture<'static, ExitReason> {
            Box::pin(async move {
                let node = context.node().clone();
                let process = context.id();
                let output = work(context).await;
                let returned = FailureEvidence::ValueReturned(process);
                node.runtime().attest_failure(returned);
                *value.lock() = Some(output);
                ExitReason::Normal
            })
        };
        let callers = callers(caller.id(), caller.callers());
        let link = linked.then(|| Link::to(caller.id()));
        let process = shared.spawn(callers, spec, link.clone(), Some(on_exit), Box::new(body))?;
        let owner = Owner::new(shared.node().runtime(), process, "handle");
        Ok(Self {
            shared,
            name,
            process,
            caller: caller.id(),
            link,
            linked,
            notified: linked,
            receiver,
            released: false,
            owner,
        })
    }
}

impl<T> Task<T> {
    /// Returns the task's process id.
    pub const fn id(&self) -> ProcessId {
        self.process
    }

    /// Returns the task's name.
    pub const fn name(&self) -> &Label {
        &self.name
    }

    /// Waits for the task's value.
    ///
    /// # Errors
    ///
    /// Returns [`TaskError::TimedOut`] after `limit`, in which case the task is stopped and
    /// a late value is discarded. Returns [`TaskError::Exited`] if the task exited without
    /// a value.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future drops the handle: the task is shut down.
    pub async fn wait(mut self, limit: Duration) -> Result<T, TaskError> {
        let _owner = self.owner("wait");
        match self.poll_for(limit).await {
            Some(result) => result,
            None => Err(self.timed_out(limit).into_error()),
        }
    }

    /// Waits up to `limit` for the task's value. Returns `None` on timeout, in which case
    /// the task keeps running and can be waited for again.
    ///
    /// # Errors
    ///
    /// Returns the same errors as [`wait`](Self::wait), except `TimedOut`. Once a value or
    /// error has been returned, later calls return [`TaskError::AnswerTaken`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe: dropping the future does not lose the value.
    pub async fn poll_for(&mut self, limit: Duration) -> Option<Result<T, TaskError>> {
        let shared = self.shared.clone();
        let result = std::future::poll_fn(|context| self.poll_result(context).map(Unread::read));
        timeout(shared.node().runtime(), limit, result).await.ok()
    }

    /// Unlinks the task from the caller and stops it according to `policy`. Returns its
    /// value if it finished before or during the shutdown, and `None` otherwise.
    ///
    /// # Errors
    ///
    /// Returns [`TaskError::Exited`] if the task failed, with
    /// [`Killed`](ExitReason::Killed) if its shutdown timed out. Returns
    /// [`TaskError::AnswerTaken`] if its result was already returned.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses the value; the task is still stopped.
    pub async fn shutdown(mut self, policy: ShutdownPolicy) -> Result<Option<T>, TaskError> {
        if !self.released {
            self.begin_stop(policy);
        }
        self.stopped().await.read()
    }

    /// Kills the task immediately. Equivalent to [`shutdown`](Self::shutdown) with
    /// [`ShutdownPolicy::Brutal`].
    ///
    /// # Errors
    ///
    /// See [`shutdown`](Self::shutdown).
    ///
    /// # Cancel safety
    ///
    /// Dropping the future loses the value; the task is still killed.
    pub async fn kill(self) -> Result<Option<T>, TaskError> {
        self.shutdown(ShutdownPolicy::Brutal).await
    }

    /// Detaches the task and unlinks it from the caller, as if
    /// [`start_child`](super::TaskSupervisorRef::start_child) had started it. Its value is
    /// discarded, and a failure is reported.
    pub fn ignore(mut self) {
        self.withdraw();
        self.released = true;
        self.owner.release();
    }

    /// Returns a marker for a further owner of the task.
    pub(crate) fn owner(&self, kind: &'static str) -> Owner {
        Owner::new(self.runtime(), self.process, kind)
    }

    /// Waits for the result of a task that this handle is stopping.
    pub(super) async fn stopped(&mut self) -> Unread<Result<Option<T>, TaskError>> {
        if self.released {
            return Unread::new(Err(self.result_taken()));
        }
        std::future::poll_fn(|context| self.poll_stopped(context)).await
    }

    pub(super) fn runtime(&self) -> &AnyRuntime {
        self.shared.node().runtime()
    }

    /// Begins stopping the task. Its result can still be polled.
    pub(super) fn begin_stop(&mut self, policy: ShutdownPolicy) {
        self.unlink();
        self.shared
            .request(Request::Stop(self.process, Some(policy)));
    }

    pub(super) fn poll_result(
        &mut self,
        context: &mut PollContext<'_>,
    ) -> Poll<Unread<Result<T, TaskError>>> {
        if self.released {
            return Poll::Ready(Unread::new(Err(self.result_taken())));
        }
        Pin::new(&mut self.receiver).poll(context).map(|outcome| {
            self.mark_received();
            Unread::new(match outcome {
                Some(Outcome::Value(value)) => Ok(value),
                Some(Outcome::Failed(failure)) => return self.returned(failure).map(Err),
                Some(Outcome::Stopped(reason)) => Err(self.exited(reason)),
                Some(Outcome::SupervisorEnded) | None => Err(self.supervisor_ended()),
            })
        })
    }

    /// Like [`poll_result`](Self::poll_result), for a task that this handle is stopping. An
    /// exit without a value is not an error.
    pub(super) fn poll_stopped(
        &mut self,
        context: &mut PollContext<'_>,
    ) -> Poll<Unread<Result<Option<T>, TaskError>>> {
        Pin::new(&mut self.receiver).poll(context).map(|outcome| {
            self.mark_received();
            Unread::new(match outcome {
                Some(Outcome::Value(value)) => Ok(Some(value)),
                Some(Outcome::Failed(failure)) => return self.returned(failure).map(Err),
                Some(Outcome::Stopped(_) | Outcome::SupervisorEnded) | None => Ok(None),
            })
        })
    }

    /// Returns the task's failure to the caller, who then need not read the exit signal.
    fn returned(&self, failure: Failure<TaskError>) -> Unread<TaskError> {
        self.shared.node().record_read(self.caller, self.process);
        failure.into_unread()
    }

    fn has_signalled(&self) -> bool {
        self.link.as_ref().is_some_and(Link::has_signalled)
    }

    /// Creates the failure for a task that timed out.
    pub(super) fn timed_out(&self, limit: Duration) -> Failure<TaskError> {
        let name = self.name.clone();
        let process = self.process;
        let error = TaskError::TimedOut {
            name,
            process,
            limit,
        };
        self.shared.failure(self.caller, error)
    }

    /// Marks the result as received, so that dropping the handle does nothing.
    fn mark_received(&mut self) {
        self.released = true;
        self.discard_normal_exit();
    }

    /// Removes the normal exit signal that the caller received through the link.
    fn discard_normal_exit(&mut self) {
        if self.notified {
            self.notified = false;
            let node = self.shared.node();
            node.discard_normal_exit(self.caller, self.process);
        }
    }

    fn exited(&self, reason: ExitReason) -> TaskError {
        let name = self.name.clone();
        let process = self.process;
        let error = TaskError::Exited {
            name,
            process,
            reason,
        };
        self.shared.failure(self.caller, error).into_error()
    }

    fn supervisor_ended(&self) -> TaskError {
        let name = self.name.clone();
        let process = self.process;
        let error = TaskError::SupervisorEnded { name, process };
        self.shared.failure(self.caller, error).into_error()
    }

    fn result_taken(&self) -> TaskError {
        TaskError::AnswerTaken {
            name: self.name.clone(),
            process: self.process,
        }
    }

    /// Unlinks the task from its caller.
    fn unlink(&mut self) {
        if self.linked {
            self.linked = false;
            self.shared.node().unlink(self.process, self.caller);
        }
    }

    /// Discards the result. Returns `true` if the task has exited.
    fn withdraw(&mut self) -> bool {
        self.unlink();
        self.discard_normal_exit();
        match self.receiver.close() {
            // The caller has received the failure as an exit signal, so it is not reported again.
            Some(Outcome::Failed(failure)) if self.has_signalled() => {
                failure.escalate_by_link(self.process);
            }
            Some(Outcome::Failed(failure)) => failure.report(Severity::Error),
            Some(Outcome::Value(_) | Outcome::Stopped(_) | Outcome::SupervisorEnded) => {}
            None => return false,
        }
        true
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        if !self.released && !self.withdraw() {
            self.shared.request(Request::Stop(self.process, None));
        }
    }
}

impl<T> fmt::Debug for Task<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Task")
            .field("name", &self.name)
            .field("process", &self.process)
            .finish_non_exhaustive()
    }
}

/// Sends the result of a task to its handle.
fn exit_callback<T: Send + 'static>(
    value: Arc<Mutex<Option<T>>>,
    handle: ReplySender<Outcome<T>>,
) -> ExitCallback {
    Box::new(move |end| {
        let value = value.lock().take();
        // A task can fail after it has returned its value. The handle then receives the value, and
        // the failure goes back to the supervisor, as does one whose handle is gone.
        let (outcome, unsettled) = match (value, end) {
            (Some(value), TaskExit::Exited { failure, .. }) => (Outcome::Value(value), failure),
            (Some(value), TaskExit::SupervisorEnded) => (Outcome::Value(value), None),
            (None, TaskExit::SupervisorEnded) => (Outcome::SupervisorEnded, None),
            (None, TaskExit::Exited { failure, reason }) => (
                failure.map_or(Outcome::Stopped(reason), Outcome::Failed),
                None,
            ),
        };
        match handle.send(outcome) {
            Err(Outcome::Failed(failure)) => Some(failure),
            Ok(()) | Err(Outcome::Value(_) | Outcome::Stopped(_) | Outcome::SupervisorEnded) => {
                unsettled
            }
        }
    })
}

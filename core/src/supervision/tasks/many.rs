//! Waiting for several tasks at once.

use std::task::Poll;
use std::time::Duration;

use super::error::TaskError;
use super::task::Task;
use crate::failure::Unread;
use crate::runtime::timeout;
use crate::supervision::ShutdownPolicy;

/// Options for [`wait_many`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct WaitMany {
    /// The timeout for the whole wait.
    pub limit: Duration,
    /// The number of results after which the wait completes.
    pub count: usize,
    /// The handling of tasks that are still running after `limit`.
    pub late: LateTasks,
}

/// The handling of tasks that have not finished by the timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LateTasks {
    /// Return them, still running.
    Keep,
    /// Detach them. See [`Task::ignore`].
    Ignore,
    /// Kill them.
    Kill,
}

impl WaitMany {
    /// Creates options that wait up to `limit` for all tasks, and return those still
    /// running.
    #[must_use]
    pub const fn new(limit: Duration) -> Self {
        Self {
            limit,
            count: usize::MAX,
            late: LateTasks::Keep,
        }
    }

    /// Sets [`count`](Self::count).
    #[must_use]
    pub const fn count(mut self, count: usize) -> Self {
        self.count = count;
        self
    }

    /// Sets [`late`](Self::late).
    #[must_use]
    pub const fn late(mut self, late: LateTasks) -> Self {
        self.late = late;
        self
    }
}

/// The result of waiting for one of several tasks.
#[derive(Debug)]
pub enum Waited<T = ()> {
    /// The task finished.
    Done(Result<T, TaskError>),
    /// The task is still running.
    Pending(Task<T>),
    /// The task timed out and was detached.
    Ignored,
    /// The task timed out and was killed. The error is [`TaskError::TimedOut`].
    Killed(TaskError),
}

/// Waits until `options.count` tasks or all tasks have finished, or the timeout elapses,
/// like Elixir's `yield_many`. Returns the results in the order of `tasks`.
///
/// If enough tasks finish in time, the others are returned as [`Waited::Pending`].
/// [`WaitMany::late`] applies only after a timeout.
///
/// # Cancel safety
///
/// Dropping the future drops the tasks: they are stopped, and failures are reported.
pub async fn wait_many<T>(tasks: Vec<Task<T>>, options: WaitMany) -> Vec<Waited<T>> {
    let Some(runtime) = tasks.first().map(Task::runtime).cloned() else {
        return Vec::new();
    };
    let enough = options.count.min(tasks.len());
    let mut waited: Vec<_> = tasks.into_iter().map(Waited::Pending).collect();
    let mut unread = Vec::new();
    let results = std::future::poll_fn(|context| {
        for slot in &mut waited {
            if unread.len() == enough {
                break;
            }
            if let Waited::Pending(task) = slot
                && let Poll::Ready(result) = task.poll_result(context)
            {
                let (result, guard) = result.split();
                *slot = Waited::Done(result);
                unread.push(guard);
            }
        }
        if unread.len() == enough {
            Poll::Ready(())
        } else {
            Poll::Pending
        }
    });
    if timeout(&runtime, options.limit, results).await.is_err() {
        waited = handle_timed_out(waited, options, &mut unread).await;
    }
    unread.into_iter().for_each(Unread::read);
    waited
}

/// Handles the tasks that have not finished in time.
async fn handle_timed_out<T>(
    mut waited: Vec<Waited<T>>,
    options: WaitMany,
    unread: &mut Vec<Unread<()>>,
) -> Vec<Waited<T>> {
    if options.late == LateTasks::Kill {
        // Kill all tasks before waiting for any of them.
        for slot in &mut waited {
            if let Waited::Pending(task) = slot {
                task.begin_stop(ShutdownPolicy::Brutal);
            }
        }
    }
    let mut settled = Vec::with_capacity(waited.len());
    for slot in waited {
        settled.push(match (slot, options.late) {
            (Waited::Pending(task), LateTasks::Ignore) => {
                task.ignore();
                Waited::Ignored
            }
            (Waited::Pending(mut task), LateTasks::Kill) => {
                let timed_out = task.timed_out(options.limit).into_error();
                let (stopped, guard) = task.stopped().await.split();
                unread.push(guard);
                match stopped {
                    Ok(None) => Waited::Killed(timed_out),
                    Ok(Some(value)) => Waited::Done(Ok(value)),
                    Err(failed) => Waited::Done(Err(failed)),
                }
            }
            (slot, LateTasks::Keep | LateTasks::Ignore | LateTasks::Kill) => slot,
        });
    }
    settled
}

//! Handles for joining tasks.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use steadfast_sim::__private::tokio::{Interest, TaskOwner, panic_is_seen};
use tokio::task::{AbortHandle, Id, JoinError};

use super::branch::{enclosing_macro, on_result};

/// A handle for awaiting a task's result. Dropping it detaches the task.
pub struct JoinHandle<T> {
    task: tokio::task::JoinHandle<T>,
    /// Held while a panic of the task can still be observed through this handle.
    _interest: Option<Interest>,
    owner: TaskOwner,
}

impl<T> JoinHandle<T> {
    pub(crate) const fn tracked(
        task: tokio::task::JoinHandle<T>,
        interest: Option<Interest>,
        owner: TaskOwner,
    ) -> Self {
        Self {
            task,
            _interest: interest,
            owner,
        }
    }

    /// Aborts the task at its next suspension point.
    pub fn abort(&self) {
        self.owner.aborted();
        self.task.abort();
    }

    /// Returns `true` if the task has finished.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.owner.checked();
        self.task.is_finished()
    }

    /// Returns a handle that can abort the task but not await it.
    #[must_use]
    pub fn abort_handle(&self) -> AbortHandle {
        self.task.abort_handle()
    }

    /// Returns the task's ID.
    #[must_use]
    pub fn id(&self) -> Id {
        self.task.id()
    }
}

impl<T: fmt::Debug> fmt::Debug for JoinHandle<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.task.fmt(f)
    }
}

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.owner.polled(enclosing_macro());
        let end = ready!(Pin::new(&mut self.task).poll(context));
        on_result::<Self::Output>(&mut self.owner);
        Poll::Ready(mark_observed(end))
    }
}

/// Marks the task's panic, if any, as observed, and returns the result unchanged.
pub(super) fn mark_observed<T>(end: Result<T, JoinError>) -> Result<T, JoinError> {
    end.inspect_err(|error| {
        if error.is_panic() {
            panic_is_seen(error.id());
        }
    })
}

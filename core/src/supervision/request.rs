//! The bounded queue of calls to one supervisor.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

use crate::label::Label;
use crate::process::ExitReason;
use crate::sync::{Mutex, register_waker};

struct Shared<T> {
    requests: VecDeque<T>,
    open: bool,
    /// The reason the supervisor exceeded its restart limit. Its exit reason is a plain
    /// `shutdown`.
    limit_exceeded: Option<Label>,
    /// The exit reason, kept for queries after the supervisor has exited.
    exit_reason: Option<ExitReason>,
    receiver: Option<Waker>,
}

/// The reason a request was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SendError {
    /// The supervisor has exited.
    Closed,
    /// The queue is at its capacity.
    Full,
}

/// The sending half, held by callers.
pub(super) struct RequestSender<T>(Arc<Mutex<Shared<T>>>);

impl<T> Clone for RequestSender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

/// The receiving half, held by the supervisor. Dropping it drops all queued requests.
pub(super) struct RequestReceiver<T>(Arc<Mutex<Shared<T>>>);

/// Creates a request queue.
pub(super) fn requests<T>() -> (RequestSender<T>, RequestReceiver<T>) {
    let shared = Arc::new(Mutex::new(Shared {
        requests: VecDeque::new(),
        open: true,
        limit_exceeded: None,
        exit_reason: None,
        receiver: None,
    }));
    (RequestSender(shared.clone()), RequestReceiver(shared))
}

impl<T> RequestSender<T> {
    /// Enqueues a request.
    pub(super) fn send(&self, request: T, capacity: usize) -> Result<(), SendError> {
        let waker = {
            let mut shared = self.0.lock();
            if !shared.open {
                return Err(SendError::Closed);
            }
            if shared.requests.len() >= capacity {
                return Err(SendError::Full);
            }
            shared.requests.push_back(request);
            shared.receiver.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
        Ok(())
    }

    /// Returns the details if the supervisor exceeded its restart limit.
    pub(super) fn limit_exceeded(&self) -> Option<Label> {
        self.0.lock().limit_exceeded.clone()
    }

    /// Returns the supervisor's exit reason. `observed` is the result of watching its process,
    /// if that still existed.
    pub(super) fn exit_reason(&self, observed: Option<ExitReason>) -> ExitReason {
        let shared = self.0.lock();
        let reason = observed.or_else(|| shared.exit_reason.clone());
        match (
            reason.unwrap_or(ExitReason::NoProcess),
            &shared.limit_exceeded,
        ) {
            (ExitReason::Shutdown(None), Some(details)) => {
                ExitReason::Shutdown(Some(details.clone()))
            }
            (reason, _) => reason,
        }
    }
}

impl<T> RequestReceiver<T> {
    /// Records why the supervisor exceeded its restart limit.
    pub(super) fn record_limit_exceeded(&self, details: Label) {
        self.0.lock().limit_exceeded = Some(details);
    }

    /// Records the exit reason.
    pub(super) fn record_exit(&self, reason: &ExitReason) {
        self.0.lock().exit_reason = Some(reason.clone());
    }

    /// Returns the next request, or registers `waker` if there is none.
    pub(super) fn next(&self, waker: &Waker) -> Option<T> {
        let mut shared = self.0.lock();
        let next = shared.requests.pop_front();
        if next.is_none() {
            register_waker(&mut shared.receiver, waker);
        }
        next
    }
}

impl<T> Drop for RequestReceiver<T> {
    fn drop(&mut self) {
        let unread = {
            let mut shared = self.0.lock();
            shared.open = false;
            shared.receiver = None;
            std::mem::take(&mut shared.requests)
        };
        // Dropping a request wakes its caller, so do it outside the lock.
        drop(unread);
    }
}

//! The bounded queue of calls to one supervisor.

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

use super::machine::CAPACITY;
use crate::label::Label;
use crate::process::ExitReason;
use crate::sync::{Mutex, register_waker};

struct Shared<T> {
    requests: VecDeque<T>,
    open: bool,
    /// Why the supervisor exceeded its restart limit. Its exit reason is a plain
    /// `shutdown`.
    gave_up: Option<Label>,
    /// The exit reason, kept for queries after the supervisor has exited.
    ended: Option<ExitReason>,
    receiver: Option<Waker>,
}

/// The reason a request was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Refused {
    /// The supervisor has exited.
    Closed,
    /// [`CAPACITY`] requests are waiting.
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
        gave_up: None,
        ended: None,
        receiver: None,
    }));
    (RequestSender(shared.clone()), RequestReceiver(shared))
}

impl<T> RequestSender<T> {
    /// Enqueues a request.
    pub(super) fn send(&self, request: T) -> Result<(), Refused> {
        let waker = {
            let mut shared = self.0.lock();
            if !shared.open {
                return Err(Refused::Closed);
            }
            if shared.requests.len() >= CAPACITY {
                return Err(Refused::Full);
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
    pub(super) fn gave_up(&self) -> Option<Label> {
        self.0.lock().gave_up.clone()
    }

    /// Returns the supervisor's exit reason. `told` is the result of watching its process,
    /// if that still existed.
    pub(super) fn end_reason(&self, told: Option<ExitReason>) -> ExitReason {
        let shared = self.0.lock();
        let reason = told.or_else(|| shared.ended.clone());
        match (reason.unwrap_or(ExitReason::NoProcess), &shared.gave_up) {
            (ExitReason::Shutdown(None), Some(why)) => ExitReason::Shutdown(Some(why.clone())),
            (reason, _) => reason,
        }
    }
}

impl<T> RequestReceiver<T> {
    /// Records why the supervisor exceeded its restart limit.
    pub(super) fn give_up(&self, why: Label) {
        self.0.lock().gave_up = Some(why);
    }

    /// Records the exit reason.
    pub(super) fn end(&self, reason: &ExitReason) {
        self.0.lock().ended = Some(reason.clone());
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

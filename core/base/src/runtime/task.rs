//! Task outcomes, and the wrapper that guarantees that they are reported.

use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, RefUnwindSafe, UnwindSafe};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker};

use super::any::BoxFuture;
use crate::sync::Mutex;

/// The outcome of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TaskEnd {
    /// The task returned.
    Returned,
    /// The task panicked with this message.
    Panicked(String),
    /// The task was aborted, or its runtime shut down.
    Aborted,
}

impl fmt::Display for TaskEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Returned => f.write_str("returned"),
            Self::Panicked(text) => write!(f, "panicked: {text}"),
            Self::Aborted => f.write_str("aborted"),
        }
    }
}

#[derive(Default)]
struct State {
    end: Option<TaskEnd>,
    /// Whether the outcome was read, or had a waiter when it was set.
    observed: bool,
    task: Option<Waker>,
    watchers: Vec<Waker>,
}

#[derive(Default)]
struct Shared {
    abort_requested: AtomicBool,
    state: Mutex<State>,
}

impl Shared {
    /// Call after registering the waker, so that an abort that is not yet visible wakes the
    /// task.
    #[inline]
    fn is_abort_requested(&self) -> bool {
        self.abort_requested.load(Ordering::Acquire)
    }

    fn finish(&self, end: TaskEnd) {
        let watchers = {
            let mut state = self.state.lock();
            if state.end.is_some() {
                return;
            }
            state.end = Some(end);
            state.task = None;
            state.observed = !state.watchers.is_empty();
            std::mem::take(&mut state.watchers)
        };
        for waker in watchers {
            waker.wake();
        }
    }
}

/// A handle to a task. Dropping it aborts the task.
#[must_use = "dropping the handle aborts the task"]
pub struct TaskHandle {
    shared: Arc<Shared>,
    /// Held only to be dropped with the handle.
    marker: Option<Box<dyn Send + Sync + RefUnwindSafe + UnwindSafe>>,
}

impl TaskHandle {
    /// Stores a value that is dropped with the handle, for an adapter that audits handles.
    pub(crate) fn marked(
        mut self,
        marker: impl Send + Sync + RefUnwindSafe + UnwindSafe + 'static,
    ) -> Self {
        self.marker = Some(Box::new(marker));
        self
    }

    /// Aborts the task at its next suspension point. Its destructors run before the outcome
    /// is reported. Idempotent, and has no effect on a finished task.
    pub fn abort(&self) {
        let waker = {
            let mut state = self.shared.state.lock();
            self.shared.abort_requested.store(true, Ordering::Release);
            state.task.take()
        };
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// Returns the task's outcome, if it has finished.
    #[must_use]
    pub fn end(&self) -> Option<TaskEnd> {
        let mut state = self.shared.state.lock();
        if state.end.is_some() {
            state.observed = true;
        }
        state.end.clone()
    }

    /// Returns a function that checks whether the outcome has been observed through this
    /// handle. For adapters that report unobserved panics.
    pub fn end_is_seen(&self) -> impl Fn() -> bool + Send + use<> {
        let shared = self.shared.clone();
        move || shared.state.lock().observed
    }

    /// Waits for the task to finish and returns its outcome.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe, and can be called repeatedly.
    pub async fn ended(&self) -> TaskEnd {
        std::future::poll_fn(|context| {
            let mut state = self.shared.state.lock();
            if let Some(end) = state.end.clone() {
                state.observed = true;
                return Poll::Ready(end);
            }
            let waker = context.waker();
            if !state.watchers.iter().any(|known| known.will_wake(waker)) {
                state.watchers.push(waker.clone());
            }
            Poll::Pending
        })
        .await
    }
}

impl Drop for TaskHandle {
    fn drop(&mut self) {
        self.abort();
    }
}

impl fmt::Debug for TaskHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("TaskHandle").field(&self.end()).finish()
    }
}

/// Wraps a task so that its outcome is always reported.
///
/// For adapters: pass the returned future to the executor and the handle to the caller. The
/// future catches panics, drops the task and completes when it is aborted, and reports
/// [`TaskEnd::Aborted`] if the executor drops it.
pub fn supervised_task<F>(task: F) -> (impl Future<Output = TaskEnd> + Send + 'static, TaskHandle)
where
    F: Future<Output = ()> + Send + 'static,
{
    supervise(Box::pin(task))
}

/// Like [`supervised_task`], for a task that is already boxed.
pub fn supervised_boxed_task(
    task: BoxFuture<'static, ()>,
) -> (impl Future<Output = TaskEnd> + Send + 'static, TaskHandle) {
    supervise(task)
}

fn supervise<F>(task: Pin<Box<F>>) -> (SupervisedTask<F>, TaskHandle)
where
    F: Future<Output = ()> + Send + ?Sized + 'static,
{
    let shared = Arc::<Shared>::default();
    let wrapped = SupervisedTask {
        task: Some(task),
        registered: None,
        shared: shared.clone(),
    };
    (
        wrapped,
        TaskHandle {
            shared,
            marker: None,
        },
    )
}

struct SupervisedTask<F: ?Sized> {
    task: Option<Pin<Box<F>>>,
    /// The waker registered with the handle, cached to avoid registering it on every poll.
    registered: Option<Waker>,
    shared: Arc<Shared>,
}

impl<F: ?Sized> SupervisedTask<F> {
    fn drop_task(&mut self) -> Result<(), String> {
        let task = self.task.take();
        std::panic::catch_unwind(AssertUnwindSafe(|| drop(task)))
            .map_err(|payload| panic_text(&*payload))
    }
}

impl<F> Future for SupervisedTask<F>
where
    F: Future<Output = ()> + ?Sized,
{
    type Output = TaskEnd;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<TaskEnd> {
        let this = &mut *self;
        match &this.registered {
            Some(waker) if waker.will_wake(context.waker()) => {}
            _ => {
                this.shared.state.lock().task = Some(context.waker().clone());
                this.registered = Some(context.waker().clone());
            }
        }
        let abort = this.shared.is_abort_requested();
        let polled = match this.task.as_mut() {
            Some(task) if !abort => {
                std::panic::catch_unwind(AssertUnwindSafe(|| task.as_mut().poll(context)))
            }
            _ => Ok(Poll::Ready(())),
        };
        let reported = match polled {
            Ok(Poll::Pending) => return Poll::Pending,
            Ok(Poll::Ready(())) if abort => TaskEnd::Aborted,
            Ok(Poll::Ready(())) => TaskEnd::Returned,
            Err(payload) => TaskEnd::Panicked(panic_text(&*payload)),
        };
        // Run destructors before the outcome is visible, so that watchers can rely on their
        // effects.
        let end = match this.drop_task() {
            Ok(()) => reported,
            Err(text) => TaskEnd::Panicked(text),
        };
        this.shared.finish(end.clone());
        Poll::Ready(end)
    }
}

impl<F: ?Sized> Drop for SupervisedTask<F> {
    fn drop(&mut self) {
        if self.task.is_some() {
            let end = match self.drop_task() {
                Ok(()) => TaskEnd::Aborted,
                Err(text) => TaskEnd::Panicked(text),
            };
            self.shared.finish(end);
        }
    }
}

/// Returns the message of a panic, or a placeholder if the payload is not a string.
pub fn panic_text(payload: &(dyn Any + Send)) -> String {
    if let Some(text) = payload.downcast_ref::<&str>() {
        (*text).to_owned()
    } else if let Some(text) = payload.downcast_ref::<String>() {
        text.clone()
    } else {
        "a panic without text".to_owned()
    }
}

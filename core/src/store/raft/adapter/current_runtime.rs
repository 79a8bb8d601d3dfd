//! The runtime that openraft's code runs on.
//!
//! openraft obtains time, tasks and random numbers through static functions, so a
//! thread-local identifies the current node. Every openraft future is polled inside a
//! [`WithRuntime`], which sets the thread-local for the duration of the poll and then
//! restores the previous value. Nodes can therefore share a thread, and tasks can move
//! between threads.

use std::cell::RefCell;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use crate::process::reply::reply;
use crate::runtime::{BoxFuture, Timestamp};

pub(crate) type Work = BoxFuture<'static, ()>;

/// The node services that openraft requires.
pub(crate) trait Host: Send + Sync {
    /// Returns the current time on the node's clock.
    fn now(&self) -> Timestamp;
    /// Completes once the clock has reached a deadline.
    fn sleep_until(&self, deadline: Timestamp) -> Work;
    /// Starts a task of openraft, polled in a [`WithRuntime`].
    fn spawn(&self, work: Work);
    /// Spawns CPU-bound work in a separate process, so that it does not delay other tasks.
    fn spawn_cpu_bound(&self, work: Work);
    /// Returns the next random number.
    fn random(&self) -> u64;
}

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn Host>>> = const { RefCell::new(None) };
    /// The `tracing` subscriber used during a poll, which filters out openraft's log.
    static SUBSCRIBER: RefCell<Option<tracing::Dispatch>> = const { RefCell::new(None) };
}

/// Returns the node whose future is being polled.
pub(crate) fn current() -> Arc<dyn Host> {
    CURRENT
        .with_borrow(Clone::clone)
        .expect("openraft's futures are polled inside a `WithRuntime`")
}

/// Runs CPU-bound work in a separate process. Returns `None` if the store stops first.
pub(crate) async fn offload<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let (sender, receiver) = reply();
    // The receiver is dropped if the store stops.
    current().spawn_cpu_bound(Box::pin(async move { drop(sender.send(work())) }));
    receiver.await
}

/// The approximate size of a value, in bytes.
#[derive(Clone, Copy)]
pub(crate) struct Weight(pub(crate) u64);

/// Drops a value, in a separate process if it is large enough to delay heartbeats.
pub(crate) fn discard(value: impl Send + 'static, Weight(weight): Weight) {
    if weight > 1 << 21 {
        current().spawn_cpu_bound(Box::pin(async move { drop(value) }));
    }
}

/// A guard that restores the previous value, even if the poll panics.
struct Restore(Option<Arc<dyn Host>>);

impl Drop for Restore {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

fn enter<T>(host: &Arc<dyn Host>, f: impl FnOnce() -> T) -> T {
    let _restore = Restore(CURRENT.replace(Some(host.clone())));
    crate::telemetry::without_engine_log(&SUBSCRIBER, f)
}

/// A future of openraft, polled and dropped with its node as the current one.
pub(crate) struct WithRuntime<F> {
    host: Arc<dyn Host>,
    work: Option<Pin<Box<F>>>,
}

impl<F> WithRuntime<F> {
    pub(crate) fn new(host: Arc<dyn Host>, work: F) -> Self {
        let work = Some(Box::pin(work));
        Self { host, work }
    }
}

impl<F: Future> Future for WithRuntime<F> {
    type Output = F::Output;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let this = &mut *self;
        match &mut this.work {
            Some(work) => enter(&this.host, || work.as_mut().poll(context)),
            None => Poll::Pending,
        }
    }
}

impl<F> Drop for WithRuntime<F> {
    fn drop(&mut self) {
        let work = self.work.take();
        enter(&self.host, || drop(work));
    }
}

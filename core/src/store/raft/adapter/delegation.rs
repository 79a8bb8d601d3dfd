//! Runs part of a caller's request among the store's own tasks.
//!
//! A caller may stop polling its future without dropping it. Work that holds anything which others
//! wait for, such as a congestion window or a pause of writes, must not depend on those polls.

use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_util::FutureExt as _;

use super::current_runtime::{Host, WithRuntime, Work};
use crate::process::reply::reply;
use crate::sync::{Mutex, either};

/// Work that is dropped with the first of its handles. The caller's next request therefore never
/// finds a cancelled one still in progress.
struct SharedWork(Arc<Mutex<Option<WithRuntime<Work>>>>);

impl SharedWork {
    fn poll(&self, task: &mut Context<'_>) -> Poll<()> {
        match &mut *self.0.lock() {
            Some(work) => work.poll_unpin(task),
            None => Poll::Ready(()),
        }
    }
}

impl Drop for SharedWork {
    fn drop(&mut self) {
        let work = self.0.lock().take();
        drop(work);
    }
}

/// Starts `work` and continues it in a task of the store, whether or not this future is polled
/// again. Dropping this future drops the work. Returns `None` if the store stops first.
pub(crate) async fn delegate<T: Send + 'static>(
    host: &Arc<dyn Host>,
    work: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    let (sender, output) = reply();
    // The caller may be dropping the receiver on another thread.
    let work: Work = Box::pin(work.map(|output| drop(sender.send(output))));
    let work = Arc::new(Mutex::new(Some(WithRuntime::new(host.clone(), work))));
    let (_own, shared) = (SharedWork(work.clone()), SharedWork(work));
    let (_waiting, cancelled) = reply::<Infallible>();
    // The first step takes effect before any later request of the caller.
    let first_step = shared.poll(&mut Context::from_waker(Waker::noop()));
    if first_step.is_pending() {
        host.spawn(Box::pin(async move {
            either(cancelled, poll_fn(|task| shared.poll(task))).await;
        }));
    }
    output.await
}

//! A call that stays in flight while the client does other work.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use steadfast::runtime::BoxFuture;
use steadfast_sim::World;

/// A waker that records whether it was woken.
#[derive(Default)]
pub(crate) struct Woken(pub(crate) AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// A future that is polled again only if the waker of its last poll was woken, so that a
/// lost wake-up appears as a call that never completes.
pub(crate) struct Polled<'a, T> {
    future: Option<BoxFuture<'a, T>>,
    output: Option<T>,
    woken: Arc<Woken>,
}

impl<'a, T> Polled<'a, T> {
    /// Polls twice, with different wakers, as if the future had moved to another task.
    pub(crate) fn start(future: impl Future<Output = T> + Send + 'a) -> Self {
        let mut this = Self {
            future: Some(Box::pin(future)),
            output: None,
            woken: Arc::default(),
        };
        this.poll();
        this.poll();
        this
    }

    /// Takes the output if the future has completed.
    pub(crate) fn output(&mut self) -> Option<T> {
        while self.woken.0.load(Ordering::Relaxed) {
            self.poll();
        }
        self.output.take()
    }

    /// Waits for the output.
    pub(crate) async fn wait(&mut self, world: &World) -> T {
        loop {
            match self.output() {
                Some(output) => return output,
                None => world.sleep(World::POLL_INTERVAL).await,
            }
        }
    }

    /// Waits for all `calls` for at most `limit`. Returns the outputs of those that have completed.
    pub(crate) async fn wait_all(world: &World, calls: &mut [Self], limit: Duration) -> Vec<T> {
        let mut outputs = Vec::new();
        let have_completed = || {
            outputs.extend(calls.iter_mut().filter_map(Self::output));
            outputs.len() == calls.len()
        };
        // Discarded: the number of outputs shows whether all have completed.
        world.until(limit, have_completed).await;
        outputs
    }

    fn poll(&mut self) {
        self.woken = Arc::default();
        let waker = Waker::from(self.woken.clone());
        if let Some(future) = &mut self.future
            && let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker))
        {
            (self.future, self.output) = (None, Some(output));
        }
    }
}

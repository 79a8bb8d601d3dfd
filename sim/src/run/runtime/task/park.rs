//! Observes a tokio runtime when it parks: whether it is idle, and whether it has a timer.
//!
//! tokio has no API for its timers. However, it reads the clock to compute the timeout of a park,
//! which it needs only if there is a timer, and the simulator serves those reads. A park with fewer
//! reads than one with a known timer therefore had none. If a build cannot count reads, or a
//! release of tokio makes the same number in both cases, every runtime appears to have a timer.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::runtime::{Builder, RuntimeMetrics};

use super::library_panics;
use crate::run::runtime::clock::std_clock_reads;
use crate::sync::Mutex;

#[derive(Default)]
struct State {
    /// The number of parks in this poll.
    count: u32,
    waiting: Option<Waker>,
    /// The thread's number of clock reads at the start of the last park.
    reads_before: u64,
    /// The number of clock reads during the last park.
    reads: u64,
    /// That number for a park with a timer, once it has been measured.
    reads_with_timer: Option<u64>,
}

/// The parks of one runtime.
#[derive(Clone, Default)]
pub(super) struct Parks(Arc<Mutex<State>>);

impl Parks {
    /// Observes the runtime that `builder` creates.
    pub(super) fn of(builder: &mut Builder) -> Self {
        let parks = Self::default();
        let (before, after) = (parks.clone(), parks.clone());
        builder
            .on_thread_park(move || before.on_park())
            .on_thread_unpark(move || after.on_unpark());
        parks
    }

    /// The wake-up keeps the runtime from blocking.
    fn on_park(&self) {
        library_panics::on_park();
        let mut state = self.0.lock();
        state.count += 1;
        if let Some(waiting) = state.waiting.take() {
            waiting.wake();
        }
        state.reads_before = std_clock_reads();
    }

    fn on_unpark(&self) {
        let mut state = self.0.lock();
        state.reads = std_clock_reads() - state.reads_before;
    }

    /// Waits until the runtime has become idle and then processed its timers. Tasks woken
    /// by those timers also run, until it is idle again.
    pub(super) async fn until_idle(&self, metrics: &RuntimeMetrics) {
        self.0.lock().count = 0;
        std::future::poll_fn(|context| {
            let mut state = self.0.lock();
            // The timers fire during the first park. Only tasks that they wake need a second one.
            if state.count >= 2 || state.count == 1 && metrics.num_alive_tasks() == 0 {
                return Poll::Ready(());
            }
            state.waiting = Some(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Measures a park with a timer, unless that has been done.
    #[expect(
        clippy::disallowed_methods,
        reason = "sets a timer of the observed runtime"
    )]
    pub(super) async fn calibrate(&self, metrics: &RuntimeMetrics) {
        if self.0.lock().reads_with_timer.is_some() {
            return;
        }
        // A timer that fires could read the clock in its waker.
        self.until_idle(metrics).await;
        let timer = pin!(tokio::time::sleep(Duration::from_secs(1)));
        let is_set = timer
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_pending();
        self.until_idle(metrics).await;
        let mut state = self.0.lock();
        state.reads_with_timer = is_set.then_some(state.reads);
    }

    /// Returns `true` if the runtime is known to have had no timer at its last park.
    pub(super) fn had_no_timer(&self) -> bool {
        let state = self.0.lock();
        Some(state.reads) < state.reads_with_timer
    }
}

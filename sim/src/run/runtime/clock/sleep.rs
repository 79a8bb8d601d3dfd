//! Time and timers of a simulated node.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use steadfast::runtime::{BoxFuture, Clock, Timestamp};

use crate::run::runtime::event_queue::TimerId;
use crate::run::runtime::ownership::on_timer;
use crate::run::runtime::{NodeInstance, Shared, SimRuntime};
use crate::sync::Mutex;

impl Clock for SimRuntime {
    fn now(&self) -> Timestamp {
        let instance = &self.0;
        let now = instance.shared.now();
        if let Some(reading) = instance.fast_clock(now) {
            return Timestamp(reading);
        }
        if let Some(real) = instance.shared.real() {
            return real.runtime.now();
        }
        let mut state = instance.shared.lock();
        state.note_clock_read(now, instance.node);
        Timestamp(state.node(instance.node).clock.read(now))
    }

    fn unix_time(&self) -> Duration {
        let instance = &self.0;
        if let Some(real) = instance.shared.real() {
            return real.runtime.unix_time();
        }
        let now = instance.shared.now();
        let mut state = instance.shared.lock();
        state.note_wall_read(now, instance.node);
        state.node(instance.node).clock.wall(now)
    }

    fn sleep_until(&self, deadline: Timestamp) -> impl Future<Output = ()> + Send + 'static {
        let real = self.0.shared.real();
        NodeSleep {
            instance: self.0.clone(),
            deadline: deadline.0,
            timer: None,
            real: real.map(|real| RealSleep::new(real.runtime.sleep_until(deadline))),
        }
    }
}

/// A timer of a node that runs as an operating-system process. The mutex is never
/// contended; it only makes the future `Sync`.
struct RealSleep(Mutex<BoxFuture<'static, ()>>);

impl RealSleep {
    fn new(sleep: impl Future<Output = ()> + Send + 'static) -> Self {
        Self(Mutex::new(Box::pin(sleep)))
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let sleep = self.0.get_mut();
        sleep.as_mut().poll(context)
    }
}

/// A future that waits until a node's clock reaches a deadline.
struct NodeSleep {
    instance: Arc<NodeInstance>,
    deadline: u64,
    timer: Option<TimerId>,
    real: Option<RealSleep>,
}

impl NodeSleep {
    /// Returns `true` if the deadline has passed and that can be determined without the
    /// lock.
    fn is_elapsed_fast(&self) -> bool {
        let now = self.instance.shared.now();
        let reading = self.instance.fast_clock(now);
        reading.is_some_and(|reading| reading >= self.deadline)
    }
}

impl Future for NodeSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        if let Some(real) = &mut this.real {
            return real.poll(context);
        }
        let instance = &this.instance;
        if instance.is_alive() && this.is_elapsed_fast() {
            on_timer();
            return Poll::Ready(());
        }
        let now = instance.shared.now();
        let mut state = instance.shared.lock();
        if !instance.is_alive() {
            return Poll::Pending;
        }
        if let Some(timer) = this.timer {
            if state.event_queue.refresh_timer(timer, context.waker()) {
                return Poll::Pending;
            }
            this.timer = None;
        }
        let state = &mut *state;
        let clock = &state.nodes[instance.node.0 as usize - 1].clock;
        if clock.read(now) >= this.deadline {
            on_timer();
            return Poll::Ready(());
        }
        let node = Some(instance.node);
        let deadline = this.deadline;
        let timer = state
            .event_queue
            .set_timer(now, node, clock, deadline, context.waker());
        this.timer = Some(timer);
        state.note_timer_set(now, instance.node);
        Poll::Pending
    }
}

impl Drop for NodeSleep {
    fn drop(&mut self) {
        // A timer whose deadline has passed has fired, or will fire on the next tick.
        if let Some(timer) = self.timer
            && !self.is_elapsed_fast()
        {
            cancel(&self.instance.shared, timer);
        }
    }
}

/// A future that waits until a simulated time, for the simulator's own use.
pub(crate) struct WorldSleep {
    shared: Arc<Shared>,
    deadline: u64,
    timer: Option<TimerId>,
    real: Option<RealSleep>,
}

impl WorldSleep {
    pub(crate) fn new(shared: Arc<Shared>, deadline: u64) -> Self {
        let real = shared.real().map(|real| {
            let left = deadline.saturating_sub(real.now());
            RealSleep::new(real.runtime.sleep(Duration::from_nanos(left)))
        });
        Self {
            shared,
            deadline,
            timer: None,
            real,
        }
    }
}

impl Future for WorldSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        if let Some(real) = &mut this.real {
            return real.poll(context);
        }
        let now = this.shared.now();
        if now >= this.deadline {
            return Poll::Ready(());
        }
        let mut state = this.shared.lock();
        if let Some(timer) = this.timer
            && state.event_queue.refresh_timer(timer, context.waker())
        {
            return Poll::Pending;
        }
        let state = &mut *state;
        let timer =
            state
                .event_queue
                .set_timer(now, None, &state.clock, this.deadline, context.waker());
        this.timer = Some(timer);
        Poll::Pending
    }
}

impl Drop for WorldSleep {
    fn drop(&mut self) {
        if let Some(timer) = self.timer {
            cancel(&self.shared, timer);
        }
    }
}

fn cancel(shared: &Shared, timer: TimerId) {
    // Drop the waker outside the lock, because it may be the last reference to a task.
    let waker = shared.lock().event_queue.cancel_timer(timer);
    drop(waker);
}

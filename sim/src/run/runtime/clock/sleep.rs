//! Time and timers of a simulated node.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use steadfast_base::runtime::Timestamp;

use crate::run::runtime::event_queue::TimerId;
use crate::run::runtime::ownership::on_timer;
use crate::run::runtime::{NodeInstance, Shared};

/// Reads a node's monotonic clock.
pub(crate) fn now(instance: &NodeInstance) -> Timestamp {
    let now = instance.shared.read_clock();
    if let Some(reading) = instance.fast_clock(now) {
        return Timestamp(reading);
    }
    let mut state = instance.shared.lock();
    state.note_clock_read(now, instance.node);
    Timestamp(state.node(instance.node).clock.read(now))
}

/// Reads a node's wall clock.
pub(crate) fn unix_time(instance: &NodeInstance) -> Duration {
    let now = instance.shared.read_clock();
    let mut state = instance.shared.lock();
    state.note_wall_read(now, instance.node);
    state.node(instance.node).clock.wall(now)
}

/// A future that waits until a node's clock reaches a deadline.
pub(crate) struct NodeSleep {
    instance: Arc<NodeInstance>,
    deadline: u64,
    timer: Option<TimerId>,
}

impl NodeSleep {
    pub(crate) const fn new(instance: Arc<NodeInstance>, deadline: Timestamp) -> Self {
        Self {
            instance,
            deadline: deadline.0,
            timer: None,
        }
    }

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
        let instance = &this.instance;
        if instance.is_alive() && this.is_elapsed_fast() {
            on_timer();
            return Poll::Ready(());
        }
        let now = instance.shared.now();
        // Declared before the guard, so that it is dropped after it.
        let mut replaced = None;
        let mut state = instance.shared.lock();
        if !instance.is_alive() {
            return Poll::Pending;
        }
        if let Some(timer) = this.timer {
            let queue = &mut state.event_queue;
            if queue.refresh_timer(timer, context.waker(), &mut replaced) {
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
pub(crate) struct SimulatedSleep {
    shared: Arc<Shared>,
    deadline: u64,
    timer: Option<TimerId>,
}

impl SimulatedSleep {
    pub(crate) const fn new(shared: Arc<Shared>, deadline: u64) -> Self {
        Self {
            shared,
            deadline,
            timer: None,
        }
    }
}

impl Future for SimulatedSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        let this = &mut *self;
        let now = this.shared.now();
        if now >= this.deadline {
            return Poll::Ready(());
        }
        // Declared before the guard, so that it is dropped after it.
        let mut replaced = None;
        let mut state = this.shared.lock();
        let state = &mut *state;
        let queue = &mut state.event_queue;
        if let Some(timer) = this.timer
            && queue.refresh_timer(timer, context.waker(), &mut replaced)
        {
            return Poll::Pending;
        }
        let timer = queue.set_timer(now, None, &state.clock, this.deadline, context.waker());
        this.timer = Some(timer);
        Poll::Pending
    }
}

impl Drop for SimulatedSleep {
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

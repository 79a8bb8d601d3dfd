//! The sleep timer, on which intervals and timeouts are built.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use pin_project_lite::pin_project;
use steadfast_base::runtime::{Clock as _, Timestamp};
use steadfast_sim::__private::tokio::{on_pending_timer, on_timer, own_waker};
use steadfast_sim::SimRuntime;

use super::Instant;
use super::paused::{self, PausedTimer};
use crate::budget::with_budget;

/// The resolution of tokio's timers, in nanoseconds.
const TICK: u64 = 1_000_000;

/// Waits until `duration` has elapsed.
#[track_caller]
pub fn sleep(duration: Duration) -> Sleep {
    sleep_until(Instant::after(duration))
}

/// Waits until `deadline` is reached.
#[track_caller]
#[expect(
    clippy::disallowed_methods,
    reason = "programs under test sleep as they like"
)]
pub fn sleep_until(deadline: Instant) -> Sleep {
    let timer = match SimRuntime::current() {
        Some(node) => Timer::Simulated {
            timer: NodeTimer::new(node, deadline),
        },
        None => Timer::Tokio {
            sleep: tokio::time::sleep_until(deadline.into_tokio()),
        },
    };
    Sleep { timer }
}

pin_project! {
    /// Future returned by [`sleep`] and [`sleep_until`].
    #[derive(Debug)]
    #[must_use = "futures do nothing unless they are awaited"]
    pub struct Sleep {
        #[pin]
        timer: Timer,
    }
}

pin_project! {
    #[derive(Debug)]
    #[project = TimerProjection]
    enum Timer {
        Simulated { timer: NodeTimer },
        Tokio { #[pin] sleep: tokio::time::Sleep },
    }
}

impl Sleep {
    /// Returns the instant at which the future completes.
    #[must_use]
    pub fn deadline(&self) -> Instant {
        match &self.timer {
            Timer::Simulated { timer } => timer.deadline,
            Timer::Tokio { sleep } => Instant::from_tokio(sleep.deadline()),
        }
    }

    /// Returns `true` if the sleep has elapsed.
    #[must_use]
    pub fn is_elapsed(&self) -> bool {
        match &self.timer {
            Timer::Simulated { timer } => timer.is_elapsed(),
            Timer::Tokio { sleep } => sleep.is_elapsed(),
        }
    }

    /// Resets the deadline. A task that is already waiting is woken at the new deadline.
    pub fn reset(self: Pin<&mut Self>, deadline: Instant) {
        match self.project().timer.project() {
            TimerProjection::Simulated { timer } => timer.reset(deadline),
            TimerProjection::Tokio { sleep } => sleep.reset(deadline.into_tokio()),
        }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        match self.project().timer.project() {
            TimerProjection::Simulated { timer } => {
                with_budget(context, |context| timer.poll(context))
            }
            TimerProjection::Tokio { mut sleep } => {
                let polled = sleep.as_mut().poll(context);
                match polled {
                    Poll::Ready(()) => on_timer(),
                    Poll::Pending => {
                        on_pending_timer(|| Instant::from_tokio(sleep.deadline()) - Instant::now());
                    }
                }
                polled
            }
        }
    }
}

/// A timer on the clock of a simulated node.
struct NodeTimer {
    node: SimRuntime,
    deadline: Instant,
    state: State,
}

enum State {
    /// It has not been polled since its deadline was set.
    Idle,
    Running {
        sleep: Pin<Box<dyn Future<Output = ()> + Send + Sync>>,
        due: Timestamp,
        /// The waker of the waiting task.
        waker: Waker,
    },
    Paused(PausedTimer),
    Elapsed,
}

impl NodeTimer {
    const fn new(node: SimRuntime, deadline: Instant) -> Self {
        Self {
            node,
            deadline,
            state: State::Idle,
        }
    }

    fn is_elapsed(&self) -> bool {
        match &self.state {
            State::Idle => false,
            State::Running { due, .. } => self.node.now() >= *due,
            State::Paused(timer) => timer.waker().is_none(),
            State::Elapsed => true,
        }
    }

    fn reset(&mut self, deadline: Instant) {
        self.deadline = deadline;
        let waiter = match std::mem::replace(&mut self.state, State::Idle) {
            State::Running { waker, .. } => Some(waker),
            State::Paused(timer) => timer.waker(),
            State::Idle | State::Elapsed => None,
        };
        if let Some(waker) = waiter {
            // The waiting task need not poll again, so the new timer is armed on its behalf.
            let polled = self.poll(&mut Context::from_waker(&waker));
            if polled.is_ready() {
                waker.wake();
            }
        }
    }

    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        match &mut self.state {
            State::Idle => self.state = self.arm(context.waker()),
            State::Running { waker, .. } if !waker.will_wake(context.waker()) => {
                *waker = own_waker(context.waker());
            }
            State::Running { .. } | State::Paused(_) | State::Elapsed => {}
        }
        if let State::Paused(timer) = &self.state {
            ready!(timer.poll(own_waker(context.waker())));
            self.state = State::Elapsed;
        }
        if let State::Running { sleep, .. } = &mut self.state {
            ready!(sleep.as_mut().poll(context));
            self.state = State::Elapsed;
        }
        Poll::Ready(())
    }

    /// Returns the state that follows the first poll.
    fn arm(&self, waker: &Waker) -> State {
        if paused::now().is_some() {
            let timer = PausedTimer::new(self.deadline, own_waker(waker));
            return timer.map_or(State::Elapsed, State::Paused);
        }
        paused::note_other_timer();
        let now = Instant::now();
        if self.deadline < now {
            return State::Elapsed;
        }
        // Even a deadline of now fires later, or a loop of `sleep(ZERO)` would keep time still.
        let ahead = u64::try_from((self.deadline - now).as_nanos()).unwrap_or(u64::MAX);
        let tick = self.node.now().0.saturating_add(ahead) / TICK + 1;
        let due = Timestamp(tick.saturating_mul(TICK));
        State::Running {
            sleep: Box::pin(self.node.sleep_until(due)),
            due,
            waker: own_waker(waker),
        }
    }
}

impl std::fmt::Debug for NodeTimer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeTimer")
            .field("node", &self.node)
            .field("deadline", &self.deadline)
            .finish_non_exhaustive()
    }
}

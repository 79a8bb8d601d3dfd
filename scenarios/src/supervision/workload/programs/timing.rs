//! Pauses and cancellations, from so few values that they coincide.

use std::future::poll_fn;
use std::pin::pin;
use std::task::{Poll, Waker};
use std::time::Duration;

use futures_util::future::select;
use steadfast::runtime::{BoxFuture, Clock as _, Timestamp};

use super::Group;
use crate::common::{Cancel, Rng, in_time, poll_at_most};

const TICK: Duration = Duration::from_millis(1);

/// A time that exceeds the grace period of an orphan.
pub(super) const LONG: Duration = Duration::from_millis(200);

pub(super) fn short(rng: &mut Rng) -> Duration {
    TICK * rng.one_of(&[0, 1, 1, 2])
}

pub(super) fn limit(rng: &mut Rng) -> Duration {
    if rng.chance(0.3) { LONG } else { short(rng) }
}

/// Returns `Pending` once, after it has passed the waker to `register`.
async fn suspend(register: impl FnOnce(Waker)) {
    let mut register = Some(register);
    poll_fn(|task| {
        register.take().map_or(Poll::Ready(()), |register| {
            register(task.waker().clone());
            Poll::Pending
        })
    })
    .await;
}

impl Group {
    /// Ends the pauses that wait for another process to act.
    pub(super) fn wake(&self) {
        let waiters = std::mem::take(&mut self.state.lock().waiters);
        waiters.into_iter().for_each(Waker::wake);
    }

    pub(super) async fn pause(&self, rng: &mut Rng) {
        let clock = &self.runtime;
        match rng.between(0, 7) {
            0 | 1 => return,
            2 => clock.sleep(short(rng)).await,
            3 => {
                let tick = (clock.now().0 + 1).next_multiple_of(TICK.as_nanos() as u64);
                clock.sleep_until(Timestamp(tick)).await;
            }
            4 | 5 => {
                let woken = suspend(|waker| self.state.lock().waiters.push(waker));
                select(pin!(woken), pin!(clock.sleep(TICK * 3))).await;
            }
            _ => {}
        }
        for _ in 0..rng.one_of(&[0, 0, 1, 1, 2, 4]) {
            suspend(Waker::wake).await;
        }
    }

    /// Waits for a few pauses, or for long enough that an orphan is noticed.
    pub(super) async fn linger(&self, rng: &mut Rng) {
        if rng.chance(0.6) {
            return self.runtime.sleep(LONG).await;
        }
        for _ in 0..rng.between(1, 12) {
            self.pause(rng).await;
        }
    }

    /// Awaits a future, or cancels it at a random point.
    pub(super) async fn attempt(&self, rng: &mut Rng, mut future: BoxFuture<'_, ()>) {
        match rng.between(0, 5) {
            0 => {
                select(pin!(self.pause(rng)), future).await;
            }
            1 => {
                let polls = rng.between(0, 3);
                if poll_at_most(polls, Cancel::AtWakeup, &mut future)
                    .await
                    .is_none()
                {
                    self.pause(rng).await;
                }
            }
            _ => future.await,
        }
    }

    /// Awaits a call that must return within `limit`.
    pub(super) async fn in_time<F: Future>(
        &self,
        name: &str,
        limit: Duration,
        call: F,
    ) -> F::Output {
        in_time(&self.runtime, format!("`{name}`"), limit, call).await
    }
}

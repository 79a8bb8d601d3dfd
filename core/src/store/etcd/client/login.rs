//! A shared value that one task creates while others wait, and recreates after it is
//! rejected.

use crate::store::etcd::wire::WireError;
use crate::sync::{Mutex, Notify};

struct State<T> {
    /// The value and the number of the attempt that created it.
    value: Option<(T, u64)>,
    /// The number of attempts.
    attempts: u64,
    in_progress: bool,
    /// The error of the last attempt.
    failed: Option<WireError>,
}

/// A value that one task creates while the others wait. A member takes about 100 ms to
/// check a password, and hundreds of requests may need a new token at once.
pub(super) struct Login<T> {
    state: Mutex<State<T>>,
    attempt_ended: Notify,
}

impl<T> Default for Login<T> {
    fn default() -> Self {
        Self {
            state: Mutex::new(State {
                value: None,
                attempts: 0,
                in_progress: false,
                failed: None,
            }),
            attempt_ended: Notify::default(),
        }
    }
}

impl<T: Clone> Login<T> {
    /// Returns the value and its number. If there is no value, or its number is `rejected`,
    /// calls `make` with the old value to create a new one. All tasks waiting on an attempt
    /// share its error.
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the next waiting task creates the value. This also holds for
    /// the future of a waiter, because the attempt that it gave up on may belong to a watch
    /// that is not being polled.
    pub(super) async fn get<F>(
        &self,
        rejected: Option<u64>,
        make: impl FnOnce(Option<T>) -> F,
    ) -> Result<(T, u64), WireError>
    where
        F: Future<Output = Result<T, WireError>>,
    {
        let mut guard = AttemptGuard {
            cell: self,
            attempt: None,
        };
        let known = self.attempt_ended.wait_for(|| {
            let mut state = self.state.lock();
            if state.in_progress {
                guard.attempt = Some(state.attempts);
                return None;
            }
            if let Some((value, number)) = &state.value
                && rejected != Some(*number)
            {
                return Some(Some(Ok((value.clone(), *number))));
            }
            if guard.attempt == Some(state.attempts)
                && let Some(error) = &state.failed
            {
                return Some(Some(Err(error.clone())));
            }
            state.in_progress = true;
            state.attempts += 1;
            state.failed = None;
            guard.attempt = Some(state.attempts);
            Some(None)
        });
        if let Some(known) = known.await {
            return known;
        }
        let before = self
            .state
            .lock()
            .value
            .as_ref()
            .map(|(value, _)| value.clone());
        let made = make(before).await;
        self.made(made)
    }

    fn made(&self, made: Result<T, WireError>) -> Result<(T, u64), WireError> {
        let mut state = self.state.lock();
        match made {
            Ok(value) => {
                let made = (value, state.attempts);
                state.value = Some(made.clone());
                Ok(made)
            }
            Err(error) => {
                state.failed = Some(error.clone());
                Err(error)
            }
        }
    }
}

/// A guard that ends the attempt that its task makes or waits for.
struct AttemptGuard<'a, T> {
    cell: &'a Login<T>,
    attempt: Option<u64>,
}

impl<T> Drop for AttemptGuard<'_, T> {
    fn drop(&mut self) {
        let mut state = self.cell.state.lock();
        if state.in_progress && self.attempt == Some(state.attempts) {
            state.in_progress = false;
            drop(state);
            self.cell.attempt_ended.notify_all();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::sync::atomic::{AtomicU64, Ordering};
    use std::time::Duration;

    use futures_util::future::join_all;

    use super::*;
    use crate::runtime::{Clock as _, timeout};
    use crate::testing::{TestRuntime, run};

    const WORK: Duration = Duration::from_millis(100);

    type Outcome = Result<(u64, u64), WireError>;

    fn wrong() -> WireError {
        let reason = "wrong password".to_owned();
        WireError::NotTaken { reason }
    }

    /// Makes ten concurrent calls and counts the creations, which fail if `fail` is set.
    async fn call_concurrently(
        clock: &TestRuntime,
        cell: &Login<u64>,
        rejected: Option<u64>,
        made: &AtomicU64,
        fail: bool,
    ) -> Vec<Outcome> {
        let request = || {
            cell.get(rejected, |_| async {
                clock.sleep(WORK).await;
                let number = made.fetch_add(1, Ordering::Relaxed) + 1;
                if fail { Err(wrong()) } else { Ok(number) }
            })
        };
        join_all((0..10).map(|_| request())).await
    }

    #[test]
    fn concurrent_callers_share_one_attempt() {
        run(1, |node| async move {
            let clock = node.runtime().clone();
            let cell = Login::default();
            let made = AtomicU64::new(0);
            let first = call_concurrently(&clock, &cell, None, &made, false).await;
            assert_eq!(first, vec![Ok((1, 1)); 10]);
            let again = call_concurrently(&clock, &cell, Some(1), &made, false).await;
            assert_eq!(again, vec![Ok((2, 2)); 10]);
            // The rejected value has already been replaced.
            let late = call_concurrently(&clock, &cell, Some(1), &made, false).await;
            assert_eq!(late, vec![Ok((2, 2)); 10]);
        });
    }

    #[test]
    fn waiters_share_the_error_of_an_attempt() {
        run(1, |node| async move {
            let clock = node.runtime().clone();
            let cell = Login::default();
            let made = AtomicU64::new(0);
            let results = call_concurrently(&clock, &cell, None, &made, true).await;
            assert_eq!(results, vec![Err(wrong()); 10]);
            assert_eq!(made.load(Ordering::Relaxed), 1);
            let next = call_concurrently(&clock, &cell, None, &made, false).await;
            assert_eq!(next, vec![Ok((2, 2)); 10]);
        });
    }

    #[test]
    fn attempt_that_is_not_polled_blocks_only_until_a_waiter_times_out() {
        run(1, |node| async move {
            let clock = node.runtime().clone();
            let cell = Login::default();
            let mut stalled = pin!(cell.get(None, |_| std::future::pending()));
            timeout(&clock, WORK, &mut stalled).await.unwrap_err();
            let next = || timeout(&clock, WORK, cell.get(None, |_| async { Ok(7_u64) }));
            next().await.unwrap_err();
            assert_eq!(next().await, Ok(Ok((7, 2))));
        });
    }

    #[test]
    fn cancelled_attempt_is_taken_over_by_the_next_waiter() {
        run(1, |node| async move {
            let clock = node.runtime().clone();
            let cell = Login::default();
            let never = cell.get(None, |_| std::future::pending());
            let mut never = pin!(timeout(&clock, WORK, never));
            let mut next = pin!(cell.get(None, |_| async { Ok(7_u64) }));
            let mut timed_out = false;
            let results = std::future::poll_fn(|task| {
                timed_out = timed_out || never.as_mut().poll(task).is_ready();
                next.as_mut().poll(task)
            });
            assert_eq!(results.await, Ok((7, 2)));
            assert!(timed_out, "two attempts ran concurrently");
        });
    }
}

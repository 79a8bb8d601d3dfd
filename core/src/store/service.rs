//! Tracking and awaiting a store's readiness on its node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::time::Duration;

use super::error::Unavailable;
use crate::process::{Context, ExitReason};
use crate::runtime::{BoxFuture, Clock, Timestamp, timeout};
use crate::sync::Mutex;

/// The time allowed for a supervisor to restart a store that it stopped in a group restart.
const RESTART_LIMIT: Duration = Duration::from_secs(1);

#[derive(Default)]
struct State {
    open: bool,
    /// Whether the store process is running.
    runs: bool,
    /// Whether a supervisor may restart the process.
    restarts: bool,
    /// The deadline for that restart, if the supervisor stopped the process.
    until: Option<Timestamp>,
    changes: u64,
    waits: u64,
    waiting: BTreeMap<u64, Waker>,
}

/// The readiness state of one store, shared by its process and its clients.
#[derive(Clone, Default)]
pub(super) struct Service(Arc<Mutex<State>>);

impl Service {
    fn change(&self, change: impl FnOnce(&mut State)) {
        let woken = {
            let mut state = self.0.lock();
            change(&mut state);
            state.changes += 1;
            std::mem::take(&mut state.waiting)
        };
        woken.into_values().for_each(Waker::wake);
    }

    /// Records that the store process has started.
    pub(super) fn begin(&self) {
        self.change(|state| (state.runs, state.until) = (true, None));
    }

    /// Records that the store is serving requests.
    pub(super) fn open(&self) {
        self.change(|state| state.open = true);
    }

    /// Records that the process is exiting on request.
    pub(super) fn retire(&self, now: Timestamp) {
        self.change(|state| state.until = Some(now + RESTART_LIMIT));
    }

    /// Records that the process has exited.
    pub(super) fn end(&self) {
        self.change(|state| (state.open, state.runs) = (false, false));
    }

    /// Waits up to `limit` until the store is serving. Fails immediately if it has stopped
    /// and no supervisor will restart it.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub(super) async fn opened(
        &self,
        clock: &impl Clock,
        limit: Duration,
    ) -> Result<(), Unavailable> {
        let mut deadline = None;
        loop {
            let (until, seen) = {
                let state = self.0.lock();
                if state.open {
                    return Ok(());
                }
                if !state.runs && !state.restarts {
                    return Err(Unavailable::NotRunning);
                }
                (state.until.filter(|_| !state.runs), state.changes)
            };
            let now = clock.now();
            let deadline = *deadline.get_or_insert(now + limit);
            let rest = until
                .map_or(deadline, |until| until.min(deadline))
                .since(now);
            if timeout(clock, rest, self.changed(seen)).await.is_err() {
                return Err(Unavailable::NotRunning);
            }
        }
    }

    /// Waits until the change counter differs from `seen`.
    async fn changed(&self, seen: u64) {
        let mut wait = Wait {
            service: self,
            number: None,
        };
        std::future::poll_fn(|task| {
            let mut state = self.0.lock();
            if state.changes != seen {
                return Poll::Ready(());
            }
            let number = *wait.number.get_or_insert_with(|| {
                state.waits += 1;
                state.waits
            });
            state.waiting.insert(number, task.waker().clone());
            Poll::Pending
        })
        .await;
    }
}

struct Wait<'a> {
    service: &'a Service,
    number: Option<u64>,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        if let Some(number) = self.number {
            self.service.0.lock().waiting.remove(&number);
        }
    }
}

/// A factory that creates the body of a store's process on each start.
pub(super) type Body = Box<dyn Fn(Context) -> BoxFuture<'static, ExitReason> + Send + Sync>;

/// A guard held by a store's child spec. While it exists, a supervisor may restart the
/// process.
pub(super) struct Restarts(Service);

impl Restarts {
    pub(super) fn of(service: &Service) -> Self {
        service.change(|state| state.restarts = true);
        Self(service.clone())
    }

    /// Records that the process has started.
    pub(super) fn begin(&self) {
        self.0.begin();
    }
}

impl Drop for Restarts {
    fn drop(&mut self) {
        self.0.change(|state| state.restarts = false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Spawner as _;
    use crate::testing::run;

    const LIMIT: Duration = Duration::from_secs(5);

    #[test]
    fn a_store_that_starts_or_restarts_is_waited_for_within_the_limit() {
        run(0, async |node| {
            let (clock, service) = (node.runtime(), Service::default());
            let restarts = Restarts::of(&service);
            let begun = clock.now();
            let late = service.opened(clock, LIMIT).await;
            assert_eq!(late, Err(Unavailable::NotRunning));
            assert_eq!(clock.now().since(begun), LIMIT);

            for _ in 0..2 {
                restarts.begin();
                let opening = service.clone();
                let sleep = clock.sleep(LIMIT / 2);
                let opens = clock.spawn("opens".into(), async move {
                    sleep.await;
                    opening.open();
                });
                assert_eq!(service.opened(clock, LIMIT).await, Ok(()));
                drop(opens);
                service.end();
            }
        });
    }

    #[test]
    fn a_store_that_nobody_starts_again_answers_at_once() {
        run(0, async |node| {
            let (clock, service) = (node.runtime(), Service::default());
            let at_once = async |service: &Service| {
                let begun = clock.now();
                let answer = service.opened(clock, LIMIT).await;
                answer == Err(Unavailable::NotRunning) && clock.now() == begun
            };
            // Without a supervisor, after its only run.
            service.begin();
            service.open();
            service.end();
            assert!(at_once(&service).await);
            // After its supervisor stops restarting it.
            let restarts = Restarts::of(&service);
            restarts.begin();
            service.end();
            drop(restarts);
            assert!(at_once(&service).await);
        });
    }

    #[test]
    fn a_store_that_its_supervisor_stopped_is_waited_for_as_long_as_a_restart_takes() {
        run(0, async |node| {
            let (clock, service) = (node.runtime(), Service::default());
            let restarts = Restarts::of(&service);
            restarts.begin();
            service.open();
            service.retire(clock.now());
            service.end();
            for wait in [RESTART_LIMIT, Duration::ZERO] {
                let begun = clock.now();
                let answer = service.opened(clock, LIMIT).await;
                assert_eq!(answer, Err(Unavailable::NotRunning));
                assert_eq!(clock.now().since(begun), wait);
            }
            restarts.begin();
            service.open();
            assert_eq!(service.opened(clock, LIMIT).await, Ok(()));
        });
    }
}

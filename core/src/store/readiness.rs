//! Tracking and awaiting a store's readiness on its node.

use std::sync::Arc;
use std::time::Duration;

use super::error::Unavailable;
use crate::process::{Context, ExitReason};
use crate::runtime::{BoxFuture, Clock, Timestamp, timeout};
use crate::sync::{Mutex, Notify};

/// The time allowed for a supervisor to restart a store that it stopped in a group restart.
const RESTART_LIMIT: Duration = Duration::from_secs(1);

/// The stage of the store's process.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Stage {
    /// It has not started, or has exited.
    #[default]
    Stopped,
    /// It is running, but not serving requests yet.
    Starting,
    Serving,
}

#[derive(Default)]
struct State {
    stage: Stage,
    /// Whether a supervisor may restart the process.
    restarts: bool,
    /// The deadline for that restart, if the supervisor stopped the process.
    until: Option<Timestamp>,
    /// The number of changes, so that a waiter does not miss one before it has registered.
    changes: u64,
}

#[derive(Default)]
struct Shared {
    state: Mutex<State>,
    changed: Notify,
}

/// The readiness state of one store, shared by its process and its clients.
#[derive(Clone, Default)]
pub(crate) struct Readiness(Arc<Shared>);

impl Readiness {
    fn change(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.0.state.lock();
        change(&mut state);
        state.changes += 1;
        drop(state);
        self.0.changed.notify_all();
    }

    /// Records that the store process has started.
    pub(super) fn begin(&self) {
        self.change(|state| {
            if state.stage == Stage::Stopped {
                state.stage = Stage::Starting;
            }
            state.until = None;
        });
    }

    /// Records that the store is serving requests.
    pub(super) fn open(&self) {
        self.change(|state| state.stage = Stage::Serving);
    }

    /// Records that the process is exiting on request.
    pub(super) fn stopping(&self, now: Timestamp) {
        self.change(|state| state.until = Some(now + RESTART_LIMIT));
    }

    /// Records that the process has exited.
    pub(super) fn end(&self) {
        self.change(|state| state.stage = Stage::Stopped);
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
                let state = self.0.state.lock();
                let until = match state.stage {
                    Stage::Serving => return Ok(()),
                    Stage::Starting => None,
                    Stage::Stopped if state.restarts => state.until,
                    Stage::Stopped => return Err(Unavailable::NotRunning),
                };
                (until, state.changes)
            };
            let now = clock.now();
            let deadline = *deadline.get_or_insert(now + limit);
            let remaining = until
                .map_or(deadline, |until| until.min(deadline))
                .since(now);
            if timeout(clock, remaining, self.changed(seen)).await.is_err() {
                return Err(Unavailable::NotRunning);
            }
        }
    }

    /// Waits until the change counter differs from `seen`.
    async fn changed(&self, seen: u64) {
        let has_changed = || self.0.state.lock().changes != seen;
        self.0.changed.until(has_changed).await;
    }
}

/// A factory that creates the body of a store's process on each start.
pub(super) type Body = Box<dyn Fn(Context) -> BoxFuture<'static, ExitReason> + Send + Sync>;

/// A guard held by a store's child spec. While it exists, a supervisor may restart the
/// process.
pub(super) struct Restartable(Readiness);

impl Restartable {
    pub(super) fn new(readiness: &Readiness) -> Self {
        readiness.change(|state| state.restarts = true);
        Self(readiness.clone())
    }

    /// Records that the process has started.
    pub(super) fn begin(&self) {
        self.0.begin();
    }
}

impl Drop for Restartable {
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
    fn starting_store_is_awaited_until_the_timeout() {
        run(0, async |node| {
            let clock = node.runtime();
            let readiness = Readiness::default();
            let restarts = Restartable::new(&readiness);
            let started_at = clock.now();
            let timed_out = readiness.opened(clock, LIMIT).await;
            assert_eq!(timed_out, Err(Unavailable::NotRunning));
            assert_eq!(clock.now().since(started_at), LIMIT);

            for _ in 0..2 {
                restarts.begin();
                let opening = readiness.clone();
                let sleep = clock.sleep(LIMIT / 2);
                let opens = clock.spawn("opens".into(), async move {
                    sleep.await;
                    opening.open();
                });
                assert_eq!(readiness.opened(clock, LIMIT).await, Ok(()));
                drop(opens);
                readiness.end();
            }
        });
    }

    #[test]
    fn stopped_store_without_a_supervisor_fails_immediately() {
        run(0, async |node| {
            let clock = node.runtime();
            let readiness = Readiness::default();
            let fails_immediately = async |readiness: &Readiness| {
                let started_at = clock.now();
                let result = readiness.opened(clock, LIMIT).await;
                result == Err(Unavailable::NotRunning) && clock.now() == started_at
            };
            // Without a supervisor, after its only run.
            readiness.begin();
            readiness.open();
            readiness.end();
            assert!(fails_immediately(&readiness).await);
            // After its supervisor stops restarting it.
            let restarts = Restartable::new(&readiness);
            restarts.begin();
            readiness.end();
            drop(restarts);
            assert!(fails_immediately(&readiness).await);
        });
    }

    #[test]
    fn store_stopped_by_its_supervisor_is_awaited_for_the_restart_limit() {
        run(0, async |node| {
            let clock = node.runtime();
            let readiness = Readiness::default();
            let restarts = Restartable::new(&readiness);
            restarts.begin();
            readiness.open();
            readiness.stopping(clock.now());
            readiness.end();
            for wait in [RESTART_LIMIT, Duration::ZERO] {
                let started_at = clock.now();
                let result = readiness.opened(clock, LIMIT).await;
                assert_eq!(result, Err(Unavailable::NotRunning));
                assert_eq!(clock.now().since(started_at), wait);
            }
            restarts.begin();
            readiness.open();
            assert_eq!(readiness.opened(clock, LIMIT).await, Ok(()));
        });
    }
}

//! Errors that the simulator injects between a [`Store`](super::Store) and its engine.
//!
//! Each is one that an engine may return at any time, so every caller must handle it.

use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::engine::Engine;
use super::entry::Revision;
use super::error::{TransactError, Unavailable, Unknown, WatchError};
use super::reserve::Reserve;
use super::transaction::{Operation, Transaction};
use super::watch::{Changes, Watch, WatchSource};
use crate::runtime::{AnyRuntime, BoxFuture, Clock as _, Entropy as _, Observer as _, Timestamp};
use crate::sync::Mutex;

const REASON: &str = "injected by the simulator";
/// The number of transactions that are held back at a time.
const LATE_MAX: usize = 16;
/// The times for which one is held back at least. It arrives with the next request after that.
const LATE_DELAYS_MS: [u64; 6] = [0, 10, 100, 300, 1_000, 2_500];
/// The time by which a watch lags, each time that its fault point fires.
const LAG: Duration = Duration::from_millis(250);

fn fires(engine: &dyn Engine, point: &'static str) -> bool {
    engine
        .audited()
        .is_some_and(|(runtime, _)| runtime.fault_point(point))
}

fn unreachable(limit: Duration) -> Unavailable {
    let reason = REASON.to_owned();
    Unavailable::Unreachable { limit, reason }
}

fn connection_lost() -> Unknown {
    let reason = REASON.to_owned();
    Unknown::ConnectionLost { reason }
}

/// Returns an error for a request that is not to be sent.
pub(super) fn before_request(engine: &dyn Engine, limit: Duration) -> Result<(), Unavailable> {
    if fires(engine, "store.error.unavailable") {
        return Err(unreachable(limit));
    }
    Ok(())
}

/// Returns an error for a write that is to be lost without the caller's knowledge.
pub(super) fn before_write(engine: &dyn Engine) -> Result<(), Unknown> {
    if fires(engine, "store.error.lost") {
        return Err(connection_lost());
    }
    Ok(())
}

/// Returns an error for a write whose response is to be lost.
pub(super) fn after_write(engine: &dyn Engine) -> Result<(), Unknown> {
    if fires(engine, "store.error.unknown") {
        return Err(connection_lost());
    }
    Ok(())
}

/// Returns `true` if the simulator has lowered the quota, and any reserve, below the store's size.
pub(super) fn is_full(engine: &dyn Engine, reserve: Option<Reserve>) -> bool {
    reserve != Some(Reserve::Records)
        && fires(engine, "steadfast.limit.quota")
        && (reserve.is_none() || fires(engine, "steadfast.limit.reserve"))
}

/// Returns an error for a transaction with a put in either branch, as a full etcd does. The other
/// engines accept some of these.
pub(super) fn before_growth(engine: &dyn Engine, write: &Transaction) -> Result<(), TransactError> {
    let is_put = |operation: &Operation| matches!(operation, Operation::Put { .. });
    if engine.audited().is_some()
        && write.success.iter().chain(&write.failure).any(is_put)
        && is_full(engine, Reserve::of(write))
    {
        let bytes = engine.size_and_quota().map_or(0, |(size, _)| size) + 1;
        return Err(TransactError::Full {
            bytes,
            bytes_max: bytes - 1,
        });
    }
    Ok(())
}

/// The transactions that have failed with an unknown outcome, and have yet to reach the engine.
/// Each has the time from which it may.
#[derive(Default)]
pub(super) struct LateWrites(Mutex<Vec<(Timestamp, Transaction)>>);

impl LateWrites {
    /// Returns `None` unless the engine is simulated.
    pub(super) fn of(engine: &dyn Engine) -> Option<Arc<Self>> {
        engine.audited().map(|_| Arc::default())
    }

    /// Returns an error if the transaction is held back instead of being sent.
    pub(super) fn hold(&self, engine: &dyn Engine, write: &Transaction) -> Result<(), Unknown> {
        if self.0.lock().len() < LATE_MAX
            && let Some((runtime, _)) = engine.audited()
            && runtime.fault_point("store.error.late")
        {
            let now = runtime.now();
            let mut entropy = runtime.stream(&format!("store: late write at {}", now.0));
            let index = entropy.below(LATE_DELAYS_MS.len() as u64) as usize;
            let due_at = now + Duration::from_millis(LATE_DELAYS_MS[index]);
            self.0.lock().push((due_at, write.clone()));
            return Err(connection_lost());
        }
        Ok(())
    }

    /// Returns a future that sends the oldest transaction that is due, if there is one.
    pub(super) fn release<'a>(
        &self,
        engine: &'a dyn Engine,
        limit: Duration,
    ) -> Option<BoxFuture<'a, ()>> {
        let mut held = self.0.lock();
        if held.is_empty() {
            return None;
        }
        let (runtime, _) = engine.audited()?;
        let is_due = |(due_at, _): &(Timestamp, _)| *due_at <= runtime.now();
        let index = held.iter().position(is_due)?;
        let (_, write) = held.remove(index);
        // Its caller has already received an error.
        Some(Box::pin(async move {
            drop(engine.transact(write, limit).await);
        }))
    }
}

/// Returns a watch that may lag, or fail instead of delivering a revision.
pub(super) fn watch(engine: &dyn Engine, watch: Watch, limit: Duration) -> Watch {
    let Some((runtime, _)) = engine.audited() else {
        return watch;
    };
    Watch::new(FallibleWatch {
        position: watch.position(),
        watch,
        runtime: runtime.clone(),
        limit,
        lag: None,
        error: None,
    })
}

struct FallibleWatch {
    watch: Watch,
    runtime: AnyRuntime,
    limit: Duration,
    /// The position after the last delivered revision, at which a slow watch would still be.
    position: Revision,
    /// A revision that is held back, and the timer after which it is considered again.
    lag: Option<(Changes, BoxFuture<'static, ()>)>,
    error: Option<WatchError>,
}

impl FallibleWatch {
    fn poll_lagging(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        loop {
            if let Some((_, timer)) = &mut self.lag {
                ready!(timer.as_mut().poll(context));
            }
            let changes = match self.lag.take() {
                Some((changes, _)) => changes,
                None => ready!(self.watch.poll_next(context))?,
            };
            if !self.runtime.fault_point("store.error.watch_lag") {
                return Poll::Ready(Ok(changes));
            }
            self.lag = Some((changes, Box::pin(self.runtime.sleep(LAG))));
        }
    }
}

impl WatchSource for FallibleWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        if let Some(error) = &self.error {
            return Poll::Ready(Err(error.clone()));
        }
        let changes = ready!(self.poll_lagging(context))?;
        let is_behind = self.position < changes.revision;
        let error = if is_behind && self.runtime.fault_point("store.error.compacted") {
            WatchError::Compacted {
                requested: self.position,
                compacted: changes.revision,
            }
        } else if self.runtime.fault_point("store.error.watch_unavailable") {
            unreachable(self.limit).into()
        } else {
            self.position = self.watch.position();
            return Poll::Ready(Ok(changes));
        };
        Poll::Ready(Err(self.error.insert(error).clone()))
    }

    fn position(&self) -> Revision {
        if self.error.is_some() || self.lag.is_some() {
            self.position
        } else {
            self.watch.position()
        }
    }
}

//! Errors that the simulator injects between a [`Store`](super::Store) and its engine.
//!
//! Each is one that an engine may return at any time, so every caller must handle it.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use super::engine::Engine;
use super::entry::Revision;
use super::error::{Unavailable, Unknown, WatchError};
use super::watch::{Changes, Watch, WatchSource};
use crate::runtime::{AnyRuntime, Observer as _};

const REASON: &str = "injected by the simulator";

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

/// Returns a watch that may fail instead of delivering a revision.
pub(super) fn watch(engine: &dyn Engine, watch: Watch, limit: Duration) -> Watch {
    let Some((runtime, _)) = engine.audited() else {
        return watch;
    };
    Watch::new(FallibleWatch {
        position: watch.position(),
        watch,
        runtime: runtime.clone(),
        limit,
        error: None,
    })
}

struct FallibleWatch {
    watch: Watch,
    runtime: AnyRuntime,
    limit: Duration,
    /// The position after the last delivered revision, at which a slow watch would still be.
    position: Revision,
    error: Option<WatchError>,
}

impl WatchSource for FallibleWatch {
    fn poll_next(&mut self, context: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        if let Some(error) = &self.error {
            return Poll::Ready(Err(error.clone()));
        }
        let changes = ready!(self.watch.poll_next(context))?;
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
        match self.error {
            Some(_) => self.position,
            None => self.watch.position(),
        }
    }
}

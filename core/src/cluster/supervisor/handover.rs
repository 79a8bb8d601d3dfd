//! The timeline of one instance's handover. Performs no I/O.

use std::time::Duration;

use crate::runtime::Timestamp;

/// The time for which the mailbox of a busy instance stays open.
const OPEN: Duration = Duration::from_secs(1);
/// The interval at which progress is checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The time between the end of an instance's limit and its kill.
pub(crate) const STOP_GRACE: Duration = Duration::from_secs(1);
/// The default timeout of a call to an actor, which also exceeds that of a checkpoint.
const CALL_LIMIT: Duration = Duration::from_secs(30);
const DRAIN_LIMIT: Duration = Duration::from_secs(300);

/// The reason for a handover.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// The node or the whole cluster stops.
    Stop,
    Drain,
    Other,
}

impl Reason {
    /// Returns the time for which an instance may make no progress.
    pub(super) fn limit(self, stop_limit: Duration) -> Duration {
        stop_limit.max(match self {
            Self::Stop => Duration::ZERO,
            Self::Drain => DRAIN_LIMIT,
            Self::Other => CALL_LIMIT,
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    /// The mailbox stays open until the instance is idle, so that the processes that it waits for
    /// can still reach it.
    Open,
    Closed,
    /// Its calls fail instead of waiting for receivers, which may never run again.
    Aborting,
    /// Contains the limit that it has exceeded.
    Killed(Duration),
}

/// The counts that change when an instance makes progress.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) queued: usize,
    pub(super) steps: u64,
    /// The final saves of the whole host, while the instance waits for a save.
    pub(super) saves: Option<u64>,
}

/// A request that an instance returns its state.
pub(super) struct Handover {
    /// Whether the request is withdrawn if the instance does not become idle.
    pub(super) is_optional: bool,
    pub(super) stage: Stage,
    /// The time of the next call to [`advance`](Self::advance).
    pub(super) check_at: Timestamp,
    progress: Option<Progress>,
    progress_at: Timestamp,
}

impl Handover {
    pub(super) fn new(now: Timestamp, is_optional: bool) -> Self {
        Self {
            is_optional,
            stage: Stage::Open,
            check_at: now + OPEN,
            progress: None,
            progress_at: now,
        }
    }

    /// Enters the next stage. `awaits_receiver` returns whether no mailbox has yet accepted a
    /// message that the instance is sending.
    pub(super) fn advance(
        &mut self,
        now: Timestamp,
        progress: Progress,
        mut limit: Duration,
        awaits_receiver: impl FnOnce() -> bool,
    ) {
        if self.progress.replace(progress) != Some(progress) {
            self.progress_at = now;
            self.stage = Stage::Closed;
        }
        let stalled = now.since(self.progress_at);
        if stalled >= limit && (progress.saves.is_some() || awaits_receiver()) {
            limit = limit.max(CALL_LIMIT);
        }
        (self.stage, self.check_at) = match self.stage {
            Stage::Open | Stage::Closed if stalled < limit => (Stage::Closed, now + CHECK_INTERVAL),
            Stage::Open | Stage::Closed => (Stage::Aborting, now + STOP_GRACE),
            Stage::Aborting | Stage::Killed(_) => (Stage::Killed(limit), Timestamp::MAX),
        };
    }
}

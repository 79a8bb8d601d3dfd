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
/// The least time after which a request has an instance killed.
const REQUEST_MIN: Duration = Duration::from_secs(5);

/// Returns `true` if a hung instance is killed sooner for the timeout `own` than for `recorded`.
pub(super) fn is_more_urgent(own: Duration, recorded: Duration) -> bool {
    // A record has whole milliseconds.
    let [own, recorded, least] = [own, recorded, REQUEST_MIN].map(|limit| limit.as_millis());
    own > least && (recorded <= least || own < recorded)
}

/// The reason for a handover.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reason {
    /// The node or the whole cluster stops.
    Stop,
    Drain,
    /// A caller waits for it. Contains the caller's timeout.
    Request(Duration),
    Other,
}

impl Reason {
    /// Returns the time for which an instance may make no progress. `is_blocked` is `true` if no
    /// mailbox has yet accepted a message that the instance is sending.
    fn limit(self, stop_limit: Duration, is_saving: bool, is_blocked: bool) -> Duration {
        let default = stop_limit.max(CALL_LIMIT);
        let least = REQUEST_MIN.max(stop_limit / 2);
        match self {
            Self::Stop if is_saving || is_blocked => default,
            Self::Stop => stop_limit,
            // Unless the node must stop, only its own timeout ends a save.
            _ if is_saving => Duration::MAX,
            Self::Drain => stop_limit.max(DRAIN_LIMIT),
            // With a shorter timeout the call fails anyway, so a kill would gain nothing.
            Self::Request(timeout) if timeout > least => {
                let kill_after = least.max(timeout - timeout / 10);
                default.min(kill_after.saturating_sub(OPEN + STOP_GRACE))
            }
            Self::Request(_) | Self::Other => default,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Stage {
    /// The mailbox stays open until the instance is idle, so that the processes that it waits for
    /// can still reach it.
    Open {
        is_optional: bool,
    },
    /// An optional request has expired. The instance may have accepted it just before.
    Withdrawn,
    Closed,
    /// Its calls fail instead of waiting for receivers, which may never run again.
    Aborting,
}

/// The counts that change when an instance makes progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Progress {
    pub(super) queued: usize,
    pub(super) steps: u64,
    /// The final saves of the whole host, while the instance waits for a save.
    pub(super) saves: Option<u64>,
}

/// The latest caller that waits for a handover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Caller {
    timeout: Duration,
    /// The time of the first check that saw this timeout.
    seen_at: Timestamp,
}

/// A request that an instance returns its state.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(super) struct Handover {
    pub(super) stage: Stage,
    /// The time of the next call to [`advance`](Self::advance).
    pub(super) check_at: Timestamp,
    progress: Option<Progress>,
    progress_at: Timestamp,
    caller: Option<Caller>,
    /// Whether a drain has caused it. An undrain must not shorten the time of a slow handler.
    is_of_drain: bool,
}

impl Handover {
    pub(super) fn new(now: Timestamp, is_optional: bool) -> Self {
        Self {
            stage: Stage::Open { is_optional },
            check_at: now + OPEN,
            progress: None,
            progress_at: now,
            caller: None,
            is_of_drain: false,
        }
    }

    pub(super) const fn is_optional(&self) -> bool {
        matches!(
            self.stage,
            Stage::Open { is_optional: true } | Stage::Withdrawn
        )
    }

    /// Enters the next stage. Returns the limit that the instance has exceeded, if it must be killed.
    /// `is_blocked` is called only when it matters, because it visits the whole outbox.
    pub(super) fn advance(
        &mut self,
        now: Timestamp,
        progress: Progress,
        mut reason: Reason,
        stop_limit: Duration,
        is_blocked: impl FnOnce() -> bool,
    ) -> Option<Duration> {
        if self.progress != Some(progress) {
            self.progress = Some(progress);
            self.progress_at = now;
            self.stage = Stage::Closed;
        }
        if let Reason::Request(timeout) = reason {
            self.caller.take_if(|earlier| earlier.timeout != timeout);
            let caller = self.caller.get_or_insert(Caller {
                timeout,
                seen_at: now,
            });
            // After later progress, a kill would come too late for the caller, and only lose work.
            if self.progress_at > caller.seen_at + timeout / 20 {
                reason = Reason::Other;
            }
        }
        if reason == Reason::Drain {
            self.is_of_drain = true;
        }
        if self.is_of_drain && reason == Reason::Other {
            reason = Reason::Drain;
        }
        let stalled = now.since(self.progress_at);
        let limit_if = |is_blocked| reason.limit(stop_limit, progress.saves.is_some(), is_blocked);
        let is_blocked = reason == Reason::Stop && stalled >= limit_if(false) && is_blocked();
        let limit = limit_if(is_blocked);
        match self.stage {
            Stage::Aborting => return Some(limit),
            _ if stalled < limit => {
                self.stage = Stage::Closed;
                self.check_at = now + CHECK_INTERVAL;
            }
            Stage::Open { .. } | Stage::Withdrawn | Stage::Closed => {
                self.stage = Stage::Aborting;
                self.check_at = now + STOP_GRACE;
            }
        }
        None
    }
}

//! The result of a run: outcome, digest, statistics and captured trace.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::outcome::{Outcome, Violation};
use super::trace::{Digest, Record};
use crate::plan::Plan;

/// A finished run: its report and the captured part of its trace.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Run {
    /// The outcome and statistics.
    pub report: RunReport,
    /// The captured records in order: all of them, the last few, or none.
    pub trace: Vec<Record>,
    /// The digests of the first 256, 512, … records.
    pub prefix_digests: Vec<Digest>,
}

/// The outcome and statistics of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RunReport {
    /// The outcome.
    pub outcome: Outcome,
    /// The digest of the whole trace, or zero if the run has none. To compare runs, use
    /// [`known_digest`](Self::known_digest).
    pub digest: Digest,
    /// The number of trace records.
    pub records: u64,
    /// The elapsed simulated time.
    pub simulated: Duration,
    /// The number of messages delivered.
    pub messages: u64,
    /// The number of tasks spawned.
    pub tasks: u64,
    /// The status of each episode, in plan order, followed by those that
    /// [calls](crate::fault#faults-as-calls) have started.
    pub episodes: Vec<EpisodeReport>,
    /// All violations reported by the checkers, oldest first.
    pub violations: Vec<Violation>,
    /// The rendered events that led to a failure, oldest first, limited to the captured
    /// records. See [`explain()`](crate::explain()).
    pub tail: Vec<String>,
}

impl RunReport {
    /// Creates a report that holds only an outcome, for a run whose process was killed or
    /// crashed.
    #[must_use]
    pub const fn lost(outcome: Outcome) -> Self {
        Self {
            outcome,
            digest: Digest(0),
            records: 0,
            simulated: Duration::ZERO,
            messages: 0,
            tasks: 0,
            episodes: Vec::new(),
            violations: Vec::new(),
            tail: Vec::new(),
        }
    }

    /// Returns the digest, or `None` if the run's process was killed or crashed.
    #[must_use]
    pub fn known_digest(&self) -> Option<Digest> {
        self.try_digest().ok()
    }

    /// Returns the digest, or the reason why the run has none. The released fields cannot express
    /// that, so this is the only place that decodes the placeholders of [`lost`](Self::lost).
    pub(crate) fn try_digest(&self) -> Result<Digest, LostRun> {
        if self.records > 0 {
            Ok(self.digest)
        } else if self.outcome.has_timed_out() {
            Err(LostRun::TimedOut)
        } else if matches!(self.outcome, Outcome::Panicked { .. }) {
            Err(LostRun::Crashed)
        } else {
            Err(LostRun::Empty)
        }
    }
}

/// The reason why a run has no trace, and so can neither pass nor equal another run. For
/// `steadfast-cli`; not public API.
///
/// It does not implement `PartialEq`, so that two such runs cannot be compared by accident. A run that
/// was killed from outside has no report at all, and is an `IsolationError`.
#[derive(Debug, Clone, Copy, Serialize, Deserialize, thiserror::Error)]
pub enum LostRun {
    /// The watchdog killed it. That depends on the machine, so a repetition may finish.
    #[error("the watchdog killed its process")]
    TimedOut,
    /// Its process aborted or exited, or it panicked before its first record.
    #[error("its process crashed")]
    Crashed,
    /// It left no record for another reason, such as an invalid plan.
    #[error("it recorded nothing")]
    Empty,
}

/// The status of one fault episode at the end of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EpisodeReport {
    /// The one-word name of the fault.
    pub fault: String,
    /// Whether the episode was armed, that is, waiting for its start. That of a call never is.
    pub armed: bool,
    /// Whether the episode started.
    pub fired: bool,
    /// Whether the episode had an effect.
    pub effective: bool,
    /// Whether the episode ended before the run did.
    pub healed: bool,
}

impl EpisodeReport {
    /// Returns whether a call has started the episode, so that the plan does not contain it.
    pub(crate) const fn is_from_call(&self) -> bool {
        self.fired && !self.armed
    }
}

/// A run and its plan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PlannedRun {
    /// The plan.
    pub plan: Plan,
    /// The run.
    pub run: Run,
}

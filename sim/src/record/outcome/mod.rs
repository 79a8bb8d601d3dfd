//! The outcome of a run.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The name of the bound that a run reports when it exceeds the timeout of its watchdog.
pub const WALL_CLOCK: &str = "wall clock";

/// Separates a task's name from its waits in a line of [`Outcome::Stalled`].
pub(crate) const WAITING_FOR: &str = " is waiting for ";

/// A limit inside a run that ends it as [`Outcome::Stalled`] when it is exceeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StallBound {
    /// The time limit of the safety phase.
    Safety,
    /// The time limit of the liveness phase.
    Liveness,
    /// The time limit of the stop phase.
    Stop,
    /// The maximum number of trace records.
    Records,
    /// The capacity of the buffer that merges the events of real nodes.
    MergeBuffer,
}

impl StallBound {
    /// Returns the name under which the bound is stored in an outcome.
    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Safety => "safety",
            Self::Liveness => "liveness",
            Self::Stop => "stop",
            Self::Records => "records_max",
            Self::MergeBuffer => "events that wait for a node",
        }
    }
}

/// The outcome of a run. Every run has exactly one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// All checks passed.
    Passed,
    /// A safety check failed.
    Violated(Violation),
    /// The run did not finish: no task could make progress, the healed quorum did not
    /// converge, or a time bound was exceeded.
    Stalled {
        /// The bound that was exceeded, or a note that no task can make progress.
        bound: String,
        /// The live tasks, one line each, at most [`Outcome::TASKS_MAX`].
        live: Vec<String>,
    },
    /// The same plan produced two different traces.
    Diverged {
        /// The zero-based index of the first event that differed.
        index: u64,
        /// The expected event. If that run failed, further lines describe its failure.
        expected: String,
        /// The actual event, in the same form.
        found: String,
    },
    /// The simulator panicked, or code under test panicked outside of any process.
    Panicked {
        /// The panic message.
        text: String,
        /// The source location as `file:line:column`, if known.
        place: Option<String>,
    },
}

impl Outcome {
    /// The maximum number of live tasks listed in a stalled outcome.
    pub const TASKS_MAX: usize = 20;

    /// Returns `true` if the run stalled because it exceeded `limit`.
    pub(crate) fn is_stalled_on(&self, limit: StallBound) -> bool {
        matches!(self, Self::Stalled { bound, .. } if bound == limit.as_str())
    }

    /// Returns a one-word name for use in tables.
    #[must_use]
    pub const fn word(&self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Violated(_) => "violated",
            Self::Stalled { .. } => "stalled",
            Self::Diverged { .. } => "diverged",
            Self::Panicked { .. } => "panicked",
        }
    }

    /// Returns a key that identifies the kind of failure. Failures with equal keys count as
    /// the same failure, and shrinking preserves the key.
    #[must_use]
    pub fn key(&self) -> String {
        match self {
            Self::Violated(violation) => {
                format!("violated/{}/{}", violation.checker, violation.invariant)
            }
            Self::Panicked {
                place: Some(place), ..
            } => format!("panicked/{place}"),
            Self::Passed
            | Self::Stalled { .. }
            | Self::Diverged { .. }
            | Self::Panicked { place: None, .. } => self.word().to_owned(),
        }
    }
}

/// A failed check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The name of the checker.
    pub checker: String,
    /// The invariant that was violated.
    pub invariant: String,
    /// A description of what was observed, using logical names.
    pub detail: String,
    /// The zero-based index of the trace record that exposed the violation.
    pub index: u64,
    /// The simulated time of the violation, in nanoseconds.
    pub time: u64,
}

impl Violation {
    /// Returns `true` if the detail is an error of the user's code, or describes that code.
    pub(crate) fn is_from_user(&self) -> bool {
        matches!(self.checker.as_str(), "workload" | "program")
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}: {}", self.checker, self.invariant, self.detail)
    }
}

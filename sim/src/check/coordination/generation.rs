//! The state of one generation of a double barrier.

use std::collections::BTreeMap;
use std::fmt;

use steadfast::store::LeaseId;

/// The state of a participant that was counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Participant {
    /// Waiting for the others.
    Waiting,
    /// Has passed the barrier.
    Inside,
    /// Has started to leave.
    Leaving,
    /// Withdrawn; it is not yet known whether all participants arrived first.
    Withdrawn,
    /// Confirmed to have withdrawn before all participants arrived, so it does not count.
    Cancelled,
    /// No longer present, but may have counted.
    Absent,
}

impl Participant {
    /// Returns whether others must wait for this participant before they leave.
    pub(super) const fn blocks(self) -> bool {
        matches!(self, Self::Waiting | Self::Inside)
    }

    pub(super) fn start_leaving(&mut self) {
        if *self == Self::Inside {
            *self = Self::Leaving;
        }
    }

    pub(super) fn withdraw(&mut self) {
        match self {
            // The withdrawal was in time only if a rejection follows.
            Self::Waiting => *self = Self::Withdrawn,
            Self::Inside | Self::Leaving => *self = Self::Absent,
            Self::Withdrawn | Self::Cancelled | Self::Absent => {}
        }
    }

    /// Handles a rejection. If a withdrawal preceded it, the participant withdrew in time.
    /// Otherwise it is unknown whether it counted.
    pub(super) fn reject(&mut self) {
        match self {
            Self::Withdrawn => *self = Self::Cancelled,
            Self::Waiting | Self::Inside | Self::Leaving => *self = Self::Absent,
            Self::Cancelled | Self::Absent => {}
        }
    }

    /// Handles a crash of the participant's node.
    pub(super) fn node_crashed(&mut self) {
        if *self != Self::Cancelled {
            *self = Self::Absent;
        }
    }
}

impl fmt::Display for Participant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Waiting => "waits",
            Self::Inside => "is inside",
            Self::Leaving => "is leaving",
            Self::Withdrawn | Self::Cancelled => "gave up",
            Self::Absent => "is gone",
        })
    }
}

/// One generation of a double barrier.
#[derive(Debug, Default)]
pub(super) struct Generation {
    pub(super) expected: u64,
    /// Every participant that was ever counted.
    pub(super) members: BTreeMap<LeaseId, Participant>,
    /// Number of calls that may have been counted besides the first of each session.
    pub(super) further_calls: u64,
    /// Number of participants that have passed, and the time of the last pass.
    pub(super) passed: u64,
    pub(super) last_passed: Option<u64>,
    /// The participants that appeared to be waiting when another left, each with the
    /// violation to report if it passes.
    pub(super) left_behind: BTreeMap<LeaseId, String>,
    /// The time of the reset, if any.
    pub(super) reset: Option<u64>,
}

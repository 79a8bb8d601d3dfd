//! Determines whether two runs failed in the same way.

use crate::record::{Origin, Outcome, StallBound, Violation};
use crate::search::capsule::wording;
use crate::sweep::PlannedRun;

/// The failure that a smaller plan must reproduce.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    /// The result of [`Outcome::key`].
    key: String,
    cause: Cause,
}

/// The part of a failure that distinguishes it from others with the same key.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Cause {
    /// The key names an invariant or a source location, and so suffices.
    InKey,
    /// An error or a panic of which only the [`wording`] is known.
    Message(String),
    /// A finding at this site.
    Finding(Option<String>),
    Stall(StallBound),
    Divergence,
}

impl Failure {
    /// Returns the failure of a run, or `None` if it passed.
    pub(super) fn from_run(planned: &PlannedRun) -> Option<Self> {
        let outcome = &planned.run.report.outcome;
        let cause = match outcome {
            Outcome::Passed => return None,
            Outcome::Violated(violation) => Cause::of_violation(violation),
            Outcome::Stalled { bound, .. } => Cause::Stall(*bound),
            Outcome::Panicked { text, place: None } => Cause::Message(wording(text)),
            Outcome::Panicked { place: Some(_), .. } => Cause::InKey,
            Outcome::Diverged { .. } => Cause::Divergence,
        };
        let key = outcome.key();
        Some(Self { key, cause })
    }

    /// Returns whether the run hung and its process was killed.
    pub(super) const fn is_hang(&self) -> bool {
        matches!(self.cause, Cause::Stall(StallBound::WallClock))
    }

    /// Returns whether the failure is a divergence, which takes two runs to detect.
    pub(super) const fn is_divergence(&self) -> bool {
        matches!(self.cause, Cause::Divergence)
    }
}

impl Cause {
    fn of_violation(violation: &Violation) -> Self {
        match violation.origin() {
            // All errors of one function of a scenario have the same key, and are plain strings.
            Some(Origin::Workload | Origin::Liveness | Origin::Boot | Origin::Host) => {
                Self::Message(wording(&violation.detail))
            }
            Some(Origin::Program) => Self::Finding(violation.finding_site().map(str::to_owned)),
            None => Self::InKey,
        }
    }
}

/// Returns whether two runs have both passed, or have failed in the same way.
pub(crate) fn is_same_failure(one: &PlannedRun, other: &PlannedRun) -> bool {
    Failure::from_run(one) == Failure::from_run(other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Plan;
    use crate::trace::fixture::{stalled, violation};

    fn failure(outcome: Outcome) -> Option<Failure> {
        Failure::from_run(&PlannedRun::lost(Plan::new("any", 1, 3), outcome))
    }

    fn violated(checker: &str, detail: &str) -> Option<Failure> {
        failure(violation(checker, "one", detail, 3, 7))
    }

    #[test]
    fn workload_errors_are_equal_if_only_numbers_differ() {
        let lost = violated("workload", "n1 lost [3, 4, 5]\nat 2s");
        assert_eq!(lost, violated("workload", "n2 lost [7]"));
        assert_ne!(lost, violated("workload", "n1 is down"));
        // A checker's invariant identifies the failure.
        assert_eq!(violated("books", "a"), violated("books", "b"));
    }

    #[test]
    fn stalls_on_different_bounds_are_different_failures() {
        let stalled = |bound| failure(stalled(bound));
        assert_eq!(stalled(StallBound::Liveness), stalled(StallBound::Liveness));
        assert_ne!(stalled(StallBound::Liveness), stalled(StallBound::Safety));
        assert!(stalled(StallBound::WallClock).is_some_and(|failure| failure.is_hang()));
        assert_eq!(failure(Outcome::Passed), None);
    }
}

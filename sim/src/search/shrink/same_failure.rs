//! Determines whether two runs failed in the same way.

use crate::record::{Outcome, Violation};
use crate::sweep::{PlannedRun, WALL_CLOCK};

/// The failure that a smaller plan must reproduce: the [key](Outcome::key), plus further
/// detail where the key is too coarse to distinguish failures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    key: String,
    detail: String,
    diverges: bool,
}

impl Failure {
    /// Returns the failure of a run, or `None` if it passed.
    pub(super) fn from_run(planned: &PlannedRun) -> Option<Self> {
        let outcome = &planned.run.report.outcome;
        let detail = match outcome {
            Outcome::Passed => return None,
            Outcome::Violated(violation) if is_scenario_error(violation) => {
                wording(&violation.detail)
            }
            // The last line of a finding depends only on its site.
            Outcome::Violated(violation) if violation.checker == "program" => violation
                .detail
                .lines()
                .last()
                .unwrap_or_default()
                .to_owned(),
            Outcome::Stalled { bound, .. } => bound.clone(),
            Outcome::Panicked { text, place: None } => wording(text),
            Outcome::Violated(_) | Outcome::Panicked { .. } | Outcome::Diverged { .. } => {
                String::new()
            }
        };
        Some(Self {
            key: outcome.key(),
            detail,
            diverges: matches!(outcome, Outcome::Diverged { .. }),
        })
    }

    /// Returns whether the run hung and its process was killed.
    pub(super) fn is_hang(&self) -> bool {
        self.detail == WALL_CLOCK
    }

    /// Returns whether the failure is a divergence, which takes two runs to detect.
    pub(super) const fn is_divergence(&self) -> bool {
        self.diverges
    }
}

/// Returns whether two runs have both passed, or have failed in the same way.
pub(crate) fn is_same_failure(one: &PlannedRun, other: &PlannedRun) -> bool {
    Failure::from_run(one) == Failure::from_run(other)
}

/// Returns whether the violation is an error returned by the scenario. All errors of one
/// scenario function share the same checker and invariant.
fn is_scenario_error(violation: &Violation) -> bool {
    matches!(
        violation.checker.as_str(),
        "workload" | "liveness" | "boot" | "host"
    )
}

/// Returns the words of the first line. Numbers are omitted, because their values and count
/// change with the plan.
fn wording(text: &str) -> String {
    let line = text.lines().next().unwrap_or_default();
    let mut words: Vec<&str> = line.split(|char: char| !char.is_alphabetic()).collect();
    words.retain(|word| !word.is_empty());
    words.dedup();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::Plan;
    use crate::shrink::tests::lost_run;

    fn failure(outcome: Outcome) -> Option<Failure> {
        Failure::from_run(&lost_run(Plan::new("any", 1, 3), outcome))
    }

    fn violated(checker: &str, detail: &str) -> Option<Failure> {
        failure(Outcome::Violated(Violation {
            checker: checker.to_owned(),
            invariant: "one".to_owned(),
            detail: detail.to_owned(),
            index: 3,
            time: 7,
        }))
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
        let stalled = |bound: &str| {
            failure(Outcome::Stalled {
                bound: bound.to_owned(),
                live: Vec::new(),
            })
        };
        assert_eq!(stalled("liveness"), stalled("liveness"));
        assert_ne!(stalled("liveness"), stalled("safety"));
        assert!(stalled(WALL_CLOCK).is_some_and(|failure| failure.is_hang()));
        assert_eq!(failure(Outcome::Passed), None);
    }
}

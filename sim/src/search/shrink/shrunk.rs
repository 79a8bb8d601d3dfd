//! The result of shrinking.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::plan::Plan;
use crate::report::count;
use crate::sweep::PlannedRun;

/// The smallest plan found that fails in the same way, with statistics of the search.
///
/// It is displayed as one line: `7 faults and 20 operations became 1 and 1 after 22 runs`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Shrunk {
    /// The plan and its run, with the explanation of the failure in the report's tail.
    pub planned: PlannedRun,
    /// The size of the original plan.
    pub before: PlanSize,
    /// The size of the shrunk plan.
    pub after: PlanSize,
    /// The number of runs.
    pub runs: u64,
    /// The elapsed wall-clock time.
    pub elapsed: Duration,
    /// Whether the search completed. If not, a [limit](super::ShrinkLimits) was reached or
    /// the failure did not reproduce.
    pub finished: bool,
}

/// The size of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlanSize {
    /// The number of fault episodes.
    pub episodes: u64,
    /// The number of operations.
    pub operations: u64,
    /// The number of nodes.
    pub nodes: u32,
}

impl PlanSize {
    /// Returns the size of a plan.
    #[must_use]
    pub const fn of(plan: &Plan) -> Self {
        Self {
            episodes: plan.episodes.len() as u64,
            operations: plan.operations.len() as u64,
            nodes: plan.topology.nodes,
        }
    }
}

impl fmt::Display for PlanSize {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&count(self.episodes, "fault"))?;
        if self.operations > 0 {
            write!(f, " and {}", count(self.operations, "operation"))?;
        }
        Ok(())
    }
}

impl fmt::Display for Shrunk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let before = &self.before;
        let after = &self.after;
        write!(f, "{before} ")?;
        if (before.episodes, before.operations) == (after.episodes, after.operations) {
            f.write_str("stayed")?;
        } else {
            write!(f, "became {}", after.episodes)?;
            if before.operations > 0 {
                write!(f, " and {}", after.operations)?;
            }
        }
        write!(f, " after {}", count(self.runs, "run"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Outcome;

    fn text(before: [u64; 2], after: [u64; 2], runs: u64) -> String {
        let size = |[episodes, operations]: [u64; 2]| PlanSize {
            episodes,
            operations,
            nodes: 3,
        };

        let shrunk = Shrunk {
            planned: PlannedRun::lost(Plan::new("any", 1, 3), Outcome::Passed),
            before: size(before),
            after: size(after),
            runs,
            elapsed: Duration::ZERO,
            finished: true,
        };
        shrunk.to_string()
    }

    #[test]
    fn sizes_are_displayed_on_one_line() {
        let line = "7 faults and 20 operations became 1 and 1 after 22 runs";
        assert_eq!(text([7, 20], [1, 1], 22), line);
        assert_eq!(text([7, 0], [1, 0], 1), "7 faults became 1 after 1 run");
        let line = "1 fault and 1 operation stayed after 9 runs";
        assert_eq!(text([1, 1], [1, 1], 9), line);
    }
}

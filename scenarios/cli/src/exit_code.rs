//! The exit codes of the command line.

use std::process;

use steadfast_sim::__private::LostRun;
use steadfast_sim::Outcome;
use steadfast_sim::sweep::PlannedRun;

use crate::test_file::inconclusive_run;

/// The exit status of a command, ordered from least to most severe. If several apply, the
/// most severe one is used. Divergence outranks all other run outcomes, because no verdict
/// can be trusted if runs are nondeterministic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ExitCode {
    /// Everything passed.
    Passed,
    /// The command was interrupted, and all completed runs passed.
    Interrupted,
    /// A history check hit a limit, or a test file exercised nothing. This never counts as a pass.
    Unknown,
    /// A run stalled: the healed quorum did not converge, no task was runnable, or the run
    /// timed out.
    Stalled,
    /// Code under test panicked.
    Panicked,
    /// A check failed, a history is not linearizable, or the expected check did not catch a
    /// specimen.
    Violated,
    /// Two runs of the same plan differed.
    Diverged,
    /// A usage error. Nothing was run or written.
    Usage,
    /// The harness itself failed.
    Internal,
}

impl ExitCode {
    /// The help text that lists all exit codes.
    pub(crate) const HELP: &'static str = "\
Exit codes, from least to most severe (the most severe one applies):
  0   everything passed
  130 interrupted; all completed runs passed
  14  inconclusive: a history check reached its limits, or a test exercised nothing
  11  a run stalled
  13  code under test panicked
  10  a check failed, or a specimen was not caught
  12  two runs of the same plan diverged
  2   usage error; nothing was run or written
  1   internal error";

    /// Returns the exit code for a run's outcome.
    const fn of(outcome: &Outcome) -> Self {
        match outcome {
            Outcome::Passed => Self::Passed,
            Outcome::Violated(_) => Self::Violated,
            Outcome::Stalled { .. } => Self::Stalled,
            Outcome::Diverged { .. } => Self::Diverged,
            Outcome::Panicked { .. } => Self::Panicked,
        }
    }

    /// Returns the exit code for a run of any scenario or test file.
    pub(crate) fn of_run(planned: &PlannedRun) -> Self {
        let outcome = &planned.run.report.outcome;
        if inconclusive_run(&planned.plan.scenario, &outcome.key()).is_some() {
            return Self::Unknown;
        }
        Self::of(outcome)
    }

    /// Returns the exit code of a command that needs a trace, for a run without one.
    pub(crate) const fn of_lost(lost: LostRun) -> Self {
        match lost {
            LostRun::TimedOut => Self::Stalled,
            LostRun::Crashed => Self::Panicked,
            LostRun::Empty => Self::Violated,
        }
    }

    /// Returns the numeric exit code.
    pub(crate) const fn number(self) -> u8 {
        match self {
            Self::Passed => 0,
            Self::Internal => 1,
            Self::Usage => 2,
            Self::Violated => 10,
            Self::Stalled => 11,
            Self::Diverged => 12,
            Self::Panicked => 13,
            Self::Unknown => 14,
            Self::Interrupted => 130,
        }
    }
}

impl From<ExitCode> for process::ExitCode {
    fn from(code: ExitCode) -> Self {
        Self::from(code.number())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_lists_every_code_in_order_of_severity() {
        let codes = [
            ExitCode::Passed,
            ExitCode::Interrupted,
            ExitCode::Unknown,
            ExitCode::Stalled,
            ExitCode::Panicked,
            ExitCode::Violated,
            ExitCode::Diverged,
            ExitCode::Usage,
            ExitCode::Internal,
        ];
        assert!(codes.is_sorted());
        let listed: Vec<u8> = ExitCode::HELP
            .lines()
            .skip(1)
            .map(|line| line.split_whitespace().next().unwrap().parse().unwrap())
            .collect();
        assert_eq!(listed, codes.map(ExitCode::number));
    }
}

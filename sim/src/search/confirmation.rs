//! Confirms that a failure under preemption is one that a real runtime allows.
//!
//! A preempted task yields, which a thread that loses its core does not. Code such as `now_or_never` or a
//! biased `select!` can notice that, and then fail for a reason that only the simulator has. Such a
//! failure also occurs if no other task runs during the yield, and a race does not.

use crate::plan::{Plan, Preemption};
use crate::record::{Outcome, PlannedRun};
use crate::run::isolation::IsolationError;
use crate::run::{Keep, Scenario, Source, Watchdog, run_isolated};

/// The number of schedules in which a test must tolerate yields. It may notice one only in some of them.
const CONTROLS: u64 = 8;

/// Returns the run that decides the verdict on the plan of `planned`, as [`confirm`] selects it.
pub(crate) fn deciding_run(
    scenario: &dyn Scenario,
    planned: PlannedRun,
    watchdog: Watchdog,
) -> Result<PlannedRun, IsolationError> {
    // No comparison of runs means anything if they do not repeat.
    if let Outcome::Passed | Outcome::Diverged { .. } = planned.run.report.outcome {
        return Ok(planned);
    }
    let watchdog = watchdog.silent();
    let run = |plan: &Plan| run_isolated(scenario, Source::Plan(plan), Keep::Report, watchdog);
    let has_passed = |planned: &PlannedRun| planned.run.report.outcome == Outcome::Passed;
    confirm(&planned.plan.clone(), planned, run, has_passed)
}

/// Returns the run that decides the verdict on a `plan` whose own run has `failed`. That is the run
/// without preemption, unless the failure needs another task to run during a yield.
pub(crate) fn confirm<R, E>(
    plan: &Plan,
    failed: R,
    mut run: impl FnMut(&Plan) -> Result<R, E>,
    has_passed: impl Fn(&R) -> bool,
) -> Result<R, E> {
    if plan.preemption != Preemption::Switching {
        return Ok(failed);
    }
    let plain = run(&Plan {
        preemption: Preemption::Never,
        ..plan.clone()
    })?;
    if !has_passed(&plain) {
        return Ok(plain);
    }
    for offset in 0..CONTROLS {
        let control = run(&Plan {
            preemption: Preemption::InPlace,
            scheduler_seed: plan.scheduler_seed.wrapping_add(offset),
            ..plan.clone()
        })?;
        if !has_passed(&control) {
            return Ok(plain);
        }
    }
    Ok(failed)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::Preemption::{InPlace, Never, Switching};
    use super::*;

    /// Returns the kind of the deciding run, for a test that fails in the runs of these kinds.
    fn deciding(failing: &[Preemption]) -> Preemption {
        let mut plan = Plan::new("race", 0, 1);
        plan.preemption = Switching;
        let run = |plan: &Plan| Ok::<_, Infallible>(plan.preemption);
        let Ok(deciding) = confirm(&plan, Switching, run, |kind| !failing.contains(kind));
        deciding
    }

    #[test]
    fn failure_stands_only_if_it_needs_a_switch() {
        assert_eq!(deciding(&[Switching]), Switching);
        assert_eq!(deciding(&[Switching, InPlace]), Never);
        assert_eq!(deciding(&[Switching, Never]), Never);
    }
}

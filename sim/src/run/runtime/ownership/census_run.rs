//! The plan and the progress of a census run.
//!
//! A *census run* continues after its workload, to repeat it and to let time pass. It reports nothing
//! but leaks. Its plan has an operation that requests this, so it replays like any other run.

use std::time::Duration;

use madsim::task::AbortHandle;
use steadfast::runtime::NodeId;

use super::growth::Repetitions;
use crate::plan::{Operation, Plan};

/// The action of that operation. It cannot be mistaken for one of a client.
const ACTION: &str = "@census";

/// The time in which tasks can end by a timeout. It exceeds a lifetime of one day.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(48 * 3_600);

/// The end of a finding whose tasks have had less than that time.
pub(super) const CUT_SHORT: &str =
    "; the wait has reached its limit of events, so a long job would look the same";

/// The factor by which a census run may exceed the test's limit of trace records.
const RECORDS_FACTOR: u64 = 8;

/// Returns the plan of a census run.
pub(crate) fn with_census(mut plan: Plan) -> Plan {
    if !is_census(&plan) {
        plan.operations.push(Operation {
            at: plan.limits.safety,
            node: NodeId(1),
            action: ACTION.into(),
            value: u64::from(u32::MAX),
        });
    }
    plan
}

/// Returns the plan that the test's code sees.
pub(crate) fn without_census(mut plan: Plan) -> Plan {
    plan.operations.retain(|it| it.action != ACTION);
    plan
}

pub(crate) fn is_census(plan: &Plan) -> bool {
    plan.operations.iter().any(|it| it.action == ACTION)
}

/// Returns the limit of a run's trace records.
pub(crate) fn records_max(plan: &Plan) -> u64 {
    let factor = if is_census(plan) { RECORDS_FACTOR } else { 1 };
    plan.limits.records_max.saturating_mul(factor)
}

/// The progress of a census run.
#[derive(Default)]
pub(crate) struct CensusRun {
    pub(crate) repetitions: Repetitions,
    /// The start of the repetition in progress.
    pub(crate) repeating_since: Option<u64>,
    /// The tasks that the clients have spawned in it. They end with it, as those of a process would.
    pub(crate) client_tasks: Vec<AbortHandle>,
    pub(crate) has_faults: bool,
}

impl CensusRun {
    /// Returns `true` once the test's own workload has ended.
    pub(crate) const fn has_begun(&self) -> bool {
        !self.repetitions.early.is_empty()
    }
}

//! The plan and the hooks of a census run.
//!
//! A *census run* continues after its workload, to repeat it and to let time pass. It reports nothing
//! but leaks. Its plan has an operation that requests this, so it replays like any other run.

use std::sync::OnceLock;

use madsim::task::AbortHandle;
use steadfast::runtime::NodeId;

use crate::check::ownership::Holding;
use crate::plan::{Operation, Plan};
use crate::sync::Mutex;

/// The action of that operation. It cannot be mistaken for one of a client.
const ACTION: &str = "@census";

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

/// Returns `true` for the plan of a census run.
#[must_use]
pub fn is_census(plan: &Plan) -> bool {
    plan.operations.iter().any(|it| it.action == ACTION)
}

/// Returns the limit of a run's trace records.
pub(crate) fn records_max(plan: &Plan) -> u64 {
    let factor = if is_census(plan) { RECORDS_FACTOR } else { 1 };
    plan.limits.records_max.saturating_mul(factor)
}

/// The parts of a world through which a census reaches its programs.
#[derive(Default)]
pub(crate) struct CensusHooks {
    /// During a repetition, the tasks of the clients. They end with it, as those of a process would.
    pub(crate) client_tasks: Mutex<Option<Vec<AbortHandle>>>,
    /// Returns the resources of all processes.
    pub(crate) inventory: OnceLock<fn() -> Vec<Holding>>,
}

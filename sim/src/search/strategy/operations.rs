//! Strategies for workload operations and whole plans.

use std::time::Duration;

use proptest::prelude::Strategy;
use proptest::{collection, sample};
use steadfast_base::label::Label;

use super::episodes::{episodes, node};
use crate::fault::FaultKind;
use crate::plan::{Operation, Plan};

/// Maximum number of operations in a plan.
const OPERATIONS_MAX: usize = 20;

/// Generates up to 20 operations, sorted by time and no later than `last`, for a cluster of
/// `nodes` nodes. Each has one of the given actions and a value of at most `value_max`.
///
/// # Panics
///
/// Panics if `actions` is empty or `nodes` is zero.
pub fn operations(
    actions: &[&str],
    value_max: u64,
    nodes: u32,
    last: Duration,
) -> impl Strategy<Value = Vec<Operation>> + use<> {
    let actions: Vec<Label> = actions.iter().map(|action| (*action).into()).collect();
    let last = u64::try_from(last.as_millis()).unwrap_or(u64::MAX);
    let operation = (
        0..=last,
        node(nodes),
        sample::select(actions),
        0..=value_max,
    );
    let operation = operation.prop_map(|(at, node, action, value)| Operation {
        at: Duration::from_millis(at),
        node,
        action,
        value,
    });
    collection::vec(operation, 0..=OPERATIONS_MAX).prop_map(|mut operations| {
        operations.sort_by_key(|operation| operation.at);
        operations
    })
}

/// Generates variants of `plan` with new operations and faults: up to 20 operations with
/// the given actions and values of at most `value_max`, and up to 8 faults of the given
/// kinds. All start within the plan's safety phase.
///
/// Run the result with [`assert_passes`](crate::assert_passes):
///
/// ```test_harness
/// use proptest::prelude::*;
/// use steadfast_sim::fault::FaultKind;
/// use steadfast_sim::strategy::plans;
/// use steadfast_sim::{Plan, ScenarioBuilder, assert_passes};
///
/// proptest! {
///     #![proptest_config(ProptestConfig::with_cases(20))]
///     #[test]
///     fn any_plan(plan in plans(Plan::new("idle", 1, 3), FaultKind::NODES, &["read"], 9)) {
///         let scenario = ScenarioBuilder::new("idle", "nodes that do nothing").build();
///         assert_passes(&*scenario, &plan);
///     }
/// }
/// ```
///
/// # Panics
///
/// Panics if `kinds` or `actions` is empty, or if the plan has no nodes.
pub fn plans(
    plan: Plan,
    kinds: &[FaultKind],
    actions: &[&str],
    value_max: u64,
) -> impl Strategy<Value = Plan> + use<> {
    let nodes = plan.topology.nodes;
    let last = plan.limits.safety;
    let parts = (
        episodes(kinds, nodes, last),
        operations(actions, value_max, nodes, last),
    );
    parts.prop_map(move |(episodes, operations)| Plan {
        episodes,
        operations,
        ..plan.clone()
    })
}

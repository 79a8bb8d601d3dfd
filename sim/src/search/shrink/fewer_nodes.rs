//! Reduces the number of nodes in a plan.

use std::collections::BTreeMap;

use steadfast_base::runtime::NodeId;

use crate::plan::Plan;

/// Returns the smaller node counts to try, in ascending order.
pub(super) fn counts(nodes: u32) -> Vec<u32> {
    let mut counts = vec![1, 2, 3, 5, nodes / 2, nodes.saturating_sub(1)];
    counts.retain(|count| (1..nodes).contains(count));
    counts.sort();
    counts.dedup();
    counts
}

/// Returns the plan reduced to `count` nodes. The most frequently referenced nodes are kept
/// and renumbered in order. Operations of removed nodes move to the remaining ones, and
/// their faults are dropped.
pub(super) fn with_nodes(plan: &Plan, count: u32) -> Plan {
    let kept = kept(plan, count);
    let mut smaller = plan.clone();
    smaller.topology.nodes = count;
    for operation in &mut smaller.operations {
        let number = operation.node.0;
        operation.node = kept
            .get(&operation.node)
            .copied()
            .unwrap_or(NodeId(number.saturating_sub(1) % count + 1));
    }
    let is_member = |node: NodeId| plan.topology.ids().any(|member| member == node);
    let renumber = |node: NodeId| match kept.get(&node) {
        Some(new) => Some(*new),
        // A disk or a placeholder that is resolved during the run.
        None => (!is_member(node)).then_some(node),
    };
    smaller.episodes = (plan.episodes.iter())
        .filter_map(|episode| episode.renumbered(&renumber))
        .collect();
    smaller
}

/// Returns the nodes to keep, mapped to their new ids.
fn kept(plan: &Plan, count: u32) -> BTreeMap<NodeId, NodeId> {
    let mut references: BTreeMap<NodeId, u64> = BTreeMap::new();
    let operations = plan.operations.iter().map(|operation| operation.node);
    let targets = plan
        .episodes
        .iter()
        .flat_map(|episode| episode.target.nodes());
    for node in operations.chain(targets) {
        *references.entry(node).or_default() += 1;
    }
    let mut nodes: Vec<_> = plan.topology.ids().collect();
    nodes.sort_by_key(|node| std::cmp::Reverse(references.get(node).copied()));
    nodes.truncate(count as usize);
    nodes.sort();
    nodes.into_iter().zip((1..).map(NodeId)).collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fault::{Fault, Target};
    use crate::plan::Operation;
    use crate::trace::fixture::permanent;

    fn plan(targets: Vec<Target>, operations: &[u32]) -> Plan {
        let mut plan = Plan::new("any", 1, 5);
        let hold = |target| permanent(Fault::Hold, target, Duration::ZERO);
        plan.episodes = targets.into_iter().map(hold).collect();
        plan.operations = (operations.iter())
            .map(|node| Operation {
                at: Duration::ZERO,
                node: NodeId(*node),
                action: "act".into(),
                value: 0,
            })
            .collect();
        plan
    }

    fn targets(plan: &Plan) -> Vec<Target> {
        Vec::from_iter(plan.episodes.iter().map(|episode| episode.target.clone()))
    }

    #[test]
    fn referenced_nodes_are_kept_and_renumbered() {
        let link_and_disks = |from, to| {
            let link = Target::Link { from, to };
            vec![link, Target::disk(to), Target::disk(Target::LEADER)]
        };
        let old = plan(link_and_disks(NodeId(2), NodeId(4)), &[4, 4, 5]);
        let smaller = with_nodes(&old, 2);
        assert_eq!(smaller.validate(), Ok(()));
        assert_eq!(targets(&smaller), link_and_disks(NodeId(1), NodeId(2)));
        let nodes = smaller.operations.iter().map(|operation| operation.node.0);
        assert_eq!(Vec::from_iter(nodes), [2, 2, 1]);
    }

    #[test]
    fn faults_of_removed_nodes_are_dropped() {
        let partition = Target::Between {
            left: vec![NodeId(1)],
            right: vec![NodeId(2), NodeId(3)],
        };
        let old = plan(vec![partition, Target::Node(NodeId(3)), Target::All], &[1]);
        assert_eq!(targets(&with_nodes(&old, 1)), [Target::All]);
        assert_eq!(counts(5), [1, 2, 3, 4]);
        assert!(counts(1).is_empty());
    }
}

//! Majorities of voters. During a membership change there are two sets of voters, and a decision
//! needs a majority of both.

use std::collections::BTreeSet;

use openraft::EmptyNode;

use crate::runtime::NodeId;

/// Returns `true` if `nodes` is a majority of every voter set.
pub(crate) fn is_majority(voters: &[BTreeSet<u32>], nodes: &BTreeSet<u32>) -> bool {
    let majority = |set: &BTreeSet<u32>| set.intersection(nodes).count() * 2 > set.len();
    voters.iter().all(majority)
}

/// Returns `true` if the voters form a majority without `node`.
pub(crate) fn is_majority_without(voters: &[BTreeSet<u32>], node: u32) -> bool {
    let mut others: BTreeSet<u32> = voters.iter().flatten().copied().collect();
    others.remove(&node);
    is_majority(voters, &others)
}

/// Returns how many of `nodes` can fail while the rest remain a majority of every voter set.
pub(crate) fn spare_votes(voters: &[BTreeSet<u32>], nodes: &BTreeSet<u32>) -> usize {
    let spare = |set: &BTreeSet<u32>| {
        let majority = set.len() / 2 + 1;
        set.intersection(nodes).count().saturating_sub(majority)
    };
    voters.iter().map(spare).min().unwrap_or(0)
}

/// Returns the new voters of the change in progress, if any.
pub(crate) fn changing_to(members: &openraft::Membership<u32, EmptyNode>) -> Option<BTreeSet<u32>> {
    match members.get_joint_config().as_slice() {
        [] | [_] => None,
        [.., last] => Some(last.clone()),
    }
}

/// Formats a list of nodes for a message.
pub(crate) fn node_list<'a>(nodes: impl IntoIterator<Item = &'a u32>) -> String {
    let names: Vec<String> = nodes
        .into_iter()
        .map(|node| NodeId(*node).to_string())
        .collect();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn joint_configuration_needs_both_majorities() {
        let voters = [BTreeSet::from([1, 2, 3]), BTreeSet::from([3, 4, 5, 6])];
        assert!(is_majority(&voters, &BTreeSet::from([2, 3, 4, 5])));
        assert!(!is_majority(&voters, &BTreeSet::from([1, 2, 3, 4])));
        assert!(!is_majority(&voters, &BTreeSet::from([3, 4, 5])));
        assert!(is_majority(&voters[..1], &BTreeSet::from([1, 3])));
    }

    #[test]
    fn spare_votes_are_those_of_the_weakest_voter_set() {
        let voters = [BTreeSet::from_iter(1..=5), BTreeSet::from_iter(4..=7)];
        assert_eq!(spare_votes(&voters[..1], &(1..=7).collect()), 2);
        assert_eq!(spare_votes(&voters, &(1..=7).collect()), 1);
        assert_eq!(spare_votes(&voters, &(1..=6).collect()), 0);
        assert_eq!(spare_votes(&voters, &[1].into()), 0);
    }

    #[test]
    fn each_of_one_or_two_voters_is_indispensable() {
        let voters = |sets: &[&[u32]]| -> Vec<BTreeSet<u32>> {
            let sets = sets.iter().map(|set| set.iter().copied().collect());
            sets.collect()
        };
        assert!(!is_majority_without(&voters(&[&[1]]), 1));
        assert!(!is_majority_without(&voters(&[&[1, 2]]), 1));
        assert!(is_majority_without(&voters(&[&[1, 2, 3]]), 1));
        assert!(is_majority_without(&voters(&[&[2, 3]]), 1));
        // During a membership change, a node is required if either majority needs it.
        assert!(!is_majority_without(&voters(&[&[1, 2, 3], &[1]]), 1));
        assert!(is_majority_without(&voters(&[&[1, 2, 3], &[2]]), 1));
        // The membership is not known yet.
        assert!(is_majority_without(&[], 1));
    }
}

//! The rules for a new membership entry.
//!
//! Both rules come from Ongaro's dissertation and its errata, and openraft 0.9 enforces neither.
//!
//! - **The leader has committed an entry of its own term.** Otherwise, two leaders can append
//!   different successors of one joint entry, whose quorums need not intersect.
//! - **The leader is a voter in the entry.** A leader that had dropped itself could not be elected
//!   again, and would refuse its vote to the nodes whose logs lack that entry. It therefore
//!   transfers leadership to a new voter, which completes the change (section 4.2.2).
//!
//! `model_tests.rs` searches all executions of a small cluster, with and without each rule.

use std::collections::BTreeSet;

use crate::runtime::NodeId;
use crate::store::raft::quorum::node_list;

/// A request for one membership entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Edit {
    AddLearner(u32),
    RemoveLearner(u32),
    /// Begins a change to these voters, or reverts to them.
    Voters(BTreeSet<u32>),
    /// Completes the change to these voters.
    Complete(BTreeSet<u32>),
}

/// The reason why a leader does not append an entry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum Refusal {
    #[error("the leader has not committed an entry of its term yet: retry once a quorum responds")]
    NewLeader,
    #[error(
        "a change of voters to {} is in progress, which the leader completes once majorities of \
         the old and the new voters respond: try again then",
        node_list(.0)
    )]
    Changing(BTreeSet<u32>),
    #[error("another change is not committed yet: retry once a quorum responds")]
    Uncommitted,
    #[error("another change has replaced this one")]
    Replaced,
    #[error("the new membership can not be empty")]
    NoVoters,
    #[error("{0} is not a member: add it as a learner before making it a voter")]
    NotMember(NodeId),
    #[error("{0} is a voter, not a learner: change the voters first")]
    IsVoter(NodeId),
    #[error(
        "the leader {leader} would stop being a voter while a change is in progress: transfer \
         leadership to one of {}, and repeat the request there",
        node_list(.voters)
    )]
    DropsLeader {
        leader: NodeId,
        voters: BTreeSet<u32>,
    },
}

/// The state of a leader that determines which entries it may append.
#[derive(Debug, Clone)]
pub(super) struct Leader {
    pub(super) id: u32,
    /// Whether it has committed an entry of its own term.
    pub(super) has_committed: bool,
    /// The voter sets of its last membership entry.
    pub(super) voters: Vec<BTreeSet<u32>>,
    /// The voters and learners of that entry.
    pub(super) members: BTreeSet<u32>,
    /// Whether that entry is committed.
    pub(super) is_settled: bool,
}

/// Returns the voter sets of the entry that openraft appends to move from `current` to `target`.
pub(super) fn next_voters(current: &[BTreeSet<u32>], target: &BTreeSet<u32>) -> Vec<BTreeSet<u32>> {
    match current.last() {
        Some(last) if !current.contains(target) => vec![last.clone(), target.clone()],
        Some(_) | None => vec![target.clone()],
    }
}

impl Leader {
    /// Checks that the leader may append the entry.
    pub(super) fn check(&self, edit: &Edit) -> Result<(), Refusal> {
        let changing_to = self.voters.get(1);
        if !self.has_committed {
            return Err(Refusal::NewLeader);
        }
        // The quorums of successive entries are certain to intersect only if each entry is
        // committed before the next one is appended.
        if !self.is_settled {
            return Err(changing_to
                .cloned()
                .map_or(Refusal::Uncommitted, Refusal::Changing));
        }
        match edit {
            Edit::RemoveLearner(node) if self.voters.iter().any(|set| set.contains(node)) => {
                Err(Refusal::IsVoter(NodeId(*node)))
            }
            Edit::AddLearner(_) | Edit::RemoveLearner(_) => Ok(()),
            // If the change was reverted or replaced, this entry would begin it again.
            Edit::Complete(target) if changing_to != Some(target) => Err(Refusal::Replaced),
            Edit::Voters(target) | Edit::Complete(target) => self.check_voters(target),
        }
    }

    fn check_voters(&self, target: &BTreeSet<u32>) -> Result<(), Refusal> {
        if target.is_empty() {
            return Err(Refusal::NoVoters);
        }
        if let Some(stranger) = target.difference(&self.members).next() {
            return Err(Refusal::NotMember(NodeId(*stranger)));
        }
        let voters: BTreeSet<u32> = next_voters(&self.voters, target)
            .into_iter()
            .flatten()
            .collect();
        if !voters.contains(&self.id) {
            let leader = NodeId(self.id);
            return Err(Refusal::DropsLeader { leader, voters });
        }
        Ok(())
    }
}

//! An external administrator that changes the voters of a Raft cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::{RaftStatus, RaftStore};
use steadfast_sim::World;
use steadfast_sim::check::Obligation;

use super::quorum_progress::AdminCall;
use crate::common::{Checks as _, Expected, Handles, actions};

/// Timeout of one membership change. A change that times out may still be in progress when
/// the next one is requested.
const TIMEOUT: Duration = Duration::from_millis(400);

/// Time by which a call may overrun its timeout.
const SLACK: Duration = Duration::from_millis(50);

/// Interval at which the leader is polled for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The reason with which a store fails on a node that is no longer a member.
const REMOVAL_ERROR: &str = "this node was removed from the cluster";

actions! {
    /// A change to the membership of the store.
    pub(crate) enum Change {
        AddLearner = "follow",
        AddVoter = "decide" * 2,
        RemoveVoter = "leave",
        RemoveLeader = "abdicate",
        TransferLeadership = "lead",
    }
}

type Replica = RaftStore;

/// Returns whether `leader` may report the voters `found` after a successful request for `wanted`.
fn is_changed(
    leader: NodeId,
    wanted: &BTreeSet<NodeId>,
    found: &BTreeSet<NodeId>,
    is_repeated: bool,
) -> bool {
    if wanted.contains(&leader) {
        // A node that joins may be promoted while the unchanged voters are committed.
        found == wanted || is_repeated
    } else {
        // Its successor may have changed the other voters.
        !found.contains(&leader)
    }
}

/// The checked calls to one incarnation of a leader.
pub(crate) struct LeaderCalls<'a> {
    world: &'a World,
    node: NodeId,
    pub(crate) replica: &'a Replica,
}

impl<'a> LeaderCalls<'a> {
    /// `replica` must belong to the running incarnation of `node`.
    pub(crate) const fn new(world: &'a World, node: NodeId, replica: &'a Replica) -> Self {
        Self {
            world,
            node,
            replica,
        }
    }

    /// Awaits a call that must return by its `timeout`, and returns whether it has succeeded.
    /// `holds` tests the leader's status after a success.
    pub(crate) async fn check<E: Expected>(
        &self,
        name: &str,
        timeout: Duration,
        call: impl Future<Output = Result<(), E>>,
        holds: impl FnOnce(RaftStatus) -> bool,
    ) -> bool {
        let (world, node) = (self.world, self.node);
        let what = format!("`{name}` on {node} from {:?} returns", world.time());
        let obligation = Obligation::new(what.clone()).within(timeout + SLACK);
        world.owe(obligation.unless_node_ends(node));
        // The timeout of the call ends with its node.
        let incarnation = world.incarnation(node);
        let has_ended = || !world.is_up(node) || world.incarnation(node) != incarnation;
        let mut call = std::pin::pin!(call);
        let result = loop {
            match world.within(timeout + SLACK, &mut call).await {
                Some(result) => break result,
                None if has_ended() => return false,
                None => {}
            }
        };
        world.fulfill(what);
        // An earlier change can remove the node during the call. All of its requests then fail.
        let reports_removal = |error: &E| error.to_string().contains(REMOVAL_ERROR);
        if result.as_ref().is_err_and(reports_removal) && self.is_removed() {
            return false;
        }
        self.world
            .check(name, &result, |()| self.replica.status().is_none_or(holds));
        result.is_ok()
    }

    /// Returns `true` if the latest leader does not count the node among the members.
    fn is_removed(&self) -> bool {
        let Some((_, _, status)) = ClusterAdmin::new(self.world).leader() else {
            return false;
        };
        let joining = status.changing_to.iter().flatten();
        let mut members = status.voters.iter().chain(&status.learners).chain(joining);
        members.all(|member| *member != self.node)
    }

    /// Requests a transfer of leadership. One to another node must start a new term.
    pub(crate) async fn transfer_lead(&self, to: NodeId, timeout: Duration) {
        let before = self
            .replica
            .status()
            .filter(|status| status.leader != Some(to));
        let call = self.replica.transfer_lead(to, timeout);
        let holds = |after: RaftStatus| before.is_none_or(|before| after.term > before.term);
        self.check("transfer_lead", timeout, call, holds).await;
    }

    /// Requests a learner.
    pub(crate) async fn add_learner(&self, node: NodeId) {
        let call = self.replica.add_learner(node, TIMEOUT);
        let is_member = |status: RaftStatus| {
            let mut members = status.voters.iter().chain(&status.learners);
            members.any(|member| *member == node)
                || status.changing_to.is_some_and(|to| to.contains(&node))
        };
        self.check("add_learner", TIMEOUT, call, is_member).await;
    }

    /// Requests these voters, and returns whether the change was confirmed.
    async fn change_voters(&self, voters: &BTreeSet<NodeId>) -> bool {
        let call = self.replica.change_voters(voters.iter().copied(), TIMEOUT);
        let is_repeated = self
            .replica
            .status()
            .is_some_and(|status| status.voters == *voters);
        let holds = |status: RaftStatus| is_changed(self.node, voters, &status.voters, is_repeated);
        let done = self.check("change_voters", TIMEOUT, call, holds).await;
        if done {
            if !voters.contains(&self.node) {
                // It does not receive the last entry, so only other nodes' events show the commit.
                self.world.fact(AdminCall::Removed(self.node));
            }
            let voters: Vec<String> = voters.iter().map(ToString::to_string).collect();
            self.world.note(format!("voters: {}", voters.join(" ")));
        }
        done
    }
}

/// Changes the membership of a replicated store through its current leader.
pub(crate) struct ClusterAdmin<'a> {
    world: &'a World,
}

impl<'a> ClusterAdmin<'a> {
    pub(crate) const fn new(world: &'a World) -> Self {
        Self { world }
    }

    /// Returns the node that considers itself leader, with its handle and status. If there
    /// are several, returns the one with the highest term.
    pub(crate) fn leader(&self) -> Option<(NodeId, Replica, RaftStatus)> {
        let replicas = Handles::<Replica>::running(self.world).into_iter();
        let known = replicas.filter_map(|(node, replica)| {
            let status = replica.status()?;
            Some((node, replica, status))
        });
        known
            .filter(|(node, _, status)| status.leader == Some(*node))
            .max_by_key(|(node, _, status)| (status.term, *node))
    }

    /// Attempts one membership change that concerns `node`. Skips it if there is no leader.
    pub(crate) async fn perform(&self, change: Change, node: NodeId) {
        let Some((leader, replica, status)) = self.leader() else {
            return;
        };
        let calls = LeaderCalls::new(self.world, leader, &replica);
        let mut voters = status.voters;
        match change {
            Change::AddLearner => {
                calls.add_learner(node).await;
                return;
            }
            Change::TransferLeadership => {
                calls.transfer_lead(node, TIMEOUT).await;
                return;
            }
            Change::AddVoter => voters.insert(node),
            Change::RemoveVoter => voters.remove(&node),
            Change::RemoveLeader => voters.remove(&leader),
        };
        if !voters.is_empty() {
            calls.change_voters(&voters).await;
        }
    }

    /// Changes the voters to `voters`, retrying until the change is confirmed.
    pub(crate) async fn force_voters(&self, voters: &BTreeSet<NodeId>) {
        loop {
            if let Some((leader, replica, status)) = self.leader() {
                let calls = LeaderCalls::new(self.world, leader, &replica);
                for node in voters {
                    if !status.voters.contains(node) && !status.learners.contains(node) {
                        calls.add_learner(*node).await;
                    }
                }
                if calls.change_voters(voters).await {
                    return;
                }
            }
            self.world.sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_voters_may_differ_only_after_a_removal_of_the_leader_or_a_repetition() {
        for (wanted, found, is_repeated, expected) in [
            ([1, 2], [1, 2], false, true),
            ([1, 2], [1, 3], false, false),
            ([1, 2], [1, 3], true, true),
            ([2, 3], [2, 4], false, true),
            ([2, 3], [1, 3], false, false),
            ([2, 3], [1, 3], true, false),
        ] {
            let [wanted, found] = [wanted, found].map(|ids| BTreeSet::from(ids.map(NodeId)));
            let holds = is_changed(NodeId(1), &wanted, &found, is_repeated);
            assert_eq!(holds, expected, "{wanted:?} {found:?}");
        }
    }
}

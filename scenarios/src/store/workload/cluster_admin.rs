//! An external administrator that changes the voters of a Raft cluster.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use steadfast::runtime::{Incarnation, NodeId};
use steadfast::store::{RaftStatus, RaftStore};
use steadfast_sim::fault::{Episode, ExtendedFault, Fault, Start};
use steadfast_sim::{SimRuntime, World};

use crate::common::{Checks as _, Expected, Handles, WITHIN_TIMEOUT, actions, require};

/// Timeout of one membership change. A change that times out may still be in progress when
/// the next one is requested.
const TIMEOUT: Duration = Duration::from_millis(400);

/// Time by which a call may overrun its timeout.
const SLACK: Duration = Duration::from_millis(100);

/// Interval at which the leader is polled for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

actions! {
    /// A change to the membership of the store.
    pub(crate) enum Change {
        AddLearner = "follow",
        AddVoter = "decide",
        RemoveVoter = "leave",
        RemoveLeader = "abdicate",
        TransferLeadership = "lead",
    }
}

type Replica = RaftStore<SimRuntime>;

fn may_delay_timers(fault: Fault) -> bool {
    use Fault::{Crash, Cut, Delay, Drop, Duplicate, Hold, Reorder, TornTail};
    let is_harmless = matches!(
        fault,
        Drop { .. }
            | Delay(_)
            | Duplicate { .. }
            | Reorder { .. }
            | Hold
            | Cut { .. }
            | Crash { .. }
            | TornTail
    );
    fault
        .extended()
        .map_or(!is_harmless, |it| it != ExtendedFault::FaultPoints)
}

/// Returns whether an episode may delay the timers of a node while a call runs.
fn may_delay(episode: &Episode, node: NodeId, call: &Range<Duration>) -> bool {
    let overlaps = match episode.start {
        Start::At(at) => at <= call.end && episode.duration.is_none_or(|it| call.start <= at + it),
        Start::On { .. } => true,
    };
    // A target without nodes is resolved only when the episode starts.
    let targets = episode.target.nodes();
    may_delay_timers(episode.fault) && overlaps && (targets.is_empty() || targets.contains(&node))
}

/// The checked calls to one incarnation of a leader.
pub(crate) struct LeaderCalls<'a> {
    world: &'a World,
    node: NodeId,
    incarnation: Option<Incarnation>,
    pub(crate) replica: &'a Replica,
}

impl<'a> LeaderCalls<'a> {
    /// `replica` must belong to the running incarnation of `node`.
    pub(crate) fn new(world: &'a World, node: NodeId, replica: &'a Replica) -> Self {
        Self {
            world,
            node,
            incarnation: world.incarnation(node),
            replica,
        }
    }

    /// Returns whether a call may overrun its timeout: the leader has crashed, or a fault may have
    /// delayed its timers.
    fn may_overrun(&self, began: Duration) -> bool {
        let call = began..self.world.time();
        let mut episodes = self.world.plan().episodes.iter();
        !self.world.is_up(self.node)
            || self.world.incarnation(self.node) != self.incarnation
            || episodes.any(|episode| may_delay(episode, self.node, &call))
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
        let began = self.world.time();
        let within = timeout + SLACK;
        let Some(result) = self.world.within(within, call).await else {
            let detail = || {
                format!(
                    "`{name}` on {} has not returned within {within:?}",
                    self.node
                )
            };
            self.world
                .enforce(require(self.may_overrun(began), WITHIN_TIMEOUT, detail));
            return false;
        };
        self.world
            .check(name, &result, |()| self.replica.status().is_none_or(holds));
        result.is_ok()
    }

    /// Requests a transfer of leadership. One to another node must start a new term.
    pub(crate) async fn transfer_lead(&self, to: NodeId, timeout: Duration) {
        let before = self.replica.status().filter(|it| it.leader != Some(to));
        let call = self.replica.transfer_lead(to, timeout);
        let holds = |after: RaftStatus| before.is_none_or(|before| after.term > before.term);
        self.check("transfer_lead", timeout, call, holds).await;
    }

    /// Requests a learner.
    pub(crate) async fn add_learner(&self, node: NodeId) {
        let call = self.replica.add_learner(node, TIMEOUT);
        let is_member = |it: RaftStatus| {
            let mut members = it.voters.iter().chain(&it.learners);
            members.any(|member| *member == node)
                || it.changing_to.is_some_and(|to| to.contains(&node))
        };
        self.check("add_learner", TIMEOUT, call, is_member).await;
    }

    /// Requests these voters, and returns whether the change was confirmed.
    async fn change_voters(&self, voters: &BTreeSet<NodeId>) -> bool {
        let call = self.replica.change_voters(voters.iter().copied(), TIMEOUT);
        // A removed leader does not receive the last entry, and a node that joins may be promoted
        // while the unchanged voters are committed.
        let is_unchanged = self.replica.status().is_some_and(|it| it.voters == *voters);
        let holds =
            |it: RaftStatus| it.voters == *voters || is_unchanged || !voters.contains(&self.node);
        let done = self.check("change_voters", TIMEOUT, call, holds).await;
        if done {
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
    use steadfast_sim::fault::Target;

    use super::*;

    #[test]
    fn only_a_fault_of_its_node_during_a_call_may_delay_it() {
        let time = |start, end| Duration::from_secs(start)..Duration::from_secs(end);
        let on = |node| Target::Node(NodeId(node));
        for (fault, target, time_of_fault, expected) in [
            (Fault::Pause, on(1), time(1, 4), true),
            (Fault::Pause, Target::Leader, time(4, 9), true),
            (Fault::Pause, on(2), time(1, 4), false),
            (Fault::Pause, on(1), time(1, 2), false),
            (Fault::Pause, on(1), time(6, 9), false),
            (Fault::Hold, on(1), time(1, 4), false),
            (ExtendedFault::FaultPoints.into(), on(1), time(1, 4), false),
        ] {
            let episode = Episode::during(fault, target, time_of_fault);
            let is_excused = may_delay(&episode, NodeId(1), &time(3, 5));
            assert_eq!(is_excused, expected, "{episode:?}");
        }
    }
}

//! Resolves the targets that depend on the traffic, which is unknown when a plan is drawn.

use std::collections::{BTreeSet, VecDeque};

use steadfast_base::runtime::NodeId;

use crate::fault::Target;
use crate::plan::{Key, Plan};

/// The number of messages that determine the busiest node. More would hide a change of the leader.
const RECENT_MAX: usize = 48;

/// The messages of a run, and its packets with data.
pub(crate) struct Traffic {
    nodes: u32,
    is_needed: bool,
    /// The links that have carried any. They have equal weights, so that the heartbeats of servers do
    /// not take the faults away from the clients.
    used: BTreeSet<(NodeId, NodeId)>,
    /// The ends of the last ones between two nodes.
    recent: VecDeque<[NodeId; 2]>,
}

impl Traffic {
    pub(super) fn new(plan: &Plan) -> Self {
        let mut episodes = plan.episodes.iter();
        Self {
            nodes: plan.topology.nodes,
            is_needed: episodes.any(|episode| episode.target.needs_traffic()),
            used: BTreeSet::new(),
            recent: VecDeque::new(),
        }
    }

    #[inline]
    pub(crate) fn count(&mut self, from: NodeId, to: NodeId) {
        if !self.is_needed || from == to {
            return;
        }
        self.used.insert((from, to));
        if from.max(to).0 <= self.nodes {
            self.recent.truncate(RECENT_MAX - 1);
            self.recent.push_front([from, to]);
        }
    }

    /// Returns a predicate for the links of a resolved target, including those of the clients.
    pub(crate) fn links_of<'a>(
        &self,
        target: &'a Target,
    ) -> impl Fn(NodeId, NodeId) -> bool + use<'a> {
        let nodes = self.nodes;
        move |from, to| target.covers_link(in_target(from, nodes), in_target(to, nodes))
    }

    /// Replaces the placeholders of the traffic. Returns `None` if the target has no link left.
    pub(super) fn resolve(&self, target: Target, key: Key) -> Option<Target> {
        if !target.needs_traffic() {
            return Some(target);
        }
        // Unlike an index, a rank rarely changes the choice when shrinking changes the candidates.
        let rank = |from: NodeId, to: NodeId| key.with(from.0.into()).with(to.0.into()).bits();
        let recent = &self.recent;
        let load = |node| recent.iter().filter(|link| link.contains(&node)).count();
        let nodes = (1..=self.nodes).map(NodeId);
        let busiest = nodes.max_by_key(|node| (load(*node), rank(*node, *node)))?;
        let link = self.used.iter().max_by_key(|(from, to)| rank(*from, *to));
        let (from, to) = link.copied().unwrap_or((busiest, Target::CLIENTS));
        target
            .select(Target::BUSIEST, busiest)?
            .select(Target::SENDER, in_target(from, self.nodes))?
            .select(Target::RECEIVER, in_target(to, self.nodes))
    }
}

/// Returns the name of a host in a target. The ID of the clients' machine follows the last node's.
const fn in_target(host: NodeId, nodes: u32) -> NodeId {
    if host.0 > nodes {
        Target::CLIENTS
    } else {
        host
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traffic(messages: &[(u32, u32)]) -> Traffic {
        let mut traffic = Traffic::new(&Plan::new("traffic", 0, 3));
        traffic.is_needed = true;
        for (from, to) in messages {
            traffic.count(NodeId(*from), NodeId(*to));
        }
        traffic
    }

    #[test]
    fn busiest_node_follows_a_change_of_the_leader() {
        let terms = [
            [(1, 2), (1, 3)].repeat(500),
            [(2, 1), (2, 3), (4, 3)].repeat(20),
        ];
        let target =
            traffic(&terms.concat()).resolve(Target::Node(Target::BUSIEST), Key::new(0, ""));
        assert_eq!(target, Some(Target::Node(NodeId(2))));
    }

    #[test]
    fn only_a_used_link_is_chosen_and_can_lead_to_the_clients() {
        let traffic = traffic(&[(2, 4), (1, 1)]);
        for seed in 0..10 {
            let link = Target::Link {
                from: Target::SENDER,
                to: Target::RECEIVER,
            };
            let target = traffic.resolve(link, Key::new(seed, "")).unwrap();
            let covers = traffic.links_of(&target);
            assert!(covers(NodeId(2), NodeId(4)) && !covers(NodeId(4), NodeId(2)));
        }
    }
}

//! The way in which each node enters a Raft store, and the members that must result.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::{StoreSettings, SystemBuilder};
use steadfast_sim::Plan;

use super::variations::Variation;
use crate::common::Rng;

pub(super) struct Roles {
    nodes: u32,
    /// The node that never votes, because of its own setting.
    pub(super) learner: Option<NodeId>,
    /// The value of `voters`, as the number of the first nodes.
    voters: Option<u32>,
    /// The number of the first nodes that bootstrap the store, if the others join it.
    founders: Option<u32>,
    election: Option<Duration>,
}

impl Roles {
    pub(super) fn generate(plan: &Plan, has_raft: bool, has_learner: bool) -> Self {
        let nodes = plan.topology.nodes;
        let of = |variation: Variation| variation.of(plan).filter(|_| has_raft);
        let some_nodes = |variation| {
            let mut rng = of(variation).filter(|_| nodes > 1)?;
            Some(if nodes > 3 { rng.one_of(&[1, 3, 3]) } else { 1 })
        };
        let voters = some_nodes(Variation::Voters);
        // The session TTL suffices only for timeouts up to the default.
        let election = |mut rng: Rng| Duration::from_millis(rng.one_of(&[100, 150]));
        Self {
            nodes,
            learner: has_learner.then_some(NodeId(nodes)),
            voters,
            founders: some_nodes(Variation::Join).map(|count| count.min(voters.unwrap_or(count))),
            election: of(Variation::Election).map(election),
        }
    }

    /// Returns the nodes that may vote.
    pub(super) fn eligible(&self) -> Vec<NodeId> {
        let nodes = (1..=self.voters.unwrap_or(self.nodes)).map(NodeId);
        nodes.filter(|node| Some(*node) != self.learner).collect()
    }

    /// Returns whether some voters are promoted only after their start.
    pub(super) const fn has_promotions(&self) -> bool {
        self.founders.is_some()
    }

    /// Configures a node. One that has been ready has the data of the store.
    pub(super) fn configure(
        &self,
        mut builder: SystemBuilder,
        node: NodeId,
        has_data: bool,
    ) -> SystemBuilder {
        // The others bootstrap without the learner.
        let listed = (1..=self.nodes).filter(|it| self.learner != Some(NodeId(*it)));
        builder = builder.nodes(listed);
        let mut voters = self.voters;
        match self.founders {
            Some(founders) if node.0 <= founders && !has_data => voters = Some(founders),
            Some(_) => builder = builder.join(),
            None => {}
        }
        if self.learner == Some(node) {
            builder = builder.learner();
        }
        if voters.is_none() && self.election.is_none() {
            return builder;
        }
        builder.raft().configure(|config| {
            if let Some(StoreSettings::Raft {
                voters: configured,
                election,
            }) = &mut config.store
            {
                configured.extend((1..=voters.unwrap_or(0)).map(NodeId));
                *election = self.election.unwrap_or(*election);
            }
        })
    }

    /// Checks that the store consists of these nodes, and that the right ones vote.
    pub(super) fn check(
        &self,
        voters: &BTreeSet<NodeId>,
        learners: &BTreeSet<NodeId>,
        nodes: &[NodeId],
    ) -> Result<(), String> {
        let mut eligible = self.eligible();
        eligible.retain(|node| nodes.contains(node));
        // A node that joins is promoted only if the number of voters stays odd. A removal demotes none.
        let waiting = usize::from(self.has_promotions() && eligible.len().is_multiple_of(2));
        let is_complete = nodes.len() == self.nodes as usize;
        let most = eligible.len() - waiting * usize::from(is_complete);
        if voters.union(learners).eq(nodes)
            && voters.iter().all(|voter| eligible.contains(voter))
            && (eligible.len() - waiting..=most).contains(&voters.len())
        {
            return Ok(());
        }
        Err(format!(
            "the voters are {voters:?} and the learners {learners:?}, but {eligible:?} of \
             {nodes:?} may vote"
        ))
    }
}

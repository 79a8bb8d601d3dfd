//! The way in which each node enters a Raft store, and the members that must result.

use std::collections::BTreeSet;
use std::time::Duration;

use steadfast::runtime::{Identity as _, NodeId};
use steadfast::store::{FoundError, RaftOptions, RaftStore};
use steadfast::{StoreSettings, SystemBuilder};
use steadfast_sim::{Plan, SimRuntime};

use super::ledger::{Ledger, member};
use super::notes::{Note, Scope, Topic};
use super::variations::Variation;
use crate::common::{Mutex, Rng, invariants, listed, outcome};

invariants! {
    BOOTSTRAPS_ONCE = "a_store_is_bootstrapped_once":
        "a bootstrap succeeds on an empty disk, and returns the cluster's ID as an error on any other";
}

/// The nodes that bootstrap the store. All others join it.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Founders {
    /// All nodes that are listed in the configuration.
    Listed,
    /// This number of the first nodes.
    First(u32),
    /// The first node, with a call before its system starts.
    Explicit,
}

pub(super) struct Roles {
    nodes: u32,
    /// The node that never votes, because of its own setting.
    pub(super) learner: Option<NodeId>,
    /// The value of `voters`, as the number of the first nodes.
    voters: Option<u32>,
    founders: Founders,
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
        let founders = match (
            some_nodes(Variation::Bootstrap),
            some_nodes(Variation::Join),
        ) {
            (Some(_), _) => Founders::Explicit,
            (None, Some(count)) => Founders::First(count.min(voters.unwrap_or(count))),
            (None, None) => Founders::Listed,
        };
        Self {
            nodes,
            learner: has_learner.then_some(NodeId(nodes)),
            voters,
            founders,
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
        !matches!(self.founders, Founders::Listed)
    }

    /// Bootstraps the store of the first node, if the plan does that explicitly. On a node that has
    /// the data, checks that another bootstrap fails.
    pub(super) async fn bootstrap(&self, runtime: &SimRuntime) {
        let node = runtime.node();
        let ledger = runtime.shared_state::<Mutex<Ledger>>();
        let has_data = ledger.lock().has_been_ready(node);
        if self.founders != Founders::Explicit || node != NodeId(1) && !has_data {
            return;
        }
        let result = RaftStore::bootstrap(runtime, &RaftOptions::new([node])).await;
        let known = ledger.lock().cluster;
        match result {
            Ok(cluster) if known.is_none() => {
                ledger.lock().cluster = Some(cluster);
                runtime.fact(Note::Bootstrapped(member(runtime)));
            }
            Err(FoundError::Exists { cluster }) if known == Some(cluster) => {}
            other => {
                let (found, known) = (outcome(&other), listed(known));
                let detail = format!("`bootstrap` returned {found}, but the cluster is {known}");
                runtime.fact(Scope::Always.complaint(BOOTSTRAPS_ONCE, &Topic::Start(node), detail));
            }
        }
    }

    /// Configures a node. One that has been ready has the data of the store.
    pub(super) fn configure(
        &self,
        mut builder: SystemBuilder,
        node: NodeId,
        has_data: bool,
    ) -> SystemBuilder {
        // The others bootstrap without the learner.
        let listed = (1..=self.nodes).filter(|id| self.learner != Some(NodeId(*id)));
        builder = match self.nodes {
            1 => builder.raft(),
            _ => builder.nodes(listed),
        };
        let mut voters = self.voters;
        match self.founders {
            Founders::First(count) if node.0 <= count && !has_data => voters = Some(count),
            Founders::First(_) | Founders::Explicit => builder = builder.join(),
            Founders::Listed => {}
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
        let [voters, learners] = [voters, learners].map(listed);
        let (eligible, nodes) = (listed(eligible), listed(nodes));
        let found = format!("the voters are {voters} and the learners {learners}");
        Err(format!("{found}, but {eligible} of {nodes} may vote"))
    }
}

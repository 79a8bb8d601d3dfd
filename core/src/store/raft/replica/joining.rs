//! The state of joins, on the joining node and on the leader. The protocol is in
//! `membership/join.rs` and `membership/admission.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};

use super::run::Replica;
use crate::runtime::{NodeId, Timestamp};
use crate::store::raft::identity::{Affiliation, ClusterId};
use crate::store::raft::options::RaftOptions;
use crate::store::raft::quorum::node_list;
use crate::store::raft::semaphore::Semaphore;
use crate::sync::Mutex;

/// The state of a joining node. Shared by the processes of one run.
pub(crate) struct Joining {
    /// The nodes to contact.
    pub(crate) seeds: BTreeSet<u32>,
    pub(crate) may_vote: bool,
    /// Whether this node has requested its own removal, in order to return as a learner.
    is_resigning: AtomicBool,
    /// The affiliations that the seeds reported.
    pub(crate) affiliations: Mutex<BTreeMap<u32, Affiliation>>,
}

impl Joining {
    /// Returns `None` if the node is not configured to join.
    pub(crate) fn of(options: &RaftOptions, node: NodeId) -> Option<Self> {
        let seeds = options.seeds.iter().map(|seed| seed.0);
        let is_eligible = options.voters.is_empty() || options.voters.contains(&node);
        (!options.seeds.is_empty()).then(|| Self {
            seeds: seeds.filter(|seed| *seed != node.0).collect(),
            may_vote: is_eligible && !options.learner,
            is_resigning: AtomicBool::new(false),
            affiliations: Mutex::default(),
        })
    }

    pub(crate) fn is_resigning(&self) -> bool {
        self.is_resigning.load(Ordering::Relaxed)
    }

    pub(crate) fn set_resigning(&self, is_resigning: bool) {
        self.is_resigning.store(is_resigning, Ordering::Relaxed);
    }
}

/// The reason why a joining node cannot participate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum JoinProblem {
    #[error(
        "{node} has no data and is waiting for a cluster to join: {}. Start a node that has \
         data. If there is no cluster yet, call `bootstrap` once, on one node",
        describe_seeds(.silent, .empty)
    )]
    NoCluster {
        node: NodeId,
        /// The seeds that do not respond.
        silent: BTreeSet<u32>,
        /// The seeds without data.
        empty: BTreeSet<u32>,
    },
    #[error(
        "{node} has no complete copy of cluster {cluster} yet, of which {member} is a member: the \
         copy comes from its leader, which needs a majority of the voters"
    )]
    NoLeader {
        node: NodeId,
        member: NodeId,
        cluster: ClusterId,
    },
    #[error(
        "{node} was removed from cluster {cluster}: the other nodes refuse its requests. \
         Stop it. To let it join again, start it on an empty directory"
    )]
    Removed { node: NodeId, cluster: ClusterId },
}

fn describe_seeds(silent: &BTreeSet<u32>, empty: &BTreeSet<u32>) -> String {
    match (silent.is_empty(), empty.is_empty()) {
        (true, true) => "no other node is configured".to_owned(),
        (false, true) => format!("no response from {}", node_list(silent)),
        (true, false) => format!("no data at {}", node_list(empty)),
        (false, false) => format!(
            "no response from {}, no data at {}",
            node_list(silent),
            node_list(empty)
        ),
    }
}

/// Returns the reason why a joining node has no data yet, or `None` if it has data.
pub(crate) fn problem(replica: &Replica) -> Option<JoinProblem> {
    let joining = replica.joining.as_ref()?;
    if replica.has_data() {
        return None;
    }
    let node = NodeId(replica.id());
    let affiliations = joining.affiliations.lock();
    let mut silent = BTreeSet::new();
    let mut empty = BTreeSet::new();
    for seed in &joining.seeds {
        let Some(theirs) = affiliations.get(seed) else {
            silent.insert(*seed);
            continue;
        };
        if let Some(cluster) = theirs.cluster() {
            let member = NodeId(*seed);
            return Some(JoinProblem::NoLeader {
                node,
                member,
                cluster,
            });
        }
        empty.insert(*seed);
    }
    Some(JoinProblem::NoCluster {
        node,
        silent,
        empty,
    })
}

/// The learners that have requested promotion. Shared by the processes of one run.
pub(crate) struct Candidates {
    pub(crate) voters_max: usize,
    /// The time of each learner's last request.
    pub(crate) last_request: Mutex<BTreeMap<u32, Timestamp>>,
    /// Held during a promotion. A second one that was chosen meanwhile would remove the voters
    /// that the first has added.
    pub(crate) promotion: Semaphore,
}

impl Candidates {
    pub(crate) fn new(options: &RaftOptions) -> Self {
        Self {
            voters_max: options.voters.len().max(RaftOptions::VOTERS_MAX),
            last_request: Mutex::default(),
            promotion: Semaphore::default(),
        }
    }
}

//! Joining an existing cluster. A joining node never bootstraps one.
//!
//! A node without data polls its seeds until the leader adds it as a learner. It then
//! receives a snapshot (see `restore.rs`) and polls the leader until it is promoted to
//! voter (see `admission.rs`). Any member that has lost contact with the leader sends the same
//! request, to find out whether it was removed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::admission::ASKS_AFTER;
use super::bootstrap::names;
use super::cluster::{Affiliation, ClusterId};
use super::health::{self, Problem};
use super::options::RaftOptions;
use super::rpc::{Admitted, Applicant, Request, Response, RpcError};
use super::running::Running;
use crate::failure::Severity;
use crate::process::ExitReason;
use crate::runtime::{Clock, NodeId};
use crate::sync::Mutex;

/// The number of election timeouts without a cluster after which a warning is reported.
const NOTICE_AFTER: u32 = 15;

/// The number of election timeouts without a leader after which a node checks that it is
/// still a member.
const LONELY_AFTER: u32 = 10;

/// The state of a joining node. Shared by the processes of one run.
pub(super) struct Joining {
    /// The nodes to contact.
    seeds: BTreeSet<u32>,
    may_vote: bool,
    /// The affiliations that the seeds reported.
    heard: Mutex<BTreeMap<u32, Affiliation>>,
}

impl Joining {
    /// Returns `None` if the node is not configured to join.
    pub(super) fn of(options: &RaftOptions, node: NodeId) -> Option<Self> {
        let seeds = options.seeds.iter().map(|seed| seed.0);
        (!options.seeds.is_empty()).then(|| Self {
            seeds: seeds.filter(|seed| *seed != node.0).collect(),
            may_vote: options.voters.is_empty() || options.voters.contains(&node),
            heard: Mutex::default(),
        })
    }
}

/// The reason why a joining node cannot participate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(super) enum JoinProblem {
    #[error(
        "{node} has no data and is waiting for a cluster to join: {}. Start a node that has \
         data. If there is no cluster yet, call `bootstrap` once, on one node",
        absent(.silent, .empty)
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
        "{node} was removed from cluster {cluster}: it can read and write, but its watches have \
         failed. Stop it. To let it join again, start it on an empty directory"
    )]
    Removed { node: NodeId, cluster: ClusterId },
}

fn absent(silent: &BTreeSet<u32>, empty: &BTreeSet<u32>) -> String {
    match (silent.is_empty(), empty.is_empty()) {
        (true, true) => "no other node is configured".to_owned(),
        (false, true) => format!("no response from {}", names(silent)),
        (true, false) => format!("no data at {}", names(empty)),
        (false, false) => format!(
            "no response from {}, no data at {}",
            names(silent),
            names(empty)
        ),
    }
}

/// Returns the reason why a joining node has no data yet, or `None` if it has data.
pub(super) fn problem(running: &Running) -> Option<JoinProblem> {
    let joining = running.joining.as_ref()?;
    if running.has_data() {
        return None;
    }
    let (node, heard) = (NodeId(running.id()), joining.heard.lock());
    let (mut silent, mut empty) = (BTreeSet::new(), BTreeSet::new());
    for seed in &joining.seeds {
        let theirs = heard.get(seed).map(|theirs| theirs.cluster());
        match theirs {
            Some(Some(cluster)) => {
                let member = NodeId(*seed);
                return Some(JoinProblem::NoLeader {
                    node,
                    member,
                    cluster,
                });
            }
            Some(None) => empty.insert(*seed),
            None => silent.insert(*seed),
        };
    }
    Some(JoinProblem::NoCluster {
        node,
        silent,
        empty,
    })
}

/// Sends join requests whenever this node lacks data, a vote or a leader.
pub(super) async fn run(running: Arc<Running>) -> ExitReason {
    let (runtime, election) = (running.runtime(), running.timeouts.election);
    let begun = runtime.now();
    let (mut hint, mut noticed, mut turns) = (None, false, 0..);
    let mut last_in_touch = begun;
    loop {
        let had_data = running.has_data();
        if !had_data || running.is_leader() {
            last_in_touch = runtime.now();
        }
        last_in_touch = last_in_touch.max(running.leadership.last_heard().unwrap_or(begun));
        let is_lonely = runtime.now().since(last_in_touch) > election * LONELY_AFTER;
        if is_lonely || wants_admission(&running) {
            // A hint is followed once: the nodes of another cluster may name each other.
            let followed = hint.take();
            let asked = followed.or_else(|| next(&running, turns.next().unwrap_or(0)));
            match ask(&running, asked).await {
                Some(Ok(admitted)) => set_removed(&running, admitted == Admitted::Removed),
                Some(Err(RpcError::NotLeader(leader))) if followed.is_none() => {
                    hint = leader.filter(|leader| *leader != running.id());
                }
                Some(Err(_)) | None => {}
            }
        } else if running.leadership.last_heard().is_some() && running.is_member(running.id()) {
            set_removed(&running, false);
        }
        if !noticed
            && runtime.now().since(begun) >= election * NOTICE_AFTER
            && let Some(Problem::Join(problem)) = health::problem(&running).filter(|_| !had_data)
        {
            noticed = true;
            running.node.failure(problem).report(Severity::Warning);
        }
        let pause = if had_data && hint.is_none() {
            election * ASKS_AFTER
        } else {
            election / 2
        };
        runtime.sleep(pause).await;
    }
}

/// Records whether this node was removed, and reports a removal.
fn set_removed(running: &Running, removed: bool) {
    if running.shared.set_removed(removed)
        && let Some(cluster) = running.identity.get().cluster().filter(|_| removed)
    {
        let node = NodeId(running.id());
        let removed = JoinProblem::Removed { node, cluster };
        running.node.failure(removed).report(Severity::Warning);
    }
}

/// Returns `true` if this node is configured to join, and lacks data or a vote.
fn wants_admission(running: &Running) -> bool {
    running.joining.as_ref().is_some_and(|joining| {
        !running.has_data() || (joining.may_vote && !running.is_voter(running.id()))
    })
}

/// Returns the next node to contact, alternating between the leader and, in case it is
/// down, each of the seeds and other voters.
fn next(running: &Running, turn: usize) -> Option<u32> {
    let leader = running.leader();
    if leader.is_some() && turn.is_multiple_of(2) {
        return leader;
    }
    let mut known: BTreeSet<u32> = running.membership().membership().voter_ids().collect();
    known.extend(running.joining.iter().flat_map(|joining| &joining.seeds));
    known.remove(&running.id());
    let turn = if leader.is_some() { turn / 2 } else { turn };
    known.iter().nth(turn.checked_rem(known.len())?).copied()
}

async fn ask(running: &Running, asked: Option<u32>) -> Option<Result<Admitted, RpcError>> {
    let (asked, joining) = (asked?, running.joining.as_ref());
    let request = Request::Join(Applicant {
        node: running.id(),
        has_data: running.has_data(),
        may_vote: joining.is_some_and(|joining| joining.may_vote),
    });
    let limit = running.timeouts.election * 2;
    let envelope = running.requester.try_ask(asked, &request, limit).await?;
    if let Some(joining) = joining {
        joining.heard.lock().insert(asked, envelope.theirs);
    }
    let Response::Joined(admitted) = envelope.response else {
        return None;
    };
    Some(admitted)
}

//! Automatic cluster bootstrap by voters with empty disks.
//!
//! A disk may be empty because it is new or because its data was lost, so a voter first
//! queries the others. If any of them has data, the voter receives a snapshot (see
//! `repair.rs`). It bootstraps a cluster only once every voter has responded that its disk is
//! empty, and no node knows of an earlier cluster. No timeout replaces a response: the voter that
//! is down may be the last one with data. To start without it, an operator creates the cluster
//! explicitly (see `api/new_cluster.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::error::RaftError;

use crate::failure::Severity;
use crate::process::ExitReason;
use crate::runtime::audit::Concern;
use crate::runtime::{Clock, Entropy, NodeId, Timestamp};
use crate::store::raft::identity::{Affiliation, ClusterId};
use crate::store::raft::replica::{FoundingProblem, Replica};
use crate::store::raft::transport::{Request, Response};

/// The wait after which a warning is reported, in election timeouts.
const WARN_AFTER: u32 = 10;

/// The time for which a response counts, in election timeouts. On a lossy network, the voters may
/// never all respond in one round.
const RESPONSE_LIFETIME: u32 = 10;

/// Another node's response.
#[derive(Debug, Clone, PartialEq, Eq)]
enum PeerStatus {
    /// The node's disk is empty. Carries its configured initial voters.
    Empty(BTreeSet<u32>),
    /// The node's disk is empty, and it never bootstraps a cluster, as a learner does not.
    Joining,
    /// The node has no usable data, but knows that a cluster exists.
    Waiting,
    /// The node has data of this cluster.
    Established(ClusterId),
}

/// The knowledge of a voter with an empty disk.
struct Survey<'a> {
    id: u32,
    voters: &'a BTreeSet<u32>,
    /// The nodes that are queried: all other voters, and the configured peers that do not vote.
    others: &'a BTreeSet<u32>,
    statuses: BTreeMap<u32, PeerStatus>,
    /// Whether this node knows that a cluster exists.
    must_join: bool,
    /// Whether the peers that do not vote have had time to respond. They may be down for good.
    has_waited: bool,
}

/// The next action of a voter with an empty disk.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Decision {
    Bootstrap,
    /// Record that a cluster exists, which this node may have belonged to, and wait for its data.
    Join(FoundingProblem),
    Wait(FoundingProblem),
}

fn decide(survey: &Survey<'_>) -> Decision {
    let (node, voters) = (NodeId(survey.id), survey.voters);
    let mut is_cluster_known = survey.must_join;
    let mut mismatch = None;
    let mut silent = BTreeSet::new();
    let mut joining = BTreeSet::new();
    for id in survey.others {
        let (other, is_voter) = (NodeId(*id), voters.contains(id));
        match survey.statuses.get(id) {
            Some(&PeerStatus::Established(cluster)) => {
                return Decision::Join(FoundingProblem::ClusterHasData {
                    node,
                    other,
                    cluster,
                });
            }
            Some(PeerStatus::Waiting) => is_cluster_known = true,
            // A voter with other initial voters would bootstrap a different membership.
            Some(PeerStatus::Empty(theirs)) if is_voter && theirs != voters => {
                mismatch = Some(FoundingProblem::OtherVoters {
                    node,
                    voters: voters.clone(),
                    other,
                    theirs: theirs.clone(),
                });
            }
            Some(PeerStatus::Joining) if is_voter => joining.extend([*id]),
            None if is_voter || !survey.has_waited => silent.extend([*id]),
            Some(PeerStatus::Empty(_) | PeerStatus::Joining) | None => {}
        }
    }
    if is_cluster_known {
        Decision::Wait(FoundingProblem::ClusterIsKnown { node })
    } else if let Some(mismatch) = mismatch {
        Decision::Wait(mismatch)
    } else if !silent.is_empty() {
        Decision::Wait(FoundingProblem::Silent { node, silent })
    } else if joining.len() * 2 >= voters.len() {
        // A node that joins votes only once it has data, so no leader could be elected.
        Decision::Wait(FoundingProblem::NoMajority { node, joining })
    } else {
        Decision::Bootstrap
    }
}

/// Polls the other voters and the `peers` until this node belongs to a cluster, beginning after `delay`.
pub(crate) async fn run(
    replica: Arc<Replica>,
    peers: BTreeSet<u32>,
    delay: Duration,
) -> ExitReason {
    // Damaged data must not be replaced by an empty cluster.
    if replica.health.loss().is_some() {
        return ExitReason::Normal;
    }
    if !delay.is_zero() && !replica.has_data() {
        // A request from a member of any cluster records that this node must join.
        replica.runtime().sleep(delay).await;
    }
    let mut others = &replica.initial_voters | &peers;
    others.remove(&replica.id());
    let reason = poll(&replica, &others).await;
    *replica.health.founding.lock() = None;
    reason
}

async fn poll(replica: &Replica, others: &BTreeSet<u32>) -> ExitReason {
    let runtime = replica.runtime();
    let election = replica.timeouts.election;
    let started_at = runtime.now();
    let mut responses: BTreeMap<u32, (PeerStatus, Timestamp)> = BTreeMap::new();
    let mut reported = Vec::new();
    while !replica.has_data() {
        let is_overdue = runtime.now().since(started_at) >= election * WARN_AFTER;
        // Short rounds let voters that start together bootstrap together. A distant one needs more.
        let limit = if is_overdue { election } else { election / 4 };
        let queries = join_all(others.iter().map(|peer| query(replica, *peer, limit))).await;
        let now = runtime.now();
        let fresh = queries.into_iter().flatten();
        responses.extend(fresh.map(|(peer, status)| (peer, (status, now))));
        responses.retain(|_, (_, at)| now.since(*at) <= election * RESPONSE_LIFETIME);
        let Affiliation::New { must_join, .. } = replica.identity.get() else {
            break;
        };
        let statuses = responses.iter();
        let statuses = statuses.map(|(peer, (status, _))| (*peer, status.clone()));
        let survey = Survey {
            id: replica.id(),
            voters: &replica.initial_voters,
            others,
            statuses: statuses.collect(),
            must_join,
            has_waited: now.since(started_at) >= election,
        };
        let problem = match decide(&survey) {
            Decision::Bootstrap => match bootstrap(replica).await {
                Some(reason) => return reason,
                None => None,
            },
            Decision::Join(problem) => match replica.identity.join().await {
                Ok(()) => Some(problem),
                Err(error) => return replica.node.failure(error).escalate(),
            },
            Decision::Wait(problem) => Some(problem),
        };
        replica.health.founding.lock().clone_from(&problem);
        // Each kind of problem is reported once.
        if let Some(problem) = problem.filter(|_| is_overdue && !replica.has_data())
            && !reported.contains(&std::mem::discriminant(&problem))
        {
            reported.push(std::mem::discriminant(&problem));
            report(replica, problem);
        }
        runtime.sleep(election / 4).await;
    }
    ExitReason::Normal
}

fn report(replica: &Replica, problem: FoundingProblem) {
    let mut concerns = Vec::new();
    if let FoundingProblem::Silent { silent, .. } = &problem {
        concerns.extend(silent.iter().map(|id| Concern::Node(NodeId(*id))));
    }
    let failure = replica.node.failure(problem);
    failure.about(concerns).report(Severity::Warning);
}

/// Bootstraps a cluster of all voters. Returns an exit reason if this process should exit.
async fn bootstrap(replica: &Replica) -> Option<ExitReason> {
    // No request is served until the log has its first entry.
    let _change = replica.identity.begin_change()?;
    let is_new = !replica.has_data();
    // The files or openraft may still hold remnants of lost data.
    if !replica.files.list("snapshot-").await.ok()?.is_empty() {
        return None;
    }
    match replica.raft.is_initialized().await {
        Ok(false) if is_new => {}
        Ok(_) => return None,
        Err(_) => return Some(ExitReason::Normal),
    }
    let mut entropy = replica.runtime().stream("store: cluster");
    let affiliation = Affiliation::Bootstrapping(ClusterId::random(&mut entropy));
    // The ID is stored before the first entry. After a crash, a vote without an ID would pass for
    // the data of a release without cluster IDs.
    if let Err(error) = replica.identity.set(affiliation).await {
        return Some(replica.node.failure(error).escalate());
    }
    let voters = replica.initial_voters.clone();
    match replica.raft.initialize(voters).await {
        Ok(()) => {}
        Err(RaftError::APIError(error)) => {
            return Some(replica.node.failure(error).escalate());
        }
        // openraft has stopped, which the store process detects.
        Err(RaftError::Fatal(_)) => return Some(ExitReason::Normal),
    }
    Some(ExitReason::Normal)
}

async fn query(replica: &Replica, peer: u32, limit: Duration) -> Option<(u32, PeerStatus)> {
    let request = Request::InitialVoters;
    let envelope = replica.transport.try_call(peer, &request, limit).await?;
    let status = match envelope.theirs {
        Affiliation::Member(id) | Affiliation::Upgrading(id) => PeerStatus::Established(id),
        Affiliation::New {
            must_join: true, ..
        } => PeerStatus::Waiting,
        Affiliation::New {
            must_join: false, ..
        }
        | Affiliation::Bootstrapping(_) => {
            let Response::InitialVoters(voters) = envelope.response else {
                return None;
            };
            if voters.is_empty() {
                PeerStatus::Joining
            } else {
                PeerStatus::Empty(voters)
            }
        }
    };
    Some((peer, status))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::assert_matches;

    fn nodes(count: u32) -> BTreeSet<u32> {
        (1..=count).collect()
    }

    /// Returns the decision of the first of three voters, given the responses of the nodes from the
    /// second on. Any after the third do not vote.
    fn decision(statuses: &[Option<PeerStatus>], must_join: bool, has_waited: bool) -> Decision {
        let numbered = (2..).zip(statuses.iter().cloned());
        let responses = numbered
            .clone()
            .filter_map(|(id, status)| Some((id, status?)));
        decide(&Survey {
            id: 1,
            voters: &nodes(3),
            others: &numbered.map(|(id, _)| id).collect(),
            statuses: responses.collect(),
            must_join,
            has_waited,
        })
    }

    #[test]
    fn bootstrap_needs_every_voter_to_be_empty_and_no_evidence_of_a_cluster() {
        let all = [
            Some(PeerStatus::Empty(nodes(3))),
            Some(PeerStatus::Joining),
            None,
            Some(PeerStatus::Empty(nodes(4))),
            Some(PeerStatus::Waiting),
            Some(PeerStatus::Established(ClusterId(1))),
        ];
        for case in 0..all.len().pow(3) * 4 {
            let (must_join, has_waited) = (case & 1 == 1, case & 2 == 2);
            let picks = [1, 6, 36].map(|place| case / 4 / place % all.len());
            let expected = !must_join
                && matches!(picks, [0, 0 | 1, _] | [1, 0, _])
                && (matches!(picks[2], 0 | 1 | 3) || (picks[2] == 2 && has_waited));
            let statuses = picks.map(|pick| all[pick].clone());
            let decision = decision(&statuses, must_join, has_waited);
            assert_eq!(decision == Decision::Bootstrap, expected, "{statuses:?}");
            assert_eq!(matches!(decision, Decision::Join(_)), picks.contains(&5));
        }
    }

    #[test]
    fn waiting_voter_names_the_obstacle() {
        let problem = |statuses: &[Option<PeerStatus>]| match decision(statuses, false, true) {
            Decision::Wait(problem) => problem,
            other @ (Decision::Bootstrap | Decision::Join(_)) => panic!("{other:?}"),
        };
        let empty = Some(PeerStatus::Empty(nodes(3)));
        let silent = FoundingProblem::Silent {
            node: NodeId(1),
            silent: BTreeSet::from([3]),
        };
        assert_eq!(problem(&[empty, None, None]), silent);
        assert_matches!(
            problem(&[Some(PeerStatus::Empty(nodes(2))), None]),
            FoundingProblem::OtherVoters { .. }
        );
        assert_matches!(
            problem(&[Some(PeerStatus::Joining), Some(PeerStatus::Joining)]),
            FoundingProblem::NoMajority { .. }
        );
    }
}

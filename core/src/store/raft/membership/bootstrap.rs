//! Automatic cluster bootstrap by voters with empty disks.
//!
//! A disk may be empty because it is new or because its data was lost, so a voter first
//! queries the others. If any of them has data, the voter receives a snapshot (see
//! `repair.rs`). If all disks are empty, the voters bootstrap a cluster immediately. If a
//! majority is empty and the rest do not respond before a timeout, the majority bootstraps
//! without them, because a voter may start late. Any data that the rest hold then belongs
//! to a different cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use openraft::error::RaftError;

use crate::failure::Severity;
use crate::process::ExitReason;
use crate::runtime::audit::Concern;
use crate::runtime::{Clock, Entropy, NodeId};
use crate::store::raft::identity::{Affiliation, ClusterId};
use crate::store::raft::quorum::node_list;
use crate::store::raft::replica::Replica;
use crate::store::raft::transport::{Request, Response};

/// The time to wait for unresponsive voters, in election timeouts.
const WAIT_ELECTIONS: u32 = 10;

/// Another voter's response.
#[derive(Debug, Clone, PartialEq, Eq)]
enum VoterStatus {
    /// The voter's disk is empty. Carries its configured initial voters.
    Empty(BTreeSet<u32>),
    /// The voter has no data, but knows that a cluster exists.
    Waiting,
    /// The voter has data of this cluster.
    Established(ClusterId),
}

/// The next action of a voter with an empty disk.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Decision {
    /// Bootstrap a cluster, initially without these voters.
    Bootstrap(BTreeSet<u32>),
    /// Join an existing cluster, which this node may have belonged to.
    Join,
    Wait,
}

/// Decides a voter's next action from the responses. `must_join` is set if it knows that a
/// cluster exists, and `waited` if the others have had enough time to respond.
fn decide(
    (voters, id): (&BTreeSet<u32>, u32),
    statuses: &BTreeMap<u32, VoterStatus>,
    must_join: bool,
    waited: bool,
) -> Decision {
    let established = |status: &VoterStatus| matches!(status, VoterStatus::Established(_));
    if statuses.values().any(established) {
        return Decision::Join;
    }
    let is_missing = |voter: &u32| match statuses.get(voter) {
        // A voter with other initial voters would bootstrap a different membership.
        Some(VoterStatus::Empty(theirs)) => theirs != voters,
        Some(VoterStatus::Waiting | VoterStatus::Established(_)) => false,
        None => *voter != id,
    };
    let missing: BTreeSet<u32> = voters.iter().copied().filter(is_missing).collect();
    // An unresponsive voter may be the last one with data.
    let known = must_join
        || statuses
            .values()
            .any(|status| *status == VoterStatus::Waiting);
    if missing.is_empty() || (waited && !known && missing.len() * 2 < voters.len()) {
        Decision::Bootstrap(missing)
    } else {
        Decision::Wait
    }
}

/// A warning for operators about a voter with an empty disk.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum BootstrapWarning {
    #[error(
        "{node} bootstrapped a new store without {}, which did not respond. If they have data of \
         an earlier store, it is not used. To use it, stop the other nodes and remove the files of \
         the new store there",
        node_list(.without)
    )]
    Bootstrapped {
        node: NodeId,
        without: BTreeSet<u32>,
    },
    #[error(
        "{node} has no data of the store{}: it rejoins once a leader elected without it has \
         sent it a snapshot. If too many voters lost their data for that, stop all nodes, copy the \
         files of one with data to the others, and start all nodes; writes that this one had not \
         received are lost. If the data belongs to another cluster, start that node on its own \
         directory, and remove the files of the store at {node}",
        has_data(.other)
    )]
    Waiting {
        node: NodeId,
        other: Option<(NodeId, ClusterId)>,
    },
    #[error(
        "{node} was started with the voters {}, but {other} with {}: start all nodes with the same \
         voters",
        node_list(.voters), node_list(.theirs)
    )]
    OtherVoters {
        node: NodeId,
        voters: BTreeSet<u32>,
        other: NodeId,
        theirs: BTreeSet<u32>,
    },
}

fn has_data(other: &Option<(NodeId, ClusterId)>) -> String {
    match other {
        Some((node, id)) => format!(", but {node} has data of cluster {id}"),
        None => ", but a cluster is known to exist".to_owned(),
    }
}

/// Polls the other voters until this node belongs to a cluster.
pub(crate) async fn run(replica: Arc<Replica>) -> ExitReason {
    let runtime = replica.runtime();
    let started_at = runtime.now();
    let max_wait = replica.timeouts.election * WAIT_ELECTIONS;
    let mut has_warned = false;
    // Damaged data must not be replaced by an empty cluster.
    if replica.health.loss().is_some() {
        return ExitReason::Normal;
    }
    while let Affiliation::New { must_join, .. } = replica.identity.get() {
        let statuses = query_all(&replica).await;
        let waited = runtime.now().since(started_at) >= max_wait;
        let voters = (&replica.initial_voters, replica.id());
        let done = match decide(voters, &statuses, must_join, waited) {
            Decision::Bootstrap(without) => bootstrap(&replica, without).await,
            Decision::Join => match replica.identity.join().await {
                Ok(()) => None,
                Err(error) => Some(replica.node.failure(error).escalate()),
            },
            Decision::Wait => None,
        };
        if let Some(reason) = done {
            return reason;
        }
        if waited
            && !has_warned
            && let Some(warning) = warning(&replica, statuses)
        {
            has_warned = true;
            replica.node.failure(warning).report(Severity::Warning);
        }
        runtime.sleep(replica.timeouts.election / 4).await;
    }
    ExitReason::Normal
}

/// Bootstraps a cluster of all voters. Returns an exit reason if this process should exit.
async fn bootstrap(replica: &Replica, without: BTreeSet<u32>) -> Option<ExitReason> {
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
    if !without.is_empty() {
        let node = NodeId(replica.id());
        let concerns = Vec::from_iter(without.iter().map(|id| Concern::Node(NodeId(*id))));
        let warning = BootstrapWarning::Bootstrapped { node, without };
        let failure = replica.node.failure(warning);
        failure.about(concerns).report(Severity::Warning);
    }
    Some(ExitReason::Normal)
}

/// Returns a warning that explains why a node without data cannot participate, if one
/// applies.
fn warning(replica: &Replica, statuses: BTreeMap<u32, VoterStatus>) -> Option<BootstrapWarning> {
    let Affiliation::New { must_join, .. } = replica.identity.get() else {
        return None;
    };
    let node = NodeId(replica.id());
    let voters = &replica.initial_voters;
    let mut statuses = statuses.into_iter();
    if must_join {
        let other = statuses.find_map(|(other, status)| match status {
            VoterStatus::Established(id) => Some((NodeId(other), id)),
            VoterStatus::Empty(_) | VoterStatus::Waiting => None,
        });
        return Some(BootstrapWarning::Waiting { node, other });
    }
    statuses.find_map(|(other, status)| match status {
        VoterStatus::Empty(theirs) if theirs != *voters => Some(BootstrapWarning::OtherVoters {
            node,
            voters: voters.clone(),
            other: NodeId(other),
            theirs,
        }),
        VoterStatus::Empty(_) | VoterStatus::Waiting | VoterStatus::Established(_) => None,
    })
}

/// Queries all other voters concurrently.
async fn query_all(replica: &Replica) -> BTreeMap<u32, VoterStatus> {
    let others = replica.initial_voters.iter().copied();
    let others = others.filter(|voter| *voter != replica.id());
    let statuses = join_all(others.map(|voter| query(replica, voter))).await;
    statuses.into_iter().flatten().collect()
}

async fn query(replica: &Replica, voter: u32) -> Option<(u32, VoterStatus)> {
    let request = Request::InitialVoters;
    let limit = replica.timeouts.election / 4;
    let envelope = replica.transport.try_call(voter, &request, limit).await?;
    let status = match envelope.theirs {
        Affiliation::Member(id) | Affiliation::Upgrading(id) => VoterStatus::Established(id),
        Affiliation::New {
            must_join: true, ..
        } => VoterStatus::Waiting,
        Affiliation::New {
            must_join: false, ..
        }
        | Affiliation::Bootstrapping(_) => {
            let Response::InitialVoters(voters) = envelope.response else {
                return None;
            };
            VoterStatus::Empty(voters)
        }
    };
    Some((voter, status))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voters(count: u32) -> BTreeSet<u32> {
        (1..=count).collect()
    }

    /// Returns the decision of voter 1 of `count` for these responses.
    fn decision(
        count: u32,
        statuses: &[(u32, VoterStatus)],
        must_join: bool,
        waited: bool,
    ) -> Decision {
        let statuses = statuses.iter().cloned().collect();
        decide((&voters(count), 1), &statuses, must_join, waited)
    }

    fn bootstrap_without(without: &[u32]) -> Decision {
        Decision::Bootstrap(without.iter().copied().collect())
    }

    #[test]
    fn voters_bootstrap_immediately_if_all_disks_are_empty() {
        let empty = VoterStatus::Empty(voters(3));
        assert_eq!(decision(1, &[], false, false), bootstrap_without(&[]));
        let all = [(2, empty.clone()), (3, empty.clone())];
        assert_eq!(decision(3, &all, false, false), bootstrap_without(&[]));
        assert_eq!(decision(3, &all[..1], false, false), Decision::Wait);
    }

    #[test]
    fn unresponsive_minority_delays_bootstrap_until_the_timeout() {
        let empty = VoterStatus::Empty(voters(3));
        let one = [(2, empty)];
        assert_eq!(decision(3, &one, false, true), bootstrap_without(&[3]));
        assert_eq!(decision(3, &[], false, true), Decision::Wait);
        let empty = VoterStatus::Empty(voters(4));
        assert_eq!(decision(4, &[(2, empty)], false, true), Decision::Wait);
    }

    #[test]
    fn no_bootstrap_while_a_voter_may_have_data() {
        let empty = VoterStatus::Empty(voters(3));
        let data = VoterStatus::Established(ClusterId(1));
        let statuses = [(2, empty.clone()), (3, data)];
        assert_eq!(decision(3, &statuses, false, true), Decision::Join);
        // Voter 2 knows that data existed, and the unresponsive voter may have it.
        let statuses = [(2, VoterStatus::Waiting)];
        assert_eq!(decision(3, &statuses, false, true), Decision::Wait);
        let statuses = [(2, empty.clone())];
        assert_eq!(decision(3, &statuses, true, true), Decision::Wait);
        // All voters have lost their data.
        let statuses = [(2, VoterStatus::Waiting), (3, empty)];
        assert_eq!(decision(3, &statuses, true, false), bootstrap_without(&[]));
    }

    #[test]
    fn voter_with_other_initial_voters_is_not_counted() {
        let same = VoterStatus::Empty(voters(3));
        let other = VoterStatus::Empty(voters(4));
        let statuses = [(2, same), (3, other.clone())];
        assert_eq!(decision(3, &statuses, false, false), Decision::Wait);
        assert_eq!(decision(3, &statuses, false, true), bootstrap_without(&[3]));
        let statuses = [(2, other.clone()), (3, other)];
        assert_eq!(decision(3, &statuses, false, true), Decision::Wait);
    }
}

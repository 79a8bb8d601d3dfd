//! The departure of a voter whose node stops.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;

use super::transfer::{Attempt, attempt, most_advanced};
use crate::runtime::{Clock as _, NodeId, RequestError, Timestamp};
use crate::store::raft::quorum::is_majority;
use crate::store::raft::replica::Replica;
use crate::store::raft::transport::{Request, Response};

/// The longest timeout of each of the two phases of [`step_down`], which must both fit into the
/// shutdown timeout of the store.
const PHASE_MAX: Duration = Duration::from_secs(1);

/// The result of a probe of the voters.
#[derive(Default)]
pub(crate) struct Responders {
    /// Whether they are a quorum, including those that have departed but still run.
    pub(crate) is_quorum: bool,
    /// A quorum of those that have not departed, if this node votes and there is one.
    pub(crate) lasting: Option<BTreeSet<u32>>,
}

/// Probes the voters until a lasting quorum or all of them have responded, for at most `limit`.
pub(crate) async fn probe_voters(replica: &Replica, limit: Duration) -> Responders {
    if !replica.is_voter(replica.id()) {
        return Responders::default();
    }
    let members = replica.membership();
    let members = members.membership();
    let runtime = replica.runtime();
    let deadline = runtime.now() + limit;
    let probe = async |voter| loop {
        let retry_at = deadline.min(runtime.now() + replica.timeouts.election);
        let limit = retry_at.since(runtime.now());
        let response = replica
            .transport
            .request(NodeId(voter), &Request::InitialVoters, limit)
            .await;
        match response.map_err(|error| replica.node.failure(error).into_error()) {
            Ok(Response::InitialVoters(_)) => return Some((voter, true)),
            Ok(_) | Err(RequestError::Declined { .. }) => return Some((voter, false)),
            Err(_) if retry_at == deadline => return None,
            Err(_) => runtime.sleep_until(retry_at).await,
        }
    };
    let mut probes = FuturesUnordered::new();
    for voter in members.voter_ids().collect::<Vec<_>>() {
        if voter != replica.id() {
            probes.push(probe(voter));
        }
    }
    let mut staying = BTreeSet::new();
    staying.extend((!replica.shared.lock().is_departing).then(|| replica.id()));
    let mut responding = BTreeSet::from([replica.id()]);
    let is_quorum = |voters: &BTreeSet<u32>| is_majority(members.get_joint_config(), voters);
    while !is_quorum(&staying)
        && let Some(response) = probes.next().await
    {
        if let Some((voter, stays)) = response {
            responding.insert(voter);
            staying.extend(stays.then_some(voter));
        }
    }
    Responders {
        is_quorum: is_quorum(&responding),
        lasting: Some(staying).filter(is_quorum),
    }
}

/// Departs and, on the leader, transfers leadership to a voter that stays, so that writes need not
/// wait for an election timeout. After a failure, the other voters elect a leader as after a crash.
///
/// The timeout for finding that voter counts from `began`, the start of the store's stop.
pub(crate) async fn step_down(replica: &Replica, began: Timestamp) {
    // Followers depart too, so that a leader that is also stopping does not transfer to them.
    replica.shared.lock().is_departing = true;
    let limit = replica.timeouts.election.min(PHASE_MAX);
    let remaining = (began + limit).since(replica.runtime().now());
    if !replica.is_leader() || remaining.is_zero() {
        return;
    }
    let Some(mut staying) = probe_voters(replica, remaining).await.lasting else {
        return;
    };
    let deadline = replica.runtime().now() + limit;
    while let Some(target) = most_advanced(replica, &staying) {
        staying.remove(&target);
        match attempt(replica, NodeId(target), deadline, limit).await {
            Ok(Attempt::Succeeded) => return,
            Ok(Attempt::Declined) => {}
            Err(error) => {
                let error = replica.node.failure(error).into_error();
                return replica.events.step_down_failed(&error);
            }
        }
    }
    replica.events.step_down_failed(&"the voters have declined");
}

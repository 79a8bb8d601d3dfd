//! Automatic cluster bootstrap by voters with empty disks.
//!
//! A disk may be empty because it is new or because its data was lost, so a voter first
//! queries the others. If any of them has data, the voter receives a snapshot (see
//! `restore.rs`). If all disks are empty, the voters bootstrap a cluster immediately. If a
//! majority is empty and the rest do not respond before a timeout, the majority bootstraps
//! without them, because a voter may start late. Any data that the rest hold then belongs
//! to a different cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::join_all;
use openraft::error::RaftError;

use super::cluster::{Affiliation, ClusterId};
use super::quorum::names;
use super::rpc::{Request, Response};
use super::running::Running;
use crate::failure::Severity;
use crate::process::ExitReason;
use crate::runtime::{Clock, Entropy, NodeId};

/// The time to wait for unresponsive voters, in election timeouts.
const ELECTIONS: u32 = 10;

/// Another voter's response.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Answer {
    /// The voter's disk is empty. Carries its configured initial voters.
    Empty(BTreeSet<u32>),
    /// The voter has no data, but knows that a cluster exists.
    Waits,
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
    answers: &BTreeMap<u32, Answer>,
    must_join: bool,
    waited: bool,
) -> Decision {
    let established = |answer: &Answer| matches!(answer, Answer::Established(_));
    if answers.values().any(established) {
        return Decision::Join;
    }
    let is_missing = |voter: &u32| match answers.get(voter) {
        Some(Answer::Empty(theirs)) => theirs != voters,
        Some(Answer::Waits | Answer::Established(_)) => false,
        None => *voter != id,
    };
    let missing: BTreeSet<u32> = voters.iter().copied().filter(is_missing).collect();
    // An unresponsive voter may be the last one with data.
    let known = must_join || answers.values().any(|answer| *answer == Answer::Waits);
    if missing.is_empty() || (waited && !known && missing.len() * 2 < voters.len()) {
        Decision::Bootstrap(missing)
    } else {
        Decision::Wait
    }
}

/// A warning for operators about a voter with an empty disk.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
enum Notice {
    #[error(
        "{node} bootstrapped a new store without {}, which did not respond. If they have data of \
         an earlier store, it is not used. To use it, stop the other nodes and remove the files of \
         the new store there",
        names(.without)
    )]
    Founded {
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
    Waits {
        node: NodeId,
        other: Option<(NodeId, ClusterId)>,
    },
    #[error(
        "{node} was started with the voters {}, but {other} with {}: start all nodes with the same \
         voters",
        names(.voters), names(.theirs)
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
pub(super) async fn run(running: Arc<Running>) -> ExitReason {
    let runtime = running.runtime();
    let (begun, max_wait) = (runtime.now(), running.timeouts.election * ELECTIONS);
    let mut noticed = false;
    // Damaged data must not be replaced by an empty cluster.
    if running.health.loss().is_some() {
        return ExitReason::Normal;
    }
    while let Affiliation::New { must_join, .. } = running.identity.get() {
        let answers = ask_all(&running).await;
        let waited = runtime.now().since(begun) >= max_wait;
        let voters = (&running.initial_voters, running.id());
        let done = match decide(voters, &answers, must_join, waited) {
            Decision::Bootstrap(without) => bootstrap(&running, without).await,
            Decision::Join => match running.identity.join().await {
                Ok(()) => None,
                Err(error) => Some(running.node.failure(error).escalate()),
            },
            Decision::Wait => None,
        };
        if let Some(reason) = done {
            return reason;
        }
        if waited
            && !noticed
            && let Some(notice) = notice(&running, answers)
        {
            noticed = true;
            running.node.failure(notice).report(Severity::Warning);
        }
        runtime.sleep(running.timeouts.election / 4).await;
    }
    ExitReason::Normal
}

/// Bootstraps a cluster of all voters. Returns an exit reason if this process should exit.
async fn bootstrap(running: &Running, without: BTreeSet<u32>) -> Option<ExitReason> {
    // No request is served until the log has its first entry.
    let _change = running.identity.begin_change()?;
    let is_new = !running.has_data();
    // The files or openraft may still hold remnants of lost data.
    if !running.files.list("snapshot-").await.ok()?.is_empty() {
        return None;
    }
    match running.raft.is_initialized().await {
        Ok(false) if is_new => {}
        Ok(_) => return None,
        Err(_) => return Some(ExitReason::Normal),
    }
    let mut entropy = running.runtime().stream("store: cluster");
    let affiliation = Affiliation::Bootstrapping(ClusterId::random(&mut entropy));
    if let Err(error) = running.identity.set(affiliation).await {
        return Some(running.node.failure(error).escalate());
    }
    match running
        .raft
        .initialize(running.initial_voters.clone())
        .await
    {
        Ok(()) => {}
        Err(RaftError::APIError(error)) => {
            return Some(running.node.failure(error).escalate());
        }
        // openraft has stopped, which the store process detects.
        Err(RaftError::Fatal(_)) => return Some(ExitReason::Normal),
    }
    if !without.is_empty() {
        let node = NodeId(running.id());
        let notice = Notice::Founded { node, without };
        running.node.failure(notice).report(Severity::Warning);
    }
    Some(ExitReason::Normal)
}

/// Returns a warning that explains why a node without data cannot participate, if one
/// applies.
fn notice(running: &Running, answers: BTreeMap<u32, Answer>) -> Option<Notice> {
    let Affiliation::New { must_join, .. } = running.identity.get() else {
        return None;
    };
    let (node, voters) = (NodeId(running.id()), &running.initial_voters);
    if must_join {
        let other = answers
            .into_iter()
            .find_map(|(other, answer)| match answer {
                Answer::Established(id) => Some((NodeId(other), id)),
                Answer::Empty(_) | Answer::Waits => None,
            });
        return Some(Notice::Waits { node, other });
    }
    answers
        .into_iter()
        .find_map(|(other, answer)| match answer {
            Answer::Empty(theirs) if theirs != *voters => Some(Notice::OtherVoters {
                node,
                voters: voters.clone(),
                other: NodeId(other),
                theirs,
            }),
            Answer::Empty(_) | Answer::Waits | Answer::Established(_) => None,
        })
}

/// Queries all other voters concurrently.
async fn ask_all(running: &Running) -> BTreeMap<u32, Answer> {
    let others = running.initial_voters.iter().copied();
    let others = others.filter(|voter| *voter != running.id());
    let answers = join_all(others.map(|voter| ask(running, voter))).await;
    answers.into_iter().flatten().collect()
}

async fn ask(running: &Running, voter: u32) -> Option<(u32, Answer)> {
    let (request, limit) = (Request::InitialVoters, running.timeouts.election / 4);
    let envelope = running.requester.try_ask(voter, &request, limit).await?;
    let answer = match envelope.theirs {
        Affiliation::Member(id) | Affiliation::Upgrading(id) => Answer::Established(id),
        Affiliation::New {
            must_join: true, ..
        } => Answer::Waits,
        Affiliation::New {
            must_join: false, ..
        }
        | Affiliation::Bootstrapping(_) => {
            let Response::InitialVoters(voters) = envelope.response else {
                return None;
            };
            Answer::Empty(voters)
        }
    };
    Some((voter, answer))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voters(count: u32) -> BTreeSet<u32> {
        (1..=count).collect()
    }

    /// Returns the decision of voter 1 of `count` for these responses.
    fn decided(count: u32, answers: &[(u32, Answer)], must_join: bool, waited: bool) -> Decision {
        let answers = answers.iter().cloned().collect();
        decide((&voters(count), 1), &answers, must_join, waited)
    }

    fn found(without: &[u32]) -> Decision {
        Decision::Bootstrap(without.iter().copied().collect())
    }

    #[test]
    fn voters_with_empty_disks_found_a_cluster_at_once() {
        let empty = Answer::Empty(voters(3));
        assert_eq!(decided(1, &[], false, false), found(&[]));
        let all = [(2, empty.clone()), (3, empty.clone())];
        assert_eq!(decided(3, &all, false, false), found(&[]));
        assert_eq!(decided(3, &all[..1], false, false), Decision::Wait);
    }

    #[test]
    fn a_minority_that_does_not_answer_is_waited_for_only_for_a_while() {
        let empty = Answer::Empty(voters(3));
        assert_eq!(decided(3, &[(2, empty)], false, true), found(&[3]));
        assert_eq!(decided(3, &[], false, true), Decision::Wait);
        let empty = Answer::Empty(voters(4));
        assert_eq!(decided(4, &[(2, empty)], false, true), Decision::Wait);
    }

    #[test]
    fn nobody_founds_a_cluster_while_somebody_has_data_or_may_have() {
        let (empty, data) = (Answer::Empty(voters(3)), Answer::Established(ClusterId(1)));
        let answers = [(2, empty.clone()), (3, data)];
        assert_eq!(decided(3, &answers, false, true), Decision::Join);
        // Voter 2 knows that data existed, and the unresponsive voter may have it.
        assert_eq!(
            decided(3, &[(2, Answer::Waits)], false, true),
            Decision::Wait
        );
        assert_eq!(
            decided(3, &[(2, empty.clone())], true, true),
            Decision::Wait
        );
        // All voters have lost their data.
        let answers = [(2, Answer::Waits), (3, empty)];
        assert_eq!(decided(3, &answers, true, false), found(&[]));
    }

    #[test]
    fn whoever_was_started_with_other_voters_does_not_count() {
        let (same, other) = (Answer::Empty(voters(3)), Answer::Empty(voters(4)));
        let answers = [(2, same), (3, other.clone())];
        assert_eq!(decided(3, &answers, false, false), Decision::Wait);
        assert_eq!(decided(3, &answers, false, true), found(&[3]));
        let answers = [(2, other.clone()), (3, other)];
        assert_eq!(decided(3, &answers, false, true), Decision::Wait);
    }
}

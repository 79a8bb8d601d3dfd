//! The handover of all children before the store loses its quorum.
//!
//! Once too many voters have stopped, no host can store a state. The voter whose stop ends the
//! quorum therefore writes a key that makes all hosts hand over their children, and waits for them.
//! These rules were checked with an exhaustive model of three voters:
//!
//! 1. That voter writes the key even if it sees no other host, because one may be joining.
//! 2. A host's first write requires that the key is missing.
//! 3. A voter that starts, or has finished its wait, deletes the key if a majority stays.
//! 4. It does so only if the key is unchanged since before its probe. A voter that has departed
//!    since then has written it again.
//! 5. That voter stops waiting once restarted voters form a majority.
//!
//! If no voter deletes the key, its lease expires once there is a quorum again.

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use super::closing::{FAILOVER_MIN, WAIT_MAX};
use super::directory::Directory;
use super::last_voter::{End, LastVoter, Quorum};
use super::record::{self, LOST, SUSPENDED};
use super::view::View;
use crate::failure::Severity;
use crate::process::Loss;
use crate::runtime::audit::{ClusterEvidence, Concern, Evidence};
use crate::runtime::{BoxFuture, Clock as _, Identity as _, Observer as _, timeout};
use crate::store::{
    Compare, Consistency, KeyRange, LeaseId, Operation, Read, Reserve, Revision, Store, Transaction,
};
use crate::sync::first;
use crate::types::Key;

/// The time for which the hosts stay suspended if no voter finds that the quorum remains.
const TTL: Duration = Duration::from_secs(3);
/// The time within which the voters that stay must respond.
const PROBE_LIMIT: Duration = Duration::from_secs(2);
/// The time for a step that no child depends on. Without a quorum, it only delays the stop.
const BRIEF: Duration = Duration::from_millis(250);
const RENEWAL_INTERVAL: Duration = Duration::from_millis(750);

/// This node's member of a store whose voters are the cluster's nodes. A voter that does not respond
/// within the timeout counts as stopped.
pub(crate) trait Voter: Send + Sync {
    /// Announces that this node is about to stop, and returns `true` if that ends the quorum.
    fn depart(&self, limit: Duration) -> BoxFuture<'_, bool>;

    /// Probes the voters. Returns [`Quorum::Lost`] unless this node votes.
    fn probe(&self, limit: Duration) -> BoxFuture<'_, Quorum>;
}

pub(crate) type SharedVoter = Arc<dyn Voter>;

#[derive(Debug, thiserror::Error)]
enum SuspensionError {
    #[error("the store loses its quorum, and the other nodes cannot hand over their children")]
    Store(#[source] Box<dyn Error + Send + Sync>),
    #[error("the store loses its quorum, and other nodes have not handed over within {0:?}")]
    TimedOut(Duration),
    #[error("this node stops waiting for other nodes, because its view has stalled for {0:?}")]
    Stalled(Duration),
    #[error("at least {0} states or messages were lost on other nodes: see their incidents")]
    Lost(usize),
}

fn store_error(error: impl Error + Send + Sync + 'static) -> SuspensionError {
    SuspensionError::Store(Box::new(error))
}

/// Ends the suspension that a node finds at its start, which usually has restored the quorum.
pub(super) async fn resume_at_start(directory: &Directory, voter: &dyn Voter) {
    directory.catch_up(Revision::NONE).await;
    if directory.view.lock().is_suspended {
        resume(directory, voter, PROBE_LIMIT).await;
    }
}

/// Deletes the key if the quorum remains. After an error, its lease ends the suspension.
async fn resume(directory: &Directory, voter: &dyn Voter, limit: Duration) {
    let store = directory.store().within(limit);
    // The key is read before the probe: a voter that departs after that writes it again, which
    // fails the deletion.
    let Ok(Some(key)) = store.get(SUSPENDED).await else {
        return;
    };
    if voter.probe(limit).await == Quorum::Lasting {
        let runtime = directory.runtime();
        runtime.attest(|| Evidence::Cluster(ClusterEvidence::QuorumRemains));
        let delete = Transaction::when([Compare::mod_revision(SUSPENDED, key.mod_revision)]);
        let done = store.transact(delete.then([Operation::delete(SUSPENDED)]));
        let has_resumed = done.await.is_ok_and(|done| done.succeeded);
        runtime.sometimes("steadfast.cluster.suspension_is_ended", has_resumed);
    }
}

/// Returns once this node can stop.
pub(super) async fn keep_quorum(directory: &Directory, voter: &dyn Voter) {
    let _extension = directory.node().stopping().extend();
    depart(directory, voter).await;
    await_revocation(directory, voter).await;
}

/// Keeps the node running while a slow election delays the revocation of its host's lease. Otherwise
/// the other nodes would wait for that host until the lease expires.
async fn await_revocation(directory: &Directory, voter: &dyn Voter) {
    let runtime = directory.runtime();
    // The stop of the session itself outlasts a fast election.
    let limit = directory.limits.failover.saturating_sub(FAILOVER_MIN);
    let is_revoked =
        |view: &View| view.is_cut_off || view.own_lease.is_none_or(|own| !view.hosts.is_alive(own));
    let outage = async {
        while voter.probe(RENEWAL_INTERVAL).await != Quorum::Lost {
            runtime.sleep(RENEWAL_INTERVAL).await;
        }
    };
    if !limit.is_zero() {
        let ended = first(directory.until(is_revoked), outage);
        timeout(runtime, limit, ended).await.unwrap_or(());
    }
}

/// Announces this node's stop, and suspends the other hosts if that ends the quorum.
async fn depart(directory: &Directory, voter: &dyn Voter) {
    let node = directory.node();
    let runtime = directory.runtime();
    let has_others = || !other_hosts(directory).is_empty();
    let may_have_hosts = {
        let view = directory.view.lock();
        let may_have_children = view.records.revision.is_none() || !view.records.watched.is_empty();
        !directory.type_names.is_empty() || view.is_suspended || may_have_children
    };
    let limit = if has_others() { PROBE_LIMIT } else { BRIEF };
    // A node that was removed is no voter, although its replica may not show that.
    let is_cut_off = directory.view.lock().is_cut_off;
    if is_cut_off {
        runtime.reached("steadfast.cluster.cut_off_node_does_not_suspend");
    }
    let is_last = (may_have_hosts || has_others()) && !is_cut_off && voter.depart(limit).await;
    runtime.sometimes("steadfast.cluster.stop_ends_the_quorum", is_last);
    if !is_last {
        return;
    }
    runtime.attest(|| Evidence::Cluster(ClusterEvidence::QuorumEnds));
    runtime.attest_mode(format_args!(
        "the node suspends all hosts, because its stop ends the quorum"
    ));
    let mut others = other_hosts(directory);
    let report = |error| {
        // The quorum has usually ended already, and no host is left to wait for.
        if !matches!(error, SuspensionError::Store(_)) || has_others() {
            node.failure(error).report(Severity::Warning);
        }
    };
    let request_limit = if has_others() { TTL } else { BRIEF };
    let store = directory.store().within(request_limit);
    let (suspended_at, waited) = suspend(directory, voter, &store).await;
    let has_quorum = matches!(waited, Ok(End::QuorumStays));
    // The hosts may have been suspended even if every write has timed out.
    let marked = read_marks(directory, &store, suspended_at, has_quorum).await;
    let mut lost = marked.map_err(report).unwrap_or_default();
    if has_quorum {
        runtime.reached("steadfast.cluster.quorum_returns_during_a_stop");
        runtime.attest(|| Evidence::Cluster(ClusterEvidence::QuorumRemains));
        // The hosts that are still alive report their own losses from now on.
        let alive = other_hosts(directory);
        others.retain(|host| !alive.contains(host));
    }
    match waited {
        Ok(_) => timeout(runtime, BRIEF, resume(directory, voter, BRIEF))
            .await
            .unwrap_or(()),
        Err(error) => report(error),
    }
    // A host that has crashed, or was never suspended, still owns its children.
    let view = directory.view.lock();
    let children = view.records.watched.iter();
    let is_other = |owner| others.contains(&owner);
    let left = children.filter(|(_, stored)| stored.record.owner.is_some_and(is_other));
    lost.extend(left.map(|(key, _)| Some(key.clone())));
    drop(view);
    for child in &lost {
        match child {
            Some(child) => node.lose(Concern::Child(child.clone()), Loss::STATE),
            None => node.lose(Concern::OtherOutbox, Loss::messages(1)),
        }
    }
    if !lost.is_empty() {
        node.failure(SuspensionError::Lost(lost.len()))
            .report(Severity::Warning);
    }
}

fn other_hosts(directory: &Directory) -> Vec<LeaseId> {
    let own = directory.runtime().node();
    let hosts = directory.view.lock().hosts.clone();
    let is_other = |lease: &_| hosts.record(*lease).is_some_and(|host| host.node != own);
    hosts.leases().filter(is_other).collect()
}

/// Writes the key, and returns its revision. After an error, the next write takes a new lease.
async fn write(store: &Store, lease: &mut Option<LeaseId>) -> Result<Revision, SuspensionError> {
    let id = match lease.take() {
        Some(id) => store
            .keep_alive(id)
            .await
            .map(|_| id)
            .map_err(store_error)?,
        None => store.grant(TTL).await.map_err(store_error)?.lease,
    };
    let put = Transaction::of([Operation::put_leased(SUSPENDED, "", id)]);
    let done = store
        .transact_with_reserve(Reserve::Records, put)
        .await
        .map_err(store_error)?;
    *lease = Some(id);
    Ok(done.revision)
}

/// Probes the voters. Unless the quorum lasts, this takes a whole interval.
async fn paced_probe(directory: &Directory, voter: &dyn Voter) -> Quorum {
    let runtime = directory.runtime();
    let next_at = runtime.now() + RENEWAL_INTERVAL;
    let quorum = voter.probe(RENEWAL_INTERVAL).await;
    if quorum != Quorum::Lasting {
        runtime.sleep_until(next_at).await;
    }
    quorum
}

/// Suspends the other hosts, and waits for them. `store` has the timeout of the first write. Also
/// returns a revision that precedes their handovers.
async fn suspend(
    directory: &Directory,
    voter: &dyn Voter,
    store: &Store,
) -> (Revision, Result<End, SuspensionError>) {
    let runtime = directory.runtime();
    let own = runtime.node();
    let has_others = |view: &View| view.hosts.nodes().any(|node| node != own);
    let watched_at = directory.view.lock().watched_at();
    let mut wait = LastVoter::new(directory.limits, runtime.now(), watched_at);
    let mut lease = None;
    let mut written = write(store, &mut lease).await;
    // A write that has failed may have taken effect all the same.
    let suspended_at = written.as_ref().copied().unwrap_or(watched_at);
    let waited = loop {
        wait.written_at = wait.written_at.or(written.as_ref().copied().ok());
        let vacated = directory.until(|view| wait.is_vacated(view.watched_at(), has_others(view)));
        let mut quorum = Quorum::Lost;
        first(vacated, async {
            quorum = paced_probe(directory, voter).await;
        })
        .await;
        let now = runtime.now();
        let end = {
            let view = directory.view.lock();
            wait.step(now, view.watched_at(), has_others(&view), quorum)
        };
        match (end, written) {
            (Some(End::Vacated | End::Stalled(_)), Err(error)) if wait.written_at.is_none() => {
                break Err(error);
            }
            (Some(end @ (End::Vacated | End::QuorumStays)), _) => break Ok(end),
            (Some(End::Stalled(time)), _) => {
                runtime.reached("steadfast.cluster.stalled_suspension_ends");
                break Err(SuspensionError::Stalled(time));
            }
            (Some(End::TimedOut), _) => break Err(SuspensionError::TimedOut(WAIT_MAX)),
            // Only a write that reaches the view shows that this node will see the hosts leave: one
            // of two voters renews leases alone. If these keep failing, the view stalls.
            (None, _) => written = write(&store.within(TTL), &mut lease).await,
        }
    };
    (suspended_at, waited)
}

/// Returns one child of each node that has lost work since a revision, or `None` for its queued
/// messages.
async fn read_marks(
    directory: &Directory,
    store: &Store,
    suspended_at: Revision,
    has_quorum: bool,
) -> Result<Vec<Option<Key>>, SuspensionError> {
    let marks = async {
        let marks = Read::new(KeyRange::prefix(LOST));
        // Hosts that stay may have written marks that this replica lacks.
        if has_quorum {
            match store.read(marks.clone()).await.map_err(store_error) {
                Ok(marks) => return Ok(marks),
                Err(error) => directory.node().failure(error).report(Severity::Warning),
            }
        }
        // Other voters may have stopped by now. Once the hosts have left the view, this replica
        // has their marks.
        store.read(marks.consistency(Consistency::Local)).await
    };
    let marks = marks.await.map_err(store_error)?.entries;
    // An older mark belongs to an earlier drain or suspension, and is no loss of this stop.
    let marks = marks.iter().filter(|mark| mark.mod_revision > suspended_at);
    Ok(marks
        .map(|mark| record::parse_child_key(&mark.value))
        .collect())
}

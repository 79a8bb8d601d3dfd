//! The status and health of a node's store.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::report::StoreStatus;
use super::sources::Sources;
use crate::label::Label;
#[cfg(feature = "raft")]
use crate::runtime::{Identity as _, NodeId};
#[cfg(feature = "raft")]
use crate::store::RaftStatus;
use crate::store::{Class, Compare, EngineKind, Operation, Store, Transaction, Unavailable};
use crate::sync::join;

/// Timeout for the requests that check the store.
const READ_LIMIT: Duration = Duration::from_secs(1);

/// The result of checking the store.
#[derive(Default)]
pub(super) struct StoreHealth {
    /// The status, if there is a store.
    pub(super) status: Option<StoreStatus>,
    /// The reasons why the node is not ready.
    pub(super) failures: Vec<Label>,
    /// A condition that needs attention, but leaves the node ready.
    pub(super) warning: Option<Label>,
}

impl StoreHealth {
    /// Reads from the store, and collects its status.
    pub(super) async fn check(sources: &Sources) -> Self {
        let mut unavailable = None;
        let mut status = None;
        let mut full = None;
        if let Some(coordinator) = sources.coordinator.get() {
            let store = coordinator
                .store()
                .in_class(Class::System)
                .within(READ_LIMIT);
            let etcd = check_etcd(&store, &coordinator.client().root);
            let (read, etcd) = join(store.probe(), etcd).await;
            let error = read.err();
            unavailable = error.map(|error| format!("the store is unavailable: {error}").into());
            full = etcd.full.filter(|_| unavailable.is_none());
            let bytes = store.stored_bytes().map(|bytes| bytes as u64);
            status = Some(StoreStatus {
                bytes,
                bytes_max: bytes.map(|_| store.limits().bytes_max as u64),
                problem: etcd.restored.filter(|_| unavailable.is_none()),
                ..empty(store.kind())
            });
        } else if sources.settings.store {
            unavailable = Some("the store has not started".into());
        }
        #[cfg(feature = "raft")]
        if let Some(raft) = sources.raft.get() {
            let raft = raft.status();
            // A problem states the cause, which need not be the lack of a majority.
            let lacks_leader = |raft: &RaftStatus| raft.leader.is_none() && raft.problem.is_none();
            if status.is_none() && raft.as_ref().is_some_and(lacks_leader) {
                unavailable = Some("the store is waiting for a majority of its nodes".into());
            }
            let own = sources.node.runtime().node();
            let has_read = unavailable.is_none();
            status =
                Some(raft.map_or_else(|| empty("raft"), |raft| replicated(raft, own, has_read)));
        }
        Self::assess(status, unavailable, full)
    }

    /// `full` describes an engine that does not report its size, if it is full. A full store leaves
    /// the node ready: all nodes share it, and they must stay reachable so that keys can be deleted.
    fn assess(
        mut status: Option<StoreStatus>,
        unavailable: Option<Label>,
        mut full: Option<Label>,
    ) -> Self {
        let mut health = Self::default();
        let problem = status.as_ref().and_then(|status| status.problem.clone());
        health
            .failures
            .extend(problem.into_iter().chain(unavailable));
        let size = status
            .as_ref()
            .and_then(|status| status.bytes.zip(status.bytes_max));
        if let Some((bytes, quota)) = size {
            let free = quota.saturating_sub(bytes);
            let size = format!("{bytes} of {quota} bytes are used");
            let remedy = "delete keys or raise the quota";
            if crate::store::is_full(bytes, quota) {
                full =
                    Some(format!("the store is full, so writes can fail: {size}; {remedy}").into());
            } else if free <= quota / 10 {
                let warning = format!("the store is almost full: {size}; {remedy}");
                health.warning = Some(warning.into());
            }
        }
        if let Some(status) = &mut status {
            status.is_full = full.is_some();
        }
        health.warning = full.or(health.warning);
        Self { status, ..health }
    }
}

/// The conditions of an etcd cluster under which reads still succeed.
#[derive(Default)]
struct EtcdHealth {
    restored: Option<Label>,
    full: Option<Label>,
}

async fn check_etcd(store: &Store, root: &str) -> EtcdHealth {
    let mut health = EtcdHealth::default();
    if store.engine_kind() != EngineKind::Etcd {
        return health;
    }
    // A full cluster rejects every transaction that contains a put, even one that never runs.
    // Unlike listing the alarms, this also detects a cluster that is still over its quota
    // after the alarm was disarmed.
    let key = format!("{root}/ready");
    let never = [Compare::exists(&*key), Compare::missing(&*key)];
    let write = Transaction::when(never).then([Operation::put(&*key, "")]);
    let (checked, written) = join(store.check_restore(root), store.transact(write)).await;
    if let Err(restored @ Unavailable::Restored { .. }) = checked {
        health.restored = Some(restored.to_string().into());
    } else if let Err(error) = written {
        health.full = error.full_reason().map(Into::into);
    }
    health
}

fn empty(engine: &str) -> StoreStatus {
    StoreStatus {
        engine: engine.into(),
        leader: None,
        term: 0,
        voters: BTreeSet::new(),
        learners: BTreeSet::new(),
        last_index: 0,
        applied_index: 0,
        lag: BTreeMap::new(),
        bytes: None,
        bytes_max: None,
        is_full: false,
        problem: None,
        fault_tolerance: None,
    }
}

/// Returns the status of the member `own`. `has_read` is `true` if a linearizable read has just
/// succeeded on it.
#[cfg(feature = "raft")]
fn replicated(raft: RaftStatus, own: NodeId, has_read: bool) -> StoreStatus {
    // A follower also receives heartbeats from a leader that has lost its quorum, so only a
    // read shows that there is one.
    let has_quorum = has_read || (raft.has_quorum && raft.leader == Some(own));
    let last_index = raft.last_index.unwrap_or(0);
    let lag = |last: Option<u64>| last_index.saturating_sub(last.unwrap_or(0));
    let replicated = raft.replicated.into_iter();
    StoreStatus {
        engine: "raft".into(),
        leader: if has_quorum { raft.leader } else { None },
        term: raft.term,
        voters: raft.voters,
        learners: raft.learners,
        last_index,
        applied_index: raft.applied_index.unwrap_or(0),
        lag: replicated.map(|(node, last)| (node, lag(last))).collect(),
        bytes: Some(raft.bytes as u64),
        bytes_max: Some(raft.bytes_max as u64),
        is_full: false,
        problem: raft.problem.map(Label::from),
        fault_tolerance: raft.fault_tolerance,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problem_of_a_member_fails_readiness_even_if_reads_succeed() {
        let status = StoreStatus {
            problem: Some("repairing".into()),
            ..empty("raft")
        };
        let health = StoreHealth::assess(Some(status), None, None);
        assert_eq!(health.failures, ["repairing"]);
    }
}

//! Safeguards for an etcd cluster, which is configured elsewhere and may have other clients.

use std::time::Duration;

use super::config::SystemConfig;
use crate::label::Label;
use crate::process::Node;
use crate::runtime::Clock as _;
use crate::store::{Compare, Operation, Store, TransactError, Transaction, Unknown, Value};

/// The key whose value names the cluster that owns the records of cluster children and actors. It
/// has no lease, because those outlive the nodes. The cluster supervisor ignores it.
const OWNER: &str = "steadfast-cluster/name";

/// The value of [`OWNER`] with which an operator admits every cluster.
const ANY_CLUSTER: &[u8] = b"*";

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// This node cannot run cluster children on its etcd.
#[derive(Debug, thiserror::Error)]
pub(super) enum ClaimError {
    #[error("cannot record the cluster name in the key `{OWNER}`")]
    Store(#[from] TransactError),
    #[error(
        "etcd holds the cluster children and actors of cluster `{}`, but this is cluster `{ours}`: \
         give each cluster its own `etcd_prefix`. If the cluster has a new name, stop the nodes with \
         the old one and run `etcdctl del {prefix}{OWNER}`",
        .theirs.escape_ascii()
    )]
    OtherCluster {
        theirs: Value,
        ours: Label,
        prefix: String,
    },
}

/// Checks that the records of cluster children belong to this node's cluster, and claims them if
/// they have no owner. Retries for up to the start limit.
pub(super) async fn claim(
    node: &Node,
    config: &SystemConfig,
    store: &Store,
) -> Result<(), ClaimError> {
    let runtime = node.runtime();
    let deadline = runtime.now() + config.start_limit;
    let owner = loop {
        match claim_once(store, &config.cluster).await {
            Err(error) if is_transient(&error) && runtime.now() < deadline => {
                runtime.sleep(RETRY_DELAY).await;
            }
            result => break result?,
        }
    };
    match owner {
        Some(theirs) if ![config.cluster.as_bytes(), ANY_CLUSTER].contains(&theirs.as_bytes()) => {
            Err(ClaimError::OtherCluster {
                theirs,
                ours: config.cluster.clone(),
                prefix: config.etcd_prefix.clone(),
            })
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the owner, or else makes `cluster` the owner. Idempotent.
async fn claim_once(store: &Store, cluster: &str) -> Result<Option<Value>, TransactError> {
    let read = [Operation::read(OWNER)];
    let claim = Transaction::when([Compare::missing(OWNER)])
        .then([Operation::put(OWNER, cluster)])
        .otherwise(read.clone());
    let transacted = match store.transact(claim).await {
        // A node can start while etcd is full, and then leaves the claim to a later one.
        Err(TransactError::Unknown(Unknown::Full { .. })) => {
            store.transact(Transaction::of(read)).await?
        }
        result => result?,
    };
    let entry = transacted
        .readings()
        .find_map(|reading| reading.entries.first());
    Ok(entry.map(|entry| entry.value.clone()))
}

const fn is_transient(error: &TransactError) -> bool {
    matches!(error, TransactError::Unknown(_))
        || matches!(error, TransactError::Unavailable(cause) if cause.is_retryable())
}

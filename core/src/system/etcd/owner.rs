//! The key that names the cluster to which a prefix belongs.

use super::retry::retry;
use crate::label::Label;
use crate::process::Node;
use crate::store::{Compare, Operation, ReadError, Store, TransactError, Transaction, Value};
use crate::system::config::SystemConfig;

/// The key whose value names the cluster that owns the records of cluster children and actors, and
/// a derived prefix. It has no lease, because those outlive the nodes. The cluster supervisor ignores it.
pub(super) const OWNER: &str = "steadfast-cluster/name";

/// The value of [`OWNER`] with which an operator admits every cluster.
const ANY_CLUSTER: &[u8] = b"*";

/// This node cannot run cluster children on its etcd.
#[derive(Debug, thiserror::Error)]
pub(in crate::system) enum ClaimError {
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
/// they have no owner. Retries for up to the start limit. `store` already adds `prefix`.
pub(in crate::system) async fn claim(
    node: &Node,
    config: &SystemConfig,
    store: &Store,
    prefix: &str,
) -> Result<(), ClaimError> {
    let request = || claim_once(store, &config.cluster);
    let owner = retry(node, config, is_transient, request).await?;
    match owner {
        Some(theirs) if ![config.cluster.as_bytes(), ANY_CLUSTER].contains(&theirs.as_bytes()) => {
            Err(ClaimError::OtherCluster {
                theirs,
                ours: config.cluster.clone(),
                prefix: prefix.to_owned(),
            })
        }
        Some(_) | None => Ok(()),
    }
}

/// Returns the owner, or else makes `cluster` the owner. Idempotent.
async fn claim_once(store: &Store, cluster: &str) -> Result<Option<Value>, TransactError> {
    let claim = Transaction::when([Compare::missing(OWNER)])
        .then([Operation::put(OWNER, cluster)])
        .otherwise([Operation::read(OWNER)]);
    let transacted = match store.transact(claim).await {
        // A node can start while etcd is full, and then leaves the claim to a later one.
        // Early 3.4 releases then reject even a transaction that only reads.
        Err(full) if full.is_full() => {
            return match store.get(OWNER).await {
                Ok(entry) => Ok(entry.map(|entry| entry.value)),
                Err(ReadError::Unavailable(cause)) => Err(cause.into()),
                Err(_) => Err(full),
            };
        }
        result => result?,
    };
    let entry = transacted
        .readings()
        .find_map(|reading| reading.entries.first());
    Ok(entry.map(|entry| entry.value.clone()))
}

pub(super) const fn is_transient(error: &TransactError) -> bool {
    matches!(error, TransactError::Unknown(_))
        || matches!(error, TransactError::Unavailable(cause) if cause.is_retryable())
}

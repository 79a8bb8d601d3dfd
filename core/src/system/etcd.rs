//! Safeguards for an etcd cluster, which is configured elsewhere and may have other clients.

use std::time::Duration;

use super::config::SystemConfig;
use crate::failure::Severity;
use crate::label::Label;
use crate::process::{Context, Node};
use crate::runtime::Clock as _;
use crate::store::{Compare, Operation, ReadError, Store, TransactError, Transaction, Value};
use crate::supervision::ChildSpec;
use crate::telemetry;

/// The key whose value names the cluster that owns the records of cluster children and actors. It
/// has no lease, because those outlive the nodes. The cluster supervisor ignores it.
const OWNER: &str = "steadfast-cluster/name";

/// The value of [`OWNER`] with which an operator admits every cluster.
const ANY_CLUSTER: &[u8] = b"*";

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The default of etcd's `--quota-backend-bytes`.
const DEFAULT_QUOTA: u64 = 2 << 30;

/// The interval between requests for etcd's size, and the additional delay if one is denied.
const USAGE_INTERVAL: Duration = Duration::from_secs(1);
const DENIED_DELAY: Duration = Duration::from_secs(3_600);

/// The tenths of the quota from which each further tenth is reported.
const WARNING_TENTHS: u64 = 5;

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
                let delay = runtime.interval("system.etcd.retry", RETRY_DELAY);
                runtime.sleep(delay).await;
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

const fn is_transient(error: &TransactError) -> bool {
    matches!(error, TransactError::Unknown(_))
        || matches!(error, TransactError::Unavailable(cause) if cause.is_retryable())
}

#[derive(Debug, thiserror::Error)]
#[error(
    "etcd uses {bytes} of its quota of {quota} bytes, and rejects writes once it is full: set or \
     shorten its `--auto-compaction-retention`, or raise its `--quota-backend-bytes`. If it has \
     another quota, set this node's `quota_bytes` to that"
)]
struct FillingUp {
    bytes: u64,
    quota: u64,
}

/// Returns the process that reports an etcd that is filling up, if the store reports its size.
pub(super) fn usage_monitor(config: &SystemConfig, store: &Store) -> Option<ChildSpec> {
    drop(store.usage()?);
    let store = store.clone();
    let quota = config
        .quota_bytes
        .map_or(DEFAULT_QUOTA, |bytes| bytes as u64);
    let body = move |context| monitor_usage(context, store.clone(), quota);
    Some(ChildSpec::worker("store-usage", body))
}

async fn monitor_usage(context: Context, store: Store, assumed_quota: u64) {
    let mut reported_tenths = 0;
    while let Some(request) = store.usage() {
        match request.await {
            Ok(usage) => {
                let bytes = usage.bytes;
                let quota = usage.quota.unwrap_or(assumed_quota);
                let tenths = (bytes.saturating_mul(10) / quota.max(1)).min(9);
                if tenths >= WARNING_TENTHS && tenths > reported_tenths {
                    reported_tenths = tenths;
                    let failure = context.node().failure(FillingUp { bytes, quota });
                    failure.report(Severity::Warning);
                } else if tenths < WARNING_TENTHS - 1 {
                    // The margin keeps a size near the threshold from repeating the incident.
                    reported_tenths = 0;
                }
            }
            // The readiness probe reports an outage.
            Err(error) if error.is_retryable() => {}
            Err(error) => {
                telemetry::system::store_usage_unknown(context.runtime(), &error.to_string());
                context.sleep(DENIED_DELAY).await;
            }
        }
        context.sleep(USAGE_INTERVAL).await;
    }
}

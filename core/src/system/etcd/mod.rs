//! Safeguards for an etcd cluster, which is configured elsewhere and may have other clients.
//!
//! | file | contents |
//! |---|---|
//! | `retry.rs` | retries of the requests at startup |
//! | `owner.rs` | the key that names the cluster to which a prefix belongs |
//! | `prefix.rs` | the choice of a node's prefix |
//! | `releases.rs` | the check of the members' releases |
//! | `compaction.rs` | the process that compacts the history |
//! | `usage.rs` | the process that warns before etcd is full |

mod compaction;
mod owner;
mod prefix;
mod releases;
mod retry;
mod usage;

pub(super) use owner::claim;

use super::config::SystemConfig;
use super::error::SystemError;
use crate::process::Node;
use crate::store::Store;
use crate::supervision::ChildSpec;

/// Checks that the node may use this etcd, and returns the prefix that it must add to its keys.
pub(super) async fn prepare(
    node: &Node,
    config: &SystemConfig,
    store: &Store,
) -> Result<String, SystemError> {
    let source = prefix::source(node, config, store)?;
    // This precedes the first write, so that a refused node leaves no key.
    let checked = releases::check(node, config, store).await;
    checked.map_err(|error| SystemError::start("store", error))?;
    match source {
        prefix::Source::Fixed(prefix) => Ok(prefix),
        prefix::Source::ClusterName => prefix::derive(node, config, store).await,
    }
}

/// Returns the processes that maintain and monitor etcd while the node runs.
pub(super) fn workers(config: &SystemConfig, store: &Store) -> Vec<ChildSpec> {
    let workers = [
        usage::monitor(config, store),
        releases::monitor(config, store),
        compaction::compactor(config, store),
    ];
    workers.into_iter().flatten().collect()
}

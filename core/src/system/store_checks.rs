//! Checks at startup that the store suits the node's other settings.

use super::config::{StoreSettings, SystemConfig};
use super::error::SystemError;
use crate::process::Node;
use crate::runtime::Storage as _;
use crate::store::{EngineKind, Store};
use crate::telemetry;

/// Fails if the data directory holds a Raft store, but another engine is configured.
///
/// The node would abandon the data, issue its fencing tokens again, and share no locks with the
/// nodes that still use Raft.
pub(super) async fn refuse_unused_raft_data(
    node: &Node,
    config: &SystemConfig,
) -> Result<(), SystemError> {
    let has_other_engine = !matches!(config.store, None | Some(StoreSettings::Raft { .. }));
    if config.data.is_none() || !has_other_engine {
        return Ok(());
    }
    let files = node.runtime().list("store/").await;
    let files = files.map_err(|error| SystemError::start("store", error))?;
    if files.is_empty() {
        return Ok(());
    }
    Err(SystemError::Config {
        field: "store",
        problem: "is not `raft`, but the data directory holds a Raft store: select `raft` to keep \
                  using it, or stop all nodes and remove the setting `data` to abandon it"
            .into(),
    })
}

/// Fails if a node of a cluster with several `nodes` would have a store of its own. `supplied` is
/// the store that the application has made, if any.
pub(super) fn refuse_unshared_store(
    config: &SystemConfig,
    supplied: Option<&Store>,
    nodes: usize,
) -> Result<(), SystemError> {
    if !has_memory_store(config, supplied) || nodes == 1 || config.allow_unshared_store {
        return Ok(());
    }
    Err(SystemError::Config {
        field: "store",
        problem: "is in memory, so the node's locks, elections and cluster children would not \
                  exclude those of its peers: select `raft` or `etcd`, or set \
                  `allow_unshared_store = true`"
            .into(),
    })
}

/// Fails if actors have a `CheckpointStore` that outlives the store which issues its fencing tokens.
///
/// After a restart, the database would reject each actor until the tokens have passed that of its row.
pub(super) fn refuse_token_reset(
    config: &SystemConfig,
    supplied: Option<&Store>,
    has_database: bool,
) -> Result<(), SystemError> {
    if !has_database || !has_memory_store(config, supplied) || config.allow_fencing_token_reset {
        return Ok(());
    }
    Err(SystemError::Config {
        field: "store",
        problem: "is in memory, so a restart resets the fencing tokens, and the actors' \
                  `CheckpointStore` then rejects their loads and saves: set `data` or select `etcd`. \
                  If the database does not outlive the node, set `allow_fencing_token_reset = true`"
            .into(),
    })
}

fn has_memory_store(config: &SystemConfig, supplied: Option<&Store>) -> bool {
    match supplied {
        Some(store) => store.engine_kind() == EngineKind::Local,
        None => matches!(config.store, Some(StoreSettings::Memory {})),
    }
}

/// Logs the settings under which the store keeps less than they suggest. They are not incidents,
/// because tests and examples choose them on purpose.
pub(super) fn warn(node: &Node, config: &SystemConfig, store: &Store, has_actors: bool) {
    let runtime = node.runtime();
    let is_in_memory = store.engine_kind() == EngineKind::Local;
    if is_in_memory && has_actors {
        telemetry::system::checkpoints_in_memory(runtime);
    }
    if let Some(data) = &config.data
        && (is_in_memory || store.engine_kind() == EngineKind::Etcd)
    {
        telemetry::system::data_unused(runtime, data, store.kind());
    }
}

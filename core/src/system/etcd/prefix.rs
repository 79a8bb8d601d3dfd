//! The choice of the prefix of a node's keys in etcd.
//!
//! Without the setting `etcd_prefix`, releases before 0.2.0 used no prefix, and only their cluster
//! children marked the keys as theirs. A node that derived a prefix beside those keys would lack its
//! data, and share no locks with the other nodes. A cluster that only takes locks has no keys at all
//! while it is idle. A cluster therefore counts as new only if etcd was unused before its first
//! derived prefix, and every key is known to belong to another cluster.
//!
//! It then writes a [record](RECORDS), which spares later starts the search, and [`OWNER`] under its
//! prefix. The record is outside the prefix, so that the application cannot delete it.

use super::owner::{self, OWNER};
use super::retry::retry;
use crate::process::Node;
use crate::store::{
    Compare, Key, KeyRange, Operation, Order, Read, ReadError, Reading, Revision, Store,
    TransactError, Transaction, Value, etcd,
};
use crate::system::config::SystemConfig;
use crate::system::error::SystemError;
use crate::system::status;

/// The start of the key that records a derived prefix. The cluster name follows, and is also the
/// value. Such a key has no `/`, so it is under no cluster's prefix.
const RECORDS: &str = "steadfast-prefix:";

/// The maximum number of other clusters that a search skips.
const CLUSTERS_MAX: usize = 1_000;
/// The maximum number of `/` in the prefix of a cluster that a search recognizes.
const DEPTH_MAX: usize = 8;

pub(super) enum Source {
    Fixed(String),
    ClusterName,
}

/// Returns the source of the prefix, or an error if the settings do not identify the cluster.
pub(super) fn source(
    node: &Node,
    config: &SystemConfig,
    store: &Store,
) -> Result<Source, SystemError> {
    let is_unnamed = config.cluster == SystemConfig::default().cluster;
    let problem = if let Some(prefix) = &config.etcd_prefix {
        return Ok(Source::Fixed(prefix.clone()));
    } else if store.is_prefixed() || is_unnamed && !status::has_sockets(node) {
        // A simulated etcd exists only for one test.
        return Ok(Source::Fixed(String::new()));
    } else if is_unnamed {
        "must be set with etcd, because it keeps the keys of clusters apart: give a new cluster a \
         name. If this one has run on a release before 0.2.0, set `etcd_prefix = \"\"` instead"
    } else if config.cluster.is_empty() || config.cluster.contains('/') {
        "is empty or contains `/`, so its prefix in etcd could overlap with another: set `etcd_prefix`"
    } else {
        return Ok(Source::ClusterName);
    };
    Err(SystemError::Config {
        field: "cluster",
        problem: problem.into(),
    })
}

/// The result of a search for a cluster's data.
enum Found {
    /// The cluster is new, or already has the derived prefix.
    Derived,
    /// The cluster owns the keys without a prefix.
    Unprefixed,
    /// The cluster owns this prefix, which is not the only one or not the derived one.
    Elsewhere(Vec<u8>),
    /// The cluster may have run without a prefix, for this reason.
    InDoubt(String),
}

/// Returns the prefix of a cluster that has a name but no `etcd_prefix`.
pub(super) async fn derive(
    node: &Node,
    config: &SystemConfig,
    store: &Store,
) -> Result<String, SystemError> {
    let derived = format!("{}/", config.cluster);
    let is_transient =
        |error: &ReadError| matches!(error, ReadError::Unavailable(cause) if cause.is_retryable());
    let request = || search(store, &config.cluster, &derived);
    let found = retry(node, config, is_transient, request).await;
    let problem = match found.map_err(|error| SystemError::start("store", error))? {
        Found::Unprefixed => return Ok(String::new()),
        Found::Derived => {
            let request = || record(store, &config.cluster);
            let recorded = retry(node, config, owner::is_transient, request).await;
            recorded.map_err(|error| SystemError::start("store", error))?;
            let store = store.clone().prefixed(&derived);
            let claimed = owner::claim(node, config, &store, &derived).await;
            claimed.map_err(|error| SystemError::start("store", error))?;
            return Ok(derived);
        }
        Found::Elsewhere(prefix) => format!(
            "is not set, but etcd has data of cluster `{}` under the prefix \"{}\": set it to that \
             prefix to use that data, or else to {derived:?}",
            config.cluster,
            prefix.escape_ascii()
        ),
        Found::InDoubt(reason) => format!(
            "is not set, but {reason}: set it to \"\" if this cluster has run without a prefix on a \
             release before 0.2.0, or to {derived:?} if it is new"
        ),
    };
    Err(SystemError::Config {
        field: "etcd_prefix",
        problem: problem.into(),
    })
}

fn record_key(cluster: &[u8]) -> Key {
    [RECORDS.as_bytes(), cluster].concat().into()
}

/// Records that a cluster uses its derived prefix. Idempotent.
async fn record(store: &Store, cluster: &str) -> Result<(), TransactError> {
    let key = record_key(cluster.as_bytes());
    let put = Transaction::when([Compare::missing(&key)]).then([Operation::put(&key, cluster)]);
    match store.transact(put).await {
        // A user who is restricted to the prefix needs no record.
        Err(TransactError::Unavailable(cause)) if etcd::is_denial(&cause) => Ok(()),
        // A node can start while etcd is full, and then leaves the record to a later one.
        Err(error) if error.is_full() => Ok(()),
        result => result.map(drop),
    }
}

/// Returns `true` if the first write to etcd was the record of a derived prefix.
async fn began_with_a_record(store: &Store) -> Result<bool, ReadError> {
    let records = Read::new(KeyRange::prefix(RECORDS));
    let oldest = store.read(records.order(Order::CreateRevision).limit(1));
    let oldest = unless_denied(oldest.await)?.and_then(Reading::into_first);
    Ok(oldest.is_some_and(|record| record.create_revision == Revision::FIRST.next()))
}

async fn search(store: &Store, cluster: &str, derived: &str) -> Result<Found, ReadError> {
    // Every release makes this read at startup, so none has run without a prefix as this user.
    if unless_denied(store.probe().await)?.is_none() {
        return Ok(Found::Derived);
    }
    let owns_unprefixed = owner_of(store, b"")
        .await?
        .is_some_and(|owner| owner.as_bytes() == cluster.as_bytes());
    let has_derived = owner_of(store, derived.as_bytes()).await?.is_some();
    match (owns_unprefixed, has_derived) {
        (true, true) => Ok(Found::Elsewhere(Vec::new())),
        (true, false) => Ok(Found::Unprefixed),
        (false, true) => Ok(Found::Derived),
        (false, false) => search_all_keys(store, cluster, derived).await,
    }
}

/// Looks for a key outside the prefixes of other clusters.
async fn search_all_keys(store: &Store, cluster: &str, derived: &str) -> Result<Found, ReadError> {
    let in_doubt = |reason: &str| Ok(Found::InDoubt(reason.to_owned()));
    let mut rest = KeyRange::all();
    for _ in 0..CLUSTERS_MAX {
        let Some(reading) = unless_denied(store.read(Read::new(rest).limit(1)).await)? else {
            return in_doubt("the etcd user may read only some of the keys without a prefix");
        };
        let Some(entry) = reading.entries.first() else {
            if reading.revision > Revision::FIRST && !began_with_a_record(store).await? {
                return in_doubt("etcd has had keys before");
            }
            return Ok(Found::Derived);
        };
        if entry.key.starts_with(RECORDS.as_bytes()) {
            rest = after_prefix(RECORDS.as_bytes());
            continue;
        }
        let Some((prefix, owner)) = enclosing_prefix(store, &entry.key).await? else {
            let key = entry.key.escape_ascii();
            return in_doubt(&format!(
                "etcd has keys of no known cluster, such as \"{key}\""
            ));
        };
        if prefix == derived.as_bytes() {
            // Another node has just claimed it.
            return Ok(Found::Derived);
        } else if owner.as_bytes() == cluster.as_bytes() {
            return Ok(Found::Elsewhere(prefix));
        }
        rest = after_prefix(&prefix);
    }
    in_doubt("etcd has too many clusters to check them all")
}

/// Returns the keys that follow all those with a prefix.
fn after_prefix(prefix: &[u8]) -> KeyRange {
    let skipped = KeyRange::prefix(prefix);
    let end = skipped.end();
    KeyRange::since(end.unwrap_or_else(|| unreachable!("the prefix ends with `/` or `:`")))
}

/// Returns the shortest prefix of the key that ends with `/` and has an owner, and that owner.
async fn enclosing_prefix(store: &Store, key: &Key) -> Result<Option<(Vec<u8>, Value)>, ReadError> {
    let mut prefix = Vec::new();
    let segments = Vec::from_iter(key.split_inclusive(|byte| *byte == b'/').take(DEPTH_MAX));
    for segment in segments {
        prefix.extend_from_slice(segment);
        if prefix.ends_with(b"/")
            && let Some(owner) = owner_of(store, &prefix).await?
        {
            return Ok(Some((prefix, owner)));
        }
    }
    Ok(None)
}

/// Returns the name of the cluster that owns a prefix, if there is one and the user may read it.
async fn owner_of(store: &Store, prefix: &[u8]) -> Result<Option<Value>, ReadError> {
    let owner = Key::from([prefix, OWNER.as_bytes()].concat());
    let record = prefix.strip_suffix(b"/").map(record_key);
    for key in std::iter::once(owner).chain(record) {
        if let Some(entry) = unless_denied(store.get(key).await)?.flatten() {
            return Ok(Some(entry.value));
        }
    }
    Ok(None)
}

fn unless_denied<T>(result: Result<T, ReadError>) -> Result<Option<T>, ReadError> {
    match result {
        Err(ReadError::Unavailable(cause)) if etcd::is_denial(&cause) => Ok(None),
        result => result.map(Some),
    }
}

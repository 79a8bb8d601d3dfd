//! The serializable configuration of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Deserializer, Serialize};

use super::credentials::{self, EtcdTlsFiles, SecretSource};
use super::error::SystemError;
use super::tls::TlsSettings;
use crate::label::Label;
use crate::registry::RegistryConfig;
use crate::types::{Keys, NodeId};

/// The configuration of a complete node, intended as Steadfast's section of a service's
/// configuration file.
///
/// ```toml
/// id = 1
/// data = "data/1"
/// scopes = { workers = "unique" }
/// store = { engine = "raft" }
///
/// [peers]
/// 1 = "10.0.0.1:7100"
/// 2 = "10.0.0.2:7100"
/// 3 = "10.0.0.3:7100"
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct SystemConfig {
    /// The ID of this node, which must be unique in the cluster. Defaults to 1.
    pub id: NodeId,
    /// The cluster name. Nodes of different clusters do not share registry names, and a
    /// data directory belongs to one cluster. Defaults to `steadfast`, with which etcd needs an
    /// `etcd_prefix`.
    pub cluster: Label,
    /// Whether a node without data bootstraps a cluster or joins one. Applies only to a
    /// replicated `store`. Defaults to `found`.
    pub start: StartMode,
    /// Whether this node stays out of the quorum of a Raft store; see
    /// [`SystemBuilder::learner`](super::SystemBuilder::learner). Defaults to `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub learner: bool,
    /// The `host:port` address of every node in the cluster, including this one. Empty by
    /// default, for a standalone node. If `start` is `join`, this node and one running
    /// member suffice.
    #[serde(with = "peers")]
    pub peers: BTreeMap<NodeId, String>,
    /// The listen address. Defaults to this node's address in `peers`.
    pub listen: Option<String>,
    /// The file or environment variable with the cluster secret, which a node with `peers` needs
    /// unless `tls` replaces it; see [`SystemBuilder::secret`](super::SystemBuilder::secret).
    /// Defaults to the variable `STEADFAST_SECRET`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret: Option<SecretSource>,
    /// Certificate files in place of `secret`, `"off"` for no credentials, or `"optional"` during a
    /// migration. If it is unset, `STEADFAST_TLS=optional` in the environment selects the last.
    pub tls: Option<TlsSettings>,
    /// This node's data directory. Required for a replicated store.
    pub data: Option<PathBuf>,
    /// Whether the node starts although the file system of `data` has no file locks. Nothing then
    /// keeps a second operating-system process from corrupting the files. Defaults to `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_unlocked_data: bool,
    /// The cluster-wide registry scopes, each with `unique` names or `duplicate` names
    /// (groups). They take precedence over scopes of the same name in `registry`.
    pub scopes: BTreeMap<Label, Keys>,
    /// Advanced registry settings. A registry is started if this is set or `scopes` is not
    /// empty. With `peers` or etcd, the default `memory` backend is replaced by `consistent`, which
    /// uses the cluster's `store`. Without one, select `replicated`, or `partitioned` for node-local
    /// names.
    pub registry: Option<RegistryConfig>,
    /// The store for locks, elections and other coordination. Disabled by default.
    pub store: Option<StoreSettings>,
    /// Whether a node with peers starts although its store is in memory. Each node then has its
    /// own locks, leaders and singletons. Defaults to `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_unshared_store: bool,
    /// Whether a node whose actors have a `CheckpointStore` starts although its store is in memory. A
    /// restart resets the fencing tokens, so the database must not outlive the node. Defaults to
    /// `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_fencing_token_reset: bool,
    /// The prefix of all keys if the store is etcd, such as `shop/`. Clusters with different
    /// prefixes can share one etcd. A new cluster defaults to its name and a `/`. A node refuses to
    /// start without this setting if its cluster may have data under another prefix, or under none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd_prefix: Option<String>,
    /// The time for which etcd keeps its history. The nodes compact older revisions, which affects all
    /// clients of that etcd. Defaults to 5 minutes.
    #[serde(rename = "etcd_retention_ms", with = "crate::milliseconds")]
    pub etcd_retention: Duration,
    /// Whether this node leaves the compaction of etcd to others, without which etcd fills up.
    /// Defaults to `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_uncompacted_etcd: bool,
    /// Whether the node accepts a release of etcd that can give one lock to two nodes: any before
    /// 3.4.42, 3.5.28 or 3.6.9 in its series. Also needed if etcd denies its version to the user.
    /// Defaults to `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_unsafe_etcd_release: bool,
    /// Whether `etcd_password` may be sent without TLS to an endpoint that is not a loopback address.
    /// Defaults to `false`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub allow_plaintext_etcd_password: bool,
    /// The file or environment variable with the name of the etcd user. Requires `etcd_password`.
    /// Like that and `etcd_tls`, it is read at startup, and only if `store` selects etcd.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd_user: Option<SecretSource>,
    /// The file or environment variable with the password of `etcd_user`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd_password: Option<SecretSource>,
    /// The certificate files for etcd's `https://` endpoints.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub etcd_tls: Option<EtcdTlsFiles>,
    /// The quota: the maximum total size of the live keys and values in a `memory` or `raft`
    /// store, in bytes. The setting of the leader applies to all nodes. If it is not set, the
    /// store keeps its quota, which is initially 1 GiB.
    ///
    /// With an etcd that does not report its quota, as before 3.6, this is the quota that the
    /// node's warnings assume. It defaults to 2 GiB, as in etcd.
    pub quota_bytes: Option<usize>,
    /// The number of log entries after which a replicated store takes a snapshot. Defaults to
    /// 5,000.
    pub snapshot_entries: Option<u64>,
    /// The growth of the log, in bytes, after which a replicated store takes a snapshot.
    /// Defaults to 32 MiB.
    pub snapshot_bytes: Option<u64>,
    /// The address of the HTTP status server: `host:port`, or a port on the loopback
    /// interface. Disabled by default. Requires the `http` feature.
    #[serde(deserialize_with = "address_or_port")]
    pub http: Option<String>,
    /// The file or environment variable with the bearer token of the status server, which is read at
    /// startup. If it is set, every client gets only probes and metrics without it, even on loopback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http_token: Option<SecretSource>,
    /// The path of the Unix socket through which `steadfastctl` operates this node. Disabled by
    /// default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub control: Option<PathBuf>,
    /// The session TTL, after which the locks and leaderships of a failed node are
    /// released. Defaults to 10 seconds. A session is renewed after each third of this time, so a
    /// pause of two thirds of it can end the session.
    #[serde(rename = "session_ttl_ms", with = "crate::milliseconds")]
    pub session_ttl: Duration,
    /// Timeout for the store to read its files at startup, and then to become available. It
    /// does not run while the node receives a snapshot. Defaults to 60 seconds.
    #[serde(rename = "start_limit_ms", with = "crate::milliseconds")]
    pub start_limit: Duration,
    /// Timeout for each step of a [stop](super::System::stop), and for each message or hook of a
    /// cluster child during it. Defaults to 10 seconds.
    #[serde(rename = "stop_limit_ms", with = "crate::milliseconds")]
    pub stop_limit: Duration,
}

impl Default for SystemConfig {
    fn default() -> Self {
        Self {
            id: NodeId(1),
            cluster: "steadfast".into(),
            start: StartMode::Found,
            learner: false,
            peers: BTreeMap::new(),
            listen: None,
            secret: None,
            tls: None,
            data: None,
            allow_unlocked_data: false,
            scopes: BTreeMap::new(),
            registry: None,
            store: None,
            allow_unshared_store: false,
            allow_fencing_token_reset: false,
            etcd_prefix: None,
            etcd_retention: Duration::from_secs(300),
            allow_uncompacted_etcd: false,
            allow_unsafe_etcd_release: false,
            allow_plaintext_etcd_password: false,
            etcd_user: None,
            etcd_password: None,
            etcd_tls: None,
            quota_bytes: None,
            snapshot_entries: None,
            snapshot_bytes: None,
            http: None,
            http_token: None,
            control: None,
            session_ttl: Duration::from_secs(10),
            start_limit: Duration::from_secs(60),
            stop_limit: Duration::from_secs(10),
        }
    }
}

/// The way a node without data enters the cluster of a replicated store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum StartMode {
    /// Voters without data bootstrap a cluster together, once all of them are running.
    #[default]
    Found,
    /// The node joins an existing cluster and never bootstraps one. The first node's data
    /// is created by [`SystemBuilder::bootstrap`](super::SystemBuilder::bootstrap).
    Join,
}

/// The store that the nodes use for coordination.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "engine", rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
pub enum StoreSettings {
    /// An in-memory store, for a standalone node.
    Memory {},
    /// A store replicated across the cluster with Raft. Requires the `raft` feature.
    Raft {
        /// The voters. Must be the same on every node at its first start. Defaults to all
        /// `peers`. A peer that is not listed joins as a learner. If `start` is `join`, the
        /// nodes eligible to become voters, by default all.
        #[serde(default)]
        voters: BTreeSet<NodeId>,
        /// The election timeout: the minimum time without a leader after one fails. Must
        /// exceed the slowest round trip and disk write. Defaults to 200 ms.
        #[serde(
            default = "election",
            rename = "election_ms",
            with = "crate::milliseconds"
        )]
        election: Duration,
    },
    /// An etcd cluster. Requires the `etcd` feature.
    Etcd {
        /// The member endpoints, as `http://host:2379`.
        endpoints: Vec<String>,
    },
}

const fn election() -> Duration {
    Duration::from_millis(200)
}

impl StoreSettings {
    /// Returns the default settings for a store replicated across all nodes with Raft.
    #[must_use]
    pub const fn raft() -> Self {
        Self::Raft {
            voters: BTreeSet::new(),
            election: election(),
        }
    }
}

impl SystemConfig {
    /// Validates the configuration.
    ///
    /// # Errors
    ///
    /// Returns [`SystemError::Config`] with the first invalid field.
    pub fn validate(&self) -> Result<(), SystemError> {
        reject(self.machine_problem())?;
        self.validate_components()
    }

    /// Validates the settings that also apply to a node whose caller supplies the runtime.
    pub(super) fn validate_components(&self) -> Result<(), SystemError> {
        reject(if !self.is_replicated() && self.start == StartMode::Join {
            let problem = "is `join`, but `store` is not replicated: there is nothing to join";
            Some(("start", problem.to_owned()))
        } else if self.session_ttl.is_zero() {
            Some(("session_ttl_ms", "must not be zero".to_owned()))
        } else if self.etcd_retention.is_zero() {
            Some(("etcd_retention_ms", "must not be zero".to_owned()))
        } else {
            self.unexpanded_path()
                .or_else(|| self.store_problem())
                .or_else(|| credentials::problem(self))
        })
    }

    /// Returns the problem if a path starts with `~`. Only a shell expands that, so the node would
    /// find its files only while it is started in the same working directory.
    fn unexpanded_path(&self) -> Option<(&'static str, String)> {
        for (field, path) in [("data", &self.data), ("control", &self.control)] {
            let Some(path) = path else { continue };
            if path.as_os_str().as_encoded_bytes().starts_with(b"~") {
                let literal = Path::new(".").join(path);
                let problem = format!(
                    "is {path:?}, but `~` is not expanded: use an absolute path, or write \
                     {literal:?} for a directory of that name in the working directory"
                );
                return Some((field, problem));
            }
        }
        None
    }

    const fn is_replicated(&self) -> bool {
        matches!(self.store, Some(StoreSettings::Raft { .. }))
    }

    /// Returns `true` if `node` never bootstraps a cluster. The voters bootstrap one of which no
    /// other peer is a member.
    pub(super) fn joins(&self, node: NodeId) -> bool {
        let is_outside = matches!(
            &self.store,
            Some(StoreSettings::Raft { voters, .. }) if !voters.is_empty() && !voters.contains(&node)
        );
        is_outside || self.requests_join()
    }

    /// Returns `true` if the node joins regardless of the voters, which then need not be its peers.
    fn requests_join(&self) -> bool {
        self.start == StartMode::Join || (self.learner && self.is_replicated())
    }

    /// Returns the first problem with the addresses or the data directory.
    fn machine_problem(&self) -> Option<(&'static str, String)> {
        let is_alone = self.peers.is_empty();
        if !is_alone && !self.peers.contains_key(&self.id) {
            let id = self.id.0;
            Some(("peers", format!("has no address for this node ({id})")))
        } else if is_alone && self.listen.is_some() {
            let problem = "is set, but `peers` is empty: no node would connect";
            Some(("listen", problem.to_owned()))
        } else if self.is_replicated() && self.data.is_none() {
            let problem = "is not set, but a replicated store needs a directory";
            Some(("data", problem.to_owned()))
        } else {
            self.shared_address()
        }
    }

    /// Returns the problem if two peers have the same address.
    fn shared_address(&self) -> Option<(&'static str, String)> {
        let mut nodes = BTreeMap::new();
        // With port 0, each node gets a port of its own.
        let mut fixed = self
            .peers
            .iter()
            .filter(|(_, address)| !address.ends_with(":0"));
        fixed.find_map(|(node, address)| {
            let other = nodes.insert(address.trim().to_ascii_lowercase(), node.0)?;
            let problem = format!(
                "has the address {address:?} for both {other} and {}",
                node.0
            );
            Some(("peers", problem))
        })
    }

    /// Returns the first setting of the store that is invalid or contradicts another.
    fn store_problem(&self) -> Option<(&'static str, String)> {
        let sizes = [
            ("quota_bytes", self.quota_bytes.map(|bytes| bytes as u64)),
            ("snapshot_entries", self.snapshot_entries),
            ("snapshot_bytes", self.snapshot_bytes),
        ];
        if let Some((field, _)) = sizes.into_iter().find(|(_, size)| *size == Some(0)) {
            return Some((field, "must not be zero".to_owned()));
        }
        if matches!(&self.store, Some(StoreSettings::Etcd { endpoints }) if endpoints.is_empty()) {
            return Some(("store", "has no etcd endpoints".to_owned()));
        }
        let Some(StoreSettings::Raft { voters, election }) = &self.store else {
            return None;
        };
        let millis = election.as_millis();
        let is_static = !self.requests_join() && !self.peers.is_empty();
        let unknown = voters
            .iter()
            .find(|voter| is_static && !self.peers.contains_key(voter));
        if let Some(voter) = unknown {
            let problem = format!("has the voter {}, which is not in `peers`", voter.0);
            Some(("store", problem))
        } else if self.session_ttl < election.saturating_mul(3) {
            let problem = format!(
                "must be at least three times `election_ms` ({millis}), or every change of leader \
                 would end the sessions; ten times is recommended"
            );
            Some(("session_ttl_ms", problem))
        } else if self.start_limit < election.saturating_mul(2) {
            let problem = format!(
                "must be at least twice `election_ms` ({millis}), or the start would time out \
                 before the first election"
            );
            Some(("start_limit_ms", problem))
        } else {
            None
        }
    }
}

fn reject(problem: Option<(&'static str, String)>) -> Result<(), SystemError> {
    let Some((field, problem)) = problem else {
        return Ok(());
    };
    let problem = problem.into();
    Err(SystemError::Config { field, problem })
}

/// Returns `later`, with the scopes of both, and the settings of `earlier` in place of defaults.
pub(super) fn merge_registry(earlier: RegistryConfig, later: RegistryConfig) -> RegistryConfig {
    fn select<T: PartialEq>(earlier: T, later: T, default: &T) -> T {
        if later == *default { earlier } else { later }
    }
    let default = RegistryConfig::default();
    RegistryConfig {
        backend: select(earlier.backend, later.backend, &default.backend),
        owner_only: select(earlier.owner_only, later.owner_only, &default.owner_only),
        indexes: select(earlier.indexes, later.indexes, &default.indexes),
        scopes: earlier.scopes.into_iter().chain(later.scopes).collect(),
        entries_max: select(earlier.entries_max, later.entries_max, &default.entries_max),
        watch_capacity: select(
            earlier.watch_capacity,
            later.watch_capacity,
            &default.watch_capacity,
        ),
        deadline_ms: select(earlier.deadline_ms, later.deadline_ms, &default.deadline_ms),
        monitor: select(earlier.monitor, later.monitor, &default.monitor),
    }
}

/// Deserializes an address, or a port that is written as a number.
fn address_or_port<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected \"host:port\", or a port up to 65535")]
    enum Address {
        Text(String),
        Port(u16),
    }
    let address = Option::deserialize(deserializer)?;
    Ok(address.map(|address| match address {
        Address::Text(text) => text,
        Address::Port(port) => port.to_string(),
    }))
}

/// Serializes node IDs as string keys, because some formats allow no other keys.
mod peers {
    use std::collections::BTreeMap;

    use serde::de::{Deserialize as _, Error as _};
    use serde::{Deserializer, Serializer};

    use crate::types::NodeId;

    pub(super) fn serialize<S: Serializer>(
        peers: &BTreeMap<NodeId, String>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        let entry = |(node, address): (&NodeId, _)| (node.0.to_string(), address);
        serializer.collect_map(peers.iter().map(entry))
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<BTreeMap<NodeId, String>, D::Error> {
        let peers = BTreeMap::<String, String>::deserialize(deserializer)?;
        let number = |(node, address): (String, String)| match node.parse() {
            Ok(number) => Ok((NodeId(number), address)),
            Err(_) => Err(D::Error::custom(format_args!(
                "{node:?} is not a valid node id: write `1 = \"host:port\"`"
            ))),
        };
        peers.into_iter().map(number).collect()
    }
}

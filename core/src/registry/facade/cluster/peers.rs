//! Access to the cluster's records: at the start of a node, and to request a switch.

use std::collections::BTreeSet;
use std::time::Duration;

use super::records::{Choice, ClusterBackend, NodeBackend, NodeRecord, Present, Records, Switch};
use crate::label::Label;
use crate::registry::config::BackendConfig;
use crate::registry::consistent::{decoded, encoded};
use crate::registry::facade::switch::{SwitchError, all_entries};
use crate::registry::facade::{Registry, StartRegistryError};
use crate::runtime::{AnyRuntime, Clock as _, Identity as _, NodeId, timeout};
use crate::store::{
    Compare, Entry, Key, KeyRange, Operand, Operation, Relation, Reserve, Revision, Store,
    Transaction,
};

/// The TTL of a node's record.
pub(super) const TTL: Duration = Duration::from_secs(10);
/// The timeout of a request to the store.
pub(super) const REQUEST_LIMIT: Duration = Duration::from_secs(2);
/// The interval between reads during a switch. Unlike a watch, a read does not depend on this
/// node's replica of the store.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(250);

/// The cluster of a system's registry.
pub(crate) struct Peers {
    pub(crate) store: Store,
    pub(crate) cluster: Label,
    /// The backend in the node's configuration.
    pub(crate) configured: BackendConfig,
    /// Whether `configured` is only the default, which yields to the backend of the running nodes.
    pub(crate) is_default: bool,
    /// The default for `replicated`, or `None` if the nodes share only the store.
    pub(crate) replicated: Option<BackendConfig>,
    /// The time for which the node's start waits for the store.
    pub(crate) start_limit: Duration,
    /// Returns the nodes that belong to the cluster, whether or not they are running.
    pub(crate) members: Box<dyn Fn() -> BTreeSet<NodeId> + Send + Sync>,
}

impl Peers {
    fn key(&self, suffix: &[u8]) -> Key {
        let root = format!(
            "steadfast/registry-backend/{}/",
            self.cluster.replace('/', "%2F")
        );
        [root.as_bytes(), suffix].concat().into()
    }

    pub(super) fn range(&self) -> KeyRange {
        KeyRange::prefix(self.key(b""))
    }

    pub(super) fn node_key(&self, node: NodeId) -> Key {
        self.key(format!("nodes/{}", node.0).as_bytes())
    }

    /// Returns the settings of a backend: the configured ones, or else the defaults.
    pub(super) fn config(&self, backend: ClusterBackend) -> Result<BackendConfig, Label> {
        match backend {
            _ if backend.kind() == self.configured.kind() => Ok(self.configured.clone()),
            ClusterBackend::Consistent => Ok(BackendConfig::consistent(Default::default())),
            ClusterBackend::Replicated => self
                .replicated
                .clone()
                .ok_or_else(|| "the backend `replicated` needs `peers`".into()),
        }
    }

    async fn read(&self) -> Result<Records, Label> {
        let (entries, revision) = self.fetch().await?;
        self.decode(entries, revision)
    }

    pub(super) async fn fetch(&self) -> Result<(Vec<Entry>, Revision), Label> {
        let store = self.store.within(REQUEST_LIMIT);
        let page_len = store.limits().read_len_max;
        let read = store.read_all(&self.range(), page_len).await;
        read.map_err(|error| error.to_string().into())
    }

    pub(super) fn decode(&self, entries: Vec<Entry>, revision: Revision) -> Result<Records, Label> {
        let mut records = Records {
            revision,
            ..Records::default()
        };
        for entry in entries {
            let invalid = || format!("the key {} has an invalid value: delete it", entry.key);
            if entry.key == self.key(b"choice") {
                records.choice = decoded(&entry.value).ok_or_else(invalid)?;
            } else if let Some(lease) = entry.lease {
                let (node, record) = decoded(&entry.value).ok_or_else(invalid)?;
                records.nodes.insert(
                    node,
                    Present {
                        record,
                        lease,
                        modified: entry.mod_revision,
                    },
                );
            }
        }
        Ok(records)
    }

    /// Runs a transaction, even in a full store, where an undecided switch would block changes.
    pub(super) async fn write(&self, compare: Compare, put: Operation) -> Result<bool, Label> {
        let (store, transaction) = (
            self.store.within(REQUEST_LIMIT),
            Transaction::when([compare]).then([put]),
        );
        let done = store
            .transact_with_reserve(Reserve::Records, transaction)
            .await;
        Ok(done.map_err(|error| error.to_string())?.succeeded)
    }

    /// Writes unless a key in `range` was written since `records`.
    async fn write_unless_changed(
        &self,
        range: KeyRange,
        records: &Records,
        put: Operation,
    ) -> Result<bool, Label> {
        let next = Operand::ModRevision(records.revision.next());
        let unchanged = Compare::new(range, Relation::Less, next);
        self.write(unchanged, put).await
    }

    /// Replaces the cluster's record, unless any record was written since `records`.
    pub(super) async fn choose(&self, records: &Records, choice: &Choice) -> Result<bool, Label> {
        let put = Operation::put(self.key(b"choice"), encoded(choice));
        self.write_unless_changed(self.range(), records, put).await
    }

    /// Makes a write of the switch in `records`, unless that has ended. It therefore cannot
    /// overwrite that of a later switch.
    pub(super) async fn write_if_undecided(
        &self,
        records: &Records,
        put: Operation,
    ) -> Result<bool, Label> {
        let choice = KeyRange::key(self.key(b"choice"));
        self.write_unless_changed(choice, records, put).await
    }

    /// Returns the backend with which this node starts. An undecided switch is undone, because it
    /// cannot include this node.
    pub(crate) async fn join(
        &mut self,
        runtime: &AnyRuntime,
        limit: Duration,
    ) -> Result<BackendConfig, StartRegistryError> {
        let deadline = runtime.now() + limit.max(2 * TTL);
        loop {
            match self.try_join(runtime.node()).await {
                Ok(backend) => return Ok(backend),
                Err(why) if runtime.now() >= deadline => {
                    return Err(StartRegistryError::Cluster { why });
                }
                Err(_) => runtime.sleep(RETRY_DELAY).await,
            }
        }
    }

    async fn try_join(&mut self, node: NodeId) -> Result<BackendConfig, Label> {
        let records = self.read().await?;
        // Without `peers`, nothing else prevents two nodes with the default ID. Each would delete
        // the other's names as those of its predecessor, so this waits for the record to expire.
        if self.replicated.is_none() && records.nodes.contains_key(&node) {
            return Err(duplicate_id(node));
        }
        if let Some(undone) = records.end(Err(format!("{node} has started").into()))
            && !self.choose(&records, &undone).await?
        {
            return Err("a switch of the backend is in progress".into());
        }
        // Nodes with different backends share no names, so each name could have two holders for as
        // long as a rolling restart takes.
        if self.is_default && records.are_most_others_replicated(node) {
            self.configured = self.config(ClusterBackend::Replicated)?;
        }
        let config = match records.choice.backend {
            Some(chosen) => self.config(chosen)?,
            None => self.configured.clone(),
        };
        if self.replicated.is_none() {
            self.reserve_id(node).await?;
        }
        Ok(config)
    }

    /// Creates the node's record, which its agent then takes over.
    async fn reserve_id(&self, node: NodeId) -> Result<(), Label> {
        let granted = self.store.within(REQUEST_LIMIT).grant(TTL).await;
        let lease = granted.map_err(|error| error.to_string())?.lease;
        let record = NodeRecord {
            backend: NodeBackend::of_kind(self.configured.kind()),
            progress: None,
        };
        let key = self.node_key(node);
        let put = Operation::put_leased(&key, encoded(&(node, record)), lease);
        let is_free = self.write(Compare::missing(key), put).await?;
        if !is_free {
            return Err(duplicate_id(node));
        }
        Ok(())
    }

    /// See [`Registry::switch_cluster`].
    pub(in crate::registry::facade) async fn switch(
        &self,
        registry: &Registry,
        to: ClusterBackend,
        limit: Duration,
    ) -> Result<(), SwitchError> {
        let runtime = registry.node.runtime();
        let deadline = runtime.now() + limit;
        let (mut proposed, mut last_error) = (None, None);
        let switched = async {
            loop {
                let remaining = deadline.since(runtime.now());
                match self.advance(registry, to, remaining, &mut proposed).await {
                    Ok(Some(result)) => return result,
                    result => last_error = result.err(),
                }
                let pause = match last_error {
                    Some(_) => RETRY_DELAY,
                    None => POLL_INTERVAL,
                };
                runtime.sleep(pause).await;
            }
        };
        let switched = timeout(runtime, limit, switched).await;
        switched.unwrap_or(Err(match (proposed, last_error) {
            (Some(_), _) => SwitchError::Unconfirmed { limit },
            (None, Some(why)) => SwitchError::Undone { why },
            (None, None) => SwitchError::Busy { limit },
        }))
    }

    /// Proposes a switch once no other is in progress, and returns its result once there is one.
    /// `proposed` is the number of a switch that may have been written.
    async fn advance(
        &self,
        registry: &Registry,
        to: ClusterBackend,
        remaining: Duration,
        proposed: &mut Option<u64>,
    ) -> Result<Option<Result<(), SwitchError>>, Label> {
        let records = self.read().await?;
        let last = records.choice.switch.as_ref();
        if let Some(switch) = last.filter(|last| Some(last.number) == *proposed && last.to == to) {
            return Ok(match switch.outcome.clone() {
                Some(Err(why)) => Some(Err(SwitchError::Undone { why })),
                Some(Ok(())) => records.all_use(to).then_some(Ok(())),
                None => None,
            });
        }
        if !records.is_idle() {
            return Ok(None);
        }
        let mut members = (self.members)();
        for entry in registry.shared.backend.read(all_entries) {
            members.insert(entry.process.node);
        }
        let nodes = records.absent(members);
        if !nodes.is_empty() {
            // A late proposal is undone, because a participant has gone since.
            return Ok(Some(Err(SwitchError::NodesAbsent { nodes })));
        }
        // The nodes give up first, so that the caller receives their reason, and so that the
        // changes that wait do not time out.
        let switch = Switch {
            number: *proposed.insert(last.map_or(1, |last| last.number + 1)),
            to,
            nodes: records.leases(),
            start_limit: remaining / 2,
            pause_limit: registry.limit.min(remaining) / 2,
            outcome: None,
        };
        self.choose(
            &records,
            &Choice {
                switch: Some(switch),
                ..records.choice
            },
        )
        .await?;
        Ok(None)
    }
}

pub(super) fn duplicate_id(node: NodeId) -> Label {
    format!("another running node with this store is also {node}: give each node its own `id`")
        .into()
}

//! The process that publishes this node's record, and keeps its backend that of the cluster.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use super::participant;
use super::peers::{POLL_INTERVAL, Peers, REQUEST_LIMIT, RETRY_DELAY, TTL, duplicate_id};
use super::records::{ClusterBackend, NodeBackend, NodeRecord, Progress, Records, Switch};
use crate::label::Label;
use crate::process::{Context, ExitReason};
use crate::registry::consistent::encoded;
use crate::registry::facade::Registry;
use crate::registry::facade::switch::{Requester, SwitchOptions};
use crate::runtime::{Clock as _, NodeId, timeout};
use crate::store::{Compare, KeepAlive, LeaseId, Operation, Revision};
use crate::supervision::ChildSpec;
use crate::sync::{Either, Mutex, either, first};

/// The timeout for removing the record. The last nodes of a cluster stop without a quorum.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(250);

/// The timeout of a switch with which this node alone follows the cluster, and the delay after one.
pub(super) const FOLLOW_LIMIT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Known {
    lease: Option<LeaseId>,
    /// The result of the last read.
    pub(super) records: Arc<Records>,
    pub(super) progress: Option<Progress>,
}

pub(super) struct Agent {
    pub(super) registry: Registry,
    pub(super) peers: Arc<Peers>,
    pub(super) node: NodeId,
    /// `Shared::backend_changed` announces its changes.
    pub(super) known: Mutex<Known>,
}

enum Task {
    TakePart(Switch),
    Follow(ClusterBackend),
}

pub(in crate::registry::facade) fn child_spec(registry: Registry, peers: Arc<Peers>) -> ChildSpec {
    let body = move |context: Context| {
        let (registry, peers, node) = (registry.clone(), peers.clone(), context.id().node);
        Box::pin(
            Agent {
                registry,
                peers,
                node,
                known: Mutex::default(),
            }
            .run(context),
        )
    };
    ChildSpec::worker("backend", body)
        .trap_exit(true)
        .system(true)
        .acknowledged(TTL)
}

impl Agent {
    async fn run(self, context: Context) -> ExitReason {
        let follow = async {
            // Once the record exists, no switch can commit without this node.
            let published = self.until(|records| self.is_published(records).then_some(()));
            timeout(context.runtime(), REQUEST_LIMIT, published)
                .await
                .unwrap_or(());
            context.ready();
            self.follow().await
        };
        let work = first(Box::pin(self.publish()), Box::pin(follow));
        let Either::Left(reason) = either(context.exit_requested(), work).await;
        // The stop of `replicated` does not wait for the store, unless a switch waits for this node.
        let NodeRecord { backend, progress } = self.record();
        let may_wait = progress.is_some() || backend.shared() != Some(ClusterBackend::Replicated);
        let lease = self.known.lock().lease;
        if let Some(lease) = lease.filter(|_| may_wait) {
            // If revocation fails, the lease expires on its own.
            drop(self.peers.store.within(CLOSE_TIMEOUT).revoke(lease).await);
        }
        reason
    }

    /// Waits until `check` returns a value. During a switch, it runs after every poll of the store.
    pub(super) fn until<T>(
        &self,
        mut check: impl FnMut(&Records) -> Option<T>,
    ) -> impl Future<Output = T> {
        self.registry.shared.backend_changed.wait_for(move || {
            let records = self.known.lock().records.clone();
            check(&records)
        })
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Known)) {
        change(&mut self.known.lock());
        self.registry.shared.backend_changed.notify_all();
    }

    pub(super) fn record(&self) -> NodeRecord {
        let active = &self.registry.shared.backend;
        let backend = active.read(|backend| match backend.standby() {
            Some(standby) if !standby.is_shared_with(&self.peers.store) => {
                NodeBackend::OnAnotherStore(backend.kind().into())
            }
            Some(_) | None => NodeBackend::of_kind(backend.kind()),
        });
        NodeRecord {
            backend,
            progress: self.known.lock().progress.clone(),
        }
    }

    fn is_published(&self, records: &Records) -> bool {
        let lease = self.known.lock().lease;
        let own = records.nodes.get(&self.node);
        own.is_some_and(|own| Some(own.lease) == lease && own.record == self.record())
    }

    /// Keeps this node's record current. The store reports its own outages, and only a switch
    /// depends on these requests, so their errors are retried.
    async fn publish(&self) -> Infallible {
        let runtime = self.registry.node.runtime();
        let store = self.peers.store.within(REQUEST_LIMIT);
        loop {
            let Ok(keep_alive) = KeepAlive::grant(&store, runtime.clone(), TTL).await else {
                // A store that grants no lease may still have the outcome of a switch.
                drop(self.read().await);
                runtime.sleep(RETRY_DELAY).await;
                continue;
            };
            let lease = *self.known.lock().lease.insert(keep_alive.handle().lease());
            let rounds = async {
                let mut has_published = false;
                loop {
                    if self.synchronize(lease, &mut has_published).await.is_err() {
                        runtime.sleep(RETRY_DELAY).await;
                    }
                }
            };
            first(keep_alive.run(), rounds).await;
        }
    }

    async fn read(&self) -> Result<Arc<Records>, Label> {
        let (entries, revision) = self.peers.fetch().await?;
        // With an invalid record, the node can no longer follow its cluster.
        let report = |why: &Label| self.registry.shared.report_split(Some(why.clone()));
        let records = Arc::new(self.peers.decode(entries, revision).inspect_err(report)?);
        self.update(|known| known.records = records.clone());
        Ok(records)
    }

    /// Reads the records, and then makes one write or waits for a change.
    async fn synchronize(&self, lease: LeaseId, has_published: &mut bool) -> Result<(), Label> {
        let shared = &self.registry.shared;
        let records = self.read().await?;
        let (own, record) = (records.nodes.get(&self.node), self.record());
        *has_published |= own.is_some_and(|own| own.lease == lease);
        if *has_published && own.is_some_and(|own| own.lease != lease) {
            shared.report_split(Some(duplicate_id(self.node)));
        } else if !self.is_published(&records) {
            let key = self.peers.node_key(self.node);
            let unchanged =
                Compare::mod_revision(&key, own.map_or(Revision::NONE, |own| own.modified));
            let put = Operation::put_leased(key, encoded(&(self.node, record)), lease);
            return self.peers.write(unchanged, put).await.map(drop);
        } else if let Some(choice) = records.decide() {
            return self.peers.choose(&records, &choice).await.map(drop);
        } else {
            shared.selection.lock().is_outnumbered = records.is_outnumbered(self.node);
            let split = records.mismatch(self.node).map(|(node, backend)| {
                let own = &record.backend;
                let remedy = "so a name can have two holders; call `switch_cluster`";
                format!("this node uses the backend {own}, but {node} uses {backend}, {remedy}")
                    .into()
            });
            shared.report_split(split);
        }
        let remote = async {
            if record.progress.is_some() {
                self.registry.node.runtime().sleep(POLL_INTERVAL).await;
                return Ok(());
            }
            let watch = self
                .peers
                .store
                .watch_from(self.peers.range(), records.revision.next());
            watch.await?.next().await.map(drop)
        };
        let local = self.until(|_| (self.record() != record).then_some(Ok(())));
        Ok(first(local, remote).await.map_err(|why| why.to_string())?)
    }

    fn wanted(&self, records: &Records) -> Option<ClusterBackend> {
        records
            .choice
            .backend
            .or(ClusterBackend::of_kind(self.peers.configured.kind()))
    }

    async fn follow(&self) -> Infallible {
        let runtime = self.registry.node.runtime();
        loop {
            let task = self.until(|records| self.next_task(records)).await;
            match &task {
                Task::TakePart(switch) => participant::take_part(self, switch).await,
                Task::Follow(backend) => self.switch_alone(*backend).await,
            }
            if self.registry.backend_kind() != ClusterBackend::Replicated.kind() {
                // The other nodes have left its membership, but not the cluster.
                self.registry.node.reporter().forget_membership();
            }
            if let Task::Follow(_) = task {
                let proposed = self.until(|records| records.undecided().map(drop));
                timeout(runtime, FOLLOW_LIMIT, proposed).await.unwrap_or(());
            }
        }
    }

    fn next_task(&self, records: &Records) -> Option<Task> {
        if !self.is_published(records) {
            return None;
        }
        if let Some(switch) = records.undecided() {
            return (switch.nodes == records.leases()).then(|| Task::TakePart(switch.clone()));
        }
        let shared = &self.registry.shared;
        let may_follow =
            shared.selection.lock().by != Requester::Caller && !shared.backend.is_drained();
        let wanted = self
            .wanted(records)
            .filter(|to| may_follow && to.kind() != self.registry.backend_kind());
        wanted.map(Task::Follow)
    }

    /// Returns to the cluster's backend, after a failover or a missed switch.
    async fn switch_alone(&self, backend: ClusterBackend) {
        let Ok(config) = self.peers.config(backend) else {
            return;
        };
        let options = SwitchOptions::within(FOLLOW_LIMIT).by(Requester::Cluster);
        let options = options.giving_up_remote_entries().giving_up_taken_names();
        let spec = self.registry.config.backend_spec_for(&config);
        // The switch emits its error as an event, and the split has been reported.
        drop(self.registry.switch_to(spec, options).await);
    }
}

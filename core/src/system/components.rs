//! The system components that support the application: store, coordination and registry.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use super::config::{StoreSettings, SystemConfig};
use super::error::SystemError;
#[cfg(feature = "raft")]
use super::identity;
use super::lifecycle::Parts;
use super::{etcd, status};
use crate::coordination::{Coordinator, CoordinatorOptions};
#[cfg(feature = "raft")]
use crate::membership::MembershipConfig;
use crate::process::Node;
use crate::registry::Registry;
use crate::runtime::{Clock as _, Identity as _};
#[cfg(feature = "http")]
use crate::status::http::{self, HttpAddress};
use crate::status::{Sources, certificate_monitor};
use crate::store::{Class, EngineKind, LocalOptions, LocalStore, Store};
#[cfg(feature = "raft")]
use crate::store::{RaftOptions, RaftStore};
use crate::supervision::{ChildSpec, Supervisor, SupervisorRef, SupervisorSpec};
use crate::types::{NodeId, Strategy};

/// The name of the components' supervisor.
pub(super) const SYSTEM: &str = "system";

/// The restart intensity. It is generous because a full disk can make the store fail
/// repeatedly.
const RESTARTS_MAX: u32 = 10;
const RESTART_PERIOD: Duration = Duration::from_secs(60);

/// The wait before a bootstrap by a node that lists only itself, in election timeouts. It can query no
/// other voter, but others may have joined it before it lost its disk. A member that has no leader
/// contacts it within 15.
#[cfg(feature = "raft")]
const SOLE_PEER_ELECTIONS: u32 = 20;

/// Interval for checking why the store is not yet available.
const PROBE_INTERVAL: Duration = Duration::from_secs(5);

pub(super) struct Components {
    pub(super) supervisor: SupervisorRef,
    pub(super) coordinator: Option<Coordinator>,
    #[cfg(feature = "raft")]
    pub(super) raft: Option<RaftStore>,
    pub(super) registry: Option<Registry>,
    /// The prefix that the node adds to its keys, if the store is etcd.
    pub(super) etcd_prefix: String,
    /// The sources of the node's status.
    pub(super) sources: Arc<Sources>,
    #[cfg(feature = "http")]
    pub(super) http: Option<HttpAddress>,
}

impl Components {
    /// Starts the configured components and waits until they are ready. `has_peers` is also
    /// `true` for a node that lists only itself, because others can join it.
    pub(super) async fn start(
        node: &Node,
        config: &SystemConfig,
        cluster: &BTreeSet<NodeId>,
        has_peers: bool,
        store: Option<Store>,
        parts: &mut Parts,
    ) -> Result<Self, SystemError> {
        let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(RESTARTS_MAX, RESTART_PERIOD);
        let supervisor = Supervisor::start(node, SYSTEM, spec).await;
        let supervisor = supervisor.map_err(|error| SystemError::start("system", error))?;
        parts.components = Some(supervisor.clone());
        let is_external = store.is_some();
        let has_store = store.is_some() || config.store.is_some();
        let sources = status::sources(node, config, has_store, supervisor.clone());
        node.set_extension(Arc::<Sources>::downgrade(&sources));
        let mut components = Self {
            supervisor,
            coordinator: None,
            #[cfg(feature = "raft")]
            raft: None,
            registry: None,
            etcd_prefix: String::new(),
            sources,
            #[cfg(feature = "http")]
            http: None,
        };
        // Start the servers for operators first, so that they report what startup is waiting for.
        components.start_http(node, config).await?;
        components.start_control(node, config).await?;
        if let Some(monitor) = certificate_monitor(node, components.sources.settings.certificate) {
            components
                .start_child("certificate monitor", monitor)
                .await?;
        }
        let store = match (store, &config.store) {
            (Some(store), _) => Some(store),
            (None, Some(settings)) => {
                let started = components.start_store(node, config, settings, cluster);
                Some(started.await?)
            }
            (None, None) => None,
        };
        #[cfg(feature = "raft")]
        parts.raft.clone_from(&components.raft);
        let mut plain_store = None;
        if let Some(mut store) = store {
            if store.engine_kind() == EngineKind::Etcd {
                components.etcd_prefix = etcd::prepare(node, config, &store).await?;
                store = store.prefixed(&components.etcd_prefix);
            }
            components
                .wait_for_store(node, &store, config.start_limit)
                .await?;
            if store.engine_kind() == EngineKind::Etcd {
                for worker in etcd::workers(config, &store.in_class(Class::System)) {
                    components.start_child("store", worker).await?;
                }
            }
            plain_store = Some(store.in_class(Class::System));
            let store = store.detecting_outages(node.runtime().clone());
            let options = CoordinatorOptions::default();
            let coordinator = Coordinator::new(node, "coordination", store, options);
            components
                .start_child("coordination", coordinator.child_spec())
                .await?;
            components.sources.set_coordinator(&coordinator);
            components.coordinator = Some(coordinator);
        }
        let joins = config.joins(node.runtime().node());
        let seeds = (has_peers || joins).then(|| components.seeds(cluster, joins));
        components
            .start_registry(node, config, seeds.as_ref(), plain_store, is_external)
            .await?;
        Ok(components)
    }

    /// Returns the seed nodes. A joining node may have only one configured peer, which may
    /// be gone, so the store's members are added.
    #[cfg_attr(
        not(feature = "raft"),
        expect(
            unused_mut,
            unused_variables,
            reason = "only the Raft store has members"
        )
    )]
    fn seeds(&self, cluster: &BTreeSet<NodeId>, joins: bool) -> BTreeSet<NodeId> {
        let mut seeds = cluster.clone();
        #[cfg(feature = "raft")]
        if joins && let Some(status) = self.raft.as_ref().and_then(RaftStore::status) {
            let members = status.voters.into_iter().chain(status.learners);
            let free = MembershipConfig::SEEDS_MAX.saturating_sub(seeds.len());
            seeds.extend(members.take(free));
        }
        seeds
    }

    #[cfg(feature = "http")]
    async fn start_http(&mut self, node: &Node, config: &SystemConfig) -> Result<(), SystemError> {
        if let Some(address) = &config.http
            && status::has_sockets(node)
        {
            let token = super::credentials::token::read(config)?;
            let address = address.as_str().into();
            let (child, bound) = http::child_spec(self.sources.clone(), address, token);
            self.start_child("HTTP server", child).await?;
            self.http = Some(bound);
        }
        Ok(())
    }

    #[cfg(not(feature = "http"))]
    #[expect(clippy::unused_async, reason = "it awaits if the feature is enabled")]
    async fn start_http(&mut self, _: &Node, config: &SystemConfig) -> Result<(), SystemError> {
        match config.http {
            None => Ok(()),
            Some(_) => Err(SystemError::Config {
                field: "http",
                problem: "needs the feature `http` of the package `steadfast`".into(),
            }),
        }
    }

    #[cfg(all(unix, feature = "control"))]
    async fn start_control(&self, node: &Node, config: &SystemConfig) -> Result<(), SystemError> {
        match &config.control {
            Some(path) if status::has_sockets(node) => {
                let child = crate::control::child_spec(self.sources.clone(), path.clone());
                self.start_child("control socket", child).await
            }
            Some(_) | None => Ok(()),
        }
    }

    #[cfg(not(all(unix, feature = "control")))]
    #[expect(clippy::unused_async, reason = "it awaits if the feature is enabled")]
    async fn start_control(&self, node: &Node, config: &SystemConfig) -> Result<(), SystemError> {
        if config.control.is_none() || !status::has_sockets(node) {
            return Ok(());
        }
        Err(SystemError::Config {
            field: "control",
            problem: "needs Unix and the feature `control` of the package `steadfast`".into(),
        })
    }

    pub(super) async fn start_child(
        &self,
        part: &'static str,
        child: ChildSpec,
    ) -> Result<(), SystemError> {
        let started = self.supervisor.start_child(child).await;
        started.map_err(|error| SystemError::start(part, error))?;
        Ok(())
    }

    /// Waits until the store is available. The error names the obstacle if it is known.
    async fn wait_for_store(
        &self,
        node: &Node,
        store: &Store,
        limit: Duration,
    ) -> Result<(), SystemError> {
        #[cfg_attr(
            not(feature = "raft"),
            expect(unused_mut, reason = "only the Raft store extends it")
        )]
        let mut deadline = node.runtime().now() + limit;
        #[cfg(feature = "raft")]
        let mut received = None;
        loop {
            let interval = deadline.since(node.runtime().now()).min(PROBE_INTERVAL);
            let end = node.runtime().now() + interval;
            // The read returns as soon as the store is available.
            let Err(error) = store.within(interval).probe().await else {
                // The leader serves the reads of a node that lags, but not its watches.
                #[cfg(feature = "raft")]
                if let Some(raft) = &self.raft {
                    raft.catch_up(PROBE_INTERVAL).await;
                }
                return Ok(());
            };
            let now = node.runtime().now();
            // A snapshot may take any time, as long as its transfer makes progress.
            #[cfg(feature = "raft")]
            {
                let progress = self.raft.as_ref().and_then(RaftStore::snapshot_received);
                if progress != received {
                    received = progress;
                    deadline = now + limit;
                }
            }
            // An error before the timeout is a real failure.
            let is_last = now >= deadline || now < end;
            #[cfg(feature = "raft")]
            if let Some(raft) = &self.raft {
                check_obstacles(node, raft, is_last)?;
            }
            if is_last {
                return Err(SystemError::start("store", error));
            }
        }
    }

    #[cfg_attr(
        not(feature = "raft"),
        expect(unused_variables, reason = "only the Raft store has voters")
    )]
    async fn start_store(
        &mut self,
        node: &Node,
        config: &SystemConfig,
        settings: &StoreSettings,
        cluster: &BTreeSet<NodeId>,
    ) -> Result<Store, SystemError> {
        match settings {
            StoreSettings::Memory {} => {
                let mut options = LocalOptions::default();
                options.limits.bytes_max = config.quota_bytes.unwrap_or(options.limits.bytes_max);
                let (child, store) = LocalStore::child_spec(node.runtime(), "store", options);
                self.start_child("store", child).await?;
                Ok(store)
            }
            #[cfg(feature = "raft")]
            StoreSettings::Raft { voters, election } => {
                let claimed = identity::claim(node.runtime(), config).await;
                if let Some(repaired) =
                    claimed.map_err(|error| SystemError::start("store", error))?
                {
                    node.failure(repaired)
                        .report(crate::failure::Severity::Warning);
                }
                let mut options = if config.joins(node.runtime().node()) {
                    RaftOptions::join(cluster.iter().copied())
                } else {
                    RaftOptions::new(cluster.iter().copied())
                };
                if !voters.is_empty() {
                    options.voters.clone_from(voters);
                }
                options.learner = config.learner;
                options.peers.clone_from(cluster);
                if config.peers.len() == 1 {
                    let delay = election.saturating_mul(SOLE_PEER_ELECTIONS);
                    options.bootstrap_delay = delay.min(config.start_limit / 2);
                }
                options.election = *election;
                options.heartbeat = *election / 4;
                options.start_limit = config.start_limit;
                options.quota = config.quota_bytes;
                options.scrubbed_file = identity::file(node.runtime(), config).ok();
                options.snapshot_after = config.snapshot_entries.unwrap_or(options.snapshot_after);
                options.snapshot_bytes = config.snapshot_bytes.unwrap_or(options.snapshot_bytes);
                let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
                // The call must outlast the child's own timeout, which is the start limit.
                let limit = config.start_limit.saturating_mul(2);
                let supervisor = self.supervisor.clone().with_limit(limit);
                let started = supervisor.start_child(child).await;
                started.map_err(|error| SystemError::start("store", error))?;
                let store = raft.store();
                super::admission::follow_members(node, &raft);
                self.sources.set_raft(&raft);
                self.raft = Some(raft);
                Ok(store)
            }
            #[cfg(feature = "etcd")]
            StoreSettings::Etcd { endpoints } => {
                use crate::store::etcd::{EtcdOptions, EtcdStore};

                let members = super::credentials::read::cluster(config, endpoints)?;
                let members =
                    members.allow_plaintext_password(config.allow_plaintext_etcd_password);
                let clock = node.runtime().clone();
                Ok(EtcdStore::connect(clock, members, EtcdOptions::default()))
            }
            #[cfg(not(feature = "raft"))]
            StoreSettings::Raft { .. } => Err(missing(
                "raft",
                ", which keeps it in the directory `data` and replicates it across `peers`",
            )),
            #[cfg(not(feature = "etcd"))]
            StoreSettings::Etcd { .. } => Err(missing("etcd", "")),
        }
    }
}

/// Fails with the reason why a Raft store is not available, if it is known, and if it is permanent or
/// this `is_last` check.
#[cfg(feature = "raft")]
fn check_obstacles(node: &Node, raft: &RaftStore, is_last: bool) -> Result<(), SystemError> {
    let obstacle = raft.obstacle();
    // The store takes a peer that rejects this node for one that is down, and suggests a bootstrap.
    if is_last
        && obstacle.as_ref().is_none_or(|obstacle| obstacle.is_silence)
        && let Some(rejections) = super::admission::rejections(node)
    {
        return Err(SystemError::start("store", rejections));
    }
    match obstacle.filter(|obstacle| is_last || obstacle.remains) {
        Some(obstacle) => Err(SystemError::Start {
            part: "store",
            source: obstacle.reason,
        }),
        None => Ok(()),
    }
}

/// Returns the error for a store whose feature is not enabled.
#[cfg(not(all(feature = "raft", feature = "etcd")))]
fn missing(feature: &str, purpose: &str) -> SystemError {
    let problem = format!("needs the feature `{feature}` of the package `steadfast`{purpose}");
    SystemError::Config {
        field: "store",
        problem: problem.into(),
    }
}

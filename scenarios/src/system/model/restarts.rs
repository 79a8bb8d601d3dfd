//! Consecutive starts on one disk, each with random settings whose effects are checked.

use std::time::Duration;

use steadfast::membership::MembershipConfig;
use steadfast::process::{Context, Node};
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::replicated::ReplicatedConfig;
use steadfast::registry::{BackendConfig, Registry};
use steadfast::runtime::{FileName, Identity as _, NodeId, Storage as _};
use steadfast::store::{Store, Value};
use steadfast::{Label, StoreSettings, System, SystemError};
use steadfast_sim::World;

use super::settings::{Settings, expect_one_of, ids};
use super::{Outcome, expect_duration, expect_no_process, stop_idle, system_of};
use crate::common::Rng;
use crate::common::model::{
    Checked, FaultyStore, Host, LONG, expect_emitted, expect_eq, expect_matches, ms,
};

const DEFAULT_QUOTA: usize = 1 << 30;
const REPAIRED: &str = "reported the file `identity`";

/// The model of the first node's disk.
#[derive(Default)]
pub(super) struct Disk {
    /// The cluster of its Raft store, if it has one.
    cluster: Option<Label>,
    quota: Option<usize>,
    /// The quotas of the starts since the last check. The leader proposes its quota periodically, so
    /// a start that fails after the store's may not have applied it.
    unconfirmed_quotas: Vec<usize>,
    value: Option<Value>,
    is_identity_lost: bool,
}

/// Returns the kind of the store, if there is one.
fn engine(settings: &Settings) -> Option<&'static str> {
    match settings.config.store {
        _ if settings.has_custom_store => Some("faulty"),
        None => None,
        Some(_) if settings.is_raft() => Some("raft"),
        Some(_) => Some("local"),
    }
}

/// Returns the kind of the registry's backend, if there is one.
fn backend(settings: &Settings) -> Option<&'static str> {
    let config = &settings.config;
    let registry = config.registry.as_ref();
    let backend = registry.map_or(BackendConfig::memory(), |registry| registry.backend.clone());
    let kind = match backend.kind() {
        "memory" if is_shared(settings) => "consistent",
        "memory" | "replicated" if !is_shared(settings) && settings.has_custom_store => {
            "consistent"
        }
        "replicated" if !is_shared(settings) => "memory",
        kind => kind,
    };
    (registry.is_some() || !config.scopes.is_empty()).then_some(kind)
}

fn is_shared(settings: &Settings) -> bool {
    settings.lists_nodes() || settings.joins()
}

impl Disk {
    pub(super) async fn restart(
        &mut self,
        world: &World,
        client: &Context,
        rng: &mut Rng,
    ) -> Checked {
        let node = Host::new(world, NodeId(1))?.node;
        let outside = Host::new(world, NodeId(1))?.node;
        let custom = Store::new(FaultyStore::new(world, &outside)?);
        let (builder, settings) = Settings::generate(rng, &custom);
        let config = &settings.config;
        world.note(format!("{settings:?}"));
        settings.check_config()?;
        if self.cluster.is_some() && rng.chance(0.15) {
            self.lose_identity(&node, rng).await?;
        }
        let began = world.time();
        let started = builder.start_on(&node).await;
        let took = world.time() - began;
        let mut errors = settings.invalid();
        let is_raft = engine(&settings) == Some("raft");
        let abandons_data = self.cluster.is_some() && config.data.is_some();
        let is_unshared = settings.cluster().len() > 1 && !config.allow_unshared_store;
        if (abandons_data || is_unshared) && engine(&settings) == Some("local") {
            errors.push(Outcome::Config("store"));
        }
        if errors.is_empty() {
            let is_repaired = is_raft && std::mem::take(&mut self.is_identity_lost);
            expect_emitted(world, is_repaired.into(), REPAIRED);
            if is_repaired {
                self.cluster = Some(config.cluster.clone());
            }
            errors = self.start_components(&settings, took)?;
        }
        expect_one_of("the result of a start", &Outcome::of(&started), &errors)?;
        if started.map(drop).is_ok() {
            // The system outlives its handles.
            let system = system_of(client, &node).await??;
            expect_eq!("the builder's configuration", system.config(), config)?;
            check_components(&system, &settings).await?;
            if let Ok(store) = system.store() {
                self.check_store(&system, store, rng).await?;
            }
            stop_idle(system).await?;
        } else {
            let system = system_of(client, &node).await?;
            expect_matches!(
                "a failed start leaves no system",
                system,
                Err(SystemError::NoSystem)
            )?;
            expect_no_process(&node)?;
        }
        if self.cluster.is_none() {
            // The manual does not specify the files of a store that has never had a quorum.
            for file in node.runtime().list("").await? {
                node.runtime().remove(&file).await?;
            }
        }
        expect_eq!("a node stops in time", outside.stop(LONG).await, true)
    }

    async fn lose_identity(&mut self, node: &Node, rng: &mut Rng) -> Checked {
        let file = FileName::new("identity")?;
        node.runtime().replace(&file, b"damaged").await?;
        if rng.chance(0.5) {
            node.runtime().remove(&file).await?;
        }
        self.is_identity_lost = true;
        Ok(())
    }

    /// Returns the errors of a start with valid settings, and checks the duration of a timeout.
    fn start_components(&mut self, settings: &Settings, took: Duration) -> Checked<Vec<Outcome>> {
        let config = &settings.config;
        if let Some(StoreSettings::Raft { voters, .. }) = &config.store
            && !settings.has_custom_store
        {
            let cluster = settings.cluster();
            let voters = if voters.is_empty() { &cluster } else { voters };
            // No other node of the cluster runs.
            if self.cluster.is_none() && (settings.joins() || voters.len() > 1) {
                expect_duration("a start times out", took, config.start_limit, ms(300))?;
                return Ok(vec![Outcome::Start("store")]);
            }
            if *self.cluster.get_or_insert(config.cluster.clone()) != config.cluster {
                return Ok(vec![Outcome::Start("store")]);
            }
            self.unconfirmed_quotas.extend(config.quota_bytes);
        }
        let mut errors = Vec::new();
        if let Some(registry) = &config.registry
            && registry.entries_max == 0
        {
            errors.push(Outcome::Start("registry"));
        }
        let needs_store = backend(settings) == Some("consistent") && is_shared(settings);
        if needs_store && matches!(engine(settings), None | Some("local")) {
            errors.push(Outcome::Config("registry"));
        }
        Ok(errors)
    }

    /// Checks the session TTL, the durability, the snapshot thresholds and the quota.
    async fn check_store(&mut self, system: &System, store: &Store, rng: &mut Rng) -> Checked {
        let config = system.config();
        let session = system.session().await?;
        // The lease also covers the grace period.
        let (lease, ttl) = (store.lease(session.id()).await?, config.session_ttl);
        expect_eq!("the session TTL", lease.ttl, ttl + ttl / 10)?;
        session.close().await?;
        // Each custom store is new and has its own tokens, but the checkers cannot distinguish them.
        let name = match store.kind() {
            "faulty" => format!("lock {}", system.node().runtime().incarnation().0),
            _ => "lock".to_owned(),
        };
        system.lock(name, ms(1_000)).await?.release().await?;
        let value = store.get("key").await?.map(|entry| entry.value);
        let mut quota = config.quota_bytes;
        if let Ok(raft) = system.raft() {
            let status = || raft.status().ok_or("the store has stopped");
            let next = Value::from(format!("{:2000}", rng.between(0, 1 << 30)));
            expect_eq!(
                "Raft keeps its keys",
                value,
                self.value.replace(next.clone())
            )?;
            let first = status()?.last_index;
            for _ in 0..7 {
                store.put("key", next.clone()).await?;
            }
            system.sleep(ms(1_000)).await;
            let is_due = config.snapshot_entries.or(config.snapshot_bytes).is_some();
            expect_eq!(
                "the snapshot thresholds",
                status()?.snapshot_index > first,
                is_due
            )?;
            expect_eq!("the voters", status()?.voters, ids(&[1]))?;
            let found = status()?.bytes_max;
            let applied = self
                .unconfirmed_quotas
                .drain(..)
                .find(|quota| *quota == found);
            self.quota = quota.or(applied).or(self.quota);
            quota = self.quota;
        } else {
            expect_eq!("only Raft keeps its keys", value, None)?;
        }
        let status = system
            .status()
            .await
            .store
            .ok_or("the status lacks the store")?;
        let quota = (store.kind() != "faulty").then_some(quota.unwrap_or(DEFAULT_QUOTA) as u64);
        expect_eq!("the quota", status.bytes_max, quota)
    }
}

/// Checks that exactly the configured components run.
async fn check_components(system: &System, settings: &Settings) -> Checked {
    let config = &settings.config;
    let registry = system.registry().ok();
    expect_eq!(
        "the engine",
        system.store().ok().map(Store::kind),
        engine(settings)
    )?;
    expect_eq!(
        "the engine",
        system.raft().is_ok(),
        engine(settings) == Some("raft")
    )?;
    expect_eq!(
        "the backend",
        registry.map(Registry::backend_kind),
        backend(settings)
    )?;
    expect_eq!(
        "messaging",
        system.cluster().is_ok(),
        settings.has_messaging
    )?;
    let mut expected = config.registry.clone().unwrap_or_default();
    expected.scopes.extend(config.scopes.clone());
    if let Some(registry) = registry {
        let members = MembershipConfig::lan(config.cluster.clone()).seeds(settings.cluster());
        expected.backend = match (expected.backend.kind(), is_shared(settings)) {
            ("memory", true) => BackendConfig::consistent(ConsistentConfig::default()),
            ("replicated", true) => BackendConfig::replicated(members, ReplicatedConfig::default()),
            ("memory" | "replicated", false) if settings.has_custom_store => {
                BackendConfig::consistent(ConsistentConfig::default())
            }
            ("replicated", false) => BackendConfig::memory(),
            _ => expected.backend,
        };
        expect_eq!("the registry's settings", registry.config(), &expected)?;
    }
    let status = system.status().await;
    let scopes = status
        .names
        .into_iter()
        .map(|names| (names.scope, names.keys));
    expect_eq!("the scopes", scopes.collect(), expected.scopes)?;
    expect_eq!("the cluster name", &status.cluster, &config.cluster)?;
    expect_eq!(
        "messaging",
        status.messaging.is_some(),
        settings.has_messaging
    )?;
    let probes = [system.ready().await, system.alive().await];
    expect_matches!("a started system is ready", probes, [ready, alive] if ready.ok && alive.ok)
}

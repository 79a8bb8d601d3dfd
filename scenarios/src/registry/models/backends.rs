//! Checks a registry against a map model while it switches between all backends, with a
//! replica on a second node.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use steadfast::__private::collections::SortedMap;
use steadfast::Label;
use steadfast::membership::Member;
use steadfast::process::{Context, Node, ProcessId, ProcessSpec, Signal};
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::replicated::{ManualFeed, MemberUpdate, Replicated, ReplicatedConfig};
use steadfast::registry::{
    BackendConfig, BackendSpec, Condition, Keys, Metadata, Query, Registered, Registration,
    Registry, RegistryConfig, RegistryEntry, RegistryError, RegistryKey, Removal, SwitchOptions,
    Update,
};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast_sim::{Scenario, World};

use crate::common::model::{
    Checked, LONG, Polled, Workload, builder, expect_eq, expect_matches, ms, node, promptly,
    supervise,
};
use crate::common::{PlanAction, Rng, actions};

const NAMES: &str = "names";
const GROUPS: &str = "groups";
const TIER: &str = "tier";

actions! {
    enum Action {
        Register = "register" * 2,
        RegisterAll = "register_all",
        Unregister = "unregister",
        UnregisterMatching = "unregister_matching",
        Update = "update",
        Exit = "exit",
        CloseScope = "close_scope",
        InvalidRequests = "invalid",
        Lock = "lock",
        SwitchBackend = "switch",
        Connect = "connect",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(2).operations(25);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description =
        "every registry backend matches a map model, and a replica receives each change promptly";
    builder("registry_model", description, WORKLOAD, run).build()
}

fn config() -> RegistryConfig {
    RegistryConfig::new()
        .index(TIER)
        .scope(NAMES, Keys::Unique)
        .scope(GROUPS, Keys::Duplicate)
}

fn metadata(tier: i64) -> Metadata {
    Metadata::new().with(TIER, tier)
}

pub(super) fn member(node: &Node) -> Member {
    Member {
        node: node.runtime().node(),
        incarnation: node.runtime().incarnation(),
    }
}

/// Returns a replicated backend that counts the starts of its driver. Its periodic repair
/// is too infrequent to mask a change that was not sent.
fn replicated(feed: &ManualFeed, starts: &Arc<AtomicUsize>) -> Checked<BackendSpec> {
    let mut config = ReplicatedConfig::default()
        .sync_timing(ms(2_000), ms(500))
        .index(TIER);
    config.apply_batch_max = 7;
    let feed = feed.clone();
    let starts = starts.clone();
    Ok(Replicated::spec(config, move || {
        starts.fetch_add(1, Ordering::Relaxed);
        feed.reader()
    })?)
}

/// Name, holder and metadata.
type Row = (String, ProcessId, Metadata);

pub(super) fn rows(entries: &[RegistryEntry]) -> Vec<Row> {
    let row = |entry: &RegistryEntry| {
        (
            entry.key.name.to_string(),
            entry.process,
            entry.metadata.clone(),
        )
    };
    entries.iter().map(row).collect()
}

pub(super) async fn register(
    registry: &Registry,
    scope: &str,
    name: impl Into<Label>,
    holder: ProcessId,
) -> Result<Registered, RegistryError> {
    let registration = Registration::new(scope, name, holder);
    registry.register(registration).await
}

fn holder(context: &Context) -> Checked<ProcessId> {
    Ok(context.spawn_child(ProcessSpec::new("holder"), |_| std::future::pending::<()>())?)
}

struct Model {
    context: Context,
    registry: Registry,
    replica: Registry,
    /// The membership feeds of the registry and of the replica.
    feeds: [ManualFeed; 2],
    is_connected: bool,
    holders: [ProcessId; 3],
    tiers: SortedMap<(&'static str, String, ProcessId), i64>,
}

impl Model {
    /// Returns a random query and its expected result.
    fn query(&self, scope: &str, rng: &mut Rng) -> (Query, Vec<Row>) {
        let prefix = rng.between(1, 9).to_string();
        let tier = rng.between(0, 2) as i64;
        let holder = rng.one_of(&self.holders);
        let kind = rng.between(0, 7);
        let query = match kind {
            0 => Query::all().prefix(prefix.clone()),
            1 => Query::all().name(prefix.clone()),
            2 => Query::all().held_by(holder),
            3 => Query::all().is(TIER, tier),
            4 => Query::all().field(TIER, Condition::Less(tier.into())),
            5 => Query::all().field(TIER, Condition::Greater(tier.into())),
            6 => Query::all().field(TIER, Condition::NoneOf(vec![tier.into()])),
            _ => Query::all(),
        };
        let found = self
            .tiers
            .iter()
            .filter(|((of, name, process), entry_tier)| {
                let holds = [
                    name.starts_with(&prefix),
                    *name == prefix,
                    *process == holder,
                    **entry_tier == tier,
                    **entry_tier < tier,
                    **entry_tier > tier,
                    **entry_tier != tier,
                    true,
                ];
                *of == scope && holds[kind as usize]
            });
        (
            query,
            found
                .map(|((_, name, process), tier)| (name.clone(), *process, metadata(*tier)))
                .collect(),
        )
    }

    fn holder_of(&self, scope: &str, name: &str) -> Option<ProcessId> {
        self.tiers
            .keys()
            .find(|key| (key.0, &*key.1) == (scope, name))
            .map(|(.., process)| *process)
    }

    async fn register(&mut self, scope: &'static str, count: u64, rng: &mut Rng) -> Checked {
        let holder = rng.one_of(&self.holders);
        let first = rng.between(0, 5 * count);
        let mut wanted = Vec::new();
        for number in first..first + count {
            let name = number.to_string();
            let tier = rng.between(0, 2) as i64;
            let registration =
                Registration::new(scope, name.clone(), holder).metadata(metadata(tier));
            if self.tiers.contains_key(&(scope, name.clone(), holder)) {
                continue;
            }
            if let Some(holder) = self.holder_of(scope, &name)
                && scope == NAMES
            {
                let taken = RegistryError::AlreadyRegistered {
                    key: registration.key.clone(),
                    holder,
                };
                expect_eq!(
                    "a name that is taken",
                    self.registry.register(registration).await.err(),
                    Some(taken),
                )?;
            } else {
                self.tiers.insert((scope, name, holder), tier);
                wanted.push(registration);
            }
        }
        match <[_; 1]>::try_from(wanted) {
            Ok([one]) => drop(self.registry.register(one).await?),
            Err(all) => drop(self.registry.register_all(all).await?),
        }
        Ok(())
    }

    /// Removes or updates one registration.
    async fn change(&mut self, removes: bool, rng: &mut Rng) -> Checked {
        let index = rng.between(0, self.tiers.len() as u64) as usize;
        let Some(key) = self.tiers.keys().nth(index).cloned() else {
            let missing = self
                .registry
                .unregister(Removal::new(NAMES, "missing"))
                .await;
            return expect_matches!(
                "a missing name",
                missing,
                Err(RegistryError::NotRegistered { .. })
            );
        };
        let scope = key.0;
        let name = &*key.1;
        let process = key.2;
        let before = self.tiers[&key];
        let after = (self.tiers[&key] + 1) % 3;
        if removes {
            self.registry
                .unregister(Removal::new(scope, name).of(process))
                .await?;
            self.tiers.remove(&key);
            return Ok(());
        }
        let update =
            || Update::compare_and_set(scope, name, metadata(before), metadata(after)).of(process);
        if scope == GROUPS {
            let rejected = self.registry.update(update()).await;
            return expect_matches!(
                "an update in a group",
                rejected,
                Err(RegistryError::Unsupported { .. })
            );
        }
        expect_eq!(
            "metadata before an update",
            self.registry.update(update()).await?.before,
            metadata(before),
        )?;
        expect_matches!(
            "an outdated update",
            self.registry.update(update()).await,
            Err(RegistryError::Changed { .. })
        )?;
        self.tiers.insert(key, after);
        Ok(())
    }

    async fn invalid_requests(&self) -> Checked {
        let registry = &self.registry;
        let holder = self.holders[0];
        let long = "x".repeat(RegistryKey::LEN_MAX + 1);
        RegistryKey::new(NAMES, &long[1..]).check()?;
        for (scope, name) in [("", "a"), (NAMES, ""), (NAMES, "a/"), (NAMES, &long)] {
            for error in [
                register(registry, scope, name, holder).await.err(),
                registry.unregister(Removal::new(scope, name)).await.err(),
                registry
                    .update(Update::replace(scope, name, metadata(0)))
                    .await
                    .err(),
            ] {
                expect_matches!(
                    "an invalid key",
                    error,
                    Some(RegistryError::InvalidKey { .. })
                )?;
            }
        }
        for metadata in [
            metadata(0).with("", true),
            metadata(0).with("a", "x".repeat(Metadata::WEIGHT_MAX)),
        ] {
            let rejected = registry
                .register(Registration::new(NAMES, "a", holder).metadata(metadata))
                .await;
            expect_matches!(
                "invalid metadata",
                rejected,
                Err(RegistryError::InvalidMetadata { .. })
            )?;
        }
        let limited = registry
            .unregister_matching(NAMES, &Query::all().limit(1), holder)
            .await;
        expect_matches!(
            "a removal with a limit",
            limited,
            Err(RegistryError::InvalidQuery { .. })
        )?;
        let other = registry.open_scope(NAMES, Keys::Duplicate).await;
        expect_matches!(
            "a scope of another kind",
            other,
            Err(RegistryError::ScopeExists { .. })
        )?;
        for config in [
            config().index(TIER),
            config().index(""),
            config().entries_max(0),
            config().watch_capacity(0),
            config().deadline_ms(0),
            config().scope("", Keys::Unique),
            config().backend(BackendConfig::partitioned(0)),
        ] {
            expect_matches!("invalid settings", config.validate(), Err(_))?;
        }
        Ok(())
    }

    /// Checks that the lock on a key is granted to the first remaining waiter.
    async fn lock(&self) -> Checked {
        let lock = || self.registry.lock(NAMES, "locked", LONG);
        let held = lock().await?;
        let [first, mut second] = [lock(), lock()].map(Polled::start);
        drop(first);
        expect_matches!("a lock that is held", second.output(), None)?;
        drop(held);
        expect_matches!("a lock that is free", second.output(), Some(Ok(_)))
    }

    async fn switch_backend(&self, rng: &mut Rng) -> Checked {
        let starts = Arc::default();
        let kind = rng.between(0, 4);
        let spec = |backend| config().backend(backend).backend_spec();
        let backend = match kind {
            0 => spec(BackendConfig::memory())?,
            1 => spec(BackendConfig::partitioned(3))?,
            2 => spec(BackendConfig::consistent(ConsistentConfig::default()))?,
            _ => replicated(&self.feeds[0], &starts)?,
        };
        let switched = self
            .registry
            .switch_to(backend, SwitchOptions::within(LONG))
            .await?;
        expect_eq!("moved entries", switched.entries, self.tiers.len())?;
        self.context.sleep(ms(10)).await;
        expect_eq!(
            "starts of a driver",
            starts.load(Ordering::Relaxed),
            usize::from(kind > 2),
        )
    }

    fn connect(&mut self, is_connected: bool) {
        self.is_connected = is_connected;
        let update = if is_connected {
            MemberUpdate::Up
        } else {
            MemberUpdate::Down
        };
        self.feeds[0].tell(update(member(self.replica.node())));
        self.feeds[1].tell(update(member(self.registry.node())));
    }

    async fn perform(&mut self, action: Action, rng: &mut Rng) -> Checked {
        let scope = rng.one_of(&[NAMES, GROUPS]);
        let index = rng.between(0, 2) as usize;
        let process = self.holders[index];
        match action {
            Action::Register => self.register(scope, 1, rng).await?,
            Action::RegisterAll => self.register(scope, 30, rng).await?,
            Action::Unregister | Action::Update => {
                self.change(action == Action::Unregister, rng).await?;
            }
            Action::UnregisterMatching => {
                let (query, mut found) = self.query(scope, rng);
                found.retain(|row| {
                    row.1 == process
                        && self
                            .tiers
                            .remove(&(scope, row.0.clone(), process))
                            .is_some()
                });
                let removed = self
                    .registry
                    .unregister_matching(scope, &query, process)
                    .await?;
                expect_eq!("removed entries", rows(&removed), found)?;
            }
            Action::Exit => {
                self.context.node().kill(process);
                let signal = self.context.signal().await;
                let is_exit =
                    matches!(signal, Signal::ChildExited { process: id, .. } if id == process);
                expect_eq!("the signal of an exit", is_exit, true)?;
                self.tiers.retain(|key, _| key.2 != process);
                self.holders[index] = holder(&self.context)?;
                let late = register(&self.registry, scope, "a", process).await;
                expect_eq!(
                    "an ended holder",
                    late.err(),
                    Some(RegistryError::NoProcess { process }),
                )?;
            }
            Action::CloseScope => {
                let count = self.tiers.extract_if(.., |key, _| key.0 == NAMES).count();
                expect_eq!(
                    "entries of a closed scope",
                    self.registry.close_scope(NAMES).await?,
                    count,
                )?;
                expect_matches!(
                    "a closed scope",
                    self.registry.list(NAMES),
                    Err(RegistryError::UnknownScope { .. })
                )?;
                self.registry.open_scope(NAMES, Keys::Unique).await?;
            }
            Action::InvalidRequests => self.invalid_requests().await?,
            Action::Lock => self.lock().await?,
            Action::SwitchBackend => self.switch_backend(rng).await?,
            Action::Connect => self.connect(rng.chance(0.7)),
        }
        Ok(())
    }

    fn compare(&self, registry: &Registry, rng: &mut Rng) -> Checked {
        let scope = rng.one_of(&[NAMES, GROUPS]);
        let holder = rng.one_of(&self.holders);
        let (query, mut found) = self.query(scope, rng);
        expect_eq!(
            "entries",
            (registry.stats().entries(), registry.health().entries),
            (self.tiers.len(), self.tiers.len()),
        )?;
        expect_eq!("a count", registry.count(scope, &query)?, found.len())?;
        let limit = rng.one_of(&[1, 5, 1_000]);
        found.truncate(limit);
        expect_eq!(
            "a selection",
            rows(&registry.select(scope, &query.limit(limit))?),
            found,
        )?;
        let name = rng.between(0, 9).to_string();
        expect_eq!(
            "a holder",
            registry.whereis(NAMES, &name)?,
            self.holder_of(NAMES, &name),
        )?;
        let held = self.tiers.keys().filter(|key| key.2 == holder);
        expect_eq!(
            "keys of a process",
            registry.held_by(holder),
            held.map(|key| RegistryKey::new(key.0, &*key.1)).collect(),
        )
    }
}

async fn start(node: &Node, feed: &ManualFeed) -> Checked<Registry> {
    let registry = Registry::new_on(
        node,
        "registry",
        replicated(feed, &Arc::default())?,
        config(),
    )
    .await?;
    supervise(node, registry.child_spec()).await?;
    Ok(registry)
}

async fn run(world: World, context: Context) -> Checked {
    let feeds = [ManualFeed::default(), ManualFeed::default()];
    let mut model = Model {
        registry: start(context.node(), &feeds[0]).await?,
        replica: start(&node(&world, NodeId(2))?, &feeds[1]).await?,
        feeds,
        is_connected: false,
        holders: [holder(&context)?, holder(&context)?, holder(&context)?],
        tiers: SortedMap::new(),
        context,
    };
    model.connect(true);
    let mut rng = Rng::new(world.plan().seed, "large registry");
    if rng.chance(0.01) {
        // Enough entries to split the inner nodes of the tables' B-trees.
        let scope = rng.one_of(&[NAMES, GROUPS]);
        for _ in 0..3 {
            model.register(scope, 400, &mut rng).await?;
        }
    }
    for (action, mut rng) in WORKLOAD.steps(&world)? {
        let step = model.perform(action, &mut rng);
        promptly(&world, action.name(), ms(1_000), step).await??;
        model.compare(&model.registry, &mut rng)?;
        // A snapshot may be slightly stale; the periodic repair delivers the rest.
        let needs_repair = matches!(action, Action::Connect | Action::SwitchBackend);
        let delay = if needs_repair { ms(6_000) } else { ms(200) };
        world.sleep(delay).await;
        if model.is_connected && model.registry.backend_kind() == model.replica.backend_kind() {
            model.compare(&model.replica, &mut rng)?;
        } else {
            expect_eq!(
                "entries of a replica that is cut off",
                model.replica.stats().entries(),
                0,
            )?;
        }
    }
    expect_eq!(
        "findings of audits",
        [model.registry.audit(), model.replica.audit()].concat(),
        vec![],
    )
}

//! Subscriptions, limits, statistics and scope clearing on each registry backend.

use std::sync::Arc;

use steadfast::process::{Context, ProcessId, ProcessSpec};
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::replicated::{ManualFeed, Replicated, ReplicatedConfig};
use steadfast::registry::{
    BackendConfig, Keys, Metadata, Notice, Query, Registration, Registry, RegistryConfig,
    RegistryError, RegistryOperation, RegistrySubscription, Removal, Update,
};
use steadfast_sim::{Scenario, World};

use super::backends::{audit, register};
use crate::common::model::{
    Checked, LONG, Polled, Workload, builder, expect_emitted, expect_eq, expect_matches, ms,
    start_idle, supervise,
};
use crate::common::{Rng, actions};

const NAMES: &str = "names";
const WATCH_CAPACITY: usize = 3;
const ENTRIES_MAX: usize = 8;

actions! {
    enum Action {
        CloseScope = "close",
        Filters = "filters",
        Overflow = "overflow",
        TieToProcess = "tie",
        Wait = "wait",
        Limit = "limit",
        OwnerOnly = "owner",
        ClearScope = "clear",
        Meta = "meta",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.operations(5);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "subscribers receive exactly the changes that match their filters; limits \
        and counts are exact";
    builder("subscription_model", description, WORKLOAD, run).build()
}

/// Drains the pending notices and returns a summary of them.
fn notices(subscription: &mut RegistrySubscription) -> String {
    let all = std::iter::from_fn(|| subscription.try_next()).map(|notice| match notice {
        Notice::Snapshot(snapshot) => format!("snapshot of {}", snapshot.entries.len()),
        Notice::Resync { snapshot, missed } => {
            format!("resync of {} after {missed}", snapshot.entries.len())
        }
        Notice::Changes(changes) => changes
            .iter()
            .map(|change| &*change.entry().key.name)
            .collect(),
    });
    Vec::from_iter(all).join(", ")
}

struct Model<'a> {
    world: &'a World,
    context: &'a Context,
    registry: &'a Registry,
    /// A process that ignores exit requests.
    holder: ProcessId,
}

impl Model<'_> {
    /// Registers each letter as a name.
    async fn register(&self, names: &str) -> Result<(), RegistryError> {
        for name in names.chars() {
            register(self.registry, NAMES, name.to_string(), self.holder).await?;
        }
        Ok(())
    }

    /// Checks that a duplicate filter counts once, and that removing a filter discards the
    /// notices queued only for it.
    async fn filters(&self, rng: &mut Rng) -> Checked {
        let all = Query::all();
        let one =
            [Query::all().name("a"), Query::all().prefix("a")][rng.between(0, 1) as usize].clone();
        let mut subscription = self.registry.watch(NAMES, all.clone())?;
        subscription.add(NAMES, one.clone())?;
        subscription.add(NAMES, one)?;
        expect_matches!(
            "a filter with a limit",
            subscription.add(NAMES, Query::all().limit(1)),
            Err(_)
        )?;
        expect_eq!("filters", self.registry.filter_count(), 2)?;
        self.register("bac").await?;
        expect_eq!(
            "removals",
            [(); 2].map(|()| subscription.remove(NAMES, &all)),
            [true, false],
        )?;
        subscription.add(NAMES, Query::all().held_by(self.holder))?;
        self.register("de").await?;
        expect_eq!(
            "notices",
            &*notices(&mut subscription),
            "snapshot of 0, a, snapshot of 3, d, e",
        )
    }

    async fn overflow(&self) -> Checked {
        let mut subscription = self.registry.watch(NAMES, Query::all())?;
        self.register("abcde").await?;
        expect_eq!(
            "notices after an overflow",
            &*notices(&mut subscription),
            "resync of 5 after 5",
        )?;
        expect_emitted(self.world, 1, "registry.watcher_resynced");
        self.register("fgh").await?;
        expect_eq!(
            "as many notices as fit",
            &*notices(&mut subscription),
            "f, g, h",
        )
    }

    /// Checks that a subscription closes when the process that it was last tied to exits.
    async fn tie_to_process(&self) -> Checked {
        let tied = || {
            self.registry
                .watch(NAMES, Query::all())?
                .tied_to(self.holder)
        };
        let mut both = [tied()?, tied()?.tied_to(self.context.id())?];
        let mut waiting = both.each_mut().map(|subscription| {
            subscription.try_next();
            Polled::start(subscription.next())
        });
        self.context.node().kill(self.holder);
        self.context.sleep(ms(5)).await;
        expect_matches!(
            "subscriptions",
            waiting.each_mut().map(Polled::output),
            [Some(None), None]
        )?;
        expect_matches!(
            "a tie to an ended process",
            tied(),
            Err(RegistryError::NoProcess { .. })
        )
    }

    async fn wait(&self) -> Checked {
        let wait = |name, limit| self.registry.await_registered(NAMES, name, limit);
        expect_matches!(
            "an invalid name",
            wait("a/", ms(5)).await,
            Err(RegistryError::InvalidKey { .. })
        )?;
        expect_matches!(
            "a lock in no scope",
            self.registry.lock("none", "a", ms(5)).await,
            Err(RegistryError::UnknownScope { .. })
        )?;
        let mut waiting = Polled::start(wait("a", LONG));
        expect_matches!(
            "a wait in vain",
            wait("a", ms(5)).await,
            Err(RegistryError::DeadlineExceeded { .. })
        )?;
        self.register("ba").await?;
        expect_matches!("a wait", waiting.output(), Some(Ok(entry)) if entry.key.name == "a")?;
        Ok(wait("b", ms(5)).await.map(drop)?)
    }

    /// Checks that registrations over the limit are rejected and counted, and that a batch
    /// is rejected as a whole.
    async fn limit(&self) -> Checked {
        let counts = || {
            let mut all = self.registry.operation_stats().into_iter();
            all.find(|stats| stats.operation == RegistryOperation::Register)
                .map(|stats| (stats.count, stats.refused))
        };
        let before = counts();
        self.register("abcdefg").await?;
        let batch = ["x", "y"].map(|name| Registration::new(NAMES, name, self.holder));
        expect_matches!(
            "a batch that does not fit",
            self.registry.register_all(batch.into()).await,
            Err(_)
        )?;
        self.register("h").await?;
        expect_matches!(
            "one name too many",
            self.register("i").await,
            Err(RegistryError::LimitReached {
                limit: ENTRIES_MAX,
                ..
            })
        )?;
        expect_eq!(
            "calls, refused",
            counts(),
            before.map(|(count, refused)| (count + 9, refused + 1)),
        )?;
        let stats = self.registry.stats();
        expect_eq!(
            "names",
            stats.scopes.iter().map(|scope| scope.names).sum(),
            ENTRIES_MAX,
        )?;
        expect_eq!(
            "registered and not removed",
            stats
                .partitions
                .iter()
                .map(|scope| scope.registered - scope.removed)
                .sum(),
            ENTRIES_MAX as u64,
        )
    }

    /// Checks that only the holder can modify its name.
    async fn owner_only(&self) -> Checked {
        let registry = self.registry;
        let by = Some(self.context.id());
        self.register("a").await?;
        let registration = Registration::new(NAMES, "b", self.holder);
        let removal = || Removal::new(NAMES, "a").of(self.holder);
        let update = Update::replace(NAMES, "a", Metadata::new()).of(self.holder);
        for error in [
            registry.register(registration.by(by)).await.err(),
            registry.unregister(removal().by(by)).await.err(),
            registry.update(update.by(by)).await.err(),
        ] {
            expect_matches!(
                "a change by another process",
                error,
                Some(RegistryError::NotOwner { .. })
            )?;
        }
        Ok(registry.unregister(removal()).await.map(drop)?)
    }

    /// Checks that holders receive an exit request and are killed after the timeout.
    async fn clear_scope(&self) -> Checked {
        let cooperative = start_idle(self.context.node(), ProcessSpec::new("willing"))?;
        register(self.registry, NAMES, "c", cooperative).await?;
        self.register("ab").await?;
        let cleared = self.registry.clear_scope(NAMES, ms(50)).await?;
        expect_eq!(
            "stopped, killed, entries",
            [cleared.stopped, cleared.killed, cleared.entries],
            [1, 1, 3],
        )?;
        expect_eq!("scopes", self.registry.scopes(), vec![])?;
        Ok(self.registry.open_scope(NAMES, Keys::Unique).await?)
    }

    /// Checks that the names of a closed scope are counted as removed.
    async fn close_scope(&self) -> Checked {
        self.register("ab").await?;
        self.registry.close_scope(NAMES).await?;
        for counts in self.registry.stats().partitions {
            expect_eq!("removed names", counts.removed, counts.registered)?;
        }
        Ok(self.registry.open_scope(NAMES, Keys::Unique).await?)
    }

    async fn meta(&self) -> Checked {
        let registry = self.registry;
        expect_matches!(
            "a field without a name",
            registry.put_meta("", 1_i64).await,
            Err(_)
        )?;
        let values = [
            registry.put_meta("a", 1_i64).await?,
            registry.put_meta("a", 2_i64).await?,
            registry.meta("a"),
            registry.delete_meta("a").await?,
            registry.meta("a"),
        ];
        expect_eq!(
            "a field",
            values,
            [None, Some(1_i64), Some(2), Some(2), None].map(|value| value.map(Into::into)),
        )
    }
}

async fn start(context: &Context, rng: &mut Rng) -> Checked<Registry> {
    let config = RegistryConfig::new()
        .scope(NAMES, Keys::Unique)
        .owner_only()
        .entries_max(ENTRIES_MAX)
        .watch_capacity(WATCH_CAPACITY);
    let on = |backend| config.clone().backend(backend).backend_spec();
    let backend = match rng.between(0, 3) {
        0 => on(BackendConfig::memory())?,
        1 => on(BackendConfig::partitioned(3))?,
        2 => on(BackendConfig::consistent(ConsistentConfig::default()))?,
        _ => {
            let mut config = ReplicatedConfig::default().owner_only(true);
            config.entries_max = ENTRIES_MAX;
            Replicated::spec(config, || ManualFeed::default().reader())?
        }
    };
    let registry = Registry::new_on(context.node(), "registry", backend, config).await?;
    supervise(context.node(), registry.child_spec()).await?;
    Ok(registry)
}

async fn run(world: World, context: Context) -> Checked {
    let registry = &start(&context, &mut Rng::new(world.plan().seed, "backend")).await?;
    for (action, mut rng) in WORKLOAD.steps(&world) {
        let holder = start_idle(context.node(), ProcessSpec::new("holder").trap_exit(true))?;
        let model = Model {
            world: &world,
            context: &context,
            registry,
            holder,
        };
        match action {
            Action::Filters => model.filters(&mut rng).await?,
            Action::Overflow => model.overflow().await?,
            Action::TieToProcess => model.tie_to_process().await?,
            Action::Wait => model.wait().await?,
            Action::Limit => model.limit().await?,
            Action::OwnerOnly => model.owner_only().await?,
            Action::ClearScope => model.clear_scope().await?,
            Action::Meta => model.meta().await?,
            Action::CloseScope => model.close_scope().await?,
        }
        context.node().kill(holder);
        context.sleep(ms(50)).await;
        expect_eq!(
            "names and filters that are left",
            (registry.stats().entries(), registry.filter_count()),
            (0, 0),
        )?;
        audit(registry)?;
    }
    Ok(())
}

//! The consistent registry under store outages, lost responses and driver crashes.

use std::sync::Arc;
use std::time::Duration;

use steadfast::event::HealthStatus;
use steadfast::process::{Context, ProcessId, ProcessSpec};
use steadfast::registry::backend::BackendSpec;
use steadfast::registry::consistent::{Consistent, ConsistentConfig, OnLoss};
use steadfast::registry::{
    BackendConfig, FailOver, Handle, Keys, Metadata, MonitorConfig, Registration, Registry,
    RegistryConfig, RegistryError, Removal, SwitchError, SwitchOptions, Update,
};
use steadfast::store::{KeyRange, Read, Store};
use steadfast::supervision::{SupervisorRef, Tree};
use steadfast_sim::{Scenario, World};

use super::backends::{audit, register};
use crate::common::model::{
    Checked, Fault, FaultyStore, LONG, NODES, Polled, Workload, builder, expect_counts,
    expect_emitted, expect_eq, expect_matches, ms, node, start_idle, supervise,
};
use crate::common::{Rng, actions};

const NAMES: &str = "names";
const TTL: Duration = ms(6_000);
const SETTLED: Duration = ms(600);

actions! {
    enum Action {
        Outage = "outage",
        ExpireSession = "lapse",
        KillDriver = "kill",
        Exit = "exit",
        Queue = "queue",
        Overtake = "overtake",
        SwitchBackend = "switch",
        FailOver = "fail_over",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(2).operations(1);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "store-backed names survive short outages and driver restarts, and expire \
        with their session";
    builder("consistent_name_model", description, WORKLOAD, run).build()
}

/// The registry of one node, and a process that holds the name `a` in it.
struct Replica {
    top: SupervisorRef,
    registry: Registry,
    holder: ProcessId,
}

impl Replica {
    async fn start(
        world: &World,
        index: usize,
        backend: BackendSpec,
        config: RegistryConfig,
    ) -> Checked<Self> {
        let node = node(world, NODES[index])?;
        let registry = Registry::new_on(
            &node,
            "registry",
            backend,
            config.scope(NAMES, Keys::Unique),
        )
        .await?;
        let top = supervise(&node, registry.child_spec()).await?;
        let holder = start_idle(&node, ProcessSpec::new("holder"))?;
        let replica = Self {
            top,
            registry,
            holder,
        };
        replica.register("a").await?;
        Ok(replica)
    }

    async fn register(&self, name: &str) -> Result<(), RegistryError> {
        register(&self.registry, NAMES, name, self.holder)
            .await
            .map(drop)
    }

    fn expect_names(&self, names: &str) -> Checked {
        expect_eq!("names", &*self.registry.names(NAMES)?.join(""), names)
    }
}

fn backend(store: &Arc<FaultyStore>, on_loss: OnLoss) -> Checked<BackendSpec> {
    let mut config = ConsistentConfig::default().ttl(TTL).on_loss(on_loss);
    config.queue_max = 2;
    Ok(Consistent::spec(config, Store::new(store.clone()))?)
}

pub(super) fn workers(tree: &Tree) -> Vec<ProcessId> {
    if tree.children.is_empty() {
        tree.process.into_iter().collect()
    } else {
        tree.children.iter().flat_map(workers).collect()
    }
}

/// A write of a name, with the number in its metadata.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Write {
    Register(i64),
    Update(i64),
    Unregister,
}

impl Write {
    fn metadata(self) -> Option<Metadata> {
        match self {
            Self::Register(number) | Self::Update(number) => {
                Some(Metadata::new().with("number", number))
            }
            Self::Unregister => None,
        }
    }
}

struct Model<'a> {
    world: &'a World,
    store: Arc<FaultyStore>,
    on_loss: OnLoss,
    replica: Replica,
}

impl Model<'_> {
    #[track_caller]
    fn expect_health(&self, expected: HealthStatus) -> Checked {
        expect_eq!("health", self.replica.registry.health().status, expected)
    }

    /// Takes the store down and waits until the registry's watch detects the outage.
    async fn take_down(&self) -> Checked {
        self.store.fail_always(Fault::Outage);
        self.store.break_watches();
        self.world.sleep(SETTLED).await;
        let report = "reported the store of registry registry is unavailable";
        expect_emitted(self.world, 1, report);
        self.expect_health(HealthStatus::Unhealthy)
    }

    async fn heal(&self) -> Checked {
        self.store.heal()?;
        self.world.sleep(SETTLED).await;
        self.expect_health(HealthStatus::Healthy)
    }

    /// Checks that each outage is reported once, and that a rejected registration drops the
    /// caller's handle.
    async fn outage(&self) -> Checked {
        for _ in 0..2 {
            self.store.fail_always(Fault::Outage);
            let kept = Arc::new(());
            let wanted = Registration::new(NAMES, "b", self.replica.holder)
                .handle(Handle::new(kept.clone()));
            expect_matches!(
                "a registration",
                self.replica.registry.register(wanted).await,
                Err(RegistryError::Unavailable { .. })
            )?;
            expect_eq!("references to its handle", Arc::strong_count(&kept), 1)?;
            self.take_down().await?;
            self.heal().await?;
        }
        self.replica.expect_names("a")
    }

    async fn expire_session(&self) -> Checked {
        let Replica {
            registry, holder, ..
        } = &self.replica;
        self.take_down().await?;
        self.world.sleep(TTL).await;
        let report = "reported the session of registry has ended (Lapsed); 1 names";
        expect_emitted(self.world, 1, report);
        self.replica.expect_names("")?;
        self.heal().await?;
        expect_eq!(
            "the holder lives",
            registry.node().is_alive(*holder),
            self.on_loss == OnLoss::Tell,
        )?;
        expect_eq!(
            "it registers again",
            self.replica.register("a").await.is_ok(),
            self.on_loss == OnLoss::Tell,
        )
    }

    /// Checks that a restarted driver resumes the session.
    async fn kill_driver(&self) -> Checked {
        self.world.sleep(TTL * 2).await;
        for worker in workers(&self.replica.top.tree().await?) {
            self.replica.registry.node().kill(worker);
        }
        self.world.sleep(TTL * 2).await;
        self.replica.register("b").await?;
        self.replica.expect_names("ab")
    }

    /// Checks that the names of an exited process are removed locally at once, and from the
    /// store when it recovers.
    async fn exit(&self, rng: &mut Rng) -> Checked {
        self.replica.register("b").await?;
        self.store.fail_always(rng.one_of(&[
            Fault::Outage,
            Fault::LostAnswer,
            Fault::LateRequest,
            Fault::Slow(ms(50)),
        ]));
        self.replica.registry.node().kill(self.replica.holder);
        self.world.sleep(ms(5)).await;
        self.replica.expect_names("")?;
        audit(&self.replica.registry)?;
        let inner = &self.store.inner;
        let names = || async {
            let mut entries = inner.read(Read::new(KeyRange::all())).await?.entries;
            entries.retain(|entry| entry.key.to_string().contains(NAMES));
            Checked::Ok(entries)
        };
        if let Some(one) = names().await?.first() {
            inner.delete(KeyRange::key(&one.key)).await?;
        }
        self.heal().await?;
        expect_eq!("names in the store", names().await?, vec![])
    }

    /// Checks that the write queue is bounded, and that a write cancelled while queued is
    /// not applied.
    async fn queue(&self) -> Checked {
        let [abandoned, mut second, mut third] =
            ["b", "c", "d"].map(|name| Polled::start(self.replica.register(name)));
        drop(abandoned);
        expect_matches!(
            "one change too many",
            third.output(),
            Some(Err(RegistryError::Unavailable { .. }))
        )?;
        second.wait(self.world).await?;
        self.replica.expect_names("ac")
    }

    /// Makes one of the writes that can change the name `a`.
    async fn write(&self, write: Write) -> Result<(), RegistryError> {
        let Replica {
            registry, holder, ..
        } = &self.replica;
        let metadata = write.metadata().unwrap_or_default();
        match write {
            Write::Register(_) => {
                let row = Registration::new(NAMES, "a", *holder).metadata(metadata);
                registry.register(row).await.map(drop)
            }
            Write::Update(_) => registry
                .update(Update::replace(NAMES, "a", metadata))
                .await
                .map(drop),
            Write::Unregister => registry
                .unregister(Removal::new(NAMES, "a"))
                .await
                .map(drop),
        }
    }

    /// Checks every pair of a write whose transaction has an unknown outcome and a later one, while
    /// the watch lags. Both have exact results, and the last one that succeeds lasts.
    async fn overtake(&self) -> Checked {
        use Write::{Register, Unregister, Update};
        let Replica {
            registry, holder, ..
        } = &self.replica;
        for fault in [Fault::LateRequest, Fault::LostAnswer] {
            for first in [Register(1), Update(1), Unregister] {
                for second in [Register(0), Register(2), Update(0), Update(2), Unregister] {
                    self.write(Register(0)).await?;
                    self.store.stall_watches(true);
                    self.store.fail_next(fault);
                    self.write(first).await?;
                    let last = match (first, second, self.write(second).await) {
                        (Unregister, Update(_) | Unregister, result) => {
                            expect_matches!(
                                "a change of a removed name",
                                result,
                                Err(RegistryError::NotRegistered { .. })
                            )?;
                            first
                        }
                        (.., result) => result.map(|()| second)?,
                    };
                    self.store.stall_watches(false);
                    self.store.deliver_late().await;
                    self.heal().await?;
                    let entry = registry.list(NAMES)?.pop();
                    let found = entry.map(|entry| entry.metadata.clone());
                    let is_alive = registry.node().is_alive(*holder);
                    expect_eq!(
                        "the metadata, and whether its holder lives",
                        (fault, first, second, found, is_alive),
                        (fault, first, second, last.metadata(), true),
                    )?;
                }
            }
        }
        Ok(())
    }

    /// Checks that the write of a field returns the previous value in the store, while the view lags.
    async fn replace_field(&self) -> Checked {
        let registry = &self.replica.registry;
        registry.put_meta("field", false).await?;
        let before = registry.put_meta("field", true).await?;
        expect_eq!("the previous value", before, Some(false.into()))?;
        self.store.stall_watches(true);
        self.store.fail_next(Fault::LostAnswer);
        for before in [Some(true.into()), None] {
            expect_eq!(
                "the deleted value",
                registry.delete_meta("field").await?,
                before
            )?;
        }
        self.store.stall_watches(false);
        Ok(())
    }

    /// Checks that a node switching to the store releases a conflicting name only if the
    /// switch options allow it.
    async fn switch_backend(&self) -> Checked {
        let config = RegistryConfig::new();
        let other = Replica::start(self.world, 1, config.backend_spec()?, config).await?;
        other.register("b").await?;
        other.registry.put_meta("field", true).await?;
        let options = SwitchOptions::within(LONG);
        let shared = || backend(&self.store, self.on_loss);
        expect_matches!(
            "a switch",
            other.registry.switch_to(shared()?, options).await,
            Err(SwitchError::NamesTaken { .. })
        )?;
        self.heal().await?;
        self.replica.expect_names("a")?;
        let switched = other
            .registry
            .switch_to(shared()?, options.giving_up_taken_names())
            .await?;
        expect_eq!("moved, taken", (switched.entries, switched.taken), (1, 1))?;
        self.heal().await?;
        expect_emitted(self.world, 1, "registry.conflict_lost");
        self.replica.expect_names(if self.on_loss == OnLoss::Tell {
            "ab"
        } else {
            "a"
        })?;
        expect_eq!(
            "a field",
            self.replica.registry.meta("field"),
            Some(true.into()),
        )?;
        Ok(other.top.stop(LONG).await.map(drop)?)
    }

    /// Checks that the monitor fails over to the memory backend after exactly three
    /// consecutive failed checks.
    async fn fail_over(&self) -> Checked {
        let registry = &self.replica.registry;
        for (seconds, kind) in [(2, "consistent"), (3, "memory")] {
            self.take_down().await?;
            self.world.sleep(ms(seconds * 1_000 - 300)).await;
            self.heal().await?;
            expect_eq!("the backend", registry.backend_kind(), kind)?;
            self.world.sleep(ms(1_200)).await;
        }
        expect_counts(
            self.world,
            "registry",
            &[("health_changed", 1), ("backend_switched", 1)],
        );
        self.world.sleep(TTL).await;
        self.replica.expect_names("a")
    }
}

async fn run(world: World, context: Context) -> Checked {
    let Some((action, mut rng)) = WORKLOAD.steps(&world).next() else {
        return Ok(());
    };
    let store = FaultyStore::new(&world, context.node())?;
    let on_loss = rng.one_of(&[OnLoss::Exit, OnLoss::Tell]);
    let mut config = RegistryConfig::new();
    if action == Action::FailOver {
        config =
            config.monitor(MonitorConfig::new().fail_over(FailOver::to(BackendConfig::memory())));
    }
    let replica = Replica::start(&world, 0, backend(&store, on_loss)?, config).await?;
    let model = Model {
        world: &world,
        store,
        on_loss,
        replica,
    };
    match action {
        Action::Outage => model.outage().await?,
        Action::ExpireSession => model.expire_session().await?,
        Action::KillDriver => model.kill_driver().await?,
        Action::Exit => model.exit(&mut rng).await?,
        Action::Overtake => {
            model.overtake().await?;
            model.replace_field().await?;
        }
        Action::Queue => model.queue().await?,
        Action::SwitchBackend => model.switch_backend().await?,
        Action::FailOver => model.fail_over().await?,
    }
    audit(&model.replica.registry)?;
    drop(model.replica.top.stop(LONG).await?);
    expect_eq!(
        "leases after the stop",
        model.store.inner.leases().await?,
        vec![],
    )
}

//! Three replicated registries under one specific link fault at a time.

use std::sync::Arc;
use std::time::Duration;

use steadfast::event::HealthStatus;
use steadfast::process::{Context, ProcessId, ProcessSpec};
use steadfast::registry::replicated::{
    ManualFeed, MemberUpdate, Replicated, ReplicatedConfig, ReplicationError,
};
use steadfast::registry::{
    BackendConfig, Keys, Metadata, MonitorConfig, Query, Registration, Registry, RegistryConfig,
    RegistryError, Removal, SwitchError, SwitchOptions, Update,
};
use steadfast::runtime::SendError;
use steadfast_sim::{Scenario, World};

use super::backends::{audit, member, register};
use crate::common::model::{
    Checked, Host, LONG, NODES, Service, Workload, builder, expect_counts, expect_emitted,
    expect_eq, expect_matches, ms, start_idle,
};
use crate::common::{Rng, actions};
use crate::registry::workload::exerciser::row;

const NAMES: &str = "names";
/// Time within which a pushed change arrives.
const PUSHED: Duration = ms(100);
/// Time within which anti-entropy repairs a lost change.
const REPAIRED: Duration = ms(6_000);
const LAG_MAX: Duration = ms(2_000);

actions! {
    enum Action {
        RestartDriver = "restart",
        Drain = "drain",
        ConflictingScope = "clash",
        Conflict = "conflict",
        Meta = "meta",
        Repair = "repair" * 2,
        Lag = "lag",
        Large = "large",
        FailSends = "refuse",
        SwitchBackend = "switch",
        ForeignRegistry = "foreign",
    }
}

const WORKLOAD: Workload<Action> = Workload::DEFAULT.nodes(3).operations(1);

pub(crate) fn scenario() -> Arc<dyn Scenario> {
    let description = "registry replicas recover missed changes, directly or through peers, and \
        report when they lag";
    builder("replication_model", description, WORKLOAD, run).build()
}

struct Model<'a> {
    world: &'a World,
    replicas: [Service<Registry>; 3],
    feeds: [ManualFeed; 3],
    /// A process on the first replica's node.
    holder: ProcessId,
}

async fn start(host: Host, name: &str, feed: ManualFeed) -> Checked<Service<Registry>> {
    let mut config = ReplicatedConfig::default().log(16, 1 << 20);
    (config.pending_max, config.apply_batch_max, config.lag_max) = (4, 20, LAG_MAX);
    let backend = Replicated::spec(config, move || feed.reader())?;
    let monitor = MonitorConfig::new().interval_ms(200).threshold(2);
    let config = RegistryConfig::new()
        .scope(NAMES, Keys::Unique)
        .monitor(monitor);
    let registry = Registry::new_on(&host.node, name, backend, config).await?;
    expect_eq!(
        "health without a driver",
        registry.health().status,
        HealthStatus::Unhealthy,
    )?;
    host.supervise(registry.child_spec(), registry).await
}

fn holder(host: &Host) -> Checked<ProcessId> {
    start_idle(&host.node, ProcessSpec::new("holder"))
}

impl Model<'_> {
    /// Registers, updates and removes names at the first replica.
    async fn change(&self, count: u64, rng: &mut Rng) -> Checked {
        let registry = &self.replicas[0].handle;
        for _ in 0..count {
            let name = rng.between(0, 40).to_string();
            let metadata = Metadata::new().with("n", rng.between(0, 1 << 40) as i64);
            match registry.whereis(NAMES, &name)? {
                None => drop(register(registry, NAMES, name, self.holder).await?),
                Some(_) if rng.chance(0.5) => {
                    drop(registry.unregister(Removal::new(NAMES, name)).await?);
                }
                Some(_) => drop(
                    registry
                        .update(Update::replace(NAMES, name, metadata))
                        .await?,
                ),
            }
            self.world.sleep(ms(15)).await;
        }
        Ok(())
    }

    async fn expect_agreement(&self, after: Duration) -> Checked {
        self.world.sleep(after).await;
        let rows = |entries: Vec<_>| Vec::from_iter(entries.iter().map(row));
        let expected = rows(self.replicas[0].handle.list(NAMES)?);
        for Service { handle, .. } in &self.replicas {
            expect_eq!("names", &rows(handle.list(NAMES)?), &expected)?;
            expect_eq!("health", handle.health().status, HealthStatus::Healthy)?;
            let counts = &handle.stats().partitions[0];
            expect_eq!(
                "registered and not removed",
                counts.registered - counts.removed,
                handle.stats().entries() as u64,
            )?;
            audit(handle)?;
        }
        Ok(())
    }

    /// Checks that converged replicas send only one summary every half second.
    async fn expect_quiet(&self) -> Checked {
        self.replicas.iter().for_each(|replica| replica.heal());
        self.expect_agreement(REPAIRED).await?;
        let [first, _, last] = &self.replicas;
        last.take_sent(first.id);
        self.expect_agreement(ms(5_000)).await?;
        expect_matches!("messages in five seconds", last.take_sent(first.id), 8..=14)
    }

    /// Checks that the last write to a field wins on all replicas, even if its message is
    /// lost.
    async fn meta(&self, rng: &mut Rng) -> Checked {
        let mut value = None;
        for number in 0..5_i64 {
            let writer = &self.replicas[rng.between(0, 2) as usize];
            let is_lost = rng.chance(0.5);
            writer
                .faults()
                .cut
                .extend(NODES.into_iter().filter(|_| is_lost));
            let next = rng.chance(0.7).then_some(number);
            let before = match next {
                Some(number) => writer.handle.put_meta("field", number).await?,
                None => writer.handle.delete_meta("field").await?,
            };
            expect_eq!("the value before", before, value)?;
            value = next.map(Into::into);
            self.world.sleep(PUSHED).await;
            writer.heal();
            self.world.sleep(ms(700) * u32::from(is_lost)).await;
            for replica in &self.replicas {
                expect_eq!("a field", &replica.handle.meta("field"), &value)?;
            }
        }
        self.expect_quiet().await
    }

    /// Checks that lost changes are recovered from the log, from a snapshot, or through the
    /// third replica.
    async fn repair(&self, rng: &mut Rng) -> Checked {
        let [first, _, last] = &self.replicas;
        self.change(rng.one_of(&[5, 50]), rng).await?;
        self.expect_agreement(PUSHED).await?;
        first.cut(last);
        let count = rng.one_of(&[1, 16, 17, 40]);
        let is_relayed = rng.chance(0.3);
        self.change(count, rng).await?;
        if !is_relayed {
            first.heal();
            last.heal();
        }
        self.expect_agreement(REPAIRED).await?;
        let event = "registry.peer_synced";
        expect_emitted(self.world, (is_relayed || count > 16).into(), event);
        self.expect_quiet().await
    }

    /// Checks that a replica that cannot request a lost change becomes degraded, either
    /// after a timeout or when too many later changes are pending.
    async fn lag(&self, rng: &mut Rng) -> Checked {
        let [first, _, last] = &self.replicas;
        last.faults().cut.extend(NODES);
        first.cut(last);
        self.change(1, rng).await?;
        first.heal();
        let waiting = rng.between(4, 5);
        self.change(waiting, rng).await?;
        expect_matches!(
            "waiting changes, health",
            (waiting, last.handle.health().status),
            (4, HealthStatus::Healthy) | (5, HealthStatus::Degraded)
        )?;
        self.world.sleep(LAG_MAX * 2).await;
        expect_eq!(
            "health later",
            last.handle.health().status,
            HealthStatus::Degraded,
        )?;
        self.expect_quiet().await?;
        expect_emitted(self.world, 2, "registry.health_changed");
        Ok(())
    }

    /// Checks that a snapshot with more chunks than are sent at once arrives, even if some
    /// chunks are lost.
    async fn large(&self, rng: &mut Rng) -> Checked {
        let [first, _, last] = &self.replicas;
        self.feeds[2].tell(MemberUpdate::Down(member(&first.node)));
        let metadata = Metadata::new().with("text", "x".repeat(Metadata::WEIGHT_MAX / 2));
        let named = |index: u32| {
            Registration::new(NAMES, index.to_string(), self.holder).metadata(metadata.clone())
        };
        first
            .handle
            .register_all((0..100).map(named).collect())
            .await?;
        self.world.sleep(ms(1_500)).await;
        self.feeds[2].tell(MemberUpdate::Up(member(&first.node)));
        if rng.chance(0.5) {
            self.world.sleep(rng.time(ms(1), ms(20))).await;
            first.cut(last);
            self.world.sleep(PUSHED).await;
        } else {
            self.expect_agreement(PUSHED * 3).await?;
        }
        expect_emitted(self.world, 1, "registry.peer_dropped");
        self.expect_quiet().await
    }

    /// Checks that send errors are reported once per peer and period.
    async fn fail_sends(&self) -> Checked {
        let send_error = SendError::QueueFull { peer: NODES[1] };
        self.replicas[0].faults().send_error = Some(send_error);
        self.world.sleep(LAG_MAX * 2).await;
        expect_emitted(self.world, 4, &format!("reported {send_error}"));
        self.expect_quiet().await
    }

    /// Checks that a switch to a local backend drops remote entries only if the switch
    /// options allow it.
    async fn switch_backend(&self, rng: &mut Rng) -> Checked {
        self.change(1, rng).await?;
        self.expect_agreement(PUSHED).await?;
        let registry = &self.replicas[2].handle;
        let options = SwitchOptions::within(LONG);
        let local = || {
            RegistryConfig::new()
                .backend(BackendConfig::memory())
                .backend_spec()
        };
        expect_matches!(
            "a switch",
            registry.switch_to(local()?, options).await,
            Err(SwitchError::RemoteEntries { entries: 1 })
        )?;
        let switched = registry
            .switch_to(local()?, options.giving_up_remote_entries())
            .await?;
        self.world.sleep(PUSHED).await;
        expect_counts(
            self.world,
            "registry",
            &[
                ("switch_refused", 1),
                ("backend_switched", 1),
                ("unregistered", 1),
                ("peer_dropped", 2),
            ],
        );
        expect_eq!("names that were given up", switched.given_up, 1)
    }

    /// Checks that the higher priority wins between concurrent registrations, and that the
    /// loser is terminated.
    async fn conflict(&self, rng: &mut Rng) -> Checked {
        let [first, _, last] = &self.replicas;
        let rival = holder(last)?;
        let priority = rng.one_of(&[-1, 1]);
        register(&first.handle, NAMES, "a", self.holder).await?;
        last.handle
            .register(Registration::new(NAMES, "a", rival).priority(priority))
            .await?;
        self.expect_agreement(PUSHED).await?;
        expect_emitted(self.world, 1, "registry.conflict_lost");
        expect_eq!(
            "who lives",
            [first.node.is_alive(self.holder), last.node.is_alive(rival)],
            [priority < 0, priority > 0],
        )
    }

    /// Checks that a scope opened concurrently with both key kinds converges on one kind.
    async fn conflicting_scope(&self) -> Checked {
        let [first, second, last] = &self.replicas;
        first.handle.open_scope("new", Keys::Unique).await?;
        last.handle.open_scope("new", Keys::Duplicate).await?;
        self.expect_agreement(PUSHED).await?;
        expect_emitted(self.world, 3, "reported scope \"new\" has");
        for replica in [first, second, last] {
            register(
                &replica.handle,
                "new",
                replica.id.to_string(),
                holder(replica)?,
            )
            .await?;
        }
        self.expect_agreement(PUSHED).await?;
        self.replicas
            .iter()
            .try_for_each(|replica| expect_eq!("names in it", replica.handle.list("new")?.len(), 3))
    }

    /// Checks that a drained replica releases its names and rejects all writes.
    async fn drain(&self, rng: &mut Rng) -> Checked {
        let registry = &self.replicas[0].handle;
        self.change(1, rng).await?;
        expect_eq!("drained names", registry.drain().await?, 1)?;
        for error in [
            register(registry, NAMES, "a", self.holder).await.err(),
            registry.unregister(Removal::new(NAMES, "a")).await.err(),
            registry
                .unregister_matching(NAMES, &Query::all(), self.holder)
                .await
                .err(),
            registry
                .update(Update::replace(NAMES, "a", Metadata::new()))
                .await
                .err(),
            registry.open_scope("new", Keys::Unique).await.err(),
            registry.clear_scope(NAMES, LONG).await.err(),
            registry.put_meta("field", true).await.err(),
            registry.drain().await.err(),
        ] {
            expect_matches!(
                "a change after draining",
                error,
                Some(RegistryError::Unavailable { .. })
            )?;
        }
        self.expect_agreement(PUSHED).await
    }

    /// Checks that a restarted driver detects nodes that went down while it was stopped.
    async fn restart_driver(&self, rng: &mut Rng) -> Checked {
        let [first, _, last] = &self.replicas;
        self.change(1, rng).await?;
        last.top.terminate_child("registry").await?;
        expect_eq!(
            "health without a driver",
            last.handle.health().status,
            HealthStatus::Unhealthy,
        )?;
        self.feeds[2].tell(MemberUpdate::Down(member(&first.node)));
        last.top.restart_child("registry").await?;
        self.world.sleep(PUSHED).await;
        expect_eq!(
            "names of a node that has gone",
            last.handle.names(NAMES)?,
            vec![],
        )
    }

    /// Checks that each replica reports a different registry on the same port once.
    async fn foreign_registry(&self) -> Checked {
        let peer = self.replicas[2].id;
        drop(self.replicas[2].top.stop(LONG).await?);
        start(Host::new(self.world, peer)?, "other", self.feeds[2].clone()).await?;
        self.world.sleep(REPAIRED).await;
        let report = format!("reported {}", ReplicationError::OtherRegistry { peer });
        expect_emitted(self.world, 2, &report);
        Ok(())
    }
}

async fn run(world: World, _: Context) -> Checked {
    let feeds: [ManualFeed; 3] = Default::default();
    let replica = async |index: usize| {
        let host = Host::new(&world, NODES[index])?;
        host.faults().payload_len_max = Some(4 * Metadata::WEIGHT_MAX);
        feeds
            .iter()
            .for_each(|feed| feed.tell(MemberUpdate::Up(member(&host.node))));
        start(host, "registry", feeds[index].clone()).await
    };
    let replicas = [replica(0).await?, replica(1).await?, replica(2).await?];
    let holder = holder(&replicas[0])?;
    let model = Model {
        world: &world,
        replicas,
        feeds,
        holder,
    };
    model.expect_agreement(PUSHED).await?;
    expect_counts(&world, "registry", &[("started", 3), ("peer_synced", 6)]);
    // Wait until the snapshots made at startup are too old to be reused.
    world.sleep(ms(1_000)).await;
    let Some((action, mut rng)) = WORKLOAD.steps(&world).next() else {
        return Ok(());
    };
    match action {
        Action::Meta => model.meta(&mut rng).await,
        Action::Repair => model.repair(&mut rng).await,
        Action::Lag => model.lag(&mut rng).await,
        Action::Large => model.large(&mut rng).await,
        Action::FailSends => model.fail_sends().await,
        Action::SwitchBackend => model.switch_backend(&mut rng).await,
        Action::ForeignRegistry => model.foreign_registry().await,
        Action::Conflict => model.conflict(&mut rng).await,
        Action::ConflictingScope => model.conflicting_scope().await,
        Action::Drain => model.drain(&mut rng).await,
        Action::RestartDriver => model.restart_driver(&mut rng).await,
    }
}

//! Checks a registry against the exerciser's specification while it switches between all backends,
//! with a replica on a second node. Without faults, every result is exact and every change is prompt.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use steadfast::Label;
use steadfast::membership::Member;
use steadfast::process::{Context, Node, ProcessId, ProcessSpec};
use steadfast::registry::backend::BackendSpec;
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::replicated::{ManualFeed, MemberUpdate, Replicated, ReplicatedConfig};
use steadfast::registry::{
    BackendConfig, Registered, Registration, Registry, RegistryConfig, RegistryError, SwitchOptions,
};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast_sim::{Scenario, Simulated as _, World};

use crate::common::model::{
    Checked, LONG, Workload, builder, expect_child_exit, expect_eq, ms, promptly, supervise,
};
use crate::common::{PlanAction, Rng, actions};
use crate::registry::workload::exerciser::{Domain, Exerciser, SCOPES, Write, differences};

const INDEXED: &str = "x";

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
    let description = "every registry backend matches its specification, and a replica receives each change promptly";
    builder("registry_model", description, WORKLOAD, run).build()
}

fn config() -> RegistryConfig {
    let mut config = RegistryConfig::new().index(INDEXED);
    config.scopes = SCOPES.map(|(scope, keys)| (scope.into(), keys)).into();
    config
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
        .index(INDEXED);
    config.apply_batch_max = 7;
    let feed = feed.clone();
    let starts = starts.clone();
    Ok(Replicated::spec(config, move || {
        starts.fetch_add(1, Ordering::Relaxed);
        feed.reader()
    })?)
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

#[track_caller]
pub(super) fn audit(registry: &Registry) -> Checked {
    expect_eq!("findings of an audit", registry.audit(), vec![])
}

fn holder(context: &Context) -> Checked<ProcessId> {
    Ok(context.spawn_child(ProcessSpec::new("holder"), |_| std::future::pending::<()>())?)
}

struct Model {
    context: Context,
    owner: Exerciser,
    replica: Exerciser,
    /// The membership feeds of the owner and of the replica.
    feeds: [ManualFeed; 2],
    is_connected: bool,
    holders: [ProcessId; 3],
}

impl Model {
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
        let count = self.owner.own_entries().len();
        let switched = self
            .owner
            .registry
            .switch_to(backend, SwitchOptions::within(LONG))
            .await?;
        expect_eq!("moved entries", switched.entries, count)?;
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
        self.feeds[0].tell(update(member(self.replica.registry.node())));
        self.feeds[1].tell(update(member(self.owner.registry.node())));
    }

    /// Kills a holder, and replaces it once its exit is published.
    async fn replace_holder(&mut self, index: usize, rng: &mut Rng) -> Checked {
        let process = self.holders[index];
        self.context.node().kill(process);
        expect_child_exit(&self.context, process).await?;
        self.holders[index] = holder(&self.context)?;
        self.owner.adopt(index as u64, self.holders[index]);
        let late = Write::Claim(process);
        self.owner.write(Some(late), LONG, rng).await
    }

    async fn write(&self, writes: &[Write], rng: &mut Rng) -> Checked {
        self.owner.write(Some(rng.one_of(writes)), LONG, rng).await
    }

    async fn perform(&mut self, action: Action, rng: &mut Rng) -> Checked {
        let index = rng.between(0, 2) as usize;
        let process = self.holders[index];
        let mut expected = self.owner.own_entries();
        match action {
            Action::Register => {
                let writes = [Write::Claim(process), Write::Join(process)];
                return self.write(&writes, rng).await;
            }
            Action::RegisterAll => {
                let writes = [Write::Batch(30), Write::Batch(30), Write::Contended(3)];
                return self.write(&writes, rng).await;
            }
            Action::Unregister => return self.write(&[Write::Unregister], rng).await,
            Action::UnregisterMatching => {
                return self.write(&[Write::UnregisterMatching], rng).await;
            }
            Action::Update => return self.write(&[Write::Swap, Write::StaleSwap], rng).await,
            Action::Exit => {
                expected.retain(|entry| entry.process != process);
                self.replace_holder(index, rng).await?;
            }
            Action::CloseScope => {
                let (registry, (scope, keys)) = (&self.owner.registry, SCOPES[0]);
                let closed = expected.extract_if(.., |entry| entry.key.scope == scope);
                let closed = closed.count();
                let count = self.owner.close_scope(registry, scope).await?;
                expect_eq!("entries of a closed scope", count, closed)?;
                registry.open_scope(scope, keys).await?;
            }
            Action::InvalidRequests => self.owner.invalid_requests(SCOPES[0].0, process).await?,
            Action::Lock => self.owner.lock(rng),
            Action::SwitchBackend => self.switch_backend(rng).await?,
            Action::Connect => self.connect(rng.chance(0.7)),
        }
        expect_eq!("the remaining entries", self.owner.own_entries(), expected)
    }

    /// Checks that a registry has the owner's entries, and makes random reads.
    fn compare(&self, exerciser: &Exerciser, rng: &mut Rng) -> Checked {
        let registry = &exerciser.registry;
        let missing = differences(&self.owner.registry, registry);
        expect_eq!("missing or excess entries", missing, BTreeMap::new())?;
        let count = self.owner.own_entries().len();
        expect_eq!(
            "entries",
            (registry.stats().entries(), registry.health().entries),
            (count, count),
        )?;
        exerciser.read(rng);
        Ok(())
    }
}

async fn start(world: &World, id: NodeId, feed: &ManualFeed) -> Checked<Exerciser> {
    let node = world.node(id).ok_or("a node is down")?;
    let backend = replicated(feed, &Arc::default())?;
    let registry = Registry::new_on(&node, "registry", backend, config()).await?;
    supervise(registry.node(), registry.child_spec()).await?;
    let mut domain = Domain::generate(world.plan().seed);
    domain.varies_joins = false;
    Ok(Exerciser::new(registry, node.simulator().clone(), domain))
}

async fn run(world: World, context: Context) -> Checked {
    let feeds = [ManualFeed::default(), ManualFeed::default()];
    let mut model = Model {
        owner: start(&world, NodeId(1), &feeds[0]).await?,
        replica: start(&world, NodeId(2), &feeds[1]).await?,
        feeds,
        is_connected: false,
        holders: [holder(&context)?, holder(&context)?, holder(&context)?],
        context,
    };
    for (index, process) in (0..).zip(model.holders) {
        model.owner.adopt(index, process);
    }
    model.connect(true);
    let mut rng = Rng::new(world.plan().seed, "large registry");
    if rng.chance(0.01) {
        // Enough entries to split the inner nodes of the tables' B-trees.
        for _ in 0..4 {
            model.write(&[Write::Batch(400)], &mut rng).await?;
        }
    }
    for (action, mut rng) in WORKLOAD.steps(&world) {
        let step = Box::pin(model.perform(action, &mut rng));
        promptly(&world, action.name(), ms(1_000), step).await??;
        model.compare(&model.owner, &mut rng)?;
        let entries = model.owner.own_entries();
        // A snapshot may be slightly stale; the periodic repair delivers the rest.
        let needs_repair = matches!(action, Action::Connect | Action::SwitchBackend);
        let delay = if needs_repair { ms(6_000) } else { ms(200) };
        world.sleep(delay).await;
        expect_eq!("entries after a pause", model.owner.own_entries(), entries)?;
        let replica = &model.replica.registry;
        if model.is_connected && model.owner.registry.backend_kind() == replica.backend_kind() {
            model.compare(&model.replica, &mut rng)?;
        } else {
            let count = replica.stats().entries();
            expect_eq!("entries of a replica that is cut off", count, 0)?;
        }
    }
    model.owner.audit();
    model.replica.audit();
    Ok(())
}

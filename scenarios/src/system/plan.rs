//! The configuration of the nodes and the faults of a run, both drawn from its seed.

use std::sync::Arc;
use std::time::Duration;

use steadfast::actor::ActorType;
use steadfast::cluster::ChildType;
use steadfast::collections::CompactSort;
use steadfast::process::{FullPolicy, Node, ProcessSpec};
use steadfast::registry::consistent::ConsistentConfig;
use steadfast::registry::{BackendConfig, RegistryConfig};
use steadfast::runtime::{Clock as _, Identity as _};
use steadfast::{System, SystemBuilder, SystemConfig};
use steadfast_sim::fault::{
    Episode, ExtendedFault, ExtendedFaultKind, Fault, FaultKind, Start, Swarm, Target, Trigger,
};
use steadfast_sim::{Plan, SimRuntime, TestError};

use super::actors::{Database, Wallet};
use super::excuses::{self, Excuse};
use super::ledger::Ledger;
use super::programs::{self, ACCOUNTS, GROUPS, NAMES, ROGUES, SINGLETON};
use super::{driver, operations};
use crate::common::Mutex;
use crate::common::{Handles, Rng, fault_profiles, generate_latency};
use crate::store::scenarios::registers::start_etcd;

/// The time until which calls and faults begin.
pub(super) const BUSY_UNTIL: Duration = Duration::from_secs(8);

/// The events that trigger faults.
const EVENTS: [&str; 10] = [
    "store.led",
    "store.voted",
    "store.stored data/leader",
    "disk.sync",
    "coordination.",
    "coordination.session.",
    "registry.",
    "child.",
    "node.started",
    "node.stopping",
];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Engine {
    Memory,
    Raft,
    Etcd,
}

/// The choices that all nodes share.
struct Settings {
    engine: Engine,
    config: SystemConfig,
    mailbox_len: usize,
    /// The time after which an actor is passivated.
    idle_limit: Duration,
    has_database: bool,
}

impl Settings {
    fn generate(plan: &Plan) -> Self {
        let mut rng = Rng::new(plan.seed, "settings");
        let engines = [Engine::Memory, Engine::Raft, Engine::Raft, Engine::Etcd];
        let engine = rng.one_of(&engines[usize::from(plan.topology.nodes > 1)..]);
        let mut config = SystemConfig::default();
        config.session_ttl = Duration::from_secs(rng.between(2, 4));
        config.stop_limit = Duration::from_secs(rng.one_of(&[1, 5]));
        config.start_limit = Duration::from_secs(3_600);
        config.snapshot_entries = rng.one_of(&[None, Some(10), Some(100)]);
        if plan.topology.nodes > 1 && rng.chance(0.4) {
            let backend = BackendConfig::consistent(ConsistentConfig::default());
            config.registry = Some(RegistryConfig::new().backend(backend));
        }
        let mailbox_len = rng.one_of(&[1, 2, 1_024]);
        Self {
            engine,
            config,
            mailbox_len,
            idle_limit: Duration::from_millis(rng.one_of(&[5, 200, 120_000])),
            has_database: rng.chance(0.3),
        }
    }

    fn builder(&self, runtime: &SimRuntime) -> SystemBuilder {
        let mut wallets = ActorType::<Wallet>::new().passivate_after(self.idle_limit);
        if self.has_database {
            wallets = wallets.checkpoints(Database(runtime.clone()));
        }
        let accounts = ChildType::new(ACCOUNTS, programs::account);
        let accounts = accounts.mailbox(self.mailbox_len, FullPolicy::Wait);
        System::from_config(self.config.clone())
            .names(NAMES)
            .groups(GROUPS)
            .child_type(accounts)
            .actors_with(wallets)
            .child_type(ChildType::new(ROGUES, programs::rogue))
            .singleton(SINGLETON, programs::account)
            .task(programs::run_shape)
            .task(programs::look_up)
            .worker("echo", programs::echo)
    }
}

/// Returns whether the system's own Raft cluster holds the store.
pub(super) fn has_raft(plan: &Plan) -> bool {
    Settings::generate(plan).engine == Engine::Raft
}

pub(super) fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "system");
    plan.topology.nodes = rng.one_of(&[1, 2, 3, 3, 3, 3, 4, 5]);
    // Without a quorum, each component waits for the store before it stops.
    plan.limits.stop = Duration::from_secs(30);
    generate_latency(plan);
    let count = rng.one_of(&[30, 100, 200]).min(capacity(plan));
    let nodes = plan.topology.nodes;
    let actions = actions(&mut rng);
    plan.operations = rng.operations(count, BUSY_UNTIL, nodes, &actions, u32::MAX.into());
    plan.episodes = swarm(plan, &mut rng).draw(plan.seed, &plan.topology);
    gather_operations(plan, &mut rng);
    fault_profiles::limit_drift(&mut plan.episodes);
    if Settings::generate(plan).engine != Engine::Memory && rng.chance(0.3) {
        plan.episodes.push(Episode {
            fault: Fault::Crash { wipe_disk: false },
            target: Target::All,
            start: Start::On {
                event: Trigger::Note(driver::POWER_FAILS.into()),
                count: 1,
            },
            duration: Some(Duration::from_millis(100)),
        });
    }
    plan.limits.safety = driver::length_max(plan);
    if rng.chance(0.5) {
        let fault = ExtendedFault::FaultPoints;
        let time = Duration::ZERO..plan.limits.safety;
        let points = Episode::during(fault.into(), Target::All, time);
        plan.episodes.push(points);
    }
}

/// Returns the number of calls that the system can serve while they are made, even if all of them
/// use the same objects. With more, a queue that is making progress could exceed a timeout.
fn capacity(plan: &Plan) -> u64 {
    let delay = plan.topology.delay_max;
    // An actor that is passivated within a round trip is activated again for each batch of messages.
    let is_thrashing = Settings::generate(plan).idle_limit < delay * 2;
    let call = delay * if is_thrashing { 30 } else { 12 };
    BUSY_UNTIL.div_duration_f64(call) as u64
}

/// Returns all operations, those of one component, or a few that then run all the time.
fn actions(rng: &mut Rng) -> Vec<&'static str> {
    let mut names = operations::names();
    let example = rng.one_of(&names);
    let component = |name: &'static str| name.split('.').next();
    match rng.between(0, 3) {
        0 => {}
        1 => names.retain(|name| component(name) == component(example)),
        2 => names.retain(|name| name.starts_with("cluster.") || name.starts_with("actor.")),
        _ => names = vec![example, rng.one_of(&names), rng.one_of(&names)],
    }
    names
}

/// Moves some operations close to the start or the end of a fault.
fn gather_operations(plan: &mut Plan, rng: &mut Rng) {
    let mut edges = Vec::new();
    for episode in &plan.episodes {
        if let Start::At(at) = episode.start {
            edges.extend([at, at + episode.duration.unwrap_or_default()]);
        }
    }
    edges.retain(|edge| *edge < BUSY_UNTIL);
    let share = rng.one_of(&[0.0, 0.3, 0.7]);
    for operation in &mut plan.operations {
        if !edges.is_empty() && rng.chance(share) {
            let distance = Duration::from_millis(rng.one_of(&[3, 30, 300]));
            let edge = rng.one_of(&edges);
            operation.at = rng.time(edge.saturating_sub(distance), edge + distance / 3);
        }
    }
    plan.operations
        .compact_sort_by_key(|operation| operation.at);
}

fn swarm(plan: &Plan, rng: &mut Rng) -> Swarm {
    use ExtendedFaultKind::{Kill, Stop, StoreErrors};
    let stalls = [FaultKind::Pause, FaultKind::Slow];
    let accidents = Swarm::of(FaultKind::MESSAGES)
        .and(&stalls)
        .and(FaultKind::CLOCKS)
        .and(&[FaultKind::TornTail])
        .weight(FaultKind::Crash, 3)
        .intensity(3.0)
        .slow_disks(0.5)
        .on_events(1.0, EVENTS)
        .chains(0.5)
        .sequences(0.3);
    let swarm = match rng.between(0, 6) {
        // This store does not survive its node.
        _ if Settings::generate(plan).engine == Engine::Memory => Swarm::of(&stalls)
            .intensity(1.0)
            .extended(1.0, &[StoreErrors]),
        0 => Swarm::of(&[]),
        1 => Swarm::of(&[]).extended(2.0, &[Stop]),
        2 => Swarm::of(&[]).extended(3.0, &[StoreErrors, StoreErrors, Stop, Kill]),
        3 => Swarm::of(&[FaultKind::Pause, FaultKind::Cut]).intensity(3.0),
        _ => accidents.extended(1.5, &[Stop, Kill, StoreErrors]),
    };
    let longest = Duration::from_secs(rng.one_of(&[1, 3, 6]));
    // Long faults outlast sessions and links.
    let shortest = longest / rng.one_of(&[50, 50, 2]);
    swarm
        .between(Duration::ZERO, BUSY_UNTIL)
        .lengths(shortest, longest)
}

pub(super) async fn boot(node: Node<SimRuntime>, plan: Arc<Plan>) -> Result<(), TestError> {
    let ledger = node.runtime().shared_state::<Mutex<Ledger>>();
    if ledger.lock().removed == Some(node.runtime().node()) {
        return Ok(());
    }
    let own = node.clone();
    node.start(ProcessSpec::new("main"), async move |_| {
        run(&own, &plan).await
    })?;
    Ok(())
}

/// Starts the node's system, which waits for a quorum of the store, and watches it.
async fn run(node: &Node<SimRuntime>, plan: &Plan) -> Result<(), TestError> {
    let settings = Settings::generate(plan);
    let nodes = plan.topology.nodes;
    let mut builder = settings.builder(node.runtime()).id(node.runtime().node().0);
    if nodes > 1 || settings.engine == Engine::Raft {
        builder = builder.nodes(1..=nodes);
    }
    if settings.engine == Engine::Etcd {
        let store = start_etcd(node, nodes).await?;
        builder = builder.store_from(move |_| store.clone());
    }
    let runtime = node.runtime();
    let subject = format!("the start of {}", runtime.node());
    let system = loop {
        runtime.note(excuses::beginning(&subject));
        match SystemBuilder::start_on(builder.clone(), node).await {
            Ok(system) => break system,
            Err(error) => {
                runtime.note(Excuse::Disturbance.complaint("every_node_starts", &subject, error));
                // A service manager starts the program again.
                runtime.sleep(Duration::from_secs(1)).await;
            }
        }
    };
    Handles::publish(node.runtime(), system.clone());
    if let Err(error) = System::ended(&system).await {
        // The stop of a removed node kills what a fault delays beyond `stop_limit`.
        let is_removed =
            runtime.shared_state::<Mutex<Ledger>>().lock().removed == Some(runtime.node());
        let (excuse, subject) = if is_removed {
            (Excuse::Accident, driver::REMOVED_NODE_STOPS)
        } else {
            (Excuse::Nothing, "the system")
        };
        runtime.note(excuse.complaint("the_system_keeps_running", subject, error));
    }
    Ok(())
}

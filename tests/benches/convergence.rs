//! Convergence time of a replicated registry after a partition, and its traffic during
//! convergence and when idle.
//!
//! The cluster is partitioned in half. Ten thousand names are registered, plus a hundred on
//! both sides; then the partition heals. Membership is set manually, so the figures cover
//! only the registry. Uses up to a hundred nodes with `--bench`, and five without.

use std::collections::BTreeMap;
use std::process::ExitCode;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use steadfast::membership::Member;
use steadfast::process::{Node, ProcessSpec};
use steadfast::registry::replicated::{
    ManualFeed, MemberUpdate, OnConflict, Replicated, ReplicatedConfig,
};
use steadfast::registry::{Backend as _, Keys, Registration, Registry};
use steadfast::runtime::{Identity as _, Incarnation, NodeId};
use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::check::{Checker, Findings};
use steadfast_sim::trace::{Capture, NetEvent, Record, TraceEvent};
use steadfast_sim::{Outcome, ScenarioBuilder, SimRuntime, TestError, World, run_plan};

const NAMES: usize = 10_000;
const CONTESTED: usize = 100;
const SCOPE: &str = "names";
/// Duration of the idle traffic measurement.
const IDLE: Duration = Duration::from_secs(20);

/// Timeout for each step.
const LIMIT: Duration = Duration::from_secs(15);

/// Counts of sent messages and bytes.
#[derive(Clone, Copy, Default)]
struct Traffic {
    messages: u64,
    bytes: u64,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A checker that counts traffic and never reports a violation.
struct TrafficCounter(Arc<Mutex<Traffic>>);

impl Checker for TrafficCounter {
    fn name(&self) -> &'static str {
        "traffic"
    }

    fn observe(&mut self, record: &Record, _findings: &mut Findings) {
        if let TraceEvent::Net(NetEvent::Sent { len, .. }) = &record.event {
            let mut traffic = lock(&self.0);
            traffic.messages += 1;
            traffic.bytes += u64::from(*len);
        }
    }
}

/// The measured results.
#[derive(Debug, Clone, Copy)]
struct Figures {
    time: Duration,
    messages: u64,
    bytes: u64,
    idle_messages: u64,
    idle_bytes: u64,
}

#[derive(Clone)]
struct Replica {
    registry: Registry<SimRuntime>,
    backend: Replicated,
    feed: ManualFeed,
}

#[derive(Default)]
struct Replicas(Mutex<BTreeMap<NodeId, Replica>>);

async fn boot(node: Node<SimRuntime>) -> Result<(), TestError> {
    let runtime = node.runtime();
    let feed = ManualFeed::default();
    // The loser of a conflict keeps running, because it holds other names too.
    let config = ReplicatedConfig::default().on_conflict(OnConflict::Tell);
    let mut made = None;
    let registry = Registry::with_backend(&node, "names", |host| {
        let backend = Replicated::new(host, runtime, config);
        let backend = backend.expect("the default is valid");
        made = Some(backend.clone());
        backend
    });
    let backend = made.expect("the registry made its backend");
    registry.open_scope(SCOPE, Keys::Unique).await?;
    let member_feed = feed.clone();
    let driver = backend.child_spec("replication", move || member_feed.reader());
    let spec = SupervisorSpec::new(Strategy::OneForOne).child(driver);
    Supervisor::start(&node, "top", spec).await?;
    let replica = Replica {
        registry,
        backend,
        feed,
    };
    let replicas = runtime.shared_state::<Replicas>();
    lock(&replicas.0).insert(runtime.node(), replica);
    Ok(())
}

fn set_members(replicas: &[Replica], members: impl Iterator<Item = u32>) {
    let incarnation = Incarnation(1);
    let member = |node| Member {
        node: NodeId(node),
        incarnation,
    };
    let members: Vec<_> = members.map(member).collect();
    for replica in replicas {
        replica.feed.tell(MemberUpdate::All(members.clone()));
    }
}

/// Registers a node's share of the names. The first node of each side also registers the
/// contested names.
async fn fill(
    world: &World,
    replica: &Replica,
    index: usize,
    nodes: usize,
) -> Result<(), TestError> {
    let id = NodeId(u32::try_from(index + 1).expect("few nodes"));
    let node = world.node(id).ok_or("the node is not up")?;
    let process = node.start(ProcessSpec::new("holder"), |_| std::future::pending::<()>())?;
    let own = (0..NAMES).filter(|number| number % nodes == index);
    let own = own.map(|number| format!("name/{number}"));
    let is_first_of_side = index == 0 || index == nodes / 2;
    let contested = if is_first_of_side { CONTESTED } else { 0 };
    let names = own.chain((0..contested).map(|number| format!("both/{number}")));
    let registrations = names.map(|name| Registration::new(SCOPE, name, process));
    replica
        .registry
        .register_all(registrations.collect())
        .await?;
    Ok(())
}

fn has_entries(replica: &Replica, entries: usize) -> bool {
    replica.backend.health().entries == entries
}

fn agree(replicas: &[Replica]) -> bool {
    replicas
        .iter()
        .all(|replica| has_entries(replica, NAMES + CONTESTED))
        && (0..CONTESTED).all(|number| {
            let name = format!("both/{number}");
            let holders = replicas
                .iter()
                .map(|replica| replica.backend.whereis(SCOPE, &name).ok());
            let mut holders: Vec<_> = holders.collect();
            holders.dedup();
            holders.len() == 1
        })
}

async fn measure(
    world: World,
    nodes: u32,
    traffic: Arc<Mutex<Traffic>>,
    figures: Arc<OnceLock<Figures>>,
) -> Result<(), TestError> {
    let shared = world.shared_state::<Replicas>();
    let replicas: Vec<Replica> = lock(&shared.0).values().cloned().collect();
    let count = replicas.len();
    if count != nodes as usize {
        return Err(format!("{count} of {nodes} nodes are up").into());
    }
    let (left, right) = replicas.split_at(count / 2);
    let half = nodes / 2;
    set_members(left, 1..=half);
    set_members(right, half + 1..=nodes);
    for (index, replica) in replicas.iter().enumerate() {
        fill(&world, replica, index, count).await?;
    }
    let own =
        |side: usize| (0..NAMES).filter(move |number| (number % count < count / 2) == (side == 0));
    let [lefts, rights] = [0, 1].map(|side| own(side).count() + CONTESTED);
    let ready = || {
        left.iter().all(|replica| has_entries(replica, lefts))
            && right.iter().all(|replica| has_entries(replica, rights))
    };
    if !world.until(LIMIT, ready).await {
        let seen = replicas
            .iter()
            .map(|replica| replica.backend.health().entries);
        let seen: Vec<_> = seen.collect();
        return Err(format!("the sides see {seen:?}, not {lefts} and {rights}").into());
    }
    let start = world.time();
    let before = *lock(&traffic);
    set_members(&replicas, 1..=nodes);
    if !world.until(LIMIT, || agree(&replicas)).await {
        return Err("no agreement".into());
    }
    let agreed = world.time();
    let between = *lock(&traffic);
    // Let in-flight messages drain before measuring idle traffic.
    world.sleep(Duration::from_secs(3)).await;
    let idle = *lock(&traffic);
    world.sleep(IDLE).await;
    let after = *lock(&traffic);
    figures.get_or_init(|| Figures {
        time: agreed - start,
        messages: between.messages - before.messages,
        bytes: between.bytes - before.bytes,
        idle_messages: after.messages - idle.messages,
        idle_bytes: after.bytes - idle.bytes,
    });
    Ok(())
}

fn row(nodes: u32) -> Result<String, String> {
    let traffic = Arc::<Mutex<Traffic>>::default();
    let figures = Arc::new(OnceLock::new());
    let (counted, measured) = (traffic.clone(), figures.clone());
    let scenario =
        ScenarioBuilder::new("convergence", "a partition of a replicated registry heals")
            .plan(move |plan| {
                plan.topology.nodes = nodes;
                plan.limits.safety = Duration::from_secs(60);
                plan.limits.records_max = 100_000_000;
            })
            .boot(|node, _| boot(node))
            .drive(move |world| measure(world, nodes, traffic.clone(), measured.clone()))
            .checkers(move || vec![Box::new(TrafficCounter(counted.clone()))])
            .build();
    let plan = scenario.plan(1);
    // A fresh thread, since the standard library seeds its maps once per thread.
    let run = std::thread::scope(|scope| {
        let run = scope.spawn(|| run_plan(&*scenario, &plan, Capture::Nothing));
        run.join().expect("a run never panics")
    });
    if run.report.outcome != Outcome::Passed {
        return Err(format!("{nodes} nodes: {:?}", run.report.outcome));
    }
    let Some(figures) = figures.get().filter(|figures| !figures.time.is_zero()) else {
        return Err(format!("{nodes} nodes: nothing was measured in time"));
    };
    let trip = plan.topology.delay_min + plan.topology.delay_max;
    let seconds = f64::from(nodes) * IDLE.as_secs_f64();
    Ok(format!(
        "{nodes:>5} {:>9.1} {:>11.1} {:>9} {:>11} {:>15.1} {:>12.0}",
        figures.time.as_secs_f64() * 1_000.0,
        figures.time.as_secs_f64() / trip.as_secs_f64(),
        figures.messages,
        figures.bytes,
        figures.idle_messages as f64 / seconds,
        figures.idle_bytes as f64 / seconds,
    ))
}

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn main() -> ExitCode {
    let is_thorough = std::env::args().any(|argument| argument == "--bench");
    let sizes: &[u32] = if is_thorough {
        &[3, 5, 25, 100]
    } else {
        &[3, 5]
    };
    println!("nodes   time/ms round trips  messages       bytes idle messages/s idle bytes/s");
    for nodes in sizes {
        match row(*nodes) {
            Ok(row) => println!("{row}"),
            Err(error) => {
                println!("{error}");
                return ExitCode::FAILURE;
            }
        }
    }
    ExitCode::SUCCESS
}

//! Three nodes, each with a supervised Raft replica, on tokio or in simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{AnyRuntime, Clock as _, Identity as _, NodeId};
use steadfast::store::contract::Harness;
use steadfast::store::{Limits, RaftOptions, RaftStatus, RaftStore, Revision, Store};
use steadfast::supervision::{Strategy, Supervisor, SupervisorRef, SupervisorSpec};
use steadfast::{StoreSettings, System, SystemBuilder};
use steadfast_sim::fault::{Delay, Episode, Fault, Start, Target, Trigger};
use steadfast_sim::{Plan, Simulated as _, Test, TestError, World, test};

/// Timeout for one seed on a loaded machine.
pub(crate) const WATCHDOG: Duration = Duration::from_secs(300);

pub(crate) const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// The time by which a lease may outlast its TTL.
pub(crate) const SLACK: Duration = Duration::from_millis(500);

pub(crate) const SECOND: Duration = Duration::from_secs(1);
pub(crate) const CRASH: Fault = Fault::Crash { wipe_disk: false };
pub(crate) const WIPE: Fault = Fault::Crash { wipe_disk: true };
pub(crate) const CUT: Fault = Fault::Cut { in_flight: true };

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// One node's replica, in its current incarnation.
#[derive(Clone)]
pub(crate) struct Replica {
    pub(crate) node: Node,
    pub(crate) supervisor: SupervisorRef,
    pub(crate) raft: RaftStore,
}

impl Replica {
    /// Returns the ID of its node.
    pub(crate) fn node(&self) -> NodeId {
        self.node.runtime().node()
    }

    pub(crate) async fn stop_store(&self) -> Result<(), TestError> {
        Ok(self.supervisor.terminate_child("store").await?)
    }

    pub(crate) async fn restart_store(&self) -> Result<(), TestError> {
        Ok(self.supervisor.restart_child("store").await.map(drop)?)
    }

    /// Starts a supervised replica.
    pub(crate) async fn start(node: Node, options: RaftOptions) -> Result<Self, TestError> {
        let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(100, SECOND);
        Self::start_under(spec, node, options).await
    }

    /// Starts a replica under a supervisor with the settings of `spec`.
    pub(crate) async fn start_under(
        spec: SupervisorSpec,
        node: Node,
        options: RaftOptions,
    ) -> Result<Self, TestError> {
        let (child, raft) = RaftStore::child_spec(node.runtime(), "store", options);
        let supervisor = Supervisor::start(&node, "stores", spec.child(child)).await?;
        Ok(Self {
            node,
            supervisor,
            raft,
        })
    }
}

/// The most recently started replica of each node.
#[derive(Default)]
pub(crate) struct Replicas(Mutex<BTreeMap<NodeId, Replica>>);

impl Replicas {
    pub(crate) fn add(&self, replica: Replica) {
        lock(&self.0).insert(replica.node.runtime().node(), replica);
    }

    pub(crate) fn get(&self, node: NodeId) -> Option<Replica> {
        lock(&self.0).get(&node).cloned()
    }

    /// Returns the status of each running node.
    pub(crate) fn statuses(&self) -> Vec<(NodeId, RaftStatus)> {
        let replicas: Vec<_> = lock(&self.0).values().cloned().collect();
        let known = |replica: &Replica| Some((replica.node(), replica.raft.status()?));
        replicas.iter().filter_map(known).collect()
    }

    /// The latest leader that any node knows of.
    pub(crate) fn leader(&self) -> Option<NodeId> {
        // A node that is voting in a later term does not know that term's leader yet.
        let led = self.statuses().into_iter();
        let led = led.filter_map(|(_, status)| Some((status.term, status.leader?)));
        led.max().map(|(_, leader)| leader)
    }
}

/// The latest system of each node.
#[derive(Default)]
pub(crate) struct Systems(pub(crate) Mutex<BTreeMap<NodeId, System>>);

/// A short history and a short log, so that snapshots are made and sent.
pub(crate) fn options() -> RaftOptions {
    RaftOptions::new(NODES)
        .limits(Limits::default().history_len_max(150))
        .snapshot_after(60, 20)
}

/// Starts the replica of a simulated node.
pub(crate) async fn boot_with(node: Node, options: RaftOptions) -> Result<(), TestError> {
    let replicas = node.simulator().shared_state::<Replicas>();
    let replica = Replica::start(node, options).await?;
    replicas.add(replica);
    Ok(())
}

/// Starts the replica of a simulated node with [`options`].
pub(crate) async fn default_boot(node: Node) -> Result<(), TestError> {
    boot_with(node, options()).await
}

/// Sets the safety limit to one minute.
pub(crate) fn limit_to_a_minute(plan: &mut Plan) {
    plan.limits.safety = Duration::from_secs(60);
}

/// Returns a test that sets neither `boot` nor `plan`. By default, it runs only the first few of
/// `seeds`.
#[track_caller]
pub(crate) fn bare_simulation(name: &'static str, seeds: Range<u64>) -> Test {
    test(name)
        .no_faults()
        .seeds(steadfast_tests::seeds(seeds))
        .watchdog(WATCHDOG)
}

/// Returns a [`bare_simulation`] with a safety limit of one minute.
#[track_caller]
pub(crate) fn simulation_without_boot(name: &'static str, seeds: Range<u64>) -> Test {
    bare_simulation(name, seeds).plan(limit_to_a_minute)
}

/// Returns a test of nodes with [`options`], with a safety limit of one minute.
#[track_caller]
pub(crate) fn simulation(name: &'static str, seeds: Range<u64>) -> Test {
    simulation_without_boot(name, seeds).boot(default_boot)
}

/// Returns an episode that isolates the target, and loses the messages in flight.
pub(crate) fn cut(target: Target, time: Range<Duration>) -> Episode {
    Episode::during(CUT, target, time)
}

/// Returns a fault that delays each message or disk operation.
pub(crate) const fn delay(min: Duration, max: Duration) -> Fault {
    Fault::Delay(Delay::Uniform { min, max })
}

/// Returns an episode that starts when the test emits `note`.
pub(crate) fn on_note(note: &'static str, fault: Fault, target: Target, time: Duration) -> Episode {
    let event = Trigger::Note(note.into());
    Episode {
        fault,
        target,
        start: Start::On { event, count: 1 },
        duration: Some(time),
    }
}

/// Returns an error with a formatted message unless a condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        let holds: bool = $condition;
        if !holds {
            return Err(format!($($message)+).into());
        }
    };
}
pub(crate) use ensure;

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the replica of a node.
pub(crate) fn replica_of(world: &World, node: NodeId) -> Result<Replica, TestError> {
    let replica = world.shared_state::<Replicas>().get(node);
    replica.ok_or_else(|| format!("{node} has not booted").into())
}

/// Returns the client of a node's replica.
pub(crate) fn store_of(world: &World, node: NodeId) -> Result<Store, TestError> {
    Ok(replica_of(world, node)?.raft.store())
}

/// Returns the nodes with these numbers.
pub(crate) fn nodes(numbers: &[u32]) -> BTreeSet<NodeId> {
    numbers.iter().copied().map(NodeId).collect()
}

/// Returns the first voter that is not in `than`.
pub(crate) fn another(than: &[NodeId]) -> NodeId {
    let other = NODES.into_iter().find(|node| !than.contains(node));
    other.expect("no other node")
}

/// Returns the status of a node's replica.
pub(crate) fn status(world: &World, node: NodeId) -> Result<RaftStatus, TestError> {
    let status = replica_of(world, node)?.raft.status();
    status.ok_or_else(|| format!("the store of {node} is not running").into())
}

/// Transfers leadership to a node.
pub(crate) async fn make_leader(world: &World, node: NodeId) -> Result<(), TestError> {
    let raft = leader(world).await?.raft;
    Ok(raft.transfer_lead(node, Duration::from_secs(5)).await?)
}

/// The store as seen by its clients.
pub(crate) struct Cluster {
    pub(crate) replicas: Arc<Replicas>,
    clock: AnyRuntime,
    ttl: Duration,
    slack: Duration,
    next_node: AtomicUsize,
}

pub(crate) type SimCluster = Cluster;

impl Cluster {
    pub(crate) fn new(
        replicas: Arc<Replicas>,
        clock: AnyRuntime,
        ttl: Duration,
        slack: Duration,
    ) -> Self {
        Self {
            replicas,
            clock,
            ttl,
            slack,
            next_node: AtomicUsize::new(0),
        }
    }

    /// The store of a simulated world, once its first node has booted.
    pub(crate) async fn from_world(world: &World) -> Self {
        let replicas = world.shared_state::<Replicas>();
        let clock = loop {
            if let Some(replica) = replicas.get(NODES[0]) {
                break replica.node.runtime().clone();
            }
            world.sleep(Duration::from_millis(1)).await;
        };
        Self::new(replicas, clock, Duration::from_secs(2), SLACK)
    }
}

impl Harness for Cluster {
    type Clock = AnyRuntime;

    async fn store(&self) -> Store {
        let node = NODES[self.next_node.fetch_add(1, Ordering::Relaxed) % NODES.len()];
        loop {
            if let Some(replica) = self.replicas.get(node) {
                let store = replica.raft.store();
                if store.get("any").await.is_ok() {
                    return store;
                }
            }
            self.clock.sleep(POLL_INTERVAL).await;
        }
    }

    fn clock(&self) -> AnyRuntime {
        self.clock.clone()
    }

    async fn depose(&self) {
        loop {
            let leader = self.replicas.leader();
            if let Some(replica) = leader.and_then(|leader| self.replicas.get(leader)) {
                let child = replica.supervisor.which_child("store").await;
                if let Some(process) = child.ok().and_then(|child| child.process) {
                    replica.node.kill(process);
                    drop(replica.node.exited(process).await);
                    return;
                }
            }
            self.clock.sleep(POLL_INTERVAL).await;
        }
    }

    fn ttl(&self) -> Duration {
        self.ttl
    }

    fn slack(&self) -> Duration {
        self.slack
    }
}

/// Waits for a leader and returns its replica.
pub(crate) async fn leader(world: &World) -> Result<Replica, TestError> {
    let replicas = world.shared_state::<Replicas>();
    let led = || {
        let leader = replicas.leader()?;
        let replica = replicas.get(leader)?;
        let knows = replica.raft.status()?.leader == Some(leader);
        knows.then_some(replica)
    };
    let limit = Duration::from_secs(5);
    world.until(limit, || led().is_some()).await;
    Ok(led().ok_or("no leader")?)
}

/// Puts a key at one node.
pub(crate) async fn put(world: &World, node: NodeId, key: &str) -> Result<Revision, TestError> {
    Ok(store_of(world, node)?.put(key, "1").await?)
}

/// Returns the replicas of the three nodes.
pub(crate) fn replicas(world: &World) -> Result<[Replica; 3], TestError> {
    let [first, second, third] = NODES.map(|node| replica_of(world, node));
    Ok([first?, second?, third?])
}

/// Waits until a node's status satisfies a condition.
pub(crate) async fn until_status(
    world: &World,
    node: NodeId,
    what: &str,
    holds: impl Fn(&RaftStatus) -> bool,
) -> Result<(), TestError> {
    let replicas = world.shared_state::<Replicas>();
    let is_met = || status(world, node).is_ok_and(|status| holds(&status));
    if world.until(Duration::from_secs(5), is_met).await {
        return Ok(());
    }
    Err(format!("{node} never had {what}: {:?}", replicas.statuses()).into())
}

/// Waits until a node has the data of a cluster.
pub(crate) async fn until_joined(world: &World, node: NodeId) -> Result<(), TestError> {
    until_status(world, node, "data", |status| status.cluster.is_some()).await
}

/// Waits until a node has a problem that contains `text`.
pub(crate) async fn until_problem(world: &World, id: NodeId, text: &str) -> Result<(), TestError> {
    let has_problem = |status: &RaftStatus| status.problem.as_deref().unwrap_or("").contains(text);
    until_status(world, id, text, has_problem).await
}

/// Returns a service whose store is in memory if it has a single node, so that a test covers both engines.
pub(crate) fn in_memory_if_alone(
    nodes: u32,
    service: fn(SystemBuilder) -> SystemBuilder,
) -> impl Fn(SystemBuilder) -> SystemBuilder + Send + Sync {
    let store = (nodes == 1).then_some(StoreSettings::Memory {});
    move |builder| service(builder.configure(|config| config.store.clone_from(&store)))
}

//! A cluster with a replicated registry, and helpers for cases.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use steadfast::membership::{Membership, MembershipConfig};
use steadfast::process::{Node, ProcessId, ProcessSpec};
use steadfast::registry::replicated::{OnConflict, Replicated, ReplicatedConfig, Resolver};
use steadfast::registry::{Keys, Registration, Registry, RegistryError, Removal};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::supervision::{Strategy, Supervisor, SupervisorRef, SupervisorSpec};
use steadfast_sim::fault::{Episode, Fault, Start, Target, Trigger};
use steadfast_sim::{Simulated as _, TestError, World};

use crate::conformance::cluster_moves::CUT;
use crate::conformance::harness::{Case, Cluster, SCHEDULES};

/// Generates tests that run the named cases in simulation under several schedules.
macro_rules! cluster_cases {
    ($($case:ident: $setup:expr),+ $(,)?) => {
        mod simulation {
            use super::*;

            $(
                #[test]
                fn $case() {
                    let case = $crate::conformance::harness::boxed(super::$case);
                    $crate::conformance::distributed_registry::fixture::passes($setup, case);
                }
            )+
        }
    };
}
pub(super) use cluster_cases;

pub(super) const NAMES: &str = "names";
pub(super) const GROUPS: &str = "groups";
/// Timeout for convergence.
pub(super) const CONVERGENCE: Duration = Duration::from_secs(30);

/// The cluster configuration of a case.
#[derive(Debug, Clone)]
pub(super) struct Setup {
    nodes: u32,
    faults: Vec<Episode>,
    resolver: Option<Resolver>,
    notify_losers: bool,
}

/// Returns a setup with this many nodes.
pub(super) fn nodes(nodes: u32) -> Setup {
    Setup {
        nodes,
        faults: Vec::new(),
        resolver: None,
        notify_losers: false,
    }
}

impl Setup {
    /// Adds a fault that starts when the case emits `note` and lasts `seconds`.
    pub(super) fn on(mut self, note: &str, fault: Fault, target: Target, seconds: u64) -> Self {
        let event = Trigger::Note(note.into());
        let duration = (seconds > 0).then(|| Duration::from_secs(seconds));
        self.faults.push(Episode {
            fault,
            target,
            start: Start::On { event, count: 1 },
            duration,
        });
        self
    }

    /// Adds a fault with a start time and a duration, in milliseconds.
    pub(super) fn at(mut self, start: u64, fault: Fault, target: Target, duration: u64) -> Self {
        let time = Duration::from_millis(start)..Duration::from_millis(start + duration);
        self.faults.push(Episode::during(fault, target, time));
        self
    }

    /// Partitions the nodes for `seconds` when the case emits `split`.
    pub(super) fn split(self, left: &[u32], right: &[u32], seconds: u64) -> Self {
        let [left, right] = [left, right].map(|side| side.iter().copied().map(NodeId).collect());
        self.on("split", CUT, Target::Between { left, right }, seconds)
    }

    /// Crashes a node when the case emits `crash N`, permanently if `seconds` is 0.
    pub(super) fn crash(self, node: u32, seconds: u64) -> Self {
        let fault = Fault::Crash { wipe_disk: false };
        let note = format!("crash {node}");
        self.on(&note, fault, Target::Node(NodeId(node)), seconds)
    }

    /// Drops, duplicates and reorders messages for the first minute.
    pub(super) fn lossy(mut self) -> Self {
        let probability = 0.05;
        let window = Duration::from_millis(50);
        for fault in [
            Fault::Drop { probability },
            Fault::Duplicate { probability },
            Fault::Reorder {
                probability,
                window,
            },
        ] {
            self = self.at(0, fault, Target::All, 60_000);
        }
        self
    }

    pub(super) fn resolver(mut self, resolver: Resolver) -> Self {
        self.resolver = Some(resolver);
        self
    }

    pub(super) const fn notify_losers(mut self) -> Self {
        self.notify_losers = true;
        self
    }
}

/// The components of one node.
#[derive(Clone)]
pub(super) struct Handles {
    pub(super) registry: Registry,
    pub(super) backend: Replicated,
    pub(super) membership: Membership,
    pub(super) top: SupervisorRef,
}

#[derive(Default)]
struct HandlesByNode(Mutex<BTreeMap<NodeId, Handles>>);

/// The cluster, as a case sees it.
#[derive(Clone)]
pub(super) struct Fixture {
    pub(super) world: World,
    nodes: u32,
}

impl Fixture {
    pub(super) fn handles(&self, node: u32) -> Handles {
        let by_node = self.world.shared_state::<HandlesByNode>();
        let by_node = by_node.0.lock().unwrap_or_else(PoisonError::into_inner);
        by_node[&NodeId(node)].clone()
    }

    pub(super) fn registry(&self, node: u32) -> Registry {
        self.handles(node).registry
    }

    pub(super) fn node(&self, node: u32) -> Node {
        self.world.node(NodeId(node)).unwrap()
    }

    /// Starts a process that idles until it receives an exit request.
    pub(super) fn process(&self, node: u32) -> ProcessId {
        let body = |_context| std::future::pending::<()>();
        let started = self.node(node).start(ProcessSpec::new("person"), body);
        started.unwrap()
    }

    /// Registers a fresh process.
    pub(super) async fn register(&self, node: u32, name: &str) -> Result<ProcessId, RegistryError> {
        let process = self.process(node);
        let registration = Registration::new(NAMES, name, process);
        self.registry(node).register(registration).await?;
        Ok(process)
    }

    /// Registers a fresh process, and waits until all nodes see it.
    pub(super) async fn replicate(&self, node: u32, name: &str) -> ProcessId {
        let process = self.register(node, name).await.unwrap();
        self.converge_on(name, Some(process)).await;
        process
    }

    /// Registers a fresh process on each of three nodes, as `k1` to `k3`.
    pub(super) async fn register_on_each(&self) -> Vec<(ProcessId, String)> {
        let mut held = Vec::new();
        for node in 1..=3 {
            let name = format!("k{node}");
            held.push((self.register(node, &name).await.unwrap(), name));
        }
        held
    }

    /// Waits until all nodes see each process under its name.
    pub(super) async fn converge_on_all(&self, held: Vec<(ProcessId, String)>) {
        for (process, name) in held {
            self.converge_on(&name, Some(process)).await;
        }
    }

    /// Returns the number of members of the group `g` that a node sees.
    pub(super) fn group_size(&self, node: u32) -> usize {
        self.registry(node).members(GROUPS, "g").unwrap().len()
    }

    pub(super) async fn unregister(&self, node: u32, name: &str) {
        let removal = Removal::new(NAMES, name);
        self.registry(node).unregister(removal).await.unwrap();
    }

    pub(super) fn holder(&self, node: u32, name: &str) -> Option<ProcessId> {
        let holder = self.registry(node).whereis(NAMES, name);
        holder.unwrap()
    }

    pub(super) fn up(&self) -> Vec<u32> {
        let all = 1..=self.nodes;
        all.filter(|node| self.world.is_up(NodeId(*node))).collect()
    }

    /// Adds `process` to the group `g`, through the registry of its own node.
    pub(super) async fn join(&self, process: ProcessId) {
        let registration = Registration::new(GROUPS, "g", process);
        let registry = self.registry(process.node.0);
        registry.register(registration).await.unwrap();
    }

    /// Returns the holder of a name if all nodes agree on it.
    pub(super) fn common_holder(&self, name: &str) -> Option<Option<ProcessId>> {
        let mut seen = Vec::from_iter(self.seen(name).into_iter().map(|(_, holder)| holder));
        seen.dedup();
        (seen.len() == 1).then(|| seen[0])
    }

    /// Waits until all nodes see this under a name.
    pub(super) async fn converge_on(&self, name: &str, holder: Option<ProcessId>) {
        let agrees = || self.common_holder(name) == Some(holder);
        let agreed = self.world.until(CONVERGENCE, agrees).await;
        assert!(agreed, "{name}: {:?}, not {holder:?}", self.seen(name));
        self.audit();
    }

    /// Waits until all nodes agree on the holder of a name, and returns it.
    pub(super) async fn converged_holder(&self, name: &str) -> ProcessId {
        let agrees = || matches!(self.common_holder(name), Some(Some(_)));
        let agreed = self.world.until(CONVERGENCE, agrees);
        assert!(agreed.await, "{name}: {:?}", self.seen(name));
        self.common_holder(name).flatten().unwrap()
    }

    fn seen(&self, name: &str) -> Vec<(u32, Option<ProcessId>)> {
        let up = self.up().into_iter();
        up.map(|node| (node, self.holder(node, name))).collect()
    }

    /// Waits until a node has synchronized with `others` peers.
    pub(super) async fn wait_for_peers(&self, node: u32, others: usize) {
        let met = self.world.until(CONVERGENCE, || {
            let peers = self.handles(node).backend.peers();
            let known = peers
                .iter()
                .filter(|peer| peer.up && peer.applied.is_some());
            known.count() == others
        });
        assert!(met.await, "{:?}", self.handles(node).backend.peers());
    }

    /// Waits until all nodes that are up know each other.
    pub(super) async fn wait_for_all_peers(&self) {
        let up = self.up();
        for node in &up {
            self.wait_for_peers(*node, up.len() - 1).await;
        }
    }

    pub(super) async fn sleep_secs(&self, seconds: u64) {
        self.world.sleep(Duration::from_secs(seconds)).await;
    }

    /// Asserts that the registry's redundant state is consistent on every node.
    pub(super) fn audit(&self) {
        for node in self.up() {
            let problems = self.registry(node).audit();
            assert!(problems.is_empty(), "n{node}: {problems:?}");
        }
    }
}

async fn boot(node: Node, setup: Setup) -> Result<(), TestError> {
    let runtime = node.simulator();
    let config = MembershipConfig::fast("fixture").seeds((1..=setup.nodes.min(3)).map(NodeId));
    let membership = Membership::new(runtime, config)?;
    let mut config = ReplicatedConfig::default().index("tier");
    if setup.notify_losers {
        config = config.on_conflict(OnConflict::Tell);
    }
    config.resolver = setup.resolver;
    let mut made = None;
    let registry = Registry::with_backend(&node, "names", |host| {
        let backend = Replicated::new(host, runtime, config).unwrap();
        made = Some(backend.clone());
        backend
    });
    let backend = made.unwrap();
    for (scope, keys) in [(NAMES, Keys::Unique), (GROUPS, Keys::Duplicate)] {
        registry.open_scope(scope, keys).await?;
    }
    let members = membership.clone();
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(10, Duration::from_secs(1))
        .child(membership.child_spec("membership"))
        .child(backend.child_spec("replication", move || members.subscribe()));
    let top = Supervisor::start(&node, "top", spec).await?;
    let handles = Handles {
        registry,
        backend,
        membership,
        top,
    };
    let by_node = runtime.shared_state::<HandlesByNode>();
    let mut by_node = by_node.0.lock().unwrap_or_else(PoisonError::into_inner);
    by_node.insert(runtime.node(), handles);
    Ok(())
}

/// Runs a case in simulation under several schedules, with the standard checkers.
pub(super) fn passes(setup: Setup, case: Case<Fixture>) {
    let nodes = setup.nodes;
    Cluster::new(nodes)
        .length(Duration::from_secs(150))
        .episodes(setup.faults.clone())
        .boot(move |node| boot(node, setup.clone()))
        .drive(move |world| {
            let case = case.clone();
            async move {
                let fixture = Fixture { world, nodes };
                fixture.wait_for_all_peers().await;
                case(fixture).await;
                Ok(())
            }
        })
        .passes(SCHEDULES);
}

//! A rolling upgrade from one service function to another.
//!
//! Each deployment is an operation of the plan, so a capsule stores it and shrinking removes it. A
//! node runs the release of its last deployment from its next start, whatever causes that.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use steadfast::cluster::{ChildError, ChildLocation, Cluster};
use steadfast::collections::{CompactSort, SortedMap};
use steadfast::runtime::{BoxFuture, NodeId, Observer as _};
use steadfast::store::{KeyRange, Read, Store};
use steadfast::{System, SystemBuilder};

use super::Test;
use super::actors::{self, DURATION};
use crate::fault::{Episode, ExtendedFault, Fault, Start, Target};
use crate::plan::{Key, Operation, Plan};
use crate::run::runtime::SimRuntime;
use crate::run::runtime::ownership::Site;
use crate::run::{ScenarioBuilder, TestError, World};
use crate::sync::Mutex;

/// The actions of deployments. They cannot be mistaken for those of clients.
const UPGRADE: &str = "@upgrade";
const ROLL_BACK: &str = "@rollback";

/// The longest time for which a deployment keeps a node down.
const DOWNTIME_MAX: Duration = Duration::from_secs(1);

/// The timeout of one attempt to check the stored states.
const CHECK_LIMIT: Duration = Duration::from_secs(5);

/// The range of the keys of actors' states.
const STATES: &str = "steadfast-actors/";
const STATES_END: &str = "steadfast-actors0";

/// The deployments that a test has requested.
#[derive(Clone, Copy, Default)]
pub(super) struct Upgrade {
    is_requested: bool,
    is_final: bool,
}

/// Calls an actor of the new release with the message for a number.
pub(super) type Probe =
    Arc<dyn Fn(System, u64) -> BoxFuture<'static, Result<(), TestError>> + Send + Sync>;

/// The state of a run's releases.
#[derive(Default)]
struct Releases {
    /// Whether each node's last start used the new release.
    is_upgraded: SortedMap<NodeId, bool>,
    old_has_actors: bool,
    probe: Option<Probe>,
}

/// Makes the final check of an upgrade require a successful call.
pub(super) fn set_probe(world: &World, probe: Probe) {
    world.shared_state::<Mutex<Releases>>().lock().probe = Some(probe);
}

impl Upgrade {
    /// Panics if `method` would replace the releases.
    pub(super) fn assert_absent(self, method: &str) {
        assert!(
            !self.is_requested,
            "`{method}` would replace the releases of `rolling_upgrade`: remove one of the calls"
        );
    }

    /// Returns whether the test must last until its deployments, even if its clients end earlier.
    pub(super) const fn needs_whole_duration(self) -> bool {
        self.is_requested
    }

    /// Adds the check of the stored states.
    pub(super) fn check_in(self, scenario: ScenarioBuilder) -> ScenarioBuilder {
        if self.is_requested {
            scenario.after_settle(check_states)
        } else {
            scenario
        }
    }

    /// Adds the deployments to a plan, and the default faults unless the test has its own.
    pub(super) fn add_to(self, plan: &mut Plan, has_faults: bool) {
        if !self.is_requested {
            return;
        }
        if !has_faults && plan.episodes.is_empty() {
            actors::add_faults(plan);
        }
        let steps = self.steps(plan);
        // The middle of the run, so that the workload also meets the states before and after.
        let interval = plan.limits.safety / 2 / steps.len().max(1) as u32;
        let downtime = DOWNTIME_MAX.min(interval / 2);
        for (index, (node, action)) in (0..).zip(steps) {
            let at = plan.limits.safety / 6 + interval * index;
            plan.operations.push(Operation {
                at,
                node,
                action: action.into(),
                // Shrinking keeps the values of all operations only if they are distinct.
                value: u64::from(u32::MAX - index),
            });
            let stop = ExtendedFault::Stop.into();
            let episode = Episode::during(stop, Target::Node(node), at..at + downtime);
            plan.episodes.push(episode);
        }
        plan.operations
            .compact_sort_by_key(|operation| operation.at);
    }

    /// Returns the deployments of a seed, in order.
    fn steps(self, plan: &Plan) -> Vec<(NodeId, &'static str)> {
        let key = Key::new(plan.seed, "upgrade");
        let mut nodes = Vec::from_iter(plan.topology.ids());
        nodes.compact_sort_by_key(|node| key.with(node.0.into()).bits());
        // Any two consecutive seeds have both kinds.
        let rolls_back = !self.is_final && plan.seed % 2 == 1;
        if rolls_back {
            nodes.truncate(1 + key.below(nodes.len() as u64) as usize);
        }
        let mut steps = Vec::from_iter(nodes.iter().map(|node| (*node, UPGRADE)));
        if rolls_back {
            steps.extend(nodes.iter().map(|node| (*node, ROLL_BACK)));
        }
        steps
    }
}

/// Fails if the release that all nodes run at the end cannot serve a stored actor or child. Calls
/// alone would not show that, because an error is always linearizable.
async fn check_states(world: World) -> Result<(), TestError> {
    let nodes = world.core();
    let is_upgraded = world.is_upgraded(nodes[0]);
    // Only shrinking, which removes deployments, leaves the healed nodes on different releases.
    let has_other_release = |node: &NodeId| world.is_upgraded(*node) != is_upgraded;
    if nodes.iter().any(has_other_release) {
        return Ok(());
    }
    let mut check = StateCheck {
        world: &world,
        is_upgraded,
        probes: 0,
        last_error: "no node responds".to_owned(),
        has_failed_call: false,
    };
    let limit = world.plan().limits.liveness / 2;
    let checked = world.within(limit, check.run(&nodes)).await;
    if let Some(runtime) = SimRuntime::current() {
        runtime.sometimes("the stored states are checked", checked.is_some());
    }
    let Some(problem) = checked else {
        if !check.has_failed_call && may_lose_the_store(world.plan()) {
            return Ok(());
        }
        let error = format!(
            "after the deployments, no node could serve the actors within {limit:?} (half of \
             plan.limits.liveness): {}",
            check.last_error
        );
        return Err(error.into());
    };
    match problem {
        None => Ok(()),
        Some(problem) if is_upgraded => Err(format!("after the upgrade, {problem}").into()),
        Some(problem) => Err(format!(
            "after the rollback, {problem}\nif a rollback is not supported, add `.without_rollback()`"
        )
        .into()),
    }
}

/// The attempts to check the stored states.
struct StateCheck<'a> {
    world: &'a World,
    is_upgraded: bool,
    /// The number of calls to the new release.
    probes: u64,
    last_error: String,
    has_failed_call: bool,
}

impl StateCheck<'_> {
    /// Tries the nodes in turn until one completes the check. Returns the problem that it finds.
    async fn run(&mut self, nodes: &[NodeId]) -> Option<String> {
        loop {
            for node in nodes {
                if let ControlFlow::Break(problem) = self.attempt(*node).await {
                    return problem;
                }
            }
            self.world.sleep(World::POLL_INTERVAL).await;
        }
    }

    async fn attempt(&mut self, node: NodeId) -> ControlFlow<Option<String>> {
        let world = self.world;
        let Some(system) = world.within(CHECK_LIMIT, world.system(node)).await else {
            return ControlFlow::Continue(());
        };
        let found = find_problem(world, &system, self.is_upgraded);
        match world.within(CHECK_LIMIT, found).await {
            Some(Ok(None)) if self.is_upgraded => self.probe(system).await,
            Some(Ok(problem)) => ControlFlow::Break(problem),
            Some(Err(error)) => {
                self.last_error = error.to_string();
                ControlFlow::Continue(())
            }
            None => ControlFlow::Continue(()),
        }
    }

    /// Calls an actor of the new release, if the test has a probe.
    async fn probe(&mut self, system: System) -> ControlFlow<Option<String>> {
        let releases = self.world.shared_state::<Mutex<Releases>>();
        let Some(probe) = releases.lock().probe.clone() else {
            return ControlFlow::Break(None);
        };
        self.probes += 1;
        let call = probe(system, self.probes);
        match self.world.within(CHECK_LIMIT, call).await {
            Some(Ok(())) => return ControlFlow::Break(None),
            Some(Err(error)) => {
                self.last_error = error.to_string();
                self.has_failed_call = true;
            }
            None => {}
        }
        ControlFlow::Continue(())
    }
}

/// Returns whether the faults may leave the healed nodes without a quorum of voters that have data.
fn may_lose_the_store(plan: &Plan) -> bool {
    plan.episodes.iter().any(|episode| {
        let outlasts_the_test = match (&episode.start, episode.duration) {
            (Start::At(at), Some(duration)) => *at + duration > plan.limits.safety,
            (Start::At(_) | Start::On { .. }, _) => episode.is_permanent(),
        };
        outlasts_the_test
            || episode.fault == Fault::Crash { wipe_disk: true }
            || matches!(episode.fault.extended(), Some(ExtendedFault::Corrupt(_)))
    })
}

/// Describes a stored actor or child that this node cannot serve.
async fn find_problem(
    world: &World,
    system: &System,
    is_upgraded: bool,
) -> Result<Option<String>, TestError> {
    let Ok(store) = system.store() else {
        let had_actors = world
            .shared_state::<Mutex<Releases>>()
            .lock()
            .old_has_actors;
        let problem = "the nodes have no store, so the states of the old actors are stranded";
        return Ok((is_upgraded && had_actors).then(|| problem.to_owned()));
    };
    let cluster = system.cluster().ok();
    let known = cluster.map(Cluster::__actor_types).unwrap_or_default();
    for actor_type in &known {
        let checked = system.cluster()?.check_states(actor_type, CHECK_LIMIT);
        let report = match checked.await {
            Err(ChildError::ListUnsupported) => continue,
            report => report?,
        };
        if let Some((key, cause)) = report.problems.first() {
            return Ok(Some(format!(
                "the state of {actor_type}/{key} cannot be read: {cause}"
            )));
        }
    }
    // An earlier release cannot be expected to have the types of a later one.
    let policy = world.shared().lock().findings.policy.clone();
    let mut start = STATES.to_owned();
    while is_upgraded
        && let Some(entry) = first_state(store, &start).await?
        && let Some((name, _)) = entry.split_once('/')
    {
        let site = Site::named(name.to_owned());
        let is_allowed = policy.as_ref().is_some_and(|policy| policy.allows(&site));
        if !is_allowed && !known.iter().any(|known| known == name) {
            return Ok(Some(format!(
                "no node runs the actor type {name:?}, which has states\n\
                 if it is retired, add `.allow_site({name:?})`"
            )));
        }
        start = format!("{STATES}{name}0");
    }
    let children = cluster.map(Cluster::children).unwrap_or_default();
    Ok(children.into_iter().find_map(|child| {
        let problem = child
            .problem
            .filter(|_| !known.contains(&child.child_type))?;
        let name = format!("{}/{}", child.child_type, child.name);
        let is_pending = child.location == ChildLocation::Pending;
        is_pending.then(|| format!("{name} cannot start: {problem}"))
    }))
}

/// Returns `TYPE/KEY` of the first state whose key in the store is not before `start`.
async fn first_state(store: &Store, start: &str) -> Result<Option<String>, TestError> {
    let range = KeyRange::between(start, STATES_END);
    let entry = store.read(Read::new(range).limit(1)).await?.into_first();
    Ok(entry.map(|entry| String::from_utf8_lossy(&entry.key[STATES.len()..]).into_owned()))
}

/// Returns whether a node that is starting runs the new release, and records that.
fn starts_upgraded(node: NodeId) -> bool {
    let Some(runtime) = SimRuntime::current() else {
        return false;
    };
    let shared = &runtime.0.shared;
    let now = Duration::from_nanos(shared.now());
    let last = shared.plan.operations.iter().rfind(|operation| {
        let is_deployment = [UPGRADE, ROLL_BACK].contains(&&*operation.action);
        is_deployment && operation.node == node && operation.at <= now
    });
    let is_upgraded = last.is_some_and(|operation| operation.action == UPGRADE);
    runtime.sometimes("a node starts with the new release", is_upgraded);
    let release = if is_upgraded { "new" } else { "old" };
    runtime.note(format!("{node} starts with the {release} release"));
    let releases = runtime.shared_state::<Mutex<Releases>>();
    releases.lock().is_upgraded.insert(node, is_upgraded);
    is_upgraded
}

impl Test {
    /// Like [`system`](Self::system), but upgrades the service from `old` to `new` during the test.
    ///
    /// The nodes start with `old`. Between a sixth and two thirds of the test's duration, they are
    /// stopped gracefully one after another, and start again with `new`. In odd seeds, some or all
    /// of them are upgraded and then rolled back; see [`without_rollback`](Self::without_rollback).
    ///
    /// At the end, the test fails if the release that all nodes run cannot read a stored state, or
    /// if the new one lacks an actor type that has states.
    ///
    /// Unless the test sets them, it gets the duration and the faults of
    /// [`run_actor`](Self::run_actor). Pass `|_| Vec::new()` to [`faults`](Self::faults) for none.
    ///
    /// # Examples
    ///
    /// ```
    /// use std::time::Duration;
    ///
    /// use steadfast_sim::NodeId;
    ///
    /// steadfast_sim::test("upgrade")
    ///     .seeds(0..1)
    ///     .rolling_upgrade(|old| old.names("jobs"), |new| new.names("jobs").names("reports"))
    ///     .faults(|_| Vec::new())
    ///     .run(|world| async move {
    ///         assert!(!world.is_upgraded(NodeId(1)));
    ///
    ///         world.sleep(Duration::from_secs(45)).await;
    ///         assert!(world.is_upgraded(NodeId(1)));
    ///         Ok(())
    ///     });
    /// ```
    ///
    /// # Panics
    ///
    /// A later call of `system`, `app` or `boot` panics.
    pub fn rolling_upgrade(
        mut self,
        old: impl Fn(SystemBuilder) -> SystemBuilder + Send + Sync + 'static,
        new: impl Fn(SystemBuilder) -> SystemBuilder + Send + Sync + 'static,
    ) -> Self {
        self.duration.get_or_insert(DURATION);
        self = self.system_per_node(move |node, builder| {
            // Even a single node needs a store that survives its restart.
            let nodes = SimRuntime::current().map(|runtime| runtime.0.shared.plan.topology.nodes);
            let builder = builder.nodes(1..=nodes.unwrap_or(1));
            if starts_upgraded(node) {
                return new(builder);
            }
            let builder = old(builder);
            if let Some(runtime) = SimRuntime::current() {
                let releases = runtime.shared_state::<Mutex<Releases>>();
                releases.lock().old_has_actors |= builder.__has_actors();
            }
            builder
        });
        self.upgrade.is_requested = true;
        self
    }

    /// Makes every seed of a [rolling upgrade](Self::rolling_upgrade) complete it, for a release
    /// that cannot be rolled back.
    pub const fn without_rollback(mut self) -> Self {
        self.upgrade.is_final = true;
        self
    }
}

impl World {
    /// Returns whether a node last started with the new release of a
    /// [rolling upgrade](Test::rolling_upgrade).
    #[must_use]
    pub fn is_upgraded(&self, node: NodeId) -> bool {
        let releases = self.shared_state::<Mutex<Releases>>();
        releases.lock().is_upgraded.get(&node) == Some(&true)
    }
}

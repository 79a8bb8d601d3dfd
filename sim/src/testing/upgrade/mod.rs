//! A rolling upgrade from one service function to another.
//!
//! Each deployment is an operation of the plan, so a capsule stores it and shrinking removes it. A
//! node runs the release of its last deployment from its next start, whatever causes that.
//!
//! `check` decides the result from the stored states and from the [`ReleaseLog`], which has the
//! library's evidence of failed requests. `actors` is its step for each stored actor, and `handlers`
//! compares the results of the two releases' handlers.

mod actors;
mod check;
mod handlers;

use std::time::Duration;

use steadfast::__private::system::has_actors;
use steadfast::SystemBuilder;
use steadfast::runtime::{NodeId, Observer as _};
use steadfast_base::__private::Mutex;

pub(super) use self::actors::Probe;
use super::Test;
use crate::fault::{Episode, Fault, Target};
use crate::plan::{Key, Operation, Plan};
use crate::run::runtime::ownership::Site;
use crate::run::runtime::{Release, ReleaseLog, SimRuntime};
use crate::run::{ScenarioBuilder, World};

/// The actions of deployments. They cannot be mistaken for those of clients.
const UPGRADE: &str = "@upgrade";
const ROLL_BACK: &str = "@rollback";

/// The longest time for which a deployment keeps a node down.
const DOWNTIME_MAX: Duration = Duration::from_secs(1);

/// The delay before a step of the final check is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// The deployments that a test has requested.
#[derive(Clone, Copy, Default)]
pub(super) struct Upgrade {
    pub(super) is_requested: bool,
    is_final: bool,
}

/// The properties of a run's releases.
#[derive(Default)]
struct Releases {
    old_has_actors: bool,
    probe: Option<Probe>,
}

fn with_log<T>(world: &World, access: impl FnOnce(&mut ReleaseLog) -> T) -> T {
    let shared = world.shared();
    let mut state = shared.lock();
    access(&mut state.journal.releases)
}

/// Returns whether the test allows a type, by its `NAME` or by one of its Rust types.
fn is_allowed(world: &World, name: &str) -> bool {
    let shared = world.shared();
    let state = shared.lock();
    let rust_types = state.journal.releases.rust_types.iter();
    let mut aliases = rust_types
        .filter(|(other, _)| **other == *name)
        .filter_map(|(_, rust_type)| rust_type.split('<').next());
    let policy = shared.policy.as_ref();
    let allows = |site: &str| policy.is_some_and(|policy| policy.allows(&Site::named(site)));
    allows(name) || aliases.any(allows)
}

/// Makes the final check of an upgrade require a successful call to each actor of a type.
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

    /// Returns whether a seed goes without the default faults. A fault excuses the errors near it, so
    /// an upgrade and a rollback in eight seeds have none.
    pub(super) const fn is_calm(self, seed: u64) -> bool {
        self.is_requested && seed % 8 / 2 == 1
    }

    /// Adds the final check.
    pub(super) fn check_in(self, scenario: ScenarioBuilder) -> ScenarioBuilder {
        if self.is_requested {
            scenario.after_settle(check::run)
        } else {
            scenario
        }
    }

    /// Adds the deployments to a plan.
    pub(super) fn add_to(self, plan: &mut Plan, nodes: u32) {
        if !self.is_requested {
            return;
        }
        let steps = self.steps(plan.seed, nodes);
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
            let stop = Fault::Stop;
            let episode = Episode::during(stop, Target::Node(node), at..at + downtime);
            plan.episodes.push(episode);
        }
        plan.operations.sort_by_key(|operation| operation.at);
    }

    /// Returns the deployments of a seed, in order.
    fn steps(self, seed: u64, nodes: u32) -> Vec<(NodeId, &'static str)> {
        let key = Key::new(seed, "upgrade");
        let mut nodes = Vec::from_iter((1..=nodes).map(NodeId));
        nodes.sort_by_key(|node| key.with(node.0.into()).bits());
        // Any two consecutive seeds have both kinds.
        let rolls_back = !self.is_final && seed % 2 == 1;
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

fn is_deployment(operation: &Operation) -> bool {
    [UPGRADE, ROLL_BACK].contains(&&*operation.action)
}

/// Returns the number of deployments in a plan. Each has one episode, which stops its node.
pub(super) fn deployment_count(plan: &Plan) -> usize {
    let operations = plan.operations.iter();
    operations
        .filter(|operation| is_deployment(operation))
        .count()
}

/// Returns the release of the last deployment to a node up to the time `at`.
fn deployed_release(plan: &Plan, node: NodeId, at: Duration) -> Release {
    let last = plan.operations.iter().rfind(|operation| {
        is_deployment(operation) && operation.node == node && operation.at <= at
    });
    match last {
        Some(operation) if operation.action == UPGRADE => Release::New,
        Some(_) | None => Release::Old,
    }
}

/// Records the start of a node, and returns the release that it runs.
fn record_start(node: NodeId) -> Release {
    let Some(runtime) = SimRuntime::current() else {
        return Release::Old;
    };
    let shared = &runtime.0.shared;
    let now = Duration::from_nanos(shared.now());
    let release = deployed_release(&shared.plan, node, now);
    runtime.sometimes(
        "a node starts with the new release",
        release == Release::New,
    );
    runtime.note(format!("{node} starts with the {release} release"));
    shared.lock().journal.releases.start_node(node, release);
    release
}

impl Test {
    /// Like [`system`](Self::system), but upgrades the service from `old` to `new` during the test.
    ///
    /// The nodes start with `old`. Between a sixth and two thirds of the test's duration, they are
    /// stopped gracefully one after another, and start again with `new`. In odd seeds, some or all
    /// of them are upgraded and then rolled back; see [`without_rollback`](Self::without_rollback).
    ///
    /// A node that is down at its turn changes its release when it next starts. The deployments
    /// are operations of the plan, so shrinking keeps only those that a failure needs. The test
    /// does not end early with its clients.
    ///
    /// Unless the test sets them, it gets a duration of 60 s and random mixes of the
    /// [recommended](Self::recommended_faults) kinds of fault, or none in a quarter of the seeds.
    /// [`no_faults`](Self::no_faults) turns them off, and so does any fault that the test names. If the two releases have different
    /// types for its actor, `run_actor` needs at least two nodes.
    ///
    /// # Failed requests
    ///
    /// The test fails if a call, send, cast or task fails because of the change of release, even
    /// if the workload ignores the error or a fault is active:
    ///
    /// - A node cannot decode a message or reply from a node of the other release, as with a
    ///   changed field or an unknown variant.
    /// - It rejects the `VERSION` of that node's message, or lacks the type of its message or
    ///   task.
    /// - An actor's state cannot be loaded, and no node has the other release.
    /// - An upgraded node calls an actor type that only the old release has.
    ///
    /// To *allow* these failures for a type, pass its `NAME`, or the Rust type of an actor, to
    /// [`allow_site`](Self::allow_site).
    ///
    /// A change that the library handles needs no allowance. Examples are a new actor type that
    /// only upgraded nodes run, and a state that an old node leaves to an upgraded one, even while
    /// a fault makes that one unavailable.
    ///
    /// # Failed handlers
    ///
    /// The test counts the calls whose handlers return an error or panic, without a fault other
    /// than a stop. If there are at least three, it compares the releases:
    ///
    /// - It fails if one release serves none of the actors that the other one has served.
    /// - It fails if calls fail only under the new release, and so often that the probability of a
    ///   coincidence is below one in a million. That takes 20 calls if both releases handle
    ///   equally many messages.
    /// - It also fails if they fail less often, or if the old release fails calls for other reasons.
    ///   The report then only says that the operation has failed with no fault to explain it.
    ///
    /// A handler that fails only late in the test, as at an exhausted quota, looks like a broken
    /// release. Return such an error in the reply, or allow the type.
    ///
    /// # The final check
    ///
    /// After the upgrade or the rollback, the release that all nodes run must pass these checks:
    ///
    /// - Every stored state can be read, and its actor's `start` hook succeeds, even if the type
    ///   is allowed. Inactive actors are activated for this.
    /// - With `run_actor`, every stored actor of that type replies to a call, and after an upgrade
    ///   so does a new one. These calls follow the checked history. After a rollback, an actor is
    ///   exempt if no node can deliver the new release's message to it.
    /// - Every running handler returns within another half of `plan.limits.liveness`. A type is
    ///   exempt if it is allowed, or if its handlers took half of that time under the other
    ///   release. All types are exempt after a fault that outlasts the test, or that wipes or
    ///   corrupts a disk.
    /// - A child or actor that its supervisor has given up is restarted, and must then not fail
    ///   for 5 s, unless it is allowed.
    /// - No other child waits for a node that can start it.
    /// - The new release has each actor type that has states in the system's store, unless the
    ///   type is allowed.
    /// - The new release has a store if the old one had actors.
    ///
    /// If a `CheckpointStore` lacks `list`, the check covers the actors that have started during
    /// the run.
    ///
    /// The check has half of `plan.limits.liveness`, which is 15 s by default, and starts up to
    /// 1,024 actors at a time. At that limit, the test fails with the number of remaining actors
    /// and the error of one. Raise it if your actors need longer. The check is skipped only if the
    /// states cannot be read or the store has no quorum, after a fault that outlasts the test or
    /// wipes or corrupts a disk.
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
    ///     .rolling_upgrade(
    ///         |old| old.store().names("jobs"),
    ///         |new| new.store().names("jobs").names("reports"),
    ///     )
    ///     .no_faults()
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
    /// A later call of `system` or `boot` panics.
    pub fn rolling_upgrade(
        mut self,
        old: impl Fn(SystemBuilder) -> SystemBuilder + Send + Sync + 'static,
        new: impl Fn(SystemBuilder) -> SystemBuilder + Send + Sync + 'static,
    ) -> Self {
        self = self.system_per_node(move |node, builder| {
            let release = record_start(node);
            if release == Release::New {
                return new(builder);
            }
            let builder = old(builder);
            if let Some(runtime) = SimRuntime::current() {
                let releases = runtime.shared_state::<Mutex<Releases>>();
                releases.lock().old_has_actors |= has_actors(&builder);
            }
            builder
        });
        self.settings.upgrade.is_requested = true;
        self
    }

    /// Makes every seed of a [rolling upgrade](Self::rolling_upgrade) complete it, for a release
    /// that cannot be rolled back.
    pub const fn without_rollback(mut self) -> Self {
        self.settings.upgrade.is_final = true;
        self
    }
}

impl World {
    /// Returns whether a node last started with the new release of a
    /// [rolling upgrade](Test::rolling_upgrade).
    #[must_use]
    pub fn is_upgraded(&self, node: NodeId) -> bool {
        self.release(node) == Release::New
    }

    fn release(&self, node: NodeId) -> Release {
        with_log(self, |log| log.release(node))
    }
}

//! The `Scenario` trait and a builder that implements it from closures.

use std::collections::BTreeSet;
use std::error::Error;
use std::future::{Future, ready};
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use super::runtime::network::stack::settings::SocketSettings;
use super::runtime::ownership::Policy;
use super::runtime::{Processes, SimRuntime};
use super::world::World;
use crate::Simulated as _;
use crate::check::{Checker, standard};
use crate::plan::{Order, Plan, Premises};

/// A boxed future that can be sent between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A workload together with its faults and checkers.
///
/// A run has four phases: *boot* (every node starts), *safety* (faults are injected while
/// [`drive`](Self::drive) runs), *liveness* (a quorum of nodes is healed and
/// [`settle`](Self::settle) waits for it to converge) and *stop* (every running node stops
/// gracefully).
pub trait Scenario: Send + Sync + 'static {
    /// Returns the name used on the command line.
    fn name(&self) -> &'static str;

    /// Returns a one-line description.
    fn story(&self) -> &'static str;

    /// Generates the plan for a seed. All randomness must derive from the seed.
    fn plan(&self, seed: u64) -> Plan;

    /// Builds the process tree of a node.
    ///
    /// Called on every start of every node, including restarts. The future runs as a task
    /// of that node, so a crash drops it. Node-local state belongs in the node's processes.
    ///
    /// An error ends the run with a violation, unless the simulated node was paused or its
    /// disk stalled during this boot. In that case the node restarts as soon as its disk
    /// responds.
    fn boot(&self, node: Processes, plan: Arc<Plan>) -> BoxFuture<'static, Result<(), String>>;

    /// Performs the operations of the plan from outside the nodes.
    ///
    /// The safety phase lasts as long as the plan specifies, even if the future completes
    /// early. If it is still pending at the end of the phase it is dropped, unless it [must
    /// complete](Self::drive_must_end). An error ends the run with a violation.
    fn drive(&self, world: World) -> BoxFuture<'static, Result<(), String>>;

    /// Returns whether [`drive`](Self::drive) must complete within the safety phase. If it
    /// does not, after a grace period of a few simulated seconds, the outcome is "stalled"
    /// with the bound `safety`.
    fn drive_must_end(&self) -> bool {
        false
    }

    /// Returns the time that is added to that grace period.
    #[doc(hidden)]
    fn overtime(&self, _plan: &Plan) -> Duration {
        Duration::ZERO
    }

    /// Returns whether the safety phase ends as soon as [`drive`](Self::drive) completes,
    /// instead of lasting as long as the plan specifies.
    fn ends_with_drive(&self) -> bool {
        false
    }

    /// Returns whether the workload starts and heals the faults, as that of `steadfast-host` does.
    #[doc(hidden)]
    fn controls_faults(&self) -> bool {
        false
    }

    /// Removes and returns the possible causes of a failure that the runs so far have met.
    #[doc(hidden)]
    fn take_hints(&self) -> Vec<String> {
        Vec::new()
    }

    /// Removes and returns the installed files that the runs so far have read.
    #[doc(hidden)]
    fn take_read_files(&self) -> BTreeSet<PathBuf> {
        BTreeSet::new()
    }

    /// Returns the premises of a test. Any other scenario must pass every valid plan.
    #[doc(hidden)]
    fn premises(&self, _seed: u64) -> Option<Premises> {
        None
    }

    /// Returns a test's settings for leaks and swallowed errors. Other scenarios have no such findings.
    #[doc(hidden)]
    fn policy(&self) -> Option<Arc<Policy>> {
        None
    }

    /// Returns whether the scenario performs operations with this action. A plan with any other is
    /// invalid, because it could pass without being carried out.
    #[doc(hidden)]
    fn knows_action(&self, _action: &str) -> bool {
        true
    }

    /// Returns the time of the wall clocks at the start of a run, since the Unix epoch. `None`
    /// means 2022-01-01.
    fn start_date(&self) -> Option<Duration> {
        None
    }

    /// Returns the settings of all sockets, unless they are the default.
    fn socket_settings(&self) -> Option<SocketSettings> {
        None
    }

    /// Returns the minimum number of nodes for which the scenario's invariants hold.
    /// Shrinking does not go below it.
    fn nodes_min(&self) -> u32 {
        1
    }

    /// Completes once the healed quorum ([`World::core`]) has converged. Exceeding the
    /// plan's liveness limit gives the outcome "stalled"; an error is a violation.
    fn settle(&self, world: World) -> BoxFuture<'static, Result<(), String>>;

    /// Returns a fresh set of checkers for a run.
    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        standard()
    }
}

/// The error type of scenario and test closures: any error or message.
pub type TestError = Box<dyn Error + Send + Sync>;

type ResultFuture<E> = BoxFuture<'static, Result<(), E>>;
type BootFn = Box<dyn Fn(Processes, Arc<Plan>) -> ResultFuture<TestError> + Send + Sync>;
type WorldFn = Box<dyn Fn(World) -> ResultFuture<TestError> + Send + Sync>;
type CheckersFn = Box<dyn Fn() -> Vec<Box<dyn Checker>> + Send + Sync>;

/// Builds a [`Scenario`] from closures.
///
/// ```no_run
/// use std::time::Duration;
/// use steadfast::process::{Node, ProcessSpec};
/// use steadfast_sim::trace::Capture;
/// use steadfast_sim::{ScenarioBuilder, TestError, run_plan};
///
/// async fn boot(node: Node) -> Result<(), TestError> {
///     node.start(ProcessSpec::new("worker"), |_context| async {})?;
///     Ok(())
/// }
///
/// let scenario = ScenarioBuilder::new("short", "every node runs a worker for a second")
///     .plan(|plan| plan.limits.safety = Duration::from_secs(1))
///     .boot(|node, _plan| boot(node))
///     .build();
/// let run = run_plan(&*scenario, &scenario.plan(7), Capture::Nothing);
/// println!("{:?}", run.report.outcome);
/// ```
///
/// # Writing a scenario
///
/// Prefer [`this_test`](crate::this_test) for `cargo test`. Build a scenario to run, shrink and
/// replay it from a command line, by passing it to `steadfast_cli::command_line`. Each closure is
/// optional:
///
/// - [`plan`](Self::plan) fills in the nodes, operations, faults and limits, once per seed.
/// - [`boot`](Self::boot) starts a node's processes, at every start of every node.
/// - [`drive`](Self::drive) performs the plan's operations from outside the nodes, while faults
///   are injected. It is dropped after `limits.safety`, by default 10 s.
/// - [`settle`](Self::settle) waits for recovery after a quorum of nodes has been healed. The run
///   stalls if this exceeds `limits.liveness`, by default 30 s.
///
/// Follow these rules, so that runs can be replayed and shrunk:
///
/// - Derive every random choice from `plan.seed`, for example with `Key`.
/// - Put the workload in `plan.operations`, in order of time. Shrinking edits only the plan, so it
///   cannot remove steps that are written into `drive`.
/// - A scenario must be valid with any subset of its operations and faults, and with fewer nodes,
///   down to `nodes_min`.
/// - Bound each call to a node with `world.within`, because it never completes if the node
///   crashes.
///
/// To keep a known bug as a test of your checkers, wrap its scenario in a `Specimen` and pass it
/// in the second argument of `command_line`. `run --specimens` then verifies that the expected
/// checker catches it.
#[must_use = "call `build` to create the scenario"]
pub struct ScenarioBuilder(pub(crate) ClosureScenario);

/// A scenario implemented by closures.
pub(crate) struct ClosureScenario {
    name: &'static str,
    story: &'static str,
    plan: Box<dyn Fn(&mut Plan) + Send + Sync>,
    boot: BootFn,
    drive: WorldFn,
    drive_must_end: bool,
    overtime: fn(&Plan) -> Duration,
    ends_with_drive: bool,
    controls_faults: bool,
    take_hints: Box<dyn Fn() -> Vec<String> + Send + Sync>,
    take_read_files: Box<dyn Fn() -> BTreeSet<PathBuf> + Send + Sync>,
    premises: Option<Box<dyn Fn(u64) -> Premises + Send + Sync>>,
    policy: Option<Arc<Policy>>,
    knows_action: Box<dyn Fn(&str) -> bool + Send + Sync>,
    start_date: Option<Duration>,
    socket_settings: Option<SocketSettings>,
    nodes_min: u32,
    settle: WorldFn,
    checkers: CheckersFn,
    more_checkers: Vec<Box<dyn Fn() -> Box<dyn Checker> + Send + Sync>>,
}

impl ScenarioBuilder {
    /// Creates a scenario with 3 idle nodes, no faults and the standard checkers. `name` is
    /// used on the command line, and `story` is a one-line description.
    pub fn new(name: &'static str, story: &'static str) -> Self {
        Self(ClosureScenario {
            name,
            story,
            plan: Box::new(|_| {}),
            boot: Box::new(|_, _| Box::pin(ready(Ok(())))),
            drive: Box::new(|_| Box::pin(ready(Ok(())))),
            drive_must_end: false,
            overtime: |_| Duration::ZERO,
            ends_with_drive: false,
            controls_faults: false,
            take_hints: Box::new(Vec::new),
            take_read_files: Box::new(BTreeSet::new),
            premises: None,
            policy: None,
            knows_action: Box::new(|_| true),
            start_date: None,
            socket_settings: None,
            nodes_min: 1,
            settle: Box::new(|_| Box::pin(ready(Ok(())))),
            checkers: Box::new(standard),
            more_checkers: Vec::new(),
        })
    }

    /// Sets the function that fills in the plan for a seed: nodes, operations, faults and
    /// limits. All randomness must derive from the plan's seed. The plan already has the
    /// [`Order`] of that seed.
    pub fn plan(mut self, complete: impl Fn(&mut Plan) + Send + Sync + 'static) -> Self {
        self.0.plan = Box::new(complete);
        self
    }

    /// See [`Scenario::boot`].
    pub fn boot<F>(
        mut self,
        boot: impl Fn(Processes, Arc<Plan>) -> F + Send + Sync + 'static,
    ) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.0.boot = Box::new(move |node, plan| Box::pin(boot(node, plan)));
        self
    }

    /// See [`Scenario::drive`].
    pub fn drive<F>(mut self, drive: impl Fn(World) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.0.drive = Box::new(move |world| Box::pin(drive(world)));
        self
    }

    /// See [`Scenario::drive_must_end`].
    pub const fn drive_must_end(mut self, must_end: bool) -> Self {
        self.0.drive_must_end = must_end;
        self
    }

    pub(crate) const fn overtime(mut self, overtime: fn(&Plan) -> Duration) -> Self {
        self.0.overtime = overtime;
        self
    }

    /// See [`Scenario::ends_with_drive`].
    pub const fn ends_with_drive(mut self, ends: bool) -> Self {
        self.0.ends_with_drive = ends;
        self
    }

    pub(crate) const fn controls_faults(mut self, controls: bool) -> Self {
        self.0.controls_faults = controls;
        self
    }

    pub(crate) fn hints(mut self, take: impl Fn() -> Vec<String> + Send + Sync + 'static) -> Self {
        self.0.take_hints = Box::new(take);
        self
    }

    pub(crate) fn read_files(
        mut self,
        take: impl Fn() -> BTreeSet<PathBuf> + Send + Sync + 'static,
    ) -> Self {
        self.0.take_read_files = Box::new(take);
        self
    }

    pub(crate) fn premises(
        mut self,
        of_seed: impl Fn(u64) -> Premises + Send + Sync + 'static,
    ) -> Self {
        self.0.premises = Some(Box::new(of_seed));
        self
    }

    pub(crate) fn policy(mut self, policy: Arc<Policy>) -> Self {
        self.0.policy = Some(policy);
        self
    }

    /// See [`Scenario::knows_action`].
    pub(crate) fn with_actions(
        mut self,
        knows: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Self {
        self.0.knows_action = Box::new(knows);
        self
    }

    /// See [`Scenario::socket_settings`].
    pub(crate) const fn sockets(mut self, settings: SocketSettings) -> Self {
        self.0.socket_settings = Some(settings);
        self
    }

    /// See [`Scenario::start_date`].
    pub(crate) const fn start_date(mut self, since_epoch: Duration) -> Self {
        self.0.start_date = Some(since_epoch);
        self
    }

    /// Calls `prepare` on each node start, and runs the closure that it returns once the
    /// node has [booted](Self::boot).
    pub(crate) fn after_boot<F: FnOnce() + Send + 'static>(
        mut self,
        prepare: impl Fn(&SimRuntime) -> F + Send + Sync + 'static,
    ) -> Self {
        let boot = self.0.boot;
        self.0.boot = Box::new(move |node, plan| {
            let after = prepare(node.simulator());
            let booting = boot(node, plan);
            Box::pin(async move {
                booting.await?;
                after();
                Ok(())
            })
        });
        self
    }

    /// Runs `check` once the [liveness check](Self::settle) has completed.
    #[cfg(feature = "library")]
    pub(crate) fn after_settle<F>(mut self, check: fn(World) -> F) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        let settle = self.0.settle;
        self.0.settle = Box::new(move |world| {
            let settling = settle(world.clone());
            Box::pin(async move {
                settling.await?;
                check(world).await
            })
        });
        self
    }

    /// See [`Scenario::nodes_min`].
    pub const fn nodes_min(mut self, nodes: u32) -> Self {
        self.0.nodes_min = nodes;
        self
    }

    /// See [`Scenario::settle`].
    pub fn settle<F>(mut self, settle: impl Fn(World) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<(), TestError>> + Send + 'static,
    {
        self.0.settle = Box::new(move |world| Box::pin(settle(world)));
        self
    }

    /// Adds a checker. `new` is called once per run.
    pub fn checker<C: Checker + 'static>(
        mut self,
        new: impl Fn() -> C + Send + Sync + 'static,
    ) -> Self {
        self.0.more_checkers.push(Box::new(move || Box::new(new())));
        self
    }

    /// Replaces the [standard checkers](standard()).
    pub fn checkers(
        mut self,
        new: impl Fn() -> Vec<Box<dyn Checker>> + Send + Sync + 'static,
    ) -> Self {
        self.0.checkers = Box::new(new);
        self
    }

    /// Builds the scenario.
    #[must_use]
    pub fn build(self) -> Arc<dyn Scenario> {
        Arc::new(self.0)
    }
}

impl Scenario for ClosureScenario {
    fn name(&self) -> &'static str {
        self.name
    }

    fn story(&self) -> &'static str {
        self.story
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut plan = Plan::new(self.name, seed, 3);
        plan.order = Order::of_seed(seed);
        (self.plan)(&mut plan);
        plan
    }

    fn boot(&self, node: Processes, plan: Arc<Plan>) -> ResultFuture<String> {
        stringify_error((self.boot)(node, plan))
    }

    fn drive(&self, world: World) -> ResultFuture<String> {
        stringify_error((self.drive)(world))
    }

    fn drive_must_end(&self) -> bool {
        self.drive_must_end
    }

    fn overtime(&self, plan: &Plan) -> Duration {
        (self.overtime)(plan)
    }

    fn ends_with_drive(&self) -> bool {
        self.ends_with_drive
    }

    fn controls_faults(&self) -> bool {
        self.controls_faults
    }

    fn take_hints(&self) -> Vec<String> {
        (self.take_hints)()
    }

    fn take_read_files(&self) -> BTreeSet<PathBuf> {
        (self.take_read_files)()
    }

    fn premises(&self, seed: u64) -> Option<Premises> {
        self.premises.as_ref().map(|of_seed| of_seed(seed))
    }

    fn policy(&self) -> Option<Arc<Policy>> {
        self.policy.clone()
    }

    fn knows_action(&self, action: &str) -> bool {
        (self.knows_action)(action)
    }

    fn start_date(&self) -> Option<Duration> {
        self.start_date
    }

    fn socket_settings(&self) -> Option<SocketSettings> {
        self.socket_settings.clone()
    }

    fn nodes_min(&self) -> u32 {
        self.nodes_min
    }

    fn settle(&self, world: World) -> ResultFuture<String> {
        stringify_error((self.settle)(world))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = (self.checkers)();
        checkers.extend(self.more_checkers.iter().map(|new| new()));
        checkers
    }
}

/// Maps the future's error to a string that includes its chain of causes.
fn stringify_error(future: ResultFuture<TestError>) -> ResultFuture<String> {
    Box::pin(async move { future.await.map_err(|error| error_chain(&*error)) })
}

/// Formats an error with its chain of causes.
pub(crate) fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}

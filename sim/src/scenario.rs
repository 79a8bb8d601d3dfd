//! What a scenario is, and one that is made of functions.

use std::error::Error;
use std::future::{Future, ready};
use std::pin::Pin;
use std::sync::Arc;

use steadfast::process::Node;

use crate::check::{Checker, standard};
use crate::plan::Plan;
use crate::runtime::SimRuntime;
use crate::world::World;

/// A boxed future that can be sent between threads.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// A workload with its faults and its checks.
///
/// A run goes through four phases: *boot* (every node starts), *safety* (faults and
/// [`drive`](Self::drive)), *liveness* (a quorum-sized core is healed and
/// [`settle`](Self::settle) waits for it to converge) and *stop* (every node that is
/// up stops in an orderly way).
pub trait Scenario: Send + Sync + 'static {
    /// Its name, as on the command line.
    fn name(&self) -> &'static str;

    /// One line for people.
    fn story(&self) -> &'static str;

    /// The plan that belongs to a seed: everything is drawn from it.
    fn plan(&self, seed: u64) -> Plan;

    /// Builds the process tree of a node. Called at every start of every node, restarts
    /// included, and runs as a task of that node: a crash drops it. What is local to a
    /// node lives in its processes. An error ends the run as a violation, unless the simulated
    /// node was paused or its disk stalled during this boot: then the node starts again as soon
    /// as its disk answers.
    fn boot(
        &self,
        node: Node<SimRuntime>,
        plan: Arc<Plan>,
    ) -> BoxFuture<'static, Result<(), String>>;

    /// Performs the operations of the plan, from outside the nodes. The safety phase
    /// lasts as long as the plan says, whether this ends early or not; what has not
    /// ended by then is dropped, unless it [must end](Self::drive_must_end). An error
    /// ends the run as a violation.
    fn drive(&self, world: World) -> BoxFuture<'static, Result<(), String>>;

    /// Whether [`drive`](Self::drive) must have ended when the safety phase does. Not to
    /// have is then the outcome "stalled", with the bound `safety`; a drive that is at its
    /// last steps has a few simulated seconds more.
    fn drive_must_end(&self) -> bool {
        false
    }

    /// Whether the safety phase is over as soon as [`drive`](Self::drive) has ended, instead
    /// of going on for as long as the plan says.
    fn ends_with_drive(&self) -> bool {
        false
    }

    /// Whether the run goes on when a task panics and nobody can learn of it.
    fn ignores_lost_panics(&self) -> bool {
        false
    }

    /// The fewest nodes with which its promises make sense. A failure is not made smaller
    /// than that.
    fn nodes_min(&self) -> u32 {
        1
    }

    /// Why it can be played in a simulation only, if that is so. On
    /// [processes](crate::real) each node sees nothing of the others but their messages:
    /// [`drive`](Self::drive) performs the operations of its own node, and
    /// [`settle`](Self::settle) is asked on each node by itself.
    fn simulated_only(&self) -> Option<&'static str> {
        None
    }

    /// Whether on [processes](crate::real) all tasks of a node run on one thread, because some
    /// of its code compares what it sees at one instant. Otherwise there are several.
    fn single_threaded(&self) -> bool {
        false
    }

    /// Whether it can be played with another number of nodes than its plan has, because
    /// [`boot`](Self::boot) reads the number from the plan.
    fn takes_any_nodes(&self) -> bool {
        false
    }

    /// Completes once the healed core ([`World::core`]) has converged. Not to complete
    /// within the plan's limit is the outcome "stalled", an error is a violation.
    fn settle(&self, world: World) -> BoxFuture<'static, Result<(), String>>;

    /// What watches the run; a fresh set for every run.
    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        standard()
    }
}

/// Why a function of a scenario or of a test failed: any error, or a text.
pub type TestError = Box<dyn Error + Send + Sync>;

type Answer<E> = BoxFuture<'static, Result<(), E>>;
type BootFn = Box<dyn Fn(Node<SimRuntime>, Arc<Plan>) -> Answer<TestError> + Send + Sync>;
type WorldFn = Box<dyn Fn(World) -> Answer<TestError> + Send + Sync>;
type CheckersFn = Box<dyn Fn() -> Vec<Box<dyn Checker>> + Send + Sync>;

/// Makes a [`Scenario`] of functions.
///
/// ```no_run
/// use std::time::Duration;
/// use steadfast::process::{Node, ProcessSpec};
/// use steadfast_sim::trace::Capture;
/// use steadfast_sim::{ScenarioBuilder, SimRuntime, TestError, run_plan};
///
/// async fn boot(node: Node<SimRuntime>) -> Result<(), TestError> {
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
#[must_use = "a scenario is made by `build`"]
pub struct ScenarioBuilder(pub(crate) Functions);

/// A scenario made of functions.
pub(crate) struct Functions {
    name: &'static str,
    story: &'static str,
    plan: Box<dyn Fn(&mut Plan) + Send + Sync>,
    boot: BootFn,
    drive: WorldFn,
    drive_must_end: bool,
    ends_with_drive: bool,
    ignores_lost_panics: bool,
    nodes_min: u32,
    simulated_only: Option<&'static str>,
    single_threaded: bool,
    takes_any_nodes: bool,
    settle: WorldFn,
    checkers: CheckersFn,
    more_checkers: Vec<Box<dyn Fn() -> Box<dyn Checker> + Send + Sync>>,
}

impl ScenarioBuilder {
    /// A scenario with 3 nodes that do nothing, without faults, under the standard checkers.
    /// The name is that on the command line; the story is one line for people.
    pub fn new(name: &'static str, story: &'static str) -> Self {
        Self(Functions {
            name,
            story,
            plan: Box::new(|_| {}),
            boot: Box::new(|_, _| Box::pin(ready(Ok(())))),
            drive: Box::new(|_| Box::pin(ready(Ok(())))),
            drive_must_end: false,
            ends_with_drive: false,
            ignores_lost_panics: false,
            nodes_min: 1,
            simulated_only: None,
            single_threaded: false,
            takes_any_nodes: false,
            settle: Box::new(|_| Box::pin(ready(Ok(())))),
            checkers: Box::new(standard),
            more_checkers: Vec::new(),
        })
    }

    /// Completes the plan of a seed: nodes, operations, faults, limits. Everything is drawn
    /// from the seed that the plan has.
    pub fn plan(mut self, complete: impl Fn(&mut Plan) + Send + Sync + 'static) -> Self {
        self.0.plan = Box::new(complete);
        self
    }

    /// See [`Scenario::boot`].
    pub fn boot<F>(
        mut self,
        boot: impl Fn(Node<SimRuntime>, Arc<Plan>) -> F + Send + Sync + 'static,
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

    /// See [`Scenario::ends_with_drive`].
    pub const fn ends_with_drive(mut self, ends: bool) -> Self {
        self.0.ends_with_drive = ends;
        self
    }

    /// See [`Scenario::ignores_lost_panics`].
    pub const fn ignores_lost_panics(mut self, ignores: bool) -> Self {
        self.0.ignores_lost_panics = ignores;
        self
    }

    /// Prepares something on every node as it starts, and does it once the node has
    /// [booted](Self::boot).
    pub(crate) fn after_boot<F: FnOnce() + Send + 'static>(
        mut self,
        prepare: impl Fn(&SimRuntime) -> F + Send + Sync + 'static,
    ) -> Self {
        let boot = self.0.boot;
        self.0.boot = Box::new(move |node, plan| {
            let after = prepare(node.runtime());
            let booting = boot(node, plan);
            Box::pin(async move {
                booting.await?;
                after();
                Ok(())
            })
        });
        self
    }

    /// See [`Scenario::nodes_min`].
    pub const fn nodes_min(mut self, nodes: u32) -> Self {
        self.0.nodes_min = nodes;
        self
    }

    /// See [`Scenario::simulated_only`].
    pub const fn simulated_only(mut self, reason: &'static str) -> Self {
        self.0.simulated_only = Some(reason);
        self
    }

    /// See [`Scenario::single_threaded`].
    pub const fn single_threaded(mut self) -> Self {
        self.0.single_threaded = true;
        self
    }

    /// See [`Scenario::takes_any_nodes`].
    pub const fn takes_any_nodes(mut self) -> Self {
        self.0.takes_any_nodes = true;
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

    /// Adds a checker; each run has a new one.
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

    /// The scenario.
    #[must_use]
    pub fn build(self) -> Arc<dyn Scenario> {
        Arc::new(self.0)
    }
}

impl Scenario for Functions {
    fn name(&self) -> &'static str {
        self.name
    }

    fn story(&self) -> &'static str {
        self.story
    }

    fn plan(&self, seed: u64) -> Plan {
        let mut plan = Plan::new(self.name, seed, 3);
        (self.plan)(&mut plan);
        plan
    }

    fn boot(&self, node: Node<SimRuntime>, plan: Arc<Plan>) -> Answer<String> {
        with_text((self.boot)(node, plan))
    }

    fn drive(&self, world: World) -> Answer<String> {
        with_text((self.drive)(world))
    }

    fn drive_must_end(&self) -> bool {
        self.drive_must_end
    }

    fn ends_with_drive(&self) -> bool {
        self.ends_with_drive
    }

    fn ignores_lost_panics(&self) -> bool {
        self.ignores_lost_panics
    }

    fn nodes_min(&self) -> u32 {
        self.nodes_min
    }

    fn simulated_only(&self) -> Option<&'static str> {
        self.simulated_only
    }

    fn single_threaded(&self) -> bool {
        self.single_threaded
    }

    fn takes_any_nodes(&self) -> bool {
        self.takes_any_nodes
    }

    fn settle(&self, world: World) -> Answer<String> {
        with_text((self.settle)(world))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = (self.checkers)();
        checkers.extend(self.more_checkers.iter().map(|new| new()));
        checkers
    }
}

/// The same future, with its error as a text that has all causes.
fn with_text(future: Answer<TestError>) -> Answer<String> {
    Box::pin(async move {
        future.await.map_err(|error| {
            let mut text = error.to_string();
            let mut cause = error.source();
            while let Some(error) = cause {
                text.push_str(": ");
                text.push_str(&error.to_string());
                cause = error.source();
            }
            text
        })
    })
}

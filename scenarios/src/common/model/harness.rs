//! The plans, client process and assertions shared by the model-based scenarios.

use std::fmt::Debug;
use std::ops::RangeBounds;
use std::panic::Location;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{Either, select};
use steadfast::process::{Context, ExitReason, Node, ProcessId, ProcessSpec, Signal};
use steadfast::runtime::{BoxFuture, NodeId};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorRef, SupervisorSpec};
use steadfast_sim::check::builtin::Claims;
use steadfast_sim::check::{Checker, standard};
use steadfast_sim::{Order, ScenarioBuilder, TestError, World};

use super::attribution::Attributed;
use super::disturbance;
use super::expected_events::{ExpectedEvents, Step};
use super::host::{Host, HostOrphans};
use crate::common::cues::{self, Planned, planned};
use crate::common::{Accepts as _, PlanAction, Rng, panics};

pub(crate) type Checked<T = ()> = Result<T, TestError>;

/// A timeout that no call is expected to reach.
pub(crate) const LONG: Duration = Duration::from_secs(600);

pub(crate) const fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

/// The parameters from which plans are generated. Only the order of operations matters, not
/// their times.
#[derive(Clone, Copy)]
pub(crate) struct Workload<A> {
    pub(crate) nodes: u32,
    pub(crate) operations: u64,
    /// Returns the actions to choose from. Repeating an action makes it more likely.
    pub(crate) actions: fn() -> Vec<A>,
    /// Whether its checks allow for faults of its own, so that the harness adds none.
    pub(crate) has_own_faults: bool,
}

impl<A: PlanAction + Send> Workload<A> {
    /// One operation on one node, chosen from all actions by their weights.
    pub(crate) const DEFAULT: Self = Self {
        nodes: 1,
        operations: 1,
        actions: A::weighted,
        has_own_faults: false,
    };

    pub(crate) const fn nodes(self, nodes: u32) -> Self {
        Self { nodes, ..self }
    }

    pub(crate) const fn operations(self, operations: u64) -> Self {
        Self { operations, ..self }
    }

    pub(crate) const fn with_own_faults(mut self) -> Self {
        self.has_own_faults = true;
        self
    }

    /// Like [`operations`], but decodes the actions.
    pub(crate) fn steps(self, world: &World) -> impl Iterator<Item = (A, Rng)> + Send {
        let actions = planned(world.plan())
            .into_iter()
            .map(|planned| A::of(planned.operation));
        actions.zip(operations(world).map(|(_, rng)| rng))
    }
}

/// Returns a builder for a scenario whose client is a process on the first node.
pub(crate) fn builder<A: PlanAction + 'static, F>(
    name: &'static str,
    description: &'static str,
    workload: Workload<A>,
    client: fn(World, Context) -> F,
) -> ScenarioBuilder
where
    F: Future<Output = Checked> + Send + 'static,
{
    let client = move |world, context| Box::pin(client(world, context)) as BoxFuture<'static, _>;
    let actions = (workload.actions)().into_iter().map(A::name).collect();
    boxed_builder(
        name,
        description,
        workload.nodes,
        workload.operations,
        actions,
        workload.has_own_faults,
        Arc::new(client),
    )
    .accepts(cues::or(A::is_known))
}

type Client = Arc<dyn Fn(World, Context) -> BoxFuture<'static, Checked> + Send + Sync>;

/// Implements [`builder`] once for all clients, to keep the build short.
fn boxed_builder(
    name: &'static str,
    description: &'static str,
    nodes: u32,
    operations: u64,
    actions: Vec<&'static str>,
    has_own_faults: bool,
    client: Client,
) -> ScenarioBuilder {
    panics::builder(name, description)
        .checkers(|| standard_except(&[]))
        .checker(Attributed::<ExpectedEvents>::default)
        .nodes_min(nodes)
        .ends_with_drive(true)
        .drive_must_end(true)
        .plan(move |plan| {
            plan.topology.nodes = nodes;
            plan.limits.safety = LONG / 2;
            // A step has exactly one correct result only if a ready task runs at once.
            if plan.order == Order::Stalling {
                plan.order = Order::RankedWakeUps;
            }
            let mut rng = Rng::new(plan.seed, name);
            plan.operations = rng.operations(operations, ms(1_000), nodes, &actions, 1 << 20);
            if !has_own_faults {
                disturbance::draw(plan);
            }
        })
        .drive(move |world| drive(world, client.clone(), has_own_faults))
}

async fn drive(world: World, client: Client, has_own_faults: bool) -> Checked {
    let has_faults = !has_own_faults && !world.plan().episodes.is_empty();
    if has_faults {
        world.fact(Step::ExactUntilFault);
    }
    let node = node(&world, NodeId(1))?;
    let outside = world.clone();
    let process = node.start(ProcessSpec::new("client"), |context| async move {
        if let Err(error) = client(outside.clone(), context).await {
            outside.note(failure_note(&error));
        }
    })?;
    let interruption = pin!(disturbance::interruption(&world));
    match select(pin!(node.exited(process)), interruption).await {
        Either::Left((ExitReason::Normal, _)) if !has_faults => {
            return Host::stop_all(&world).await;
        }
        Either::Left((ExitReason::Normal, _)) | Either::Right((false, _)) => {}
        // A pause can outlast a session, whose lost lock or name then stops the client.
        Either::Left((ExitReason::Shutdown(Some(detail)), _)) if has_faults && is_loss(&detail) => {
        }
        Either::Left((reason, _)) => return Err(reason.to_string().into()),
        Either::Right((true, _)) => node.kill(process),
    }
    disturbance::stop_everything(&world, process).await
}

/// Returns `true` if the detail of an exit names the loss of a lock or of a name.
fn is_loss(detail: &str) -> bool {
    let losses = ["no longer holds", "was lost with the session", "is held by"];
    losses.iter().any(|loss| detail.contains(loss))
}

/// A check of the model that failed.
#[derive(Debug, thiserror::Error)]
#[error("{0}\nchecked at {1}")]
struct FailedCheck(String, &'static Location<'static>);

/// Returns the note that fails the run. The text before the error's first colon is the
/// invariant, by which failures are grouped.
fn failure_note(error: &TestError) -> String {
    let text = error.to_string();
    if error.is::<FailedCheck>() {
        return format!("{}{text}", Claims::PREFIX);
    }
    let invariant = text.split(": ").next().unwrap_or_default();
    format!("{}{invariant}: unexpected error: {text}", Claims::PREFIX)
}

/// Returns the operations of the plan, each with a random generator for its arguments. Each
/// operation is recorded in the trace when the iterator yields it.
pub(crate) fn operations(world: &World) -> impl Iterator<Item = (&str, Rng)> + Send {
    planned(world.plan())
        .into_iter()
        .map(|Planned { operation, .. }| {
            world.fact(Step::Operation(operation.action.clone(), operation.value));
            (&*operation.action, Rng::new(operation.value, "arguments"))
        })
}

/// Returns the standard checkers, except those named in `names`.
pub(crate) fn standard_except(names: &[&str]) -> Vec<Box<dyn Checker>> {
    let mut checkers = standard();
    let orphans = HostOrphans::default();
    let claims = Attributed::<Claims>::default();
    let replaced = [orphans.name(), claims.name()];
    checkers
        .retain(|checker| !replaced.contains(&checker.name()) && !names.contains(&checker.name()));
    checkers.push(Box::new(orphans));
    checkers.push(Box::new(claims));
    checkers
}

pub(crate) fn node(world: &World, id: NodeId) -> Checked<Node> {
    Ok(world.node(id).ok_or(format!("{id} is down"))?.clone())
}

/// Returns a child that does nothing.
pub(crate) fn idle(id: &str) -> ChildSpec {
    ChildSpec::worker(id, |_| std::future::pending::<()>())
}

/// Starts a process that does nothing.
pub(crate) fn start_idle(node: &Node, spec: ProcessSpec) -> Checked<ProcessId> {
    Ok(node.start(spec, |_| std::future::pending::<()>())?)
}

/// Checks that the caller's next signal reports the exit of its child.
pub(crate) async fn expect_child_exit(context: &Context, child: ProcessId) -> Checked {
    expect_matches!(
        "the signal of an exit",
        context.signal().await,
        Signal::ChildExited { process, .. } if *process == child
    )
}

/// Starts a supervisor that restarts `child` whenever it fails.
pub(crate) async fn supervise(node: &Node, child: ChildSpec) -> Checked<SupervisorRef> {
    let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(1_000, ms(1_000));
    Ok(Supervisor::start(node, "top", spec.child(child)).await?)
}

/// Kills a child and waits for it to exit.
pub(crate) async fn kill(node: &Node, supervisor: &SupervisorRef, child: &str) -> Checked {
    let process = supervisor.which_child(child).await?.process;
    let process = process.ok_or(format!("{child} is not running"))?;
    node.kill(process);
    let reason = node.exited(process).await;
    expect_eq!(
        "a kill is a normal exit",
        reason == ExitReason::Normal,
        false
    )
}

/// Returns the result of a call that must complete within `limit`. A lost wake-up makes the
/// call miss the deadline.
#[track_caller]
pub(crate) fn promptly<T>(
    world: &World,
    what: &str,
    limit: Duration,
    call: impl Future<Output = T>,
) -> impl Future<Output = Checked<T>> {
    let location = Location::caller();
    async move {
        let deadline = world.time() + limit;
        let result = world.within(limit, call).await;
        result.filter(|_| world.time() < deadline).ok_or_else(|| {
            let text = format!("{what} ends in time: timed out after {limit:?}");
            FailedCheck(text, location).into()
        })
    }
}

/// Checks that a duration is within a range.
#[track_caller]
pub(crate) fn expect_within(
    what: &str,
    took: Duration,
    range: impl RangeBounds<Duration> + Debug,
) -> Checked {
    if range.contains(&took) {
        return Ok(());
    }
    let text = format!("{what}: took {took:?}, expected {range:?}");
    Err(FailedCheck(text, Location::caller()).into())
}

/// Returns the error for an `expression` whose value differs from the model's.
#[track_caller]
pub(crate) fn mismatch(what: &str, expression: &str, found: &dyn Debug, expected: &str) -> Checked {
    // `stringify!` breaks long expressions into lines.
    let one_line = |code: &str| code.lines().map(str::trim).collect::<Vec<_>>().join(" ");
    let expression = one_line(expression).replace(" .", ".");
    let expected = one_line(expected);
    let text = format!("{what}: `{expression}` was {found:?}, expected {expected}");
    Err(FailedCheck(text, Location::caller()).into())
}

/// Implements [`expect_eq`].
#[expect(
    clippy::needless_pass_by_value,
    reason = "callers pass the results of calls"
)]
#[track_caller]
pub(crate) fn compare<T: PartialEq + Debug>(
    what: &str,
    expression: &str,
    found: T,
    expected: T,
) -> Checked {
    if found == expected {
        return Ok(());
    }
    let [found, expected] = excerpts([format!("{found:?}"), format!("{expected:?}")]);
    mismatch(what, expression, &format_args!("{found}"), &expected)
}

/// Shortens two long texts to the surroundings of their first difference.
fn excerpts(texts: [String; 2]) -> [String; 2] {
    const MARGIN: usize = 100;
    let pairs = texts[0].bytes().zip(texts[1].bytes());
    let index = pairs.take_while(|(one, other)| one == other).count();
    texts.map(|text| {
        let start = text.floor_char_boundary(index.saturating_sub(MARGIN));
        let end = text.floor_char_boundary(index + MARGIN);
        let [before, after] = [start > 0, end < text.len()].map(|is_cut| "…".repeat(is_cut.into()));
        format!("{before}{}{after}", &text[start..end])
    })
}

/// Returns an error that quotes the expression unless it has the expected value. The first
/// argument names the invariant, by which failures are grouped.
macro_rules! expect_eq {
    ($what:expr, $found:expr, $expected:expr $(,)?) => {
        $crate::common::model::compare($what, stringify!($found), $found, $expected)
    };
}
pub(crate) use expect_eq;

/// Like [`expect_eq`], but matches a pattern.
macro_rules! expect_matches {
    ($what:expr, $found:expr, $($pattern:tt)+) => {{
        let found = $found;
        let what = $what;
        let expected = stringify!($($pattern)+);
        match &found {
            $($pattern)+ => $crate::common::model::Checked::Ok(()),
            _ => $crate::common::model::mismatch(what, stringify!($found), &found, expected),
        }
    }};
}
pub(crate) use expect_matches;

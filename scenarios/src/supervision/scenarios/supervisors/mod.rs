//! Exercises the whole supervisor API while children fail, start slowly or decline to
//! start. Specs and responses are recorded as notes and checked against the trace.

mod operation;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::{Context, ExitReason, Node};
use steadfast::runtime::{Clock as _, Entropy as _, NodeId};
use steadfast::supervision::{
    AutoShutdown, Backoff, ChildSpec, DynamicSupervisorFlags, DynamicSupervisorSpec, Restart,
    RestartLimit, ShutdownPolicy, Strategy, SupervisorFlags, SupervisorRef, SupervisorSpec,
};
use steadfast_sim::__private::notes::{
    BackoffRules, ChildRules, SupervisorAnswer, SupervisorNote, SupervisorRules,
};
use steadfast_sim::check::builtin::{ChildFailures, Significance, Supervisors};
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use self::operation::{
    Action, GroupAction, GroupCall, Job, JobOutcome, PoolAction, PoolCall, Step,
};
use crate::common::tree::{kill_child, one_for_one, start_top, top_supervisor};
use crate::common::{Accepts as _, PlanAction as _, Rng, cues, fault_profiles, panics};
use crate::supervision::workload::{
    StopBehavior, SupervisorClient, WorkerAction, Workers, call_own_supervisor, execute_commands,
    form_bursts, invalid_specs, limit_rules, worker_spec,
};

const GROUP: &str = "group";
const POOL: &str = "pool";
const NEST: &str = "nest";
/// The group's initial children, followed by those that callers add.
const CHILDREN: [&str; 8] = ["a", "b", "c", "d", "e", "x", "y", "z"];
const INITIAL_CHILDREN: usize = 5;
/// Timeout for a child's start acknowledgement.
const START_LIMIT: Duration = Duration::from_millis(300);
/// Timeout of a query. Supervisors respond to queries immediately.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);

/// Set in the settle phase to stop children from misbehaving at start.
#[derive(Default)]
struct Settling(AtomicBool);

/// A child configuration generated from the seed.
#[derive(Clone)]
struct Child {
    id: &'static str,
    restart: Restart,
    shutdown: ShutdownPolicy,
    significant: bool,
    stop: StopBehavior,
    backoff: Option<Backoff>,
    limit: Option<RestartLimit>,
    rules: ChildRules,
}

fn supervisor_rules(id: &str) -> (Label, ChildRules) {
    let rules = ChildRules {
        supervisor: true,
        ..ChildRules::default()
    };
    (id.into(), rules)
}

fn backoff_rules(backoff: Backoff) -> BackoffRules {
    BackoffRules {
        base: backoff.base,
        factor: backoff.factor,
        cap: backoff.cap,
        jitter: backoff.jitter,
        reset_after: backoff.reset_after,
    }
}

/// A group configuration generated from the seed.
struct Group {
    flags: SupervisorFlags,
    children: Vec<Child>,
}

fn backoff(rng: &mut Rng) -> Backoff {
    Backoff {
        base: rng.time(Duration::from_millis(1), Duration::from_millis(60)),
        factor: rng.one_of(&[1.0, 1.5, 2.0, 3.0]),
        cap: rng.time(Duration::from_millis(100), Duration::from_millis(600)),
        jitter: rng.one_of(&[0.0, 0.0, 0.2, 0.5]),
        reset_after: rng.time(Duration::from_millis(200), Duration::from_secs(2)),
    }
}

impl Group {
    fn generate(seed: u64) -> Self {
        let mut rng = Rng::new(seed, "group");
        let auto_shutdown = rng.one_of(&[
            AutoShutdown::Never,
            AutoShutdown::Never,
            AutoShutdown::AnySignificant,
            AutoShutdown::AllSignificant,
        ]);
        let mut flags = SupervisorFlags::new(rng.one_of(&[
            Strategy::OneForOne,
            Strategy::OneForAll,
            Strategy::RestForOne,
            Strategy::DependentsForOne,
        ]));
        flags.limit = limit(&mut rng, 30);
        flags.auto_shutdown = auto_shutdown;
        flags.backoff = rng.chance(0.4).then(|| backoff(&mut rng));
        flags.stop_when_all_ended = rng.chance(0.2);
        // The last child can exit only if no child is permanent.
        let may_end = flags.stop_when_all_ended || rng.chance(0.2);
        let children = CHILDREN.iter().enumerate();
        let children = children
            .map(|(index, id)| {
                let rng = Rng::new(seed, &format!("child {id}"));
                Child::generate(rng, index, auto_shutdown != AutoShutdown::Never, may_end)
            })
            .collect();
        Self { flags, children }
    }

    fn rules(&self) -> SupervisorRules {
        let children = self.children.iter();
        SupervisorRules {
            backoff: self.flags.backoff.map(backoff_rules),
            stops_when_all_ended: self.flags.stop_when_all_ended,
            max_children: None,
            children: children
                .map(|child| (child.id.into(), child.rules.clone()))
                .chain([supervisor_rules(NEST)])
                .collect(),
        }
    }

    fn spec(&self) -> SupervisorSpec<SimRuntime> {
        let mut spec = with_flags(self.flags);
        for child in &self.children[..INITIAL_CHILDREN] {
            spec = spec.child(child.spec());
        }
        if self.flags.stop_when_all_ended {
            return spec;
        }
        let nested = SupervisorSpec::new(Strategy::OneForAll)
            .intensity(5, Duration::from_secs(1))
            .child(worker_spec("nested1".into(), StopBehavior::IMMEDIATE))
            .child(worker_spec("nested2".into(), StopBehavior::IMMEDIATE));
        spec.child(ChildSpec::supervisor(NEST, nested))
    }
}

fn pool_flags(seed: u64) -> DynamicSupervisorFlags {
    let mut rng = Rng::new(seed, "pool");
    DynamicSupervisorFlags {
        limit: limit(&mut rng, 10),
        max_children: rng.between(2, 6) as usize,
        backoff: rng.chance(0.5).then(|| backoff(&mut rng)),
    }
}

fn limit(rng: &mut Rng, max: u64) -> RestartLimit {
    RestartLimit {
        intensity: rng.between(2, max) as u32,
        period: rng.time(Duration::from_millis(300), Duration::from_secs(3)),
    }
}

fn with_flags(flags: SupervisorFlags) -> SupervisorSpec<SimRuntime> {
    let mut spec = SupervisorSpec::new(flags.strategy)
        .intensity(flags.limit.intensity, flags.limit.period)
        .auto_shutdown(flags.auto_shutdown);
    if let Some(backoff) = flags.backoff {
        spec = spec.backoff(backoff);
    }
    if flags.stop_when_all_ended {
        spec = spec.stop_when_all_ended();
    }
    spec
}

impl Child {
    fn generate(mut rng: Rng, index: usize, may_be_significant: bool, may_end: bool) -> Self {
        let restart = if may_end {
            rng.one_of(&[Restart::Transient, Restart::Temporary])
        } else {
            rng.one_of(&[Restart::Permanent, Restart::Permanent, Restart::Transient])
        };
        let mut earlier = CHILDREN[..index].iter().copied();
        let depends_on = earlier.rfind(|_| rng.chance(0.4));
        let peer = (index > 0 && rng.chance(0.2)).then(|| CHILDREN[index - 1]);
        let mut child = Self {
            id: CHILDREN[index],
            restart,
            shutdown: rng.one_of(&[
                ShutdownPolicy::Brutal,
                ShutdownPolicy::Infinite,
                ShutdownPolicy::Timeout(Duration::from_millis(60)),
                ShutdownPolicy::Timeout(Duration::from_millis(300)),
            ]),
            significant: may_be_significant && restart != Restart::Permanent && rng.chance(0.6),
            stop: StopBehavior {
                delay: rng.time(Duration::ZERO, Duration::from_millis(150)),
                fails: rng.chance(0.1),
            },
            backoff: rng.chance(0.3).then(|| backoff(&mut rng)),
            limit: rng.chance(0.3).then(|| limit(&mut rng, 6)),
            rules: ChildRules {
                supervisor: false,
                backoff: None,
                limit: None,
                acknowledged: rng.chance(0.5).then_some(START_LIMIT),
                depends_on: depends_on.into_iter().map(Label::from).collect(),
                peers: peer.into_iter().map(Label::from).collect(),
            },
        };
        child.rules.backoff = child.backoff.map(backoff_rules);
        child.rules.limit = child.limit.map(limit_rules);
        child
    }

    fn spec(&self) -> ChildSpec<SimRuntime> {
        let id = self.id;
        let stop = self.stop;
        let acknowledged = self.rules.acknowledged;
        let mut spec = ChildSpec::worker(id, move |context| {
            run_child(context, id, stop, acknowledged.is_some())
        })
        .restart(self.restart)
        .shutdown(self.shutdown)
        .significant(self.significant)
        .peers(self.rules.peers.iter().cloned())
        .depends_on(self.rules.depends_on.iter().cloned())
        .trap_exit(true);
        if let Some(backoff) = self.backoff {
            spec = spec.backoff(backoff);
        }
        if let Some(limit) = self.limit {
            spec = spec.limit(limit);
        }
        if let Some(limit) = acknowledged {
            spec = spec.acknowledged(limit);
        }
        spec
    }
}

/// Runs a child that starts normally, slowly or not at all, and then executes commands.
async fn run_child(
    context: Context<SimRuntime>,
    id: &'static str,
    stop: StopBehavior,
    acknowledges: bool,
) -> ExitReason {
    let runtime = context.runtime();
    if acknowledges && !runtime.shared_state::<Settling>().0.load(Ordering::Relaxed) {
        let mut rng = runtime.stream(&format!("start of {}", context.id()));
        match rng.below(20) {
            0 => return ExitReason::failed("injected start failure"),
            1 => return context.ignore(),
            // Never acknowledges its start.
            2 => return context.exit_requested().await,
            3..6 => context.sleep(Duration::from_millis(rng.below(250))).await,
            19 => call_own_supervisor(&context).await,
            _ => {}
        }
    }
    runtime.fact(SupervisorNote::Ready(context.id()));
    let reason = execute_commands(&context, id.into(), stop).await;
    if acknowledges {
        call_own_supervisor(&context).await;
    }
    reason
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "supervisors",
        "concurrent callers use the whole supervisor API; results and delays are checked against \
         specs",
    )
    .plan(plan)
    .boot(boot)
    .accepts(cues::or(Action::is_known))
    .drive(drive)
    .settle(settle)
    .single_threaded()
    .checker(Supervisors::new)
    .checker(Significance::new)
    .checker(ChildFailures::new)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "supervisors");
    plan.topology.nodes = 1;
    let count = rng.between(20, 90);
    let actions = [
        Action::Worker(WorkerAction::Panic),
        Action::Worker(WorkerAction::Fail),
        Action::Worker(WorkerAction::Exit),
        Action::Worker(WorkerAction::Shutdown),
        Action::Group(GroupAction::KillChild),
        Action::Worker(WorkerAction::Panic),
        Action::Worker(WorkerAction::Fail),
        Action::Worker(WorkerAction::Exit),
        Action::Worker(WorkerAction::StopItself),
        Action::Group(GroupAction::StartChild),
        Action::Group(GroupAction::RestartChild),
        Action::Group(GroupAction::RestartGroup),
        Action::Group(GroupAction::TerminateChild),
        Action::Group(GroupAction::DeleteChild),
        Action::Group(GroupAction::WhichChildren),
        Action::Group(GroupAction::WhichChild),
        Action::Group(GroupAction::CountChildren),
        Action::Group(GroupAction::FindSupervisor),
        Action::Group(GroupAction::Reconfigure),
        Action::Group(GroupAction::Upgrade),
        Action::Group(GroupAction::Stop),
        Action::Pool(PoolAction::StartChild),
        Action::Pool(PoolAction::StartChild),
        Action::Pool(PoolAction::EndChild),
        Action::Pool(PoolAction::TerminateChild),
        Action::Pool(PoolAction::CountChildren),
        Action::Pool(PoolAction::Reconfigure),
        Action::Pool(PoolAction::Stop),
    ];
    plan.operations = rng.operations(count, Duration::from_secs(9), 1, &actions, 1_000);
    form_bursts(plan);
    cues::add_cues(plan, cues::SUPERVISION);
    plan.episodes = fault_profiles::clocks(plan);
}

async fn boot(node: Node<SimRuntime>, plan: Arc<Plan>) -> Result<(), TestError> {
    if plan.seed.is_multiple_of(8) {
        invalid_specs::check_rejected(&node).await?;
    }
    let group = Group::generate(plan.seed);
    let pool = pool_flags(plan.seed);
    let specs = [
        (
            "top",
            SupervisorRules {
                children: vec![supervisor_rules(GROUP), supervisor_rules(POOL)],
                ..SupervisorRules::default()
            },
        ),
        ("top/group", group.rules()),
        ("top/group/nest", SupervisorRules::default()),
        (
            "top/pool",
            SupervisorRules {
                backoff: pool.backoff.map(backoff_rules),
                max_children: Some(pool.max_children),
                ..SupervisorRules::default()
            },
        ),
    ];
    for (path, rules) in specs {
        let path = path.into();
        node.runtime().fact(SupervisorNote::Spec { path, rules });
    }
    let mut spec = DynamicSupervisorSpec::new()
        .intensity(pool.limit.intensity, pool.limit.period)
        .max_children(pool.max_children);
    if let Some(backoff) = pool.backoff {
        spec = spec.backoff(backoff);
    }
    let top = one_for_one(10_000)
        .child(ChildSpec::supervisor(GROUP, group.spec()))
        .child(ChildSpec::dynamic_supervisor(POOL, spec));
    // If one child fails to start, the whole tree fails to start.
    while start_top(&node, top.clone()).await.is_err() {
        node.runtime().sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Number of concurrent callers. Each makes one call at a time.
const CALLERS: usize = 3;

async fn drive(world: World) -> Result<(), TestError> {
    let callers = (0..CALLERS).map(|caller| -> Pin<Box<dyn Future<Output = ()> + Send>> {
        let world = world.clone();
        Box::pin(async move {
            let plan = world.plan().clone();
            let group = Group::generate(plan.seed);
            let pool = pool_flags(plan.seed);
            for planned in cues::planned(&plan).iter().skip(caller).step_by(CALLERS) {
                let operation = planned.due(&world).await;
                let step = Step::decode(operation, &group, pool);
                perform(&world, operation.node, step).await;
            }
        })
    });
    let mut callers: Vec<_> = callers.collect();
    std::future::poll_fn(|task| {
        callers.retain_mut(|caller| caller.as_mut().poll(task).is_pending());
        if callers.is_empty() {
            Poll::Ready(Ok(()))
        } else {
            Poll::Pending
        }
    })
    .await
}

async fn perform(world: &World, node: NodeId, step: Step<'_>) {
    let client = SupervisorClient::new(world, QUERY_TIMEOUT);
    match step {
        Step::Send { worker, command } => {
            world.shared_state::<Workers>().send(node, worker, command);
        }
        Step::CallGroup {
            call,
            child,
            timeout,
        } => {
            if let Some(top) = top_supervisor(world, node)
                && let Some(group) = client.child_supervisor(&top, GROUP).await
            {
                call_group(world, &group, call, child, timeout).await;
            }
        }
        Step::CallPool(call) => {
            if let Some(top) = top_supervisor(world, node) {
                call_pool(client, &top, call).await;
            }
        }
    }
}

async fn call_group(
    world: &World,
    group: &SupervisorRef<SimRuntime>,
    call: GroupCall,
    child: &Child,
    timeout: Duration,
) {
    let reader = SupervisorClient::new(world, QUERY_TIMEOUT);
    let writer = SupervisorClient::new(world, timeout);
    match call {
        GroupCall::KillChild => kill_child(world, group, child.id).await,
        GroupCall::StartChild { is_invalid } => {
            let mut spec = child.spec();
            if is_invalid {
                spec = spec.limit(RestartLimit {
                    intensity: 1,
                    period: Duration::ZERO,
                });
            }
            writer.start_child(group, spec, is_invalid).await;
        }
        GroupCall::RestartChild => writer.restart_child(group, child.id).await,
        GroupCall::RestartGroup => writer.restart_group(group, child.id).await,
        GroupCall::TerminateChild => writer.terminate_child(group, child.id).await,
        GroupCall::DeleteChild => writer.delete_child(group, child.id).await,
        // Discarded: the client has passed the response to the checker.
        GroupCall::WhichChildren => drop(reader.which_children(group).await),
        GroupCall::WhichChild => reader.which_child(group, child.id).await,
        GroupCall::CountChildren => reader.count_children(group).await,
        // Discarded: the client has passed the response to the checker.
        GroupCall::FindSupervisor => drop(reader.child_supervisor(group, NEST).await),
        GroupCall::Reconfigure(flags) => {
            let is_invalid = flags.limit.period.is_zero();
            writer.reconfigure(group, flags, is_invalid).await;
        }
        GroupCall::Upgrade { flags, shutdown } => {
            let is_invalid = flags.limit.period.is_zero()
                || (child.significant && flags.auto_shutdown == AutoShutdown::Never);
            let changed = Child {
                shutdown,
                ..child.clone()
            };
            let spec = with_flags(flags).child(changed.spec());
            writer.upgrade(group, spec, &[child.id], is_invalid).await;
        }
        GroupCall::Stop { timeout } => SupervisorClient::new(world, timeout).stop(group).await,
    }
}

async fn call_pool(client: SupervisorClient<'_>, top: &SupervisorRef<SimRuntime>, call: PoolCall) {
    let Some(pool) = client.child_dynamic_supervisor(top, POOL).await else {
        return;
    };
    let pool = client.pool(&pool);
    match call {
        PoolCall::StartChild {
            job,
            restart,
            is_invalid,
        } => {
            let mut spec = ChildSpec::worker("job", move |context| run_job(context, job))
                .restart(restart)
                .shutdown(ShutdownPolicy::Timeout(Duration::from_millis(50)))
                .significant(is_invalid);
            if matches!(job, Job::DeclinesToStart) {
                spec = spec.acknowledged(START_LIMIT);
            }
            pool.start_child(spec, is_invalid).await;
        }
        PoolCall::TerminateChild { index } => {
            let SupervisorAnswer::Children(jobs) = pool.which_children().await else {
                return;
            };
            let job = jobs.get(index % jobs.len().max(1));
            if let Some(process) = job.and_then(|job| job.process) {
                pool.terminate_child(process).await;
            }
        }
        PoolCall::CountChildren => pool.count_children().await,
        PoolCall::Reconfigure(flags) => {
            let is_invalid = flags.limit.period.is_zero();
            pool.reconfigure(flags, is_invalid).await;
        }
        PoolCall::Stop => pool.stop().await,
        PoolCall::LookUp => {}
    }
}

async fn run_job(context: Context<SimRuntime>, job: Job) -> ExitReason {
    let Job::Runs { duration, outcome } = job else {
        return context.ignore();
    };
    context.sleep(duration).await;
    match outcome {
        JobOutcome::Succeeds => ExitReason::Normal,
        JobOutcome::Fails => ExitReason::failed("injected failure in a job"),
        JobOutcome::Panics => panic!("injected panic in a job"),
        JobOutcome::Hangs => std::future::pending().await,
    }
}

async fn settle(world: World) -> Result<(), TestError> {
    world
        .shared_state::<Settling>()
        .0
        .store(true, Ordering::Relaxed);
    let client = SupervisorClient::new(&world, QUERY_TIMEOUT);
    // Long enough for all delayed restarts.
    world.sleep(Duration::from_secs(2)).await;
    for node in world.core() {
        let Some(top) = top_supervisor(&world, node) else {
            continue;
        };
        while !tree_matches(client, &top).await? {
            world.sleep(Duration::from_millis(200)).await;
        }
    }
    Ok(())
}

/// Returns whether the tree snapshot matches the supervisor's list of children. Returns
/// `false` if the tree changed during the comparison, because children may still fail.
async fn tree_matches(
    client: SupervisorClient<'_>,
    top: &SupervisorRef<SimRuntime>,
) -> Result<bool, TestError> {
    let before = top.tree().await?;
    let Some(group) = client.child_supervisor(top, GROUP).await else {
        return Ok(false);
    };
    let SupervisorAnswer::Children(children) = client.which_children(&group).await else {
        return Ok(false);
    };
    if before != top.tree().await? {
        return Ok(false);
    }
    let listed = before.children.iter().find(|child| &*child.name == GROUP);
    let listed = listed.map_or(&[][..], |group| &group.children);
    let same = listed.len() == children.len()
        && listed
            .iter()
            .zip(children.iter().rev())
            .all(|(listed, child)| {
                let nested = listed.children.len();
                let expected = if &*child.id == NEST && child.process.is_some() {
                    2
                } else {
                    0
                };
                (&listed.name, listed.process, listed.status)
                    == (&child.id, child.process, child.status)
                    && nested == expected
            });
    if same {
        Ok(true)
    } else {
        Err(
            format!("the tree snapshot lists {listed:?}, but the supervisor reports {children:?}")
                .into(),
        )
    }
}

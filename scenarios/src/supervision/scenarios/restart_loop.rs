//! A child repeatedly fails to start, and its supervisor must stay responsive.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use steadfast::__private::collections::SortedMap;
use steadfast::process::{Context, ExitReason, Node};
use steadfast::runtime::{Clock as _, Identity as _, NodeId};
use steadfast::supervision::{Backoff, ChildSpec, Strategy, SupervisorCallError, SupervisorSpec};
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use crate::common::tree::{self, one_for_one, start_top};
use crate::common::{Accepts as _, Mutex, Rng, fault_profiles, panics};
use crate::supervision::workload::{Command, StopBehavior, Workers, run_worker, worker_spec};

/// The only action: the child panics, and the operation's value is the number of its following
/// starts that fail.
const FAIL_STARTS: &str = "trip";

/// Number of upcoming starts that fail, per node.
#[derive(Default)]
struct StartFailures(Mutex<SortedMap<NodeId, Arc<AtomicU64>>>);

impl StartFailures {
    fn on_node(&self, node: NodeId) -> Arc<AtomicU64> {
        let mut nodes = self.0.lock();
        nodes.entry(node).or_default().clone()
    }
}

/// Runs a worker whose start fails the configured number of times, in varying ways.
async fn failing_worker(context: Context<SimRuntime>) -> ExitReason {
    let runtime = context.runtime();
    let left = runtime
        .shared_state::<StartFailures>()
        .on_node(context.id().node);
    let failures = left.load(Ordering::Relaxed);
    if failures > 0 {
        left.store(failures - 1, Ordering::Relaxed);
        runtime.sleep(Duration::from_millis(failures % 7)).await;
        match failures % 4 {
            0 => panic!("injected panic during startup"),
            1 => return ExitReason::failed("injected start failure"),
            2 => return ExitReason::Normal,
            // Never acknowledges its start, so the supervisor times out.
            _ => std::future::pending::<()>().await,
        }
    }
    run_worker(context, "stubborn".into(), StopBehavior::IMMEDIATE).await
}

/// Fails if a call to the group's supervisor times out. Other errors are accepted, because
/// the supervisor may just have exceeded its restart limit and exited.
async fn check_responsive(world: &World, node: NodeId) -> Result<(), String> {
    let Some(group) = tree::group(world, node, "group").await else {
        return Ok(());
    };
    match group.count_children().await {
        Err(error @ SupervisorCallError::TimedOut { .. }) => Err(format!(
            "the supervisor on {node} did not respond during a restart loop: {error}"
        )),
        _ => Ok(()),
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "restart_loop",
        "a child repeatedly fails to start; its supervisor stays responsive to calls",
    )
    .plan(plan)
    .boot(boot)
    .accepts(|action| action == FAIL_STARTS)
    .drive(drive)
    .settle(|world| tree::await_children(world, &["group"]))
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "loop");
    plan.topology.nodes = 1;
    let count = rng.between(1, 6);
    plan.operations = rng.operations(count, Duration::from_secs(8), 1, &[FAIL_STARTS], 12);
    // Clock faults only: a paused or crashed node cannot respond.
    plan.episodes = fault_profiles::clocks(plan);
}

async fn boot(node: Node<SimRuntime>, plan: Arc<Plan>) -> Result<(), TestError> {
    let mut rng = Rng::new(plan.seed, "shape");
    // Injected start failures do not survive a node crash.
    let runtime = node.runtime();
    runtime
        .shared_state::<StartFailures>()
        .on_node(runtime.node())
        .store(0, Ordering::Relaxed);
    let failing_worker = ChildSpec::worker("stubborn", failing_worker)
        .trap_exit(true)
        .acknowledged(Duration::from_millis(200))
        .backoff(Backoff {
            base: rng.time(Duration::from_millis(1), Duration::from_millis(50)),
            factor: 2.0,
            cap: Duration::from_millis(500),
            jitter: 0.2,
            reset_after: Duration::from_secs(5),
        });
    let bystander = worker_spec("bystander".into(), StopBehavior::IMMEDIATE);
    let strategy = rng.one_of(&[
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
    ]);
    let group = SupervisorSpec::new(strategy)
        .intensity(rng.between(5, 40) as u32, Duration::from_secs(2))
        .child(bystander)
        .child(failing_worker);
    let top = one_for_one(10_000).child(ChildSpec::supervisor("group", group));
    start_top(&node, top).await
}

async fn drive(world: World) -> Result<(), TestError> {
    let workers = world.shared_state::<Workers>();
    for operation in &world.plan().operations {
        world.sleep_until(operation.at).await;
        let failures = world
            .shared_state::<StartFailures>()
            .on_node(operation.node);
        failures.store(operation.value, Ordering::Relaxed);
        workers.send(operation.node, "stubborn", Command::Panic);
        // Management calls must complete during the restart loop.
        for _ in 0..3 {
            world.sleep(Duration::from_millis(60)).await;
            check_responsive(&world, operation.node).await?;
        }
    }
    Ok(())
}

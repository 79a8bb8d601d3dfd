//! Supervision groups are stopped and restarted while their children fail.

use std::sync::Arc;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::Node;
use steadfast::supervision::{
    ChildSpec, ShutdownPolicy, Strategy, SupervisorCallError, SupervisorRef, SupervisorSpec,
    TerminateChildError,
};
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use crate::common::tree::{self, one_for_one, start_top, top_supervisor};
use crate::common::{
    Accepts as _, Checks as _, PlanAction, Rng, actions, cues, fault_profiles, panics,
};
use crate::supervision::workload::{StopBehavior, WorkerAction, Workers, worker_spec};

const GROUPS: [&str; 2] = ["front", "back"];
const ACTORS: u64 = 4;
/// Time for which a blocked worker ignores messages and signals.
const BLOCK_TIME: Duration = Duration::from_millis(200);

actions! {
    /// An action on the worker that the operation's value selects, or on its group.
    enum Action {
        Worker(WorkerAction),
        RestartGroup = "cycle",
    }
}

fn actor(group: &str, index: u64) -> Label {
    format!("{group}{index}").into()
}

/// Returns a group whose children have random shutdown policies and stop behaviours.
fn group(seed: u64, name: &'static str) -> SupervisorSpec<SimRuntime> {
    let mut rng = Rng::new(seed, name);
    let strategy = rng.one_of(&[
        Strategy::OneForOne,
        Strategy::OneForAll,
        Strategy::RestForOne,
    ]);
    let mut group = SupervisorSpec::new(strategy).intensity(30, Duration::from_secs(1));
    for index in 0..ACTORS {
        let stop = StopBehavior {
            delay: rng.time(Duration::ZERO, Duration::from_millis(800)),
            fails: rng.chance(0.2),
        };
        let shutdown = rng.one_of(&[
            ShutdownPolicy::Brutal,
            ShutdownPolicy::Infinite,
            ShutdownPolicy::Timeout(Duration::from_millis(100)),
            ShutdownPolicy::Timeout(Duration::from_millis(500)),
        ]);
        group = group.child(worker_spec(actor(name, index), stop).shutdown(shutdown));
    }
    group
}

/// Stops and restarts a group. The stop must not time out, but both calls can lose a race.
async fn restart_group(
    world: &World,
    top: &SupervisorRef<SimRuntime>,
    group: &str,
) -> Result<(), String> {
    if let Err(TerminateChildError::Call(error @ SupervisorCallError::TimedOut { .. })) =
        top.terminate_child(group).await
    {
        return Err(format!("request to stop {group} timed out: {error}"));
    }
    // The group may already have been restarted. The settle phase checks the final state.
    world.check_error("restart_child", &top.restart_child(group).await);
    Ok(())
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "shutdown_under_load",
        "supervision groups shut down in order and within their timeouts while children fail",
    )
    .plan(plan)
    .boot(boot)
    .accepts(cues::or(Action::is_known))
    .drive(drive)
    .settle(settle)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "shutdown");
    plan.topology.nodes = 1;
    let count = rng.between(10, 60);
    let actions = [
        Action::Worker(WorkerAction::Panic),
        Action::Worker(WorkerAction::Fail),
        Action::Worker(WorkerAction::Exit),
        Action::Worker(WorkerAction::Block),
        Action::RestartGroup,
        Action::Worker(WorkerAction::Panic),
        Action::Worker(WorkerAction::Fail),
    ];
    plan.operations = rng.operations(count, Duration::from_secs(9), 1, &actions, 2 * ACTORS);
    cues::add_cues(plan, cues::SUPERVISION);
    plan.episodes = fault_profiles::clocks(plan);
}

async fn boot(node: Node<SimRuntime>, plan: Arc<Plan>) -> Result<(), TestError> {
    let mut top = one_for_one(10_000);
    for name in GROUPS {
        top = top.child(ChildSpec::supervisor(name, group(plan.seed, name)));
    }
    start_top(&node, top).await
}

async fn drive(world: World) -> Result<(), TestError> {
    let workers = world.shared_state::<Workers>();
    for planned in cues::planned(world.plan()) {
        let operation = planned.due(&world).await;
        let group = GROUPS[(operation.value / ACTORS) as usize % GROUPS.len()];
        let name = actor(group, operation.value % ACTORS);
        match Action::of(operation) {
            Action::Worker(action) => {
                workers.send(operation.node, &name, action.command(BLOCK_TIME));
            }
            Action::RestartGroup => {
                if let Some(top) = top_supervisor(&world, operation.node) {
                    restart_group(&world, &top, group).await?;
                }
            }
        }
    }
    Ok(())
}

async fn settle(world: World) -> Result<(), TestError> {
    // The workload may have been cancelled between stopping a group and restarting it.
    // Restarting a running group returns a harmless error.
    for node in world.core() {
        let Some(top) = top_supervisor(&world, node) else {
            continue;
        };
        for group in GROUPS {
            world.check_error("restart_child", &top.restart_child(group).await);
        }
    }
    tree::await_children(world, &GROUPS).await
}

//! Crash storms: children fail at random under each restart strategy, sometimes exceeding
//! their supervisor's restart intensity.

use std::sync::Arc;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::Node;
use steadfast::supervision::{ChildSpec, Restart, ShutdownPolicy, Strategy, SupervisorSpec};
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError, World};

use crate::common::tree::{self, one_for_one, start_top};
use crate::common::{Accepts as _, PlanAction, Rng, actions, cues, fault_profiles, panics};
use crate::supervision::workload::{StopBehavior, WorkerAction, Workers, worker_spec};

actions! {
    /// An action on the child whose index is the operation's value.
    enum Action {
        Worker(WorkerAction),
        Kill = "kill",
    }
}

/// The parameters of the group, generated from the seed independently of the operations.
struct Shape {
    children: u64,
    intensity: u32,
    period: Duration,
}

impl Shape {
    fn generate(seed: u64) -> Self {
        let mut rng = Rng::new(seed, "shape");
        Self {
            children: rng.between(2, 6),
            intensity: rng.between(1, 12) as u32,
            period: rng.time(Duration::from_millis(500), Duration::from_secs(5)),
        }
    }
}

fn actor(index: u64) -> Label {
    format!("actor{index}").into()
}

fn child(seed: u64, index: u64) -> ChildSpec<SimRuntime> {
    let mut rng = Rng::new(seed, &format!("child{index}"));
    let name = actor(index);
    let delay = rng.time(Duration::ZERO, Duration::from_millis(400));
    let stop = StopBehavior {
        delay,
        fails: rng.chance(0.1),
    };
    let shutdown = match rng.between(0, 3) {
        0 => ShutdownPolicy::Brutal,
        1 => ShutdownPolicy::Infinite,
        _ => {
            ShutdownPolicy::Timeout(rng.time(Duration::from_millis(50), Duration::from_millis(600)))
        }
    };
    // No child is temporary, because the settle phase waits for all children to run.
    let restart = rng.one_of(&[Restart::Permanent, Restart::Permanent, Restart::Transient]);
    let acknowledged = rng.chance(0.5);
    let spec = worker_spec(name, stop).restart(restart).shutdown(shutdown);
    if acknowledged {
        spec.acknowledged(Duration::from_secs(5))
    } else {
        spec
    }
}

/// Returns one scenario per restart strategy.
pub(crate) fn scenarios() -> [Arc<dyn Scenario>; 3] {
    [
        scenario(
            "storm_one_for_one",
            "children fail at random; only the failed child is restarted, within the restart \
             intensity",
            Strategy::OneForOne,
        ),
        scenario(
            "storm_one_for_all",
            "children fail at random; each failure restarts the whole group in order",
            Strategy::OneForAll,
        ),
        scenario(
            "storm_rest_for_one",
            "children fail at random; each failure also restarts the children that started later",
            Strategy::RestForOne,
        ),
    ]
}

fn scenario(
    name: &'static str,
    description: &'static str,
    strategy: Strategy,
) -> Arc<dyn Scenario> {
    panics::builder(name, description)
        .plan(plan)
        .boot(move |node, plan| boot(node, plan, strategy))
        .accepts(cues::or(Action::is_known))
        .drive(drive)
        .settle(|world| tree::await_children(world, &["group"]))
        .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "storm");
    let shape = Shape::generate(plan.seed);
    let nodes = rng.between(1, 3) as u32;
    plan.topology.nodes = nodes;
    let count = rng.between(4, 40);
    let actions = [
        Action::Worker(WorkerAction::Panic),
        Action::Worker(WorkerAction::Fail),
        Action::Worker(WorkerAction::Panic),
        Action::Worker(WorkerAction::Fail),
        Action::Worker(WorkerAction::Exit),
        Action::Worker(WorkerAction::Shutdown),
        Action::Worker(WorkerAction::Block),
        Action::Kill,
    ];
    plan.operations = rng.operations(
        count,
        Duration::from_secs(9),
        nodes,
        &actions,
        shape.children,
    );
    cues::add_cues(plan, cues::SUPERVISION);
    plan.episodes = fault_profiles::nodes(plan);
}

async fn boot(
    node: Node<SimRuntime>,
    plan: Arc<Plan>,
    strategy: Strategy,
) -> Result<(), TestError> {
    let shape = Shape::generate(plan.seed);
    let mut group = SupervisorSpec::new(strategy).intensity(shape.intensity, shape.period);
    for index in 0..shape.children {
        group = group.child(child(plan.seed, index));
    }
    // The group may exceed its restart intensity and be restarted as a whole.
    let top = one_for_one(10_000).child(ChildSpec::supervisor("group", group));
    start_top(&node, top).await
}

async fn drive(world: World) -> Result<(), TestError> {
    let workers = world.shared_state::<Workers>();
    for planned in cues::planned(world.plan()) {
        let operation = planned.due(&world).await;
        let name = actor(operation.value);
        match Action::of(operation) {
            Action::Worker(action) => {
                let block_for = Duration::from_millis(operation.value * 50);
                workers.send(operation.node, &name, action.command(block_for));
            }
            Action::Kill => tree::kill(&world, operation.node, "group", &name).await,
        }
    }
    Ok(())
}

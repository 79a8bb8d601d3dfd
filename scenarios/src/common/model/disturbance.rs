//! Faults in the rare states that the models build, and would otherwise let resolve calmly.
//!
//! A model predicts nothing after such a fault, so its own checks end there. The standard checkers
//! continue, and every stop must still return.

use std::future::pending;
use std::time::Duration;

use futures_util::future::join_all;
use steadfast::process::{ProcessId, ProcessSpec};
use steadfast::runtime::NodeId;
use steadfast_sim::__private::RARE_STEP;
use steadfast_sim::fault::{FaultKind, Swarm};
use steadfast_sim::{Plan, World};

use super::expected_events::Step;
use super::harness::{Checked, LONG, ms, node};
use super::host::Host;
use crate::common::{Rng, cues};

/// The cue, after the last operation, at which the client is interrupted.
const INTERRUPTION: &str = "@interruption";

/// The timeout of each step of a stop after a disturbance.
const STOP_LIMIT: Duration = Duration::from_secs(5);

/// Returns a time within which some models end, and others have hardly begun.
fn span(rng: &mut Rng) -> Duration {
    ms(rng.one_of(&[10, 100, 1_000, 5_000, 30_000]))
}

/// Adds faults at steps, an interruption or both to a third of the plans.
pub(super) fn draw(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "disturbance");
    let variant = rng.between(0, 8);
    if variant <= 1 {
        // A crash would also end the client, and with it every obligation.
        let swarm = Swarm::of(&[FaultKind::Pause]).intensity(1.0).on_steps(2.0);
        let swarm = swarm.extended(1.0, &[FaultKind::LowLimits]);
        let swarm = swarm
            .between(ms(0), span(&mut rng))
            .lengths(ms(50), ms(20_000));
        plan.episodes = swarm.uniform().draw(plan.seed, &plan.topology);
    }
    if variant == 1 || variant == 2 {
        let operation = rng.operation(ms(1_000), NodeId(1), INTERRUPTION);
        plan.operations.push(operation);
    }
}

/// Completes at a rare step if the plan has an interruption. Returns whether the client is to be
/// killed before the hosts stop, or only afterwards.
pub(super) async fn interruption(world: &World) -> bool {
    let mut operations = world.plan().operations.iter();
    let Some(cue) = operations.find(|operation| operation.action == INTERRUPTION) else {
        return pending().await;
    };
    let rng = &mut Rng::new(cue.value, "interruption");
    let span = span(rng);
    world.sleep(rng.time(ms(0), span)).await;
    cues::await_event(world, RARE_STEP, None, LONG / 10, rng).await;
    world.fact(Step::Interrupted);
    rng.chance(0.5)
}

/// Stops the hosts at intervals. The stops may overlap, because a voter can wait for a host whose own
/// stop was dropped with the client.
async fn stop_hosts(world: &World) {
    let stops = Host::running(world).into_iter().zip(0..);
    // Discarded: a stop in the middle of an operation may be unclean, and must only return.
    join_all(stops.map(async |(node, turn)| {
        world.sleep(STOP_LIMIT * turn).await;
        node.stop(STOP_LIMIT).await
    }))
    .await;
}

/// Stops the hosts, the client and the nodes. A script that has ended early may have left processes that
/// ignore a stop on purpose, so a kill is no failure.
pub(super) async fn stop_everything(world: &World, client: ProcessId) -> Checked {
    stop_hosts(world).await;
    node(world, client.node)?.kill(client);
    node(world, client.node)?.exited(client).await;
    // The client may have started further hosts meanwhile.
    stop_hosts(world).await;
    for id in world.plan().topology.ids() {
        // The standard checkers would reject a stop of a simulated node that reaches its timeout.
        let node = node(world, id)?;
        let newest = node.start(ProcessSpec::new("last"), async |_| ())?;
        if world.within(STOP_LIMIT, node.stop(LONG)).await.is_none() {
            (1..newest.local).for_each(|local| node.kill(ProcessId { local, ..newest }));
        }
    }
    Ok(())
}

//! A removed node, and the nodes that have not seen its removal.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::cluster::{Message, Rejection, RemoteError, Task};
use steadfast::process::{ExitReason, Node};
use steadfast::runtime::{Clock as _, Identity as _, NodeId};
use steadfast::{Context, System, SystemBuilder};
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{Simulated as _, Test, TestError, World};

use crate::fixture::{CRASH, SECOND, Systems, cut, ensure, lock, nodes, simulation_without_boot};
use crate::incidents::Incidents;

const LIMIT: Duration = Duration::from_secs(5);

#[derive(Serialize, Deserialize)]
struct Ping;

impl Message for Ping {
    const NAME: &str = "ping";
}

impl Task for Ping {
    type Output = ();
}

fn builder() -> SystemBuilder {
    let pong = async |_: Context, _: Ping| Ok::<_, ExitReason>(());
    System::builder().nodes(1..=3).task(pong)
}

async fn start(builder: SystemBuilder, node: &Node) -> Result<(), TestError> {
    let runtime = node.simulator();
    let system = builder.start_on(node).await?;
    lock(&runtime.shared_state::<Systems>().0).insert(runtime.node(), system);
    Ok(())
}

fn test(name: &'static str, count: u32) -> Test {
    simulation_without_boot(name, 0..2).nodes(count)
}

fn system(world: &World, node: u32) -> Result<System, TestError> {
    let systems = world.shared_state::<Systems>();
    let system = lock(&systems.0).get(&NodeId(node)).cloned();
    Ok(system.ok_or("the node has not started")?)
}

/// Runs a task of the node `from` on the node 4.
async fn ping(world: &World, from: u32) -> Result<Result<(), RemoteError>, TestError> {
    let system = system(world, from)?;
    Ok(system.cluster()?.run(NodeId(4), LIMIT, Ping).await)
}

async fn remove_third_node(world: &World) -> Result<(), TestError> {
    let first = system(world, 1)?;
    Ok(first.raft()?.remove_node(NodeId(3), LIMIT).await?)
}

/// The receiver has no store, so only the sender can refuse the task.
#[test]
fn node_that_has_detected_its_removal_sends_no_task() {
    let boot = |node: Node| async move {
        match node.runtime().node() {
            NodeId(4) => start(builder().nodes(1..=4), &node).await,
            NodeId(_) => start(builder().store(), &node).await,
        }
    };
    test("removed_sender", 4).boot(boot).run(async |world| {
        world.sleep(3 * SECOND).await;
        ping(&world, 3).await??;
        remove_third_node(&world).await?;
        let written = system(&world, 3)?.store()?.put("key", "").await;
        ensure!(written.is_err(), "{written:?}");

        let result = ping(&world, 3).await?;
        let is_refused = matches!(&result, Err(RemoteError::NotDelivered(cause))
            if cause.to_string().contains("was removed"));
        ensure!(is_refused, "{result:?}");
        ping(&world, 1).await??;
        // A node without a store is not a member, and is served nevertheless.
        let fourth = system(&world, 4)?;
        Ok(fourth.cluster()?.run(NodeId(1), LIMIT, Ping).await?)
    });
}

#[test]
fn later_member_refuses_a_node_that_has_not_detected_its_removal() {
    let boot = |node: Node| async move {
        if node.runtime().node() != NodeId(4) {
            return start(builder().store(), &node).await;
        }
        if node.runtime().incarnation().0 == 1 {
            node.runtime().sleep(8 * SECOND).await;
        }
        start(builder().store().learner(), &node).await
    };
    let faults = |_seed| {
        let (left, right) = (vec![NodeId(3)], vec![NodeId(1), NodeId(2)]);
        let partition = cut(Target::Between { left, right }, 3 * SECOND..30 * SECOND);
        let restart = Episode::during(CRASH, Target::Node(NodeId(4)), 15 * SECOND..16 * SECOND);
        vec![partition, restart]
    };
    let test = test("removed_unaware", 4).boot(boot).faults(faults);
    test.run(async |world| {
        world.sleep(5 * SECOND).await;
        remove_third_node(&world).await?;
        // Before and after the restart.
        for time in [13 * SECOND, 26 * SECOND] {
            world.sleep_until(time).await;
            let result = ping(&world, 3).await?;
            let refusal = Err(RemoteError::NotDelivered(Rejection::NoReceiver));
            ensure!(result == refusal, "{result:?} at {time:?}");
            ping(&world, 1).await??;
        }
        Ok(())
    });
}

#[test]
fn removed_voter_does_not_rejoin_as_a_learner() {
    let boot = |node: Node| async move {
        if node.runtime().incarnation().0 == 1 {
            return start(builder().store(), &node).await;
        }
        let started = start(builder().store().learner(), &node).await;
        ensure!(started.is_err(), "the removed node has started");
        Ok(())
    };
    test("removed_learner", 3)
        // Whether the resignation precedes the first request depends on the schedule.
        .seeds(0..8)
        .boot(boot)
        .crash("n3", 3 * SECOND..8 * SECOND)
        .checker(|| Incidents::default().with("n3 was removed"))
        .run(async |world| {
            world.sleep(5 * SECOND).await;
            remove_third_node(&world).await?;
            world.sleep(15 * SECOND).await;
            let status = system(&world, 1)?.raft()?.status();
            let members = status.map(|status| &status.voters | &status.learners);
            ensure!(members == Some(nodes(&[1, 2])), "{members:?}");
            Ok(())
        });
}

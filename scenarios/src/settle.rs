//! Helpers that wait for convergence after the quorum is healed, and that access
//! supervision trees.

use std::pin::pin;
use std::task::Poll;
use std::time::Duration;

use steadfast::process::ProcessId;
use steadfast::runtime::NodeId;
use steadfast::supervision::{ChildStatus, Restart, SupervisorRef};
use steadfast_sim::{SimRuntime, TestError, World};

use crate::workers::Workers;

/// Polling interval, in simulated time.
const PACE: Duration = Duration::from_millis(100);

/// Waits until the safety phase ends. Drives scenarios whose workload runs entirely on the
/// nodes.
pub(crate) async fn safety_ends(world: World) -> Result<(), TestError> {
    world.sleep_until(world.plan().limits.safety).await;
    Ok(())
}

/// Awaits `call`, or returns `None` after `limit`. A call to a crashed node never
/// completes.
pub(crate) async fn in_time<T>(
    world: &World,
    limit: Duration,
    call: impl Future<Output = T> + Send,
) -> Option<T> {
    let (mut call, mut late) = (pin!(call), pin!(world.sleep(limit)));
    std::future::poll_fn(|task| match call.as_mut().poll(task) {
        Poll::Ready(answer) => Poll::Ready(Some(answer)),
        Poll::Pending => late.as_mut().poll(task).map(|()| None),
    })
    .await
}

/// Returns the supervisor of a group on a node, or `None` if the lookup fails.
pub(crate) async fn group(
    world: &World,
    node: NodeId,
    group: &str,
) -> Option<SupervisorRef<SimRuntime>> {
    let leader = world.shared_state::<Workers>().supervisor(node)?;
    leader.child_supervisor(group).await.ok()
}

/// Returns the current process of a group's child.
pub(crate) async fn member(
    world: &World,
    node: NodeId,
    name: &str,
    child: &str,
) -> Option<ProcessId> {
    let group = group(world, node, name).await?;
    group.which_child(child).await.ok()?.process
}

/// Kills a group's child, if it is running.
pub(crate) async fn kill(world: &World, node: NodeId, group: &str, child: &str) {
    if let (Some(process), Some(node)) = (member(world, node, group, child).await, world.node(node))
    {
        node.kill(process);
    }
}

async fn all_run(world: &World, node: NodeId, name: &str) -> bool {
    let Some(group) = group(world, node, name).await else {
        return false;
    };
    let Ok(children) = group.which_children().await else {
        return false;
    };
    // Only permanent children must be running; others may have exited without a restart.
    let mut permanent = children
        .iter()
        .filter(|child| child.restart == Restart::Permanent);
    permanent.all(|child| child.status == ChildStatus::Running)
}

/// Waits until every permanent child of `groups` is running on every node of the healed
/// quorum.
pub(crate) async fn every_child_runs(
    world: World,
    groups: &'static [&'static str],
) -> Result<(), TestError> {
    for node in world.core() {
        for group in groups {
            while !all_run(&world, node, group).await {
                world.sleep(PACE).await;
            }
        }
    }
    Ok(())
}

//! Starts the top supervisor of a node, and lets drivers inspect and kill the children below it.

use std::collections::BTreeMap;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::supervision::{
    ChildStatus, Restart, Strategy, Supervisor, SupervisorRef, SupervisorSpec,
};
use steadfast_sim::{SimRuntime, Simulated as _, TestError, World};

use super::mutex::Mutex;
use super::{CONFIRMED_HOLDS, Checks as _, require};

/// Polling interval, in simulated time.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The latest top supervisor of each node.
#[derive(Default)]
struct TopSupervisors(Mutex<BTreeMap<NodeId, SupervisorRef>>);

impl TopSupervisors {
    fn get(&self, node: NodeId) -> Option<SupervisorRef> {
        self.0.lock().get(&node).cloned()
    }
}

/// Returns a one-for-one supervisor that allows `restarts` per second.
pub(crate) fn one_for_one(restarts: u32) -> SupervisorSpec {
    SupervisorSpec::new(Strategy::OneForOne).intensity(restarts, Duration::from_secs(1))
}

/// Starts and records the top supervisor of a node.
pub(crate) async fn start_top(node: &Node, top: SupervisorSpec) -> Result<(), TestError> {
    let top = Supervisor::start(node, "top", top).await?;
    let tops = node.simulator().shared_state::<TopSupervisors>();
    tops.0.lock().insert(top.id().node, top);
    Ok(())
}

/// Returns the top supervisor of a node, if one was recorded.
pub(crate) fn top_supervisor(world: &World, node: NodeId) -> Option<SupervisorRef> {
    world.shared_state::<TopSupervisors>().get(node)
}

/// Like [`top_supervisor`], but for a process on that node.
pub(crate) fn local_top_supervisor(runtime: &SimRuntime) -> Option<SupervisorRef> {
    runtime.shared_state::<TopSupervisors>().get(runtime.node())
}

/// Returns the supervisor of a group on a node, or `None` if the lookup fails.
pub(crate) async fn group(world: &World, node: NodeId, group: &str) -> Option<SupervisorRef> {
    let top = top_supervisor(world, node)?;
    top.child_supervisor(group).await.ok()
}

/// Kills a group's child, if it is running.
pub(crate) async fn kill(world: &World, node: NodeId, group: &str, child: &str) {
    if let Some(group) = self::group(world, node, group).await {
        kill_child(world, &group, child).await;
    }
}

/// Kills a child of `supervisor`, if it is running.
pub(crate) async fn kill_child(world: &World, supervisor: &SupervisorRef, child: &str) {
    if let Ok(info) = supervisor.which_child(child).await
        && let Some(process) = info.process
        && let Some(node) = world.node(process.node)
    {
        node.kill(process);
    }
}

async fn all_running(world: &World, node: NodeId, name: &str) -> bool {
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
pub(crate) async fn await_children(
    world: World,
    groups: &'static [&'static str],
) -> Result<(), TestError> {
    for node in world.core() {
        for group in groups {
            while !all_running(&world, node, group).await {
                world.sleep(POLL_INTERVAL).await;
            }
        }
    }
    Ok(())
}

/// Stops a running node with the timeout `limit`, and waits for at most `within`.
pub(crate) async fn stop_node(world: &World, id: NodeId, limit: Duration, within: Duration) {
    if let Some(node) = world.node(id)
        && world
            .within(within, steadfast::__private::stop_in_time(&node, limit))
            .await
            == Some(true)
    {
        let left = node.process_count();
        let detail = || format!("{id} has stopped, but has {left} processes");
        world.enforce(require(left == 0, CONFIRMED_HOLDS, detail));
    }
}

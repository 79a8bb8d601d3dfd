//! Changes the hosts while the clients run: starts the late ones, and upgrades one at a time.
//!
//! Upgrades are operations of the plan, so that shrinking can remove them. A late start is not,
//! because a system that lacks a host would fail for another reason.

use std::time::Duration;

use futures_util::future::{try_join, try_join_all};
use steadfast_sim::__private::host;
use steadfast_sim::{Operation, SimRuntime};

use super::history::Role;
use super::phases::{Schedule, until};
use super::progress::{Progress, Violation};
use super::readiness::{Startup, await_host};
use crate::invariants;

/// One upgrade or rollback of one host. The value of its operation is its index in the workload.
pub(super) struct Upgrade {
    /// The index of the host.
    pub(super) host: usize,
    /// The index of the host's process.
    pub(super) version: usize,
    pub(super) action: &'static str,
    /// The reachability assertion that the clients witness it.
    pub(super) assertion: &'static str,
}

/// Performs all changes. Their times count from now.
pub(super) async fn run(runtime: &SimRuntime, schedule: &Schedule) -> Result<(), Violation> {
    let world = host::world(runtime);
    let origin = world.time();
    let late = schedule.hosts.iter().filter_map(|host| {
        let time = origin + host.start_at?;
        Some(start(runtime, schedule, host, time))
    });
    let upgrades = async {
        for operation in &world.plan().operations {
            if let Some(upgrade) = upgrade_of(runtime, schedule, operation) {
                world.sleep_until(origin + operation.at).await;
                perform(runtime, schedule, upgrade).await?;
            }
        }
        Ok(())
    };
    try_join(try_join_all(late), upgrades).await.map(drop)
}

async fn start(
    runtime: &SimRuntime,
    schedule: &Schedule,
    host: &Startup,
    time: Duration,
) -> Result<(), Violation> {
    host::world(runtime).sleep_until(time).await;
    let others = schedule.hosts.iter();
    for dependency in others.filter(|other| host.after.contains(&other.name)) {
        await_host(runtime, dependency, schedule.timeout, "the faults ended").await?;
    }
    runtime.note(format!("{} joins", host.name));
    Progress::with(runtime, |progress| progress.released.insert(host.name));
    Ok(())
}

/// Returns `None` for an operation of another workload, or one that shrinking has moved to another
/// node.
fn upgrade_of<'a>(
    runtime: &SimRuntime,
    schedule: &'a Schedule,
    operation: &Operation,
) -> Option<&'a Upgrade> {
    let upgrade = schedule.upgrades.get(operation.value as usize)?;
    let name = schedule.hosts[upgrade.host].name;
    let node = Progress::with(runtime, |progress| progress.nodes.get(name).copied());
    (*operation.action == *upgrade.action && node == Some(operation.node)).then_some(upgrade)
}

async fn perform(
    runtime: &SimRuntime,
    schedule: &Schedule,
    upgrade: &Upgrade,
) -> Result<(), Violation> {
    let host = &schedule.hosts[upgrade.host];
    let name = host.name;
    let action = upgrade.action;
    runtime.note(format!("the {action} of {name} starts"));
    let (node, is_witnessed) = Progress::with(runtime, |progress| {
        progress.wanted_versions.insert(name, upgrade.version);
        let mut clients = schedule.names(Role::Client).peekable();
        let is_witnessed =
            clients.peek().is_none() || clients.any(|client| !progress.finished.contains(client));
        (progress.nodes[name], is_witnessed)
    });
    // A host that is down gets the new version at its next start.
    host::restart(runtime, node);
    // The run fails if the stop takes too long, or if the host stays down after the faults.
    let has_started =
        |progress: &mut Progress| progress.started_versions.get(name) == Some(&upgrade.version);
    let is_over = |progress: &mut Progress| has_started(progress) || progress.exited.contains(name);
    until(runtime, is_over).await;
    let is_done = Progress::with(runtime, has_started);
    host::sometimes(runtime, upgrade.assertion, is_done && is_witnessed);
    let when = format!("its {action} and the end of the faults");
    if await_host(runtime, host, schedule.timeout, &when).await? || !is_done {
        return Ok(());
    }
    Err(Violation {
        invariant: invariants::HOST_READY,
        detail: format!("{name} exited before it was ready after its {action}"),
    })
}

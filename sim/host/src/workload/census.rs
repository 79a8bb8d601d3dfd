//! One repetition of a workload in a census run, which counts what its hosts leave behind.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Poll, Waker};

use futures_util::future::{join, join_all, try_join_all};
use steadfast_sim::__private::host;
use steadfast_sim::SimRuntime;

use super::history::Role;
use super::interrupted::{is_interrupted, next_start};
use super::phases::{Schedule, until};
use super::progress::Progress;
use super::readiness::await_hosts;
use crate::{Process, platform};

/// The state of a client that has its own machine.
pub(super) enum Turn {
    /// It waits without polling, because a census run lets days pass.
    Idle(Waker),
    Due,
    Ended(Result<(), String>),
}

/// The states of those clients.
pub(super) type Turns = BTreeMap<&'static str, Turn>;

/// Runs the clients, and then the check. The history has ended, so only the exits of the clients count.
pub(super) async fn repeat(runtime: &SimRuntime, schedule: &Schedule) -> Result<(), String> {
    if let Some(outage) = host::host_outage(runtime) {
        return Err(outage);
    }
    Progress::with(runtime, |progress| progress.bytes_printed = 0);
    host::publish_workload_phase("census");
    let world = host::world(runtime);
    let run_all = |role| {
        let steps = schedule.steps.iter().filter(move |step| step.1 == role);
        join_all(steps.map(|(name, _, process)| run(runtime, name, process)))
    };
    let limit = schedule.duration + schedule.grace + schedule.timeout;
    let selectors = schedule.selectors.iter();
    let selecting = try_join_all(selectors.map(|selector| selector.repeat(runtime)));
    let selecting = world.within(schedule.duration, selecting);
    let (results, selected) = join(world.within(limit, run_all(Role::Client)), selecting).await;
    selected.transpose()?;
    let hosts = Vec::from_iter(&schedule.hosts);
    let ready = await_hosts(runtime, &hosts, limit, "the clients ended").await;
    ready.map_err(|violation| violation.detail)?;
    world.within(schedule.timeout, run_all(Role::Check)).await;
    let results = results.ok_or_else(|| format!("a client had not exited after {limit:?}"))?;
    results.into_iter().collect()
}

async fn run(
    runtime: &SimRuntime,
    name: &'static str,
    process: &Arc<Process>,
) -> Result<(), String> {
    if !Progress::with(runtime, |progress| progress.nodes.contains_key(name)) {
        return run_here(runtime, name, process).await;
    }
    if let Some(Turn::Idle(waker)) =
        Progress::with(runtime, |progress| progress.turns.insert(name, Turn::Due))
    {
        waker.wake();
    }
    let has_run = |progress: &mut Progress| !matches!(progress.turns.get(name), Some(Turn::Due));
    until(runtime, has_run).await;
    match Progress::with(runtime, |progress| progress.turns.remove(name)) {
        Some(Turn::Ended(result)) => result,
        Some(Turn::Idle(_) | Turn::Due) | None => Ok(()),
    }
}

async fn run_here(
    runtime: &SimRuntime,
    name: &'static str,
    process: &Arc<Process>,
) -> Result<(), String> {
    let result = platform::run(name, next_start(runtime, name, process)).await;
    result.map_err(|error| format!("{name} failed: {error}"))
}

/// Runs a client on its own machine whenever it is due, until that machine stops.
pub(super) async fn serve(runtime: &SimRuntime, name: &'static str, process: &Arc<Process>) {
    loop {
        until(runtime, |progress| {
            !matches!(progress.turns.get(name), Some(Turn::Ended(_)))
        })
        .await;
        poll_fn(|context| {
            Progress::with(runtime, |progress| {
                if matches!(progress.turns.get(name), Some(Turn::Due)) {
                    return Poll::Ready(());
                }
                let idle = Turn::Idle(context.waker().clone());
                progress.turns.insert(name, idle);
                Poll::Pending
            })
        })
        .await;
        let result = run_here(runtime, name, process).await;
        if is_interrupted(runtime, name) {
            return;
        }
        let ended = Turn::Ended(result);
        Progress::with(runtime, |progress| progress.turns.insert(name, ended));
    }
}

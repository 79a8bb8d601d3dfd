//! Describes the live tasks of a stalled run, and what each is waiting for.

use std::sync::atomic::Ordering;
use std::task::Waker;

use steadfast_base::runtime::NodeId;

use super::{LiveTask, describe};
use crate::record::{Outcome, TaskLine};
use crate::run::runtime::State;
use crate::run::runtime::network::sockets::socket_waits;
use crate::run::runtime::ownership::task_waker;
use crate::trace::conventions::is_tokio_task;

/// The maximum number of waits listed per task.
const WAITS_MAX: usize = 3;

/// The waits of a task, and of a process's thread, that the simulator cannot identify.
const TASK_WAITS: &str = "a channel, a lock, a signal or another task";
const THREAD_WAITS: &str = "another thread or process, a pipe or a signal";

/// Identifies a task by its waker. Sockets, timers and disks hold the wakers of their
/// waiters, so the waits of a task can be found after a stall at no cost to a passing run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct WakerId(usize);

impl WakerId {
    pub(crate) fn new(waker: &Waker) -> Self {
        Self(task_waker(waker).data().addr())
    }
}

/// The order in which live tasks are listed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Client,
    HostMain,
    Other,
}

/// Returns one line per live task: first the clients, then the main tasks of hosts, then
/// the rest by node and in spawn order.
pub(crate) fn live_tasks(state: &State) -> Vec<String> {
    let mut tasks = Vec::new();
    for id in state.hosts() {
        let node = state.node(id);
        if node.booting {
            tasks.push((Rank::Other, id, None));
        }
        for (ordinal, task) in node.tasks.iter() {
            let rank = if !node.program.main_tasks.contains_key(ordinal) {
                Rank::Other
            } else if id == state.workload_host() {
                Rank::Client
            } else {
                Rank::HostMain
            };
            tasks.push((rank, id, Some((*ordinal, task))));
        }
    }
    tasks.sort_by_key(|(rank, ..)| *rank);
    let lines = tasks.into_iter().take(Outcome::TASKS_MAX);
    let lines = lines.map(|(_, id, task)| match task {
        None => boot(state, id),
        // The events of a process show what it is waiting for.
        Some((ordinal, task)) if !task.is_detached => name(state, id, ordinal, task),
        Some((ordinal, task)) => {
            let other = if task.is_thread {
                THREAD_WAITS
            } else {
                TASK_WAITS
            };
            waiting(state, &name(state, id, ordinal, task), task.waker, other)
        }
    });
    lines.collect()
}

/// Returns the line for the workload's own future, unless it is waiting for a client.
pub(crate) fn describe_workload(state: &State) -> Option<String> {
    let host = state.node(state.workload_host());
    let has_clients = host
        .program
        .main_tasks
        .keys()
        .any(|ordinal| host.tasks.contains_key(ordinal));
    (!has_clients).then(|| {
        waiting(
            state,
            "the test body",
            state.progress.workload_waker,
            TASK_WAITS,
        )
    })
}

/// Returns one line per task being polled or, if there is none, per booting node.
pub(crate) fn polled_tasks(state: &State) -> Vec<String> {
    let polled = state.hosts().filter_map(|id| {
        let node = state.node(id);
        let ordinal = node.instance.as_ref()?.polled.load(Ordering::Relaxed);
        Some(name(state, id, ordinal, node.tasks.get(&ordinal)?))
    });
    let polled: Vec<_> = polled.collect();
    if !polled.is_empty() {
        return polled;
    }
    let booting = state.ids().filter(|id| state.node(*id).booting);
    booting.map(|id| boot(state, id)).collect()
}

fn boot(state: &State, id: NodeId) -> String {
    format!("{id}.{} boot", state.node(id).incarnation)
}

fn name(state: &State, id: NodeId, ordinal: u64, task: &LiveTask) -> String {
    let node = state.node(id);
    let program = node.program.main_tasks.get(&ordinal);
    match (id == state.workload_host(), program) {
        (true, Some(client)) => format!("client {:?}", client.as_str()),
        // The location of a thread's task is inside the simulator.
        (_, None) if task.is_thread => task.name.to_string(),
        (_, None) if is_tokio_task(&task.name) => {
            format!("{} task from {}", state.program_name(id), task.place)
        }
        (true, None) => TaskLine::format_named("workload", &task.name, &task.place),
        (false, Some(host)) => format!("host {:?}", host.as_str()),
        (false, None) => describe(id, node.incarnation, task),
    }
}

/// Describes the sockets and the disk that a task is waiting for.
pub(crate) fn io_waits(state: &State, waker: WakerId) -> Vec<String> {
    let is_task = |other: &Waker| WakerId::new(other) == waker;
    let mut waits = socket_waits(state, &is_task);
    waits.dedup();
    let mut disk_waiters = state.nodes.iter().flat_map(|node| &node.disk.waiting);
    if disk_waiters.any(is_task) {
        waits.push("its stalled disk".to_owned());
    }
    waits
}

/// Returns the line for a task that is waiting. `unidentified` describes the wait if no socket,
/// disk or timer holds the task's waker.
fn waiting(state: &State, name: &str, waker: WakerId, unidentified: &str) -> String {
    let is_task = |other: &Waker| WakerId::new(other) == waker;
    let mut waits = io_waits(state, waker);
    let timers = state.event_queue.timers();
    let due = timers.filter_map(|(other, due)| is_task(other).then_some(due));
    if let Some(due) = due.min() {
        let millis = due / 1_000_000;
        waits.push(format!(
            "a timer due at +{}.{:03}s",
            millis / 1_000,
            millis % 1_000
        ));
    }
    waits.truncate(WAITS_MAX);
    if waits.is_empty() {
        waits.push(unidentified.to_owned());
    }
    TaskLine::format_waiting(name, &waits)
}

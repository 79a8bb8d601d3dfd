//! The entry points through which a workload of `steadfast-host` controls the phases of its run.

use std::time::Duration;

use steadfast_base::runtime::{NodeId, Observer as _};

use super::injector::Selection;
use super::runtime::{QueuedEvent, SimRuntime, arm_episodes, describe_outage, failed};
use super::world::World;
use crate::fault::Episode;
use crate::trace::{RunEvent, TraceEvent};

/// Returns the world of a node.
#[must_use]
pub fn world(runtime: &SimRuntime) -> World {
    World::new(runtime.0.shared.clone())
}

/// Returns the ID of a node.
#[must_use]
pub fn node(runtime: &SimRuntime) -> NodeId {
    runtime.0.node
}

/// Arms the episodes of the plan. Their start times count from now.
pub fn start_faults(runtime: &SimRuntime) {
    let now = runtime.0.shared.now();
    let mut state = runtime.0.shared.lock();
    if let Some(run) = &mut state.journal.ownership.census_run {
        run.clients_started_at = now;
    }
    arm_episodes(&mut state, now, now);
    state.event_queue.wake_pump();
}

/// Ends all faults and starts the crashed nodes, as soon as the caller yields.
pub fn heal_faults(runtime: &SimRuntime) {
    let now = runtime.0.shared.now();
    let mut state = runtime.0.shared.lock();
    state.event_queue.push(now, now, QueuedEvent::HealAll);
    state.event_queue.wake_pump();
}

/// Stops the program of a node gracefully and starts it again, unless it is down.
pub fn restart(runtime: &SimRuntime, node: NodeId) {
    let now = runtime.0.shared.now();
    let mut state = runtime.0.shared.lock();
    state.event_queue.push(now, now, QueuedEvent::Restart(node));
    state.event_queue.wake_pump();
}

/// Returns whether a due episode waits for the selector with this placeholder.
#[must_use]
pub fn awaits_selection(runtime: &SimRuntime, selector: NodeId) -> bool {
    runtime.0.shared.lock().injector.awaits_selection(selector)
}

/// Starts the episodes that wait for a selector, with `node` in place of its placeholder. Notes
/// those that cannot start.
pub fn select(runtime: &SimRuntime, selector: NodeId, node: NodeId) {
    let now = runtime.0.shared.now();
    let mut state = runtime.0.shared.lock();
    for selection in state.injector.select(selector, node) {
        match selection {
            Selection::Aimed(episode) => {
                let start = QueuedEvent::EpisodeStart(episode);
                state.event_queue.push(now, now, start);
            }
            Selection::Skipped(episode) => {
                let host = state.program_name(node);
                let text =
                    format!("fault {episode} is skipped: selecting {host} leaves it no peer");
                let note = RunEvent::Note { text: text.into() };
                state.record(now, None, TraceEvent::Run(note));
            }
        }
    }
    state.event_queue.wake_pump();
}

/// Returns whether an episode has had an effect so far, or `None` if the plan does not have it.
#[must_use]
pub fn is_effective(runtime: &SimRuntime, episode: &Episode) -> Option<bool> {
    let shared = &runtime.0.shared;
    let reports = shared.lock().injector.reports();
    let planned = shared.plan.episodes.iter().zip(reports);
    let equal = planned.filter(|(planned, _)| *planned == episode);
    equal.map(|(_, report)| report.effective).max()
}

/// Returns whether any fault has had an effect so far.
#[must_use]
pub fn has_effective_fault(runtime: &SimRuntime) -> bool {
    let reports = runtime.0.shared.lock().injector.reports();
    reports.iter().any(|report| report.effective)
}

/// Returns the last time at which a fault that had an effect has ended.
#[must_use]
pub fn last_fault_end(runtime: &SimRuntime) -> Option<Duration> {
    runtime.0.shared.lock().injector.last_effective_end()
}

/// Returns the incarnation of a node, unless it is down or stopping.
#[must_use]
pub fn running_incarnation(runtime: &SimRuntime, node: NodeId) -> Option<u32> {
    let state = runtime.0.shared.lock();
    let node = state.find(node)?;
    (node.instance.is_some() && !node.program.is_stopping).then_some(node.incarnation)
}

/// Makes a stop wait for the node's program without a limit. The caller must enforce one.
pub fn disable_stop_timeout(runtime: &SimRuntime) {
    let mut state = runtime.0.shared.lock();
    state.node_mut(runtime.0.node).program.has_own_stop_timeout = true;
}

/// Returns whether the test restarts the node's program after an error.
#[must_use]
pub fn restarts_on_failure(runtime: &SimRuntime) -> bool {
    let state = runtime.0.shared.lock();
    let service = state.node(runtime.0.node).program.service.as_ref();
    let policy = service.and_then(|service| service.restart);
    policy.is_some_and(|policy| !policy.is_default && policy.limit > 0)
}

/// Returns whether a fault has failed a write or a sync of any host, whose crash is still to come. That
/// host may exit or abort, and its clients may receive errors that no other fault causes.
#[must_use]
pub fn has_any_failed_disk(runtime: &SimRuntime) -> bool {
    let state = runtime.0.shared.lock();
    state.ids().any(|node| state.node(node).disk.has_failed)
}

/// Returns the same for the runtime's own disk.
#[must_use]
pub fn has_failed_disk(runtime: &SimRuntime) -> bool {
    runtime.0.shared.lock().node(runtime.0.node).disk.has_failed
}

/// Describes the first host that has exited with an error and has no restarts left.
#[must_use]
pub fn host_outage(runtime: &SimRuntime) -> Option<String> {
    let state = runtime.0.shared.lock();
    failed(&state).map(|node| describe_outage(&state, node))
}

/// Evaluates a reachability assertion.
pub fn sometimes(runtime: &SimRuntime, name: &'static str, condition: bool) {
    runtime.sometimes(name, condition);
}

/// Ends the run with a violation.
pub fn fail(runtime: &SimRuntime, checker: &str, invariant: &str, detail: String) {
    let now = runtime.0.shared.now();
    let mut state = runtime.0.shared.lock();
    state.journal.violate(now, checker, invariant, detail);
    state.wake_director();
}

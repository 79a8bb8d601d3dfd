//! The entry points that `steadfast-host` needs to run an operating-system process as the
//! program of a node.

use std::collections::BTreeSet;
use std::future::Future;
use std::net::IpAddr;
use std::panic::Location;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use send_wrapper::SendWrapper;
use steadfast_base::label::Label;
use steadfast_base::runtime::TaskEnd;

use super::call_site::portable_path;
use super::driver::IS_PROCESS_RUNNING;
use super::panic::catch;
use super::runtime::ownership::{Observation, Problem, Site, observe, report, track_program};
use super::runtime::{SimRuntime, annotate_node, start_detached};
use crate::record::{Outcome, target_directory};
use crate::trace::annotation::ProgramEvent;

pub use super::driver::publish_workload_phase;
pub use super::injector::Moment;
pub use super::os::{
    InputLog, InputState, MomentCounts, OperationCounts, OperationLog, RunCounts,
    set_operation_counts,
};
pub use super::phases::{
    awaits_selection, disable_stop_timeout, fail, has_any_failed_disk, has_effective_fault,
    has_failed_disk, heal_faults, host_outage, is_effective, last_fault_end, node, restart,
    restarts_on_failure, running_incarnation, select, sometimes, start_faults, world,
};
pub use super::runtime::is_normal;
pub use super::runtime::ownership::process::{ProcessTasks, TASK_REPORT};
pub use super::runtime::{asked_to_end, has_moments, is_fault_due, reach_moment, violate};
pub use crate::check::ownership::{Holding, LastUse, Member, Resource, Sink};
pub use crate::run::isolation::external_kill::record_external_kill;
pub use crate::run::isolation::{call_site, remark_once};
use crate::run::runtime::panics::allows_panic;
pub use crate::trace::render::text::printable;

/// Spawns a task that stands for a thread of the node's program. It ends with the node at
/// the latest. A panic ends the run.
#[track_caller]
pub fn spawn_thread(runtime: &SimRuntime, name: String, task: impl Future<Output = ()> + 'static) {
    let shared = runtime.0.shared.clone();
    let mut task = SendWrapper::new(Box::pin(task));
    let poll = move |context: &mut Context<'_>| match catch(|| task.as_mut().poll(context)) {
        Ok(polled) => polled.map(|()| TaskEnd::Returned),
        Err(caught) => {
            shared.lock().end(caught.into());
            Poll::Ready(TaskEnd::Aborted)
        }
    };
    let task = track_program(runtime, None, std::future::poll_fn(poll));
    start_detached(&runtime.0, name.into(), Location::caller(), task, || true);
}

/// Records a line of the output of the program `name`.
pub fn record_output(runtime: &SimRuntime, name: &str, line: &str) {
    annotate_node(runtime, || ProgramEvent::Output {
        line: line.to_owned(),
    });
    runtime.note(format!("[{name}] {line}"));
}

/// Makes reports describe the calling task as a thread of an operating-system process.
pub fn mark_as_thread(runtime: &SimRuntime) {
    let ordinal = runtime.0.polled.load(Relaxed);
    let mut state = runtime.0.shared.lock();
    if let Some(task) = state.node_mut(runtime.0.node).tasks.get_mut(&ordinal) {
        task.is_thread = true;
    }
}

/// Returns the readings of the node's monotonic clock, in nanoseconds, and of its wall clock.
/// Unlike a read by the program, this does not make a clock fault effective.
#[must_use]
pub fn clocks(runtime: &SimRuntime) -> (u64, Duration) {
    let shared = &runtime.0.shared;
    let node = runtime.0.node;
    let now = shared.now();
    let state = shared.lock();
    let clock = &state.node(node).clock;
    (clock.read(now), clock.wall(now))
}

/// Returns the simulated time since the start of the run, in nanoseconds.
#[must_use]
pub fn run_time(runtime: &SimRuntime) -> u64 {
    runtime.0.shared.now()
}

/// Sets the function that lists the resources of all processes. It must not affect the run.
pub fn set_inventory(runtime: &SimRuntime, inventory: fn() -> Vec<Holding>) {
    runtime.0.shared.census.inventory.get_or_init(|| inventory);
}

/// Returns whether a census run has completed the test's own workload, and only repeats it.
#[must_use]
pub fn is_repeating(runtime: &SimRuntime) -> bool {
    runtime.0.shared.lock().journal.ownership.is_repeating()
}

/// A finding about a process, other than a leak.
#[derive(Debug, Clone, Copy)]
pub enum ProcessProblem {
    /// It is a child, and has died of a signal that neither a fault nor another process has sent.
    Killed,
    /// Its runtime has printed the uncaught exception or panic of a thread.
    FailedThread,
    /// It runs tasks of tokio without reporting them.
    UnexaminedTasks,
    /// It is a client, and has failed while the disk of a host did.
    FailedClient,
}

/// Reports a finding about the process `name`, unless it is being stopped.
pub fn report_process(runtime: &SimRuntime, name: &str, problem: ProcessProblem, detail: &str) {
    let (shared, node) = (&runtime.0.shared, runtime.0.node);
    let mut state = shared.lock();
    let (problem, part, applies) = match problem {
        ProcessProblem::Killed => (Problem::KilledChild, "signals", true),
        ProcessProblem::FailedThread => (
            Problem::FailedThread,
            "exceptions",
            !state.panics.are_ignored,
        ),
        ProcessProblem::FailedClient => (Problem::FailedClient, "exits", true),
        ProcessProblem::UnexaminedTasks => (Problem::UnexaminedTasks, "tasks", true),
    };
    let is_stopping = state.progress.is_stopping || state.node(node).program.is_stopping;
    if applies && runtime.0.is_alive() && !is_stopping {
        report(&mut state, problem, &Site::within(name, part), node, detail);
    }
}

/// Requests a census run with the disk errors of this run, because a single error cannot show a leak.
pub fn on_disk_error(runtime: &SimRuntime) {
    observe(&runtime.0.shared, Observation::DiskError(runtime.0.node));
}

/// Returns whether the incarnation is still running.
#[must_use]
pub fn is_alive(runtime: &SimRuntime) -> bool {
    runtime.0.is_alive()
}

/// Returns whether the run continues after a panic at `place` that does not end its program.
#[must_use]
pub fn tolerates_panic(runtime: &SimRuntime, place: Option<&str>) -> bool {
    let shared = &runtime.0.shared;
    let place = place.map(portable_path);
    let is_allowed = (shared.policy.as_ref()).is_some_and(|policy| allows_panic(policy, place));
    let panics = &mut shared.lock().panics;
    panics.is_latest_allowed = is_allowed;
    panics.tolerates_latest()
}

/// Ends the run with a panic of the code under test at `place`, a `file:line:column`.
pub fn fail_with_panic(runtime: &SimRuntime, text: String, place: Option<&str>) {
    let place = place.map(|place| portable_path(place).to_owned());
    let outcome = Outcome::Panicked { text, place };
    runtime.0.shared.lock().end(outcome);
}

/// Registers a task to be woken when the node's wall clock may have jumped.
pub fn watch_wall_clock(runtime: &SimRuntime, waker: &Waker) {
    let mut state = runtime.0.shared.lock();
    let waiting = &mut state.node_mut(runtime.0.node).clock_waiting;
    if !waiting.iter().any(|known| known.will_wake(waker)) {
        waiting.push(waker.clone());
    }
}

/// Returns the address of the runtime's machine, and that of the workload's.
#[must_use]
pub fn addresses(runtime: &SimRuntime) -> (IpAddr, IpAddr) {
    let state = runtime.0.shared.lock();
    let address = |host| state.sockets.address_of(host);
    (address(runtime.0.node), address(state.workload_host()))
}

/// Returns the names that resolve to simulated hosts at this time.
#[must_use]
pub fn host_names(runtime: &SimRuntime) -> Vec<String> {
    runtime.0.shared.lock().sockets.host_names()
}

/// Returns the seed of the run.
#[must_use]
pub fn seed(runtime: &SimRuntime) -> u64 {
    runtime.0.shared.plan.seed
}

/// Runs `work`, which uses the real machine on behalf of the simulator, without reporting it.
pub fn unmonitored<T>(work: impl FnOnce() -> T) -> T {
    crate::run::isolation::unmonitored(work)
}

/// Records that the running test depends on these files of the real machine.
pub fn depend_on(paths: &BTreeSet<PathBuf>) {
    crate::run::isolation::depend_on(paths);
}

/// Records real paths for the [`InputLog`] of the sweep, if it has one.
pub fn log_inputs(paths: BTreeSet<PathBuf>) {
    if let Err(error) = unmonitored(|| super::os::log_inputs(paths)) {
        super::isolation::print_note(&format!(
            "cannot record the files that a run has read, so the journal may not detect their changes: {error}"
        ));
    }
}

/// Returns the name of the running scenario, which for a test file is its path.
#[must_use]
pub fn scenario_name(runtime: &SimRuntime) -> &Label {
    &runtime.0.shared.plan.scenario
}

/// Adds `items` to a list in the report, in case the run fails. The list replaces `{}` in
/// `sentence`.
pub fn hint(sentence: &str, items: &[String]) {
    crate::run::isolation::hint(sentence, items);
}

/// Runs `wait`, which blocks while a thread of an operating-system process has its turn.
pub fn during_turn<T>(wait: impl FnOnce() -> T) -> T {
    IS_PROCESS_RUNNING.store(true, Relaxed);
    let result = wait();
    IS_PROCESS_RUNNING.store(false, Relaxed);
    result
}

/// Returns cargo's target directory if it contains `executable`.
#[must_use]
pub fn build_directory(executable: &Path) -> Option<PathBuf> {
    target_directory(executable)
}

/// The fact that a run has no verdict unless a checker finds a violation.
#[derive(Debug, Clone)]
pub struct NoVerdict {
    /// The invariant that must hold for a verdict.
    pub invariant: String,
    /// The reason why it does not hold.
    pub detail: String,
}

impl std::fmt::Display for NoVerdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "no verdict unless {}: {}", self.invariant, self.detail)
    }
}

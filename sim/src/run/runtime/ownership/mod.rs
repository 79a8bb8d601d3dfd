//! Passes the events of the user's tasks, actors and processes to the checker in `check/ownership`.
//!
//! | module | contents |
//! |---|---|
//! | `tracked` | the wrappers around a tokio task and its handle |
//! | `process` | the reports of those wrappers from an operating-system process |
//! | `wait` | the operations that a task is waiting for |
//! | `branch`, `place` | the futures that `select!` or a timeout drops; those that it leaves in a queue |
//! | `inbox` | the messages that such a future has received |
//! | `callers` | the program's code for which a library has spawned a task |
//! | `dependencies` | the crates that are not the project's own |
//! | `actors` | the evidence about actors |
//! | `census`, `census_run` | the counts that a test can read; the plans that request a census run |
//! | `policy` | a test's settings for findings, and their way to the test |

mod actors;
mod branch;
mod callers;
mod census;
pub(crate) mod census_run;
mod dependencies;
mod inbox;
mod place;
mod policy;
pub(crate) mod process;
mod tracked;
mod wait;

use steadfast_base::runtime::NodeId;

use super::annotate::annotate_as;
use super::network::sockets::connection_peer;
use super::{NodeInstance, State};
use crate::check::ownership::{ConnectionStatus, EndpointId, Kind, Spawn, Surroundings, TaskEvent};
use crate::trace::annotation::{ProgramEvent, Source, TaskChange};

pub(crate) use crate::check::ownership::{Problem, Site};
pub(crate) use actors::check_encodings;
pub(super) use actors::{on_event, on_evidence};
pub use branch::Branch;
pub(crate) use branch::on_read_attempt;
pub(super) use branch::{follow_branches, on_read};
pub(super) use callers::Callers;
pub use census::Census;
pub use inbox::Inbox;
pub(crate) use place::task_waker;
pub use policy::Policy;
pub(crate) use policy::{
    Consequence, Observation, conclude_findings, has_failed, is_orphan, observe,
    observe_in_rehearsal, observe_pass,
};
pub use tracked::{
    TaskOwner, TimeoutStart, Tracked, join_failed, on_pending_timer, on_timer, timed_out, track,
};
pub(crate) use tracked::{current_task, end_test, track_program};
pub(super) use tracked::{is_repeated_use, on_warning};
pub(super) use wait::Inspections;
pub use wait::own_waker;
pub(crate) use wait::{describe_waits, inspect, is_running};

impl Surroundings for State {
    fn source(&self, host: NodeId) -> Source {
        source(self, host, None)
    }

    fn connection(&self, end: EndpointId) -> ConnectionStatus {
        self.sockets.status(end)
    }

    fn peer(&self, end: EndpointId) -> Option<String> {
        connection_peer(self, end)
    }

    fn connections(&self, host: NodeId) -> Vec<ConnectionStatus> {
        self.sockets.connections(host)
    }
}

/// Returns the source of an annotation or a finding of a task, or of other code on `host`.
pub(crate) fn source(state: &State, host: NodeId, number: Option<u64>) -> Source {
    match state.journal.ownership.tasks.get(number) {
        Some(task) if task.host == host => task.source.clone(),
        Some(_) | None => Source {
            node: (host != state.workload_host()).then_some(host),
            name: state.program_name(host),
            task: None,
        },
    }
}

/// Counts an occurrence of a problem on a host.
pub(crate) fn report(state: &mut State, problem: Problem, site: &Site, host: NodeId, detail: &str) {
    let source = source(state, host, current_task());
    let source = Source {
        task: None,
        ..source
    };
    let ownership = &mut state.journal.ownership;
    ownership.report(problem, site, source, detail);
}

/// Notes that the running code has accepted a connection.
pub(crate) fn on_accept(instance: &NodeInstance, state: &mut State) {
    if (instance.shared.policy.as_ref()).is_some_and(|policy| policy.lacks_hosts) {
        let site = Site::named(source(state, instance.node, current_task()).name);
        let detail = "it has accepted a connection";
        report(state, Problem::ServingClient, &site, instance.node, detail);
    }
}

/// Describes a task that the running code spawns.
fn new_task(state: &State, host: NodeId, site: Option<Site>) -> Spawn {
    let parent = current_task();
    let spawner = state.journal.ownership.tasks.get(parent);
    Spawn {
        host,
        source: source(state, host, parent),
        site,
        parent,
        program: spawner.and_then(|task| task.program.clone()),
        is_in_process: false,
    }
}

/// Registers a task, and returns its number.
fn on_spawn(state: &mut State, now: u64, spawn: Spawn) -> u64 {
    let status = |end| state.sockets.status(end);
    let number = state.journal.ownership.spawned(now, spawn, &status);
    annotate_task(state, now, number, &TaskChange::Spawned);
    annotate_counts(state, now);
    number
}

fn on_task(state: &mut State, now: u64, number: u64, event: TaskEvent) {
    if let TaskEvent::Ended(end) = &event {
        annotate_task(state, now, number, end);
    } else if matches!(event, TaskEvent::Abandoned) {
        annotate_task(state, now, number, &TaskChange::Abandoned);
    } else if let TaskEvent::Failing(future) = &event {
        let tasks = &mut state.journal.ownership.tasks;
        let site = tasks.get(Some(number)).and_then(|task| task.site.as_ref());
        if site.is_some_and(|site| dependencies::is_of_dependency(future, site)) {
            tasks.attribute_to_dependency(number);
        }
    } else if matches!(event, TaskEvent::Awaited { .. }) {
        wait::on_await(number);
    }
    state.journal.ownership.on_task(now, number, event);
    let tasks = &state.journal.ownership.tasks;
    if Some(tasks.polls) == tasks.polls_max {
        state.wake_director();
    }
    annotate_counts(state, now);
}

fn annotate_task(state: &mut State, now: u64, number: u64, change: &TaskChange) {
    if state.annotator.is_some()
        && !state.journal.is_closed()
        && let Some(task) = state.journal.ownership.tasks.get(Some(number))
        && task.site.is_some()
    {
        let source = task.source.clone();
        annotate_as(state, now, source, ProgramEvent::Task(change.clone()));
    }
}

/// Annotates the counts that have changed since the last call.
pub(crate) fn annotate_counts(state: &mut State, now: u64) {
    let changes = state.journal.ownership.counts.changes.as_mut();
    for (group, count) in changes.map(std::mem::take).unwrap_or_default() {
        if group.kind != Kind::Unjoined && !state.journal.is_closed() {
            let (site, count) = (group.site.place, count as u64);
            let source = source(state, group.host, None);
            annotate_as(state, now, source, ProgramEvent::Count { site, count });
        }
    }
}

/// Reports the growth in a census run. `is_complete` is whether its members have had the time to end.
pub(crate) fn report_growth(state: &mut State, now: u64, is_complete: bool) {
    let survey = state.journal.ownership.survey(state, now);
    let findings = survey.map(|survey| survey.findings(is_complete));
    state.journal.ownership.add(findings.unwrap_or_default());
}

/// Reports the growth on the hosts of a census run before a program's error ends its tasks.
pub(super) fn on_host_error(state: &mut State, now: u64, error: &str) {
    let ownership = &mut state.journal.ownership;
    if ownership.is_repeating()
        && let Some(run) = &mut ownership.census_run
    {
        run.failure = Some(format!("a host has exited: {error}"));
        report_growth(state, now, false);
    }
}

//! Reports the groups that leak in a census run.

use std::time::Duration;

use steadfast::__private::collections::CompactSort;

use super::census::Group;
use super::census_run::{CUT_SHORT, WAIT_MAX};
use super::finding::{Finding, Problem, duration_text, report_growth};
use super::growth::{Growth, Population, Repetitions};
use super::orphans::inspect;
use super::samples::{Sample, samples};
use super::tasks::source;
use super::verdict::Operation;
use crate::run::runtime::sockets::{EndpointId, connection_peer};
use crate::run::runtime::{Shared, State};

/// The number of a site's oldest tasks whose waits are determined.
const INSPECTED_MAX: usize = 10;

/// Returns `true` if a count that repetitions may still raise has risen after `since`.
pub(crate) fn has_risen(state: &State, since: u64) -> bool {
    any_population(state, |population, repetitions| {
        population.rises.last().is_some_and(|time| *time > since)
            && (repetitions.late.is_empty() || population.has_kept_growth(repetitions))
    })
}

/// Returns `true` if the early repetitions have left tasks behind.
pub(crate) fn has_kept_growth(state: &State) -> bool {
    any_population(state, Population::has_kept_growth)
}

/// Returns `true` if a site may be reported, unless its tasks end.
pub(crate) fn may_leak(state: &State, now: u64) -> bool {
    any_population(state, |population, repetitions| {
        population.has_kept_growth(repetitions)
            || population.growth(repetitions, now).is_some()
            || repetitions.failure.is_some() && population.suspicious_counts(repetitions).is_some()
    })
}

fn any_population(state: &State, holds: impl Fn(&Population, &Repetitions) -> bool) -> bool {
    state.census_run.as_ref().is_some_and(|run| {
        let samples = samples(state, run);
        (samples.iter()).any(|sample| holds(&sample.population, &run.repetitions))
    })
}

/// Wakes the oldest tasks of the sites that have grown, which then determine what they are waiting
/// for.
pub(crate) fn inspect_growth(shared: &Shared, now: u64) {
    let state = shared.lock();
    let Some(run) = &state.census_run else { return };
    let mut samples = samples(&state, run);
    samples.retain(|Sample { population, .. }| {
        population.growth(&run.repetitions, now).is_some()
            || run.repetitions.failure.is_some()
                && population.suspicious_counts(&run.repetitions).is_some()
    });
    let tasks = samples.iter().flat_map(|sample| &sample.tasks);
    let numbers = tasks.map(|(number, _)| *number).collect();
    drop(state);
    inspect(shared, numbers, INSPECTED_MAX);
}

/// Reports the sites that leak, and those that a failure has kept from being examined. `now` is the
/// time of [`inspect_growth`], and `is_complete` whether the tasks have had their time to end.
pub(crate) fn report_leaks(state: &mut State, now: u64, is_complete: bool) {
    let Some(run) = &state.census_run else { return };
    let mut findings = Vec::new();
    for sample in samples(state, run) {
        let growth = sample.population.growth(&run.repetitions, now);
        let (problem, growth, detail) = match (growth, &run.repetitions.failure) {
            _ if awaits_timeout(&sample, now) => continue,
            (Some(growth), _) if is_complete => {
                let problem = match sample.group {
                    Group::Tasks(_) => Problem::LeakedTasks,
                    Group::Actors(_) => Problem::LeakedActors,
                    Group::Libraries => Problem::LeakedLibraryTasks,
                };
                let waited =
                    Duration::from_nanos(run.repetitions.wait_end(now) - run.repetitions.start());
                let mut detail = describe(state, &sample, waited);
                if waited < WAIT_MAX {
                    detail += CUT_SHORT;
                }
                if let Some(failure) = &run.repetitions.failure {
                    detail += &format!("; the clients failed when they were repeated: {failure}");
                }
                (problem, growth, detail)
            }
            (_, Some(failure)) => {
                // The counts of the clients need no repetition.
                let is_cleared = is_complete && sample.host == state.workload_host();
                let counts = sample.population.suspicious_counts(&run.repetitions);
                let Some(counts) = counts.filter(|_| !is_cleared) else {
                    continue;
                };
                let detail = format!("a repetition of the clients has failed: {failure}");
                (
                    Problem::UnexaminedGrowth,
                    Growth::Unexamined(counts),
                    detail,
                )
            }
            (_, None) => continue,
        };
        let first = sample.tasks.first().map(|(number, _)| *number);
        let source = source(state, sample.host, first);
        let count = sample.population.spawns.len() as u64;
        let finding = Finding::new(problem, sample.group.site(), source, &detail);
        findings.push(finding.with_growth(count, growth));
    }
    for finding in findings {
        report_growth(state, finding);
    }
}

/// Reports the growth on the hosts of a census run before a program's error ends its tasks.
pub(crate) fn on_host_error(state: &mut State, now: u64, error: &str) {
    if let Some(run) = state.census_run.as_mut().filter(|run| run.has_begun()) {
        run.repetitions.failure = Some(format!("a host has exited: {error}"));
        report_leaks(state, now, false);
    }
}

/// Returns `true` if the inspected tasks are still within a timeout that outlasts the run.
fn awaits_timeout(sample: &Sample<'_>, now: u64) -> bool {
    let tasks = sample.tasks.iter();
    let mut waits = tasks
        .filter_map(|(_, task)| Some((task.wait.as_ref()?, now - task.spawned_at)))
        .peekable();
    waits.peek().is_some()
        && waits
            .all(|(wait, age)| wait.idle > age / 2 && wait.operations.contains(&Operation::Timer))
}

/// Describes what the members of a group wait for, and the connections that they hold open.
fn describe(state: &State, sample: &Sample<'_>, waited: Duration) -> String {
    let waited = duration_text(waited);
    let mut text = format!("{waited} after the test's workload, they ");
    let waits = sample.tasks.iter().filter_map(|(_, it)| it.wait.as_ref());
    let waits = Vec::from_iter(waits.map(|wait| &wait.description));
    // The oldest task may be the one for which all the others are waiting.
    let frequency = |wait: &&_| waits.iter().filter(|other| other == wait).count();
    match (waits.iter().rev().max_by_key(frequency), sample.group) {
        (Some(wait), _) => text += &format!("still wait for {wait}"),
        (None, Group::Actors(_)) => {
            text += "still run; an actor from `spawn` belongs to the node, and runs until it is stopped";
        }
        (None, Group::Libraries) => {
            text += "still run; the real tokio, on which `TaskTracker` and axum spawn, shows only \
                     their number";
        }
        (None, Group::Tasks(_)) => text += "still run",
    }
    let links = sample.tasks.iter();
    let mut ends: Vec<EndpointId> = links
        .filter_map(|(_, task)| Some(task.link.or(task.origin)?.end))
        .filter(|end| state.sockets.status(*end).is_held)
        .collect();
    ends.compact_sort();
    ends.dedup();
    // A single connection is more likely one that the spawner holds.
    if let [first, _, ..] = ends[..]
        && let Some(peer) = connection_peer(state, first)
    {
        let count = ends.len();
        text += &format!("; {count} of their connections are open, the first with {peer}");
    }
    text
}

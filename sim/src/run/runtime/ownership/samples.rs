//! Collects the facts about the live members of each counted group, for the rules in `growth`.

use std::net::IpAddr;

use steadfast::__private::collections::{CompactSort, SortedMap};
use steadfast::Label;
use steadfast::runtime::NodeId;

use super::census::{Count, Group};
use super::census_run::CensusRun;
use super::growth::Population;
use super::tasks::Task;
use super::verdict::Spawner;
use crate::run::runtime::State;
use crate::run::runtime::sockets::EndpointId;

/// The time that separates two rounds of a host's own work, in nanoseconds. A pool may start its tasks
/// one after another.
const PAUSE_MIN: u64 = 100_000_000;

/// The live members of a group.
pub(super) struct Sample<'a> {
    pub(super) host: NodeId,
    pub(super) group: &'a Group,
    count: &'a Count,
    /// Empty for actors and libraries.
    pub(super) tasks: Vec<(u64, &'a Task)>,
    pub(super) population: Population,
}

/// Returns the groups that have members and are not allowed.
pub(super) fn samples<'a>(state: &'a State, run: &CensusRun) -> Vec<Sample<'a>> {
    let mut tasks = SortedMap::<_, Vec<_>>::new();
    for (number, task) in &state.tracked.all {
        if let Some(site) = task.site.clone().filter(|_| task.error.is_none()) {
            let key = (task.host, Group::Tasks(site));
            tasks.entry(key).or_default().push((*number, task));
        }
    }
    let policy = state.findings.policy.as_ref();
    let counts = state.counts.0.iter().filter(|((_, group), count)| {
        !count.rises.is_empty() && policy.is_some_and(|policy| !policy.allows(&group.site()))
    });
    let sample = |(key, count): (&'a (NodeId, Group), &'a Count)| {
        let mut sample = Sample {
            host: key.0,
            group: &key.1,
            count,
            tasks: tasks.remove(key).unwrap_or_default(),
            population: Population::default(),
        };
        sample.population = population(state, run, &sample);
        sample
    };
    counts.map(sample).collect()
}

fn population(state: &State, run: &CensusRun, sample: &Sample<'_>) -> Population {
    let Sample { host, tasks, .. } = sample;
    let is_client = *host == state.workload_host();
    let start = run.repetitions.start();
    let mut population = Population {
        rises: sample.count.rises.clone(),
        pause_min: PAUSE_MIN,
        ..Population::default()
    };
    // Each repetition stands for new processes, which say nothing about the original clients.
    let is_counted = |time: &u64| !is_client || *time <= start;
    population.rises.retain(is_counted);
    match sample.group {
        Group::Tasks(_) => {
            let tasks = tasks.iter().map(|(_, task)| *task);
            let tasks = Vec::from_iter(tasks.filter(|task| is_counted(&task.spawned_at)));
            let spawners = tasks.iter().map(|task| task.spawner_activity.get());
            population.spawner_ran_at = spawners.max().unwrap_or(0);
            population.spawns = tasks.iter().map(|task| task.spawned_at).collect();
            population.unowned = unowned(state, &tasks, run.has_faults);
            // The end of a task's own round may overlap with the next one.
            let is_used = |it: &[&Task]| it[0].served_at > it[2].spawned_at;
            population.is_in_use = tasks.windows(3).any(is_used);
            // The tasks of a client or of requests need no pause to differ from the start of a pool.
            let is_for_requests = tasks
                .iter()
                .all(|task| task.origin.is_some_and(|it| it.is_accepted));
            if is_client || is_for_requests && run.repetitions.failure.is_some() {
                population.pause_min = 1;
            }
        }
        Group::Actors(site) => {
            let times = state.actors.spawn_times(*host, site);
            population.spawns = times.all;
            population.unowned = times.unreachable;
        }
        Group::Libraries => {
            // Each open connection may have a task.
            let connections = state.sockets.connections(*host);
            population.unowned = population.rises.iter().copied().skip(connections).collect();
            population.spawns = population.rises.clone();
            population.spawner_ran_at = ran_at(state, *host, None);
        }
    }
    if run.has_faults && !matches!(sample.group, Group::Tasks(_)) {
        population.unowned.clear();
    }
    if is_client || run.has_faults {
        // A level count shows no bound: a client has dropped its pools, and faults are not repeated.
        population.spawner_ran_at = 0;
    } else if run.repetitions.failure.is_some() {
        // A client that has failed may have reached the host, but not the spawner.
        let ran_at = ran_at(state, *host, Some(sample.group));
        population.spawner_ran_at = population.spawner_ran_at.max(ran_at);
    }
    population
}

/// Returns the last time at which any code of a host ran, other than that of one group.
fn ran_at(state: &State, host: NodeId, except: Option<&Group>) -> u64 {
    let groups = state.counts.0.iter();
    let groups = groups.filter(|((other, group), _)| *other == host && Some(group) != except);
    let programs = state.tracked.all.values();
    let programs = programs.filter(|task| task.host == host && task.site.is_none());
    let groups = groups.map(|(_, count)| count.activity.get());
    let times = groups.chain(programs.map(|task| task.activity.get()));
    times.max().unwrap_or(0)
}

/// Something that explains a task, if it is the only one of its site with that purpose.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    Connection(EndpointId),
    Peer(IpAddr),
    Client(Label),
}

/// Returns the times at which the tasks without a purpose of their own have lost their handles.
fn unowned(state: &State, tasks: &[&Task], has_faults: bool) -> Vec<u64> {
    let purposes = |task: &Task| {
        let link = task.link.or(task.origin);
        let connection = task.origin.filter(|link| {
            let status = state.sockets.status(link.end);
            // A handler that has ended without its reply has left its helpers behind.
            let is_forsaken = task.spawner != Spawner::Running && status.owes_reply;
            link.is_accepted && status.is_connected && !is_forsaken
        });
        [
            connection.map(|link| Purpose::Connection(link.end)),
            link.map(|link| Purpose::Peer(link.remote.ip())),
            task.program.clone().map(Purpose::Client),
        ]
    };
    let mut counts = SortedMap::<_, usize>::new();
    for purpose in tasks.iter().flat_map(|task| purposes(task)).flatten() {
        *counts.entry(purpose).or_default() += 1;
    }
    // Faults can spread the start of a pool over any time, but end the connections of leaked tasks.
    let has_lost_connection = |task: &Task| {
        let link = task.link.or(task.origin);
        link.is_some_and(|link| !link.is_accepted && !state.sockets.status(link.end).is_connected)
    };
    let tasks = tasks.iter().filter(|task| {
        !purposes(task).iter().flatten().any(|it| counts[it] == 1)
            && (!has_faults || has_lost_connection(task))
    });
    let mut times = Vec::from_iter(tasks.filter_map(|task| task.detached_at));
    times.compact_sort();
    times
}

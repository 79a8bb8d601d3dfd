//! Applies the rules of `growth` to the groups of a census run.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use steadfast_base::label::Label;

use super::finding::{CUT_SHORT, duration_text};
use super::growth::{Growth, Population, Repeated};
use super::tasks::{Code, Spawner, Task};
use super::{
    CensusRun, ConnectionStatus, EndpointId, Finding, Group, Holding, Kind, LastUse, Member,
    Operation, Ownership, Problem, Surroundings, WAIT_MAX,
};

/// The time that separates two rounds of a host's own work. A pool may start its tasks one after
/// another.
const PAUSE_MIN: u64 = 100_000_000;

/// The time after its creation within which the use of a resource belongs to the same request.
const FIRST_USE: u64 = 1_000_000_000;

/// The number of a group's tasks whose waits are determined.
pub(crate) const INSPECTED_MAX: usize = 10;

/// The time after which Linux's default keepalive has ended a connection whose peer has vanished.
const KEEPALIVE_TIME: Duration = Duration::from_secs(7_200 + 9 * 75);

/// The groups of a census run that have members and are not allowed, at one time.
pub(crate) struct Survey<'a> {
    surroundings: &'a dyn Surroundings,
    run: &'a CensusRun,
    now: u64,
    samples: Vec<Sample<'a>>,
}

/// The live members of a group.
struct Sample<'a> {
    group: &'a Group,
    is_client: bool,
    tasks: Vec<&'a Task>,
    holding: Option<&'a Holding>,
    population: Population,
}

impl Ownership {
    /// Returns the present state of a census run.
    pub(crate) fn survey<'a>(
        &'a self,
        surroundings: &'a dyn Surroundings,
        now: u64,
    ) -> Option<Survey<'a>> {
        let run = self.census_run.as_ref()?;
        let mut tasks = BTreeMap::<_, Vec<_>>::new();
        for task in self.tasks.running.values() {
            tasks.entry(task.group(Kind::Tasks)).or_default().push(task);
        }
        let mut samples = Vec::new();
        for (group, rises) in &self.counts.rises {
            if rises.is_empty() || !self.examines(&group.site) {
                continue;
            }
            let mut sample = Sample {
                group,
                is_client: surroundings.source(group.host).node.is_none(),
                tasks: tasks.remove(&Some(group.clone())).unwrap_or_default(),
                holding: self.counts.holdings.get(group),
                population: Population::default(),
            };
            let mut rises = rises.clone();
            for task in (sample.tasks).extract_if(.., |task| is_excused(surroundings, task)) {
                let level = rises.partition_point(|time| *time <= task.spawned_at);
                rises.remove(level.saturating_sub(1));
            }
            // Each repetition stands for new processes, which say nothing about the original clients.
            if sample.is_client {
                rises.retain(|time| *time <= run.start());
                sample.tasks.retain(|task| task.spawned_at <= run.start());
            }
            sample.population = self.population(surroundings, run, &sample, rises);
            samples.push(sample);
        }
        Some(Survey {
            surroundings,
            run,
            now,
            samples,
        })
    }

    fn population(
        &self,
        surroundings: &dyn Surroundings,
        run: &CensusRun,
        sample: &Sample<'_>,
        rises: Vec<u64>,
    ) -> Population {
        let group = sample.group;
        let mut population = Population {
            rises,
            pause_min: PAUSE_MIN,
            has_fallen: run.fallen.contains(group),
            is_growing: run.growing.contains(group),
            ..Population::default()
        };
        match group.kind {
            Kind::Tasks => self.add_tasks(surroundings, run, sample, &mut population),
            Kind::Actors => self.actors.add_helpers(group, &mut population),
            Kind::Unjoined => {
                let unjoined = self.tasks.unjoined.values();
                let ends = unjoined.filter(|(other, _)| other == group);
                population.spawns = ends.map(|(_, time)| *time).collect();
                population.spawns.sort();
            }
            Kind::Resource(_) => {
                let members = sample.holding.iter().flat_map(|holding| &holding.members);
                // A parent that reaps too few children reaps the oldest, so survivors show nothing.
                population.spawns = population.rises.clone();
                let examined = run.clients_started_at..run.last_start();
                let members = members.filter(|member| examined.contains(&member.created_at));
                let (unused, used): (Vec<&Member>, _) =
                    members.partition(|member| is_unused(member));
                // The repetitions may end before each member of a large pool has had its next turn.
                if 2 * used.len() < unused.len() {
                    population.unowned = unused.iter().map(|member| member.created_at).collect();
                }
                population.limit = sample.holding.and_then(|holding| holding.limit);
                population.repeated = Repeated::Unknown;
            }
        }
        population.survivors = match sample.holding.filter(|_| !sample.is_client) {
            Some(holding) => (holding.members.iter().map(|member| member.created_at)).collect(),
            None => population.spawns.clone(),
        };
        // Repeated faults show the growth of a host. Only the clients' own work is not counted again.
        if run.has_faults && !(sample.is_client && group.kind == Kind::Tasks) {
            population.unowned.clear();
        }
        if sample.is_client {
            // A level count shows no bound, because the client has dropped its pools.
            population.spawner_ran_at = 0;
        } else if run.failure.is_some() {
            // A client that has failed may have reached the host, but not the spawner.
            let ran_at = self.ran_at(group, |code| *code != Code::Site(group.site.clone()));
            population.spawner_ran_at = population.spawner_ran_at.max(ran_at);
        }
        population
    }

    fn add_tasks(
        &self,
        surroundings: &dyn Surroundings,
        run: &CensusRun,
        sample: &Sample<'_>,
        population: &mut Population,
    ) {
        let Sample { group, tasks, .. } = sample;
        let spawners = BTreeSet::from_iter(tasks.iter().map(|task| &task.spawned_by));
        population.spawner_ran_at = self.ran_at(group, |code| spawners.contains(&code));
        population.spawns = tasks.iter().map(|task| task.spawned_at).collect();
        population.unowned = unowned(surroundings, tasks, run.has_faults);
        // The end of a task's own round may overlap with the next one.
        population.is_in_use = tasks
            .windows(3)
            .any(|trio| trio[0].served_at > trio[2].spawned_at);
        let mut purposes = tasks.iter().map(|task| &task.purpose);
        let is_for_requests = (purposes.clone())
            .all(|purpose| purpose.origin.is_some_and(|origin| origin.is_accepted));
        // The tasks of a client or of requests need no pause to differ from the start of a pool.
        if sample.is_client || is_for_requests && run.failure.is_some() {
            population.pause_min = 1;
        }
        let ran_at = self.ran_at(group, |code| *code == Code::Site(group.site.clone()));
        let is_dormant = ran_at <= run.start()
            && purposes.all(|purpose| {
                purpose.origin.is_some_and(|origin| origin.is_with_client)
                    && purpose
                        .link
                        .is_none_or(|link| !surroundings.connection(link.end).is_connected)
            });
        population.repeated = if tasks.iter().any(|task| task.spawn.is_in_process) {
            Repeated::Unknown
        } else if is_for_requests && run.failure.is_none() {
            Repeated::Requests { is_dormant }
        } else {
            Repeated::Spawner
        };
    }

    /// Returns the last time at which the selected code ran on the host of a group.
    fn ran_at<'a>(&'a self, group: &Group, selects: impl Fn(&'a Code) -> bool) -> u64 {
        let times = self.tasks.ran_at.iter();
        let times = times.filter(|((host, code), _)| *host == group.host && selects(code));
        times.map(|(_, time)| *time).max().unwrap_or(0)
    }
}

impl Survey<'_> {
    fn any(&self, holds: impl Fn(&Population) -> bool) -> bool {
        self.samples.iter().any(|sample| holds(&sample.population))
    }

    /// Returns the count of each group.
    pub(crate) fn counts(&self) -> BTreeMap<Group, usize> {
        let count = |sample: &Sample<'_>| (sample.group.clone(), sample.population.rises.len());
        self.samples.iter().map(count).collect()
    }

    /// Returns `true` if a count that repetitions may still raise has risen after `since`.
    pub(crate) fn has_risen(&self, since: u64) -> bool {
        self.any(|population| {
            population.rises.last().is_some_and(|time| *time > since)
                && (self.run.late.is_empty() || population.has_kept_growth(self.run))
        })
    }

    /// Returns the groups whose counts have risen in the last quarter of the late repetitions.
    pub(crate) fn growing(&self) -> Vec<Group> {
        let late = &self.run.late;
        let since = late.get(late.len().saturating_sub(1) * 3 / 4);
        let samples = self.samples.iter();
        let growing = samples.filter(|sample| sample.population.rises.last() > since);
        growing.map(|sample| sample.group.clone()).collect()
    }

    /// Returns the groups that are below their counts in `earlier`.
    pub(crate) fn fallen(&self, earlier: &BTreeMap<Group, usize>) -> Vec<Group> {
        let counts = self.counts().into_iter();
        let fallen = counts.filter(|(group, count)| earlier.get(group) > Some(count));
        fallen.map(|(group, _)| group).collect()
    }

    /// Returns `true` if the early repetitions have left members in a group in which others ended.
    pub(crate) fn has_mixed_group(&self) -> bool {
        self.any(|population| population.has_fallen && population.has_kept_growth(self.run))
    }

    /// Returns `true` if the early repetitions have left members behind.
    pub(crate) fn has_kept_growth(&self) -> bool {
        self.any(|population| population.has_kept_growth(self.run))
    }

    /// Returns `true` if another repetition could exceed a limit of the simulator.
    pub(crate) fn is_near_limit(&self) -> bool {
        self.any(|population| population.is_near_limit(self.run))
    }

    /// Returns `true` if a longer wait could exceed such a limit.
    pub(crate) fn is_filling(&self) -> bool {
        self.any(|population| {
            let Population { limit, rises, .. } = population;
            limit.is_some_and(|limit| rises.len() > limit * 2 / 3)
                && rises.last() > Some(&self.run.last_end())
        })
    }

    /// Returns `true` if a group leaks, unless its members end.
    pub(crate) fn has_leak(&self) -> bool {
        self.any(|population| population.growth(self.run, self.now).is_some())
    }

    fn is_suspect(&self, population: &Population) -> bool {
        population.growth(self.run, self.now).is_some()
            || population.undecided_counts(self.run).is_some()
    }

    /// Returns `true` if a group may be reported, unless its members end.
    pub(crate) fn has_suspect(&self) -> bool {
        self.any(|population| self.is_suspect(population))
    }

    /// Returns the tasks that represent a group: the oldest, unless it is growing. Those may then be
    /// a pool, so the last that the repetitions have added take their place.
    fn representatives<'a>(&self, sample: &'a Sample<'_>) -> &'a [&'a Task] {
        if !sample.population.is_growing {
            return &sample.tasks;
        }
        let end = (sample.tasks).partition_point(|task| task.spawned_at <= self.run.last_end());
        &sample.tasks[end.saturating_sub(INSPECTED_MAX)..end]
    }

    /// Returns the tasks that represent the groups that would be reported.
    pub(crate) fn reported_tasks(&self) -> Vec<u64> {
        let samples = (self.samples.iter()).filter(|sample| self.is_suspect(&sample.population));
        let tasks = samples.flat_map(|sample| self.representatives(sample));
        tasks
            .filter_map(|task| Some(task.spawn.source.task.as_ref()?.0))
            .collect()
    }

    /// Returns the groups that leak, and those that could not be examined. `is_complete` is whether
    /// their members have had the time to end.
    pub(crate) fn findings(&self, is_complete: bool) -> Vec<Finding> {
        self.samples
            .iter()
            .filter_map(|sample| self.finding(sample, is_complete))
            .collect()
    }

    /// Describes a group that grows, but has no finding because keepalive probes may end its members.
    pub(crate) fn omission(&self) -> Option<String> {
        let sample = self.samples.iter().find(|sample| {
            self.awaits_keepalive(sample) && sample.population.growth(self.run, self.now).is_some()
        })?;
        let site = &sample.group.site.place;
        Some(format!(
            "{site} grew, but pending keepalive probes may explain that"
        ))
    }

    fn waited(&self) -> Duration {
        Duration::from_nanos(self.run.wait_end(self.now) - self.run.start())
    }

    fn finding(&self, sample: &Sample<'_>, is_complete: bool) -> Option<Finding> {
        let Sample {
            group, population, ..
        } = sample;
        let is_long_job = self.waited() >= WAIT_MAX && self.awaits_timer(sample);
        if self.awaits_keepalive(sample) || is_long_job {
            return None;
        }
        // After a shorter wait, the timer may be that of a loop. Its task may also hold resources.
        let is_timed = self.samples.iter().any(|other| {
            let may_hold = other.group.host == group.host && sample.holding.is_some();
            (other.group == *group || may_hold && other.population.has_kept_growth(self.run))
                && self.awaits_timer(other)
        });
        let growth = population.growth(self.run, self.now);
        let (problem, growth) = match growth.filter(|_| is_complete) {
            Some(growth) if self.is_explained_by(sample, ConnectionStatus::has_lost_client) => {
                (Problem::VanishedPeer, growth)
            }
            Some(growth) if is_timed => (Problem::UnexaminedGrowth, growth),
            Some(growth) => (Problem::Leak(group.kind), growth),
            // The counts of the clients need no repetition.
            None if is_timed || is_complete && sample.is_client => return None,
            None => (
                Problem::UnexaminedGrowth,
                Growth::Unexamined(population.undecided_counts(self.run)?),
            ),
        };
        let mut detail = self.describe(sample);
        if let Some(failure) = &self.run.failure {
            detail += &format!("; the clients failed when they were repeated: {failure}");
        } else if is_timed {
            detail += "; a pending timer may yet end them";
        } else if problem == Problem::UnexaminedGrowth {
            detail += "; later work did not use them: they leak if a limit was reached, or if the \
                       host ignores repeated requests";
        } else if self.run.has_faults && !sample.is_client {
            detail += "; each run had the faults of this seed";
        }
        let first = sample.tasks.first().map(|task| task.spawn.source.clone());
        let source = first.unwrap_or_else(|| self.surroundings.source(group.host));
        let mut finding = Finding::new(problem, group.site.clone(), source, &detail);
        finding.count = population.spawns.len() as u64;
        finding.growth = Some(growth);
        Some(finding)
    }

    /// Returns `true` if the inspected tasks, or most threads, wait for a timer that outlasts the run.
    fn awaits_timer(&self, sample: &Sample<'_>) -> bool {
        if let Some(Holding { members, .. }) = sample.holding {
            // The youngest have not yet had the time for the next iteration of a loop.
            let end = if sample.population.is_growing {
                self.run.last_end()
            } else {
                self.run.wait_end(self.now)
            };
            let period = self.run.clients_started_at..end;
            let old = members
                .iter()
                .filter(|member| period.contains(&member.created_at));
            let timed = old
                .clone()
                .filter(|member| is_unused(member) && member.has_timeout);
            // A thread that sleeps for longer than the whole wait never ends.
            return self.waited() < WAIT_MAX && 2 * timed.count() > old.count();
        }
        let has_timeout = |task: &&Task| {
            let wait = task.wait.as_ref()?;
            let is_idle = wait.since <= task.spawned_at.midpoint(self.now);
            Some(is_idle && wait.observed.contains(&Operation::Timer))
        };
        let tasks = self.representatives(sample).iter();
        tasks.filter_map(has_timeout).min() == Some(true)
    }

    /// Returns `true` if repeated faults have left connections that their keepalive probes will end.
    fn awaits_keepalive(&self, sample: &Sample<'_>) -> bool {
        self.waited() < KEEPALIVE_TIME
            && self.is_explained_by(sample, |connection| connection.will_time_out)
    }

    /// Returns `true` if repeated faults have left a selected connection for at least half of the
    /// members that a process has added. The connections of such members are unknown.
    fn is_explained_by(&self, sample: &Sample<'_>, selects: fn(ConnectionStatus) -> bool) -> bool {
        if !self.run.has_faults || sample.population.repeated != Repeated::Unknown {
            return false;
        }
        let connections = self.surroundings.connections(sample.group.host).into_iter();
        let selected = connections.filter(|status| selects(*status)).count();
        let rises = sample.population.rises.iter();
        let added = rises.filter(|time| **time > self.run.start()).count();
        selected > 0 && 2 * selected >= added
    }

    /// Describes the members of a group, and the connections that they hold open.
    fn describe(&self, sample: &Sample<'_>) -> String {
        let waited = self.waited();
        let waits = sample.tasks.iter().filter_map(|task| task.wait.as_ref());
        let members = sample.holding.iter().flat_map(|holding| &holding.members);
        let members = members.filter(|member| member.created_at >= self.run.clients_started_at);
        let texts = waits
            .map(|wait| &wait.description)
            .chain(members.map(|member| &member.description));
        // The oldest task may be the one for which all the others are waiting.
        let state = match (sample.group.kind, most_frequent(texts.collect())) {
            (Kind::Tasks, Some(wait)) => &format!("still wait for {wait}"),
            (Kind::Resource(_), Some(member)) => &format!("remain, such as {member}"),
            (Kind::Tasks | Kind::Resource(_), None) => "remain",
            (Kind::Actors, _) => {
                "still run; an actor from `spawn` belongs to the node, and runs until it is stopped"
            }
            (Kind::Unjoined, _) => {
                "are still in a `JoinSet`, which keeps them until they are joined"
            }
        };
        let mut text = format!(
            "{} after the test's workload, they {state}",
            duration_text(waited)
        );
        let purposes = sample.tasks.iter().map(|task| &task.purpose);
        let ends = purposes.filter_map(|purpose| Some(purpose.link.or(purpose.origin)?.end));
        let ends =
            BTreeSet::from_iter(ends.filter(|end| self.surroundings.connection(*end).is_held));
        // A single connection is more likely one that the spawner holds.
        if let count @ 2.. = ends.len()
            && let Some(peer) = ends.first().and_then(|end| self.surroundings.peer(*end))
        {
            text += &format!("; {count} of their connections are open, the first with {peer}");
        }
        let last_wait = if sample.population.is_growing {
            waited.min(Duration::from_nanos(self.now - self.run.last_end()))
        } else {
            waited
        };
        if last_wait < WAIT_MAX && self.run.failure.is_none() {
            text += CUT_SHORT;
        }
        text
    }
}

/// Returns `true` if a task is not counted, because its peer has vanished: TCP will time out, or the
/// connection is an accepted one, which gets a note.
fn is_excused(surroundings: &dyn Surroundings, task: &Task) -> bool {
    let mut links = task.purpose.origin.into_iter().chain(task.purpose.link);
    links.any(|link| {
        let status = surroundings.connection(link.end);
        status.will_time_out || status.has_lost_client()
    })
}

/// Returns one of the most frequent texts. Their numbers are ignored.
fn most_frequent(texts: Vec<&String>) -> Option<&String> {
    let mut alike = BTreeMap::<_, Vec<_>>::new();
    for text in texts {
        let pattern = text.replace(char::is_numeric, "");
        alike.entry(pattern).or_default().push(text);
    }
    let most = alike.into_values().max_by_key(Vec::len)?;
    Some(most[most.len() / 2])
}

/// Something that explains a task, if it is the only one of its site that serves it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Served {
    Connection(EndpointId),
    Peer(IpAddr),
    Client(Label),
}

/// Returns the times at which the tasks without a purpose of their own have lost their handles.
fn unowned(surroundings: &dyn Surroundings, tasks: &[&Task], has_faults: bool) -> Vec<u64> {
    let served = |Task { purpose, spawn, .. }: &Task| {
        let connection = purpose.origin.filter(|link| {
            let status = surroundings.connection(link.end);
            // A handler that has ended without its reply has left its helpers behind.
            let is_forsaken = purpose.spawner != Spawner::Running && status.owes_reply;
            link.is_accepted && status.is_connected && !is_forsaken
        });
        [
            connection.map(|link| Served::Connection(link.end)),
            (purpose.link.or(purpose.origin)).map(|link| Served::Peer(link.remote.ip())),
            spawn.program.clone().map(Served::Client),
        ]
    };
    let mut counts = BTreeMap::<_, usize>::new();
    for one in tasks.iter().flat_map(|task| served(task)).flatten() {
        *counts.entry(one).or_default() += 1;
    }
    // Faults can spread the start of a pool over any time, but end the connections of leaked tasks.
    let has_lost_connection = |Task { purpose, .. }: &Task| {
        let link = purpose.link.or(purpose.origin);
        link.is_some_and(|link| {
            !link.is_accepted && !surroundings.connection(link.end).is_connected
        })
    };
    let tasks = tasks.iter().filter(|task| {
        !served(task).iter().flatten().any(|end| counts[end] == 1)
            && (!has_faults || has_lost_connection(task))
    });
    let mut times = Vec::from_iter(tasks.filter_map(|task| task.handle.dropped_at()));
    times.sort();
    times
}

/// Returns `true` if no request has used `member`, except the one that created it.
const fn is_unused(member: &Member) -> bool {
    match member.last_use {
        LastUse::Never => true,
        LastUse::At(time) => time < member.created_at + FIRST_USE,
        LastUse::Unobserved => false,
    }
}

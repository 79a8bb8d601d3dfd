//! Applies the rules for orphans to the tasks that are left at the end of a run.

use std::sync::atomic::Ordering;
use std::time::Duration;

use steadfast::__private::collections::{SortedMap, SortedSet};

use super::census_run::{CUT_SHORT, WAIT_MAX};
use super::finding::{Observation, Problem, duration_text, observe, report};
use super::site::Site;
use super::tasks::{Handle, Task, report_error, source};
use super::verdict::{Cause, Facts, Operation, Spawner};
use crate::run::runtime::annotate::annotate_as;
use crate::run::runtime::{Shared, State, nanoseconds};
use crate::trace::annotation::{ProgramEvent, TaskChange};

/// The time that suspects have to finish. It exceeds TCP's connect timeout and longest backoff.
pub(crate) const LINGER: Duration = Duration::from_secs(150);

/// The time without a poll after which a task's timer is a timeout, and not that of a loop.
const IDLE_MIN: Duration = Duration::from_secs(70);

/// The maximum number of tasks per site whose waits are determined, each in about a millisecond.
const INSPECTED_MAX: usize = 1_000;

/// The same in a stalled run.
const STALLED_MAX: usize = 100;

/// The maximum number of tasks of a host that are checked for being threads.
const THREADS_CHECKED_MAX: usize = 3;

/// The reason why a task or an actor is a suspect.
#[derive(Debug, Clone, Copy)]
enum Suspicion {
    UnreadError,
    Orphan(Cause),
    Actor,
}

impl Suspicion {
    /// Returns the key by which the test groups its suspects.
    fn key(self) -> &'static str {
        match self {
            Self::UnreadError => "unread",
            Self::Orphan(cause) => cause.describe(),
            Self::Actor => "",
        }
    }
}

/// The tasks and actors that may be orphans, and the errors that may never be read. Tasks that are
/// spawned later are ignored.
pub(crate) struct Suspects {
    last_number: u64,
}

impl Suspects {
    pub(crate) fn new(state: &mut State) -> Self {
        state.tracked.is_workload_over = true;
        let count = state.counts.total() as u64;
        // A program may spawn its first task later.
        if count > 0 || !state.tracked.all.is_empty() {
            observe(state, Observation::LiveTasks(count));
        }
        Self {
            last_number: state.tracked.last_number,
        }
    }

    /// Returns each task with its site and the reason for suspicion.
    fn tasks<'a>(
        &self,
        state: &'a State,
    ) -> impl Iterator<Item = (u64, &'a Site, Suspicion)> + use<'a> {
        let tasks = state.tracked.all.range(..=self.last_number);
        tasks.filter_map(|(number, task)| {
            let site = task.site.as_ref()?;
            let reason = match task.error {
                Some(_) if state.tracked.awaits_join(task) => return None,
                Some(_) => Suspicion::UnreadError,
                None => Suspicion::Orphan(facts(state, task)?.causes().next()?),
            };
            let is_allowed = state.findings.policy.as_ref()?.allows(site);
            (!is_allowed).then_some((*number, site, reason))
        })
    }

    pub(crate) fn is_empty(&self, state: &State) -> bool {
        self.tasks(state).next().is_none() && super::actors::suspects(state).is_empty()
    }

    /// Passes the suspects to the test, which may examine them in a replay.
    pub(crate) fn defer(&self, state: &mut State) {
        let tasks = self
            .tasks(state)
            .map(|(_, site, reason)| (site.clone(), reason.key()));
        let actors = super::actors::suspects(state)
            .into_iter()
            .map(|(_, site)| (site, Suspicion::Actor.key()));
        let mut counts = SortedMap::<_, u64>::new();
        for key in tasks.chain(actors) {
            *counts.entry(key).or_default() += 1;
        }
        for ((site, reason), count) in counts {
            let reason = reason.to_owned();
            observe(
                state,
                Observation::Suspects {
                    site,
                    reason,
                    count,
                },
            );
        }
    }

    /// Wakes the suspects, which then determine what they are waiting for.
    pub(crate) fn inspect(&self, shared: &Shared) {
        let numbers = self
            .tasks(&shared.lock())
            .map(|(number, ..)| number)
            .collect();
        inspect(shared, numbers, INSPECTED_MAX);
    }

    /// Returns the inspected suspects that are orphans. They have had the time `waited` to finish.
    pub(crate) fn orphans(&self, state: &State, waited: Duration) -> Orphans {
        let idle_min = nanoseconds(IDLE_MIN.min(waited / 2));
        let has_deadline = |task: &Task| {
            let will_time_out = task
                .link
                .is_some_and(|link| state.sockets.status(link.end).will_time_out);
            task.wait.as_ref().is_some_and(|wait| {
                wait.idle >= idle_min && wait.operations.contains(&Operation::Timer)
                    || will_time_out && wait.operations.contains(&Operation::Socket)
            })
        };
        // The task that reaches its deadline may end the others of its connection.
        let timed: SortedSet<_> = state
            .tracked
            .all
            .values()
            .filter(|task| has_deadline(task))
            .filter_map(|task| Some(task.origin?.end))
            .collect();
        let mut orphans = Vec::new();
        for (number, ..) in self.tasks(state) {
            let task = &state.tracked.all[&number];
            let may_end =
                has_deadline(task) || task.origin.is_some_and(|link| timed.contains(&link.end));
            if let Some(wait) = &task.wait
                && let Some(facts) = facts(state, task)
                && let Some(cause) = facts.verdict(&wait.operations, wait.idle >= idle_min, may_end)
            {
                orphans.push(Orphan {
                    number,
                    cause,
                    may_finish: may_end || cause.fits_a_job(),
                });
            }
        }
        Orphans(orphans)
    }

    /// Reports the errors that not even the shutdown of their programs has read.
    pub(crate) fn report_unread_errors(&self, state: &mut State) {
        let numbers: Vec<u64> = self.tasks(state).map(|(number, ..)| number).collect();
        for number in numbers {
            if state.tracked.all[&number].error.is_some() {
                report_error(state, number);
            }
        }
    }
}

struct Orphan {
    number: u64,
    cause: Cause,
    /// Whether it may be a long job, or within a timeout of its own.
    may_finish: bool,
}

/// The tasks that are orphans unless they finish.
pub(crate) struct Orphans(Vec<Orphan>);

impl Orphans {
    fn running<'a>(&'a self, state: &'a State) -> impl Iterator<Item = (&'a Orphan, &'a Task)> {
        self.0.iter().filter_map(|orphan| {
            let task = state.tracked.all.get(&orphan.number)?;
            task.error.is_none().then_some((orphan, task))
        })
    }

    pub(crate) fn may_finish(&self, state: &State) -> bool {
        self.running(state).any(|(orphan, _)| orphan.may_finish)
    }

    /// Reports those that are still running after the time `waited`, and the orphaned actors.
    pub(crate) fn report(&self, state: &mut State, now: u64, waited: Duration) {
        let describe = |(orphan, task): (&Orphan, &Task)| {
            let mut detail = format!(
                "{}; {} after the faults and clients ended, it still waits for {}",
                orphan.cause.describe(),
                duration_text(waited),
                task.wait.as_ref()?.description
            );
            if orphan.may_finish && waited < WAIT_MAX {
                detail += CUT_SHORT;
            }
            Some((
                task.site.clone()?,
                source(state, task.host, Some(orphan.number)),
                detail,
            ))
        };
        for (site, source, detail) in Vec::from_iter(self.running(state).filter_map(describe)) {
            report(state, Problem::OrphanedTask, &site, source, &detail);
        }
        for (host, site) in super::actors::suspects(state) {
            let detail = "the process that spawned it has exited, and its address was dropped; an \
                          actor from `spawn` belongs to the node, so use `spawn_child` for a helper";
            report(
                state,
                Problem::OrphanedActor,
                &site,
                source(state, host, None),
                detail,
            );
        }
        describe_waits(state, now);
    }
}

/// Returns the facts about a running task.
fn facts(state: &State, task: &Task) -> Option<Facts> {
    let history = state.tracked.sites.get(&(task.host, task.site.clone()?))?;
    let request = task.origin.filter(|link| link.is_accepted);
    let upstream = task.link.filter(|link| Some(*link) != request);
    task.error.is_none().then(|| Facts {
        is_abandoned: task.handle == Handle::Abandoned,
        is_detached: task.handle == Handle::Detached,
        is_adopted: task.handle == Handle::Held
            && (task.parent.is_none() || task.spawner != Spawner::Running),
        is_replaced: task.is_replaced && task.origin.is_some(),
        has_timed_out: task.has_timed_out,
        is_sending: task.is_sending,
        spawner: task.spawner,
        request: request.map(|link| state.sockets.status(link.end)),
        serves_request: request.is_some() && task.has_used_origin,
        upstream: upstream.map(|link| state.sockets.status(link.end)),
        is_singleton: history.spawned == 1,
        has_finished_sibling: history.succeeded > 0,
    })
}

/// Wakes the tasks of a stalled run, which then determine what they are waiting for.
pub(crate) fn inspect_all(shared: &Shared) {
    let numbers = shared.lock().tracked.all.keys().copied().collect();
    inspect(shared, numbers, STALLED_MAX);
}

pub(super) fn inspect(shared: &Shared, numbers: Vec<u64>, per_site_max: usize) {
    shared.inspects_tasks.store(true, Ordering::Relaxed);
    let mut state = shared.lock();
    let mut counts = SortedMap::<_, usize>::new();
    let mut wakers = Vec::new();
    for number in numbers {
        let host = state.tracked.all[&number].host;
        let has_process = state
            .node(host)
            .tasks
            .values()
            .take(THREADS_CHECKED_MAX)
            .any(|task| task.is_thread);
        let Some(task) = state.tracked.all.get_mut(&number) else {
            continue;
        };
        let count = counts.entry((host, task.site.clone())).or_default();
        *count += 1;
        // The threads of a process wait inside the simulator.
        if *count <= per_site_max && (task.site.is_some() || !has_process) {
            task.is_inspected = true;
            wakers.extend(task.waker.clone());
        }
    }
    drop(state);
    for waker in wakers {
        waker.wake();
    }
}

/// Adds an annotation for each distinct wait of the inspected tasks of a site, except for listening.
pub(crate) fn describe_waits(state: &mut State, now: u64) {
    let mut waits = SortedMap::<_, Vec<u64>>::new();
    for (number, task) in &state.tracked.all {
        if let Some(wait) = &task.wait
            && !wait.operations.contains(&Operation::Listen)
        {
            // Programs have no site, and each has its own name.
            let site = task.site.clone().ok_or(*number);
            let key = (task.host, site, wait.description.clone());
            waits.entry(key).or_default().push(*number);
        }
    }
    for ((host, _, mut wait), numbers) in waits {
        if numbers.len() > 1 {
            wait = format!("{wait} (one of {})", numbers.len());
        }
        let source = source(state, host, Some(numbers[0]));
        annotate_as(
            state,
            now,
            source,
            ProgramEvent::Task(TaskChange::Waiting(wait)),
        );
    }
}

//! The end of a census run: repeats the workload and lets time pass, to see which counts keep growing.
//!
//! A [`Group`] is counted together, and its *members* are the live tasks or resources of one site on
//! one host. Waits are limited by a number of [events](Director::events). There are four phases:
//!
//! 1. A few *early* repetitions of the workload show which groups grow.
//! 2. A wait lets the temporary members end.
//! 3. If some remain, many *late* repetitions show whether their number has a bound.
//! 4. If no group leaks so far, repetitions alternate with long *pauses*.

use std::collections::BTreeMap;
use std::task::Waker;
use std::time::Duration;

use futures_util::future::poll_fn;

use super::director::{Aborted, Director};
use super::inspection::INSPECTION_TIME;
use crate::check::ownership::{CensusRun, Group, INSPECTED_MAX, Survey, WAIT_MAX};
use crate::record::Outcome;
use crate::run::panic::{catch, catch_poll};
use crate::run::runtime::ownership::{
    Observation, annotate_counts, inspect, observe, report_growth,
};
use crate::run::runtime::{State, arm_episodes, heal_all, nanoseconds};
use crate::run::scenario::BoxFuture;

/// The time after each run of the workload in which its tasks can end.
const SETTLING_TIME: Duration = Duration::from_secs(1);

/// The limits of a series of repetitions.
#[derive(Clone, Copy)]
struct Series {
    runs_max: usize,
    /// The series ends when no count has risen in this many runs, nor in the last quarter of all.
    level_runs: usize,
    /// The number of events after which the series ends, once it has had `level_runs` runs.
    events_max: Option<u64>,
}

const EARLY: Series = Series {
    runs_max: 4,
    level_runs: 2,
    events_max: None,
};

/// The [`Series::runs_max`] and [`Series::level_runs`] of the late repetitions.
const LATE_MAX: usize = 252;
const LATE_LEVEL: usize = 4;

/// The first step of a wait.
pub(super) const STEP_MIN: Duration = Duration::from_millis(100);

/// The least number of events in a short wait. Every census run pays for one, even without a leak.
const SHORT_WAIT_EVENTS: u64 = 5_000;

/// The least number of events in a long wait, which continues only while a group may leak.
const LONG_WAIT_EVENTS: u64 = 100_000;

/// The events of a long wait as a multiple of the test's own, without and with processes.
const LONG_WAIT_FACTOR: u64 = 10;
const PROCESS_WAIT_FACTOR: u64 = 3;

/// The number of turns of an operating-system process that count as one event.
const TURNS_PER_EVENT: u64 = 3;

/// The number of polls of a node's tasks that count as one event, if they outnumber the events so far.
const POLLS_PER_EVENT: u64 = 10;

/// The maximum number of repetitions that each follow a pause.
const PAUSES_MAX: usize = 12;

impl Director<'_> {
    /// Passes the counts at the end of the workload to the test, which selects its census runs by them.
    pub(super) fn publish_counts(&self) {
        self.take_inventory();
        let settled = (self.shared.now()).saturating_sub(nanoseconds(SETTLING_TIME / 2));
        let observations = self.query(|ownership, _| {
            let has_programs = !ownership.tasks.numbers().is_empty();
            let live = ownership.counts.until(u64::MAX).map(|(_, n)| n).sum();
            // A program may spawn its first task later.
            if live == 0 && !has_programs {
                return Vec::new();
            }
            let counts = ownership.counts.until(settled);
            let mut observations = vec![Observation::Held {
                has_faults: self.has_faults(),
                counts: counts
                    .map(|(group, count)| (group.clone(), count))
                    .collect(),
            }];
            // A census of processes is expensive, so only their faults select further seeds.
            if ownership.census_run.is_none() && !(self.has_processes() && has_programs) {
                observations.push(Observation::LiveTasks(live));
            }
            observations
        });
        for observation in observations {
            observe(&self.shared, observation);
        }
    }

    pub(super) async fn take_census(&self) -> Result<(), Aborted> {
        self.apply(heal_all);
        {
            let mut state = self.shared.lock();
            state.journal.stop_checking();
            state.panics.are_ignored = true;
        }
        let start = self.shared.now();
        let observed = self.observe_growth().await;
        let crashed = self.shared.lock().injector.crashed_by_calls(start);
        for host in crashed {
            observe(&self.shared, Observation::CountsReset(host));
            if self.shared.lock().injector.protected == Some(host) {
                self.update(|run| run.omission = Some(format!("{host} exits or crashes itself")));
            }
        }
        let now = self.shared.now();
        if observed.is_ok() {
            let tasks = self.survey(|survey| survey.reported_tasks());
            inspect(&self.shared, tasks, INSPECTED_MAX);
        }
        let is_complete = observed.is_ok() && self.sleep(INSPECTION_TIME).await.is_ok();
        if !is_complete {
            let reason = self.shared.lock().journal.outcome().map(|outcome| {
                let Outcome::Violated(violation) = outcome else {
                    return outcome.key();
                };
                violation.detail.lines().take(1).collect()
            });
            self.update(|run| run.failure = Some(reason.unwrap_or_default()));
        }
        report_growth(&mut self.shared.lock(), now, is_complete);
        let (failure, omission) = self.update(|run| (run.failure.clone(), run.omission.clone()));
        let omission = omission.or_else(|| self.survey(|survey| survey.omission()));
        observe(&self.shared, Observation::CensusEnded { failure, omission });
        observed
    }

    async fn observe_growth(&self) -> Result<(), Aborted> {
        let own_events = self.events();
        let (short, factor) = if self.has_processes() {
            (SHORT_WAIT_EVENTS, PROCESS_WAIT_FACTOR)
        } else {
            (own_events.max(SHORT_WAIT_EVENTS), LONG_WAIT_FACTOR)
        };
        let long = (own_events * factor).max(LONG_WAIT_EVENTS);
        self.repeat_early().await?;
        self.wait_after_early(short, long).await?;
        let counts = self.survey(|survey| survey.counts());
        let baseline = self.repeat_late(long).await?;
        let is_open = self.survey(|survey| !survey.has_leak() && !survey.is_near_limit());
        if is_open && !counts.is_empty() && !self.has_faults() {
            self.update(|run| run.pauses.push(baseline));
            self.repeat_after_pauses(counts, short).await?;
            self.wait_while(|events| events < long && self.survey(|survey| survey.has_leak()))
                .await?;
        }
        Ok(())
    }

    async fn repeat_early(&self) -> Result<(), Aborted> {
        self.sleep_and_count(SETTLING_TIME).await?;
        let start = self.shared.now();
        self.update(|run| run.early.push(start));
        // A crash would reset the counts.
        self.shared.lock().progress.survives_disk_failures = true;
        self.repeat(EARLY, |run, end| run.early.push(end)).await
    }

    /// Waits for `short` events, and for up to `long` while a group may leak.
    async fn wait_after_early(&self, short: u64, long: u64) -> Result<(), Aborted> {
        let peaks = self.survey(|survey| survey.counts());
        let may_leak = |survey: &Survey<'_>| survey.has_kept_growth() || survey.has_suspect();
        self.let_members_end(|survey, events| events < short || events < long && may_leak(survey))
            .await?;
        let end = self.shared.now();
        self.update(|run| run.late.push(end));
        let fallen = self.survey(|survey| survey.fallen(&peaks));
        self.update(|run| run.fallen = fallen);
        Ok(())
    }

    /// Makes the late repetitions if the early ones have left members, and then waits for up to
    /// `events_max` events for the new members to end. Returns the time from which the pauses
    /// measure growth.
    async fn repeat_late(&self, events_max: u64) -> Result<u64, Aborted> {
        let start = self.shared.now();
        if !self.survey(|survey| survey.has_kept_growth()) {
            return Ok(start);
        }
        let record = |run: &mut CensusRun, end| run.late.push(end);
        let mut series = Series {
            runs_max: LATE_MAX,
            level_runs: LATE_LEVEL,
            events_max: Some(events_max / 2),
        };
        // Temporary members would keep the count rising for the whole series, so try a short one first.
        if self.survey(|survey| survey.has_mixed_group()) {
            series.runs_max = LATE_LEVEL;
            self.repeat(series, record).await?;
            self.let_members_end(|survey, events| events < events_max && survey.has_risen(start))
                .await?;
            if !self.survey(|survey| survey.has_risen(start)) {
                return Ok(start);
            }
            series.runs_max = LATE_MAX - LATE_LEVEL;
        }
        self.repeat(series, record).await?;
        // A count near a limit of the simulator may have prevented all repetitions.
        if self.shared.now() == start {
            return Ok(start);
        }
        let growing = self.survey(|survey| survey.growing());
        self.update(|run| run.growing = growing);
        let had_leak = self.survey(|survey| survey.has_leak());
        self.let_members_end(|survey, events| events < events_max && survey.has_suspect())
            .await?;
        // The members that have just ended may have hidden a leak, which the pauses then show.
        Ok(if had_leak { self.shared.now() } else { start })
    }

    /// Waits while `condition` holds, unless a count approaches a limit of the simulator.
    async fn let_members_end(
        &self,
        condition: impl Fn(&Survey<'_>, u64) -> bool,
    ) -> Result<(), Aborted> {
        self.wait_while(|events| {
            self.survey(|survey| !survey.is_filling() && condition(&survey, events))
        })
        .await
    }

    /// Alternates the workload with pauses while that raises one of `counts`. A pool may leak
    /// whenever it evicts an idle member.
    async fn repeat_after_pauses(
        &self,
        mut counts: BTreeMap<Group, usize>,
        pause_events: u64,
    ) -> Result<(), Aborted> {
        let earlier = self.update(|run| run.failure.take());
        for _ in 0..PAUSES_MAX {
            let has_grown = || {
                let present = self.survey(|survey| survey.counts());
                (counts.iter()).any(|(group, count)| present.get(group) > Some(count))
            };
            self.run_workload_again().await?;
            self.wait_while(|events| events < pause_events && has_grown())
                .await?;
            let now = self.shared.now();
            self.update(|run| run.pauses.push(now));
            if !has_grown() || self.survey(|survey| survey.is_near_limit()) {
                break;
            }
            counts = self.survey(|survey| survey.counts());
        }
        // Correct clients may fail after days, for example because a session has expired.
        self.update(|run| {
            let late = std::mem::replace(&mut run.failure, earlier);
            run.omission = late.map(|why| format!("they failed after a long pause: {why}"));
        });
        Ok(())
    }

    /// Repeats the workload within the limits of `series`, and passes the end of each run to `record`.
    async fn repeat(
        &self,
        series: Series,
        record: impl Fn(&mut CensusRun, u64),
    ) -> Result<(), Aborted> {
        let events_limit = series.events_max.map(|events| self.events() + events);
        let mut ends = vec![self.shared.now()];
        for runs in 1..=series.runs_max {
            if self.survey(|survey| survey.is_near_limit()) {
                break;
            }
            self.run_workload_again().await?;
            let now = self.shared.now();
            ends.push(now);
            self.update(|run| record(run, now));
            if let Some(since) = runs.checked_sub(series.level_runs.max(runs / 4))
                && (!self.survey(|survey| survey.has_risen(ends[since]))
                    || events_limit.is_some_and(|limit| self.events() >= limit))
            {
                break;
            }
        }
        Ok(())
    }

    async fn run_workload_again(&self) -> Result<(), Aborted> {
        let now = self.shared.now();
        *self.shared.census.client_tasks.lock() = Some(Vec::new());
        // A host may have crashed itself since the last repetition.
        self.end_calls();
        self.shared.lock().injector.accepts_calls = true;
        // The clients' assertions need not hold for the state that their first run has left.
        let workload = self.start_workload(|world| -> BoxFuture<'static, _> {
            let driving = catch(|| self.scenario.drive(world.restarted()));
            Box::pin(async move {
                let mut driving = driving.map_err(|caught| caught.text)?;
                let result = poll_fn(|context| catch_poll(|| driving.as_mut().poll(context))).await;
                result.map_err(|caught| caught.text)?
            })
        })?;
        let deadline = self.after(self.workload_limit());
        if self.has_faults() {
            self.repeat_faults().await?;
        }
        self.wait_until(deadline, |state| state.progress.workload.is_some())
            .await?;
        workload.abort();
        self.end_calls();
        let result = self.shared.lock().progress.workload.take();
        let timeout = self
            .scenario
            .drive_must_end()
            .then(|| "it timed out".to_owned());
        let failure = result.map_or(timeout, Result::err);
        self.update(|run| run.failure = run.failure.take().or(failure));
        let tasks = self.shared.census.client_tasks.lock().take();
        for task in tasks.unwrap_or_default() {
            task.abort();
        }
        self.sleep(SETTLING_TIME / 2).await?;
        // A connection that no task holds, as in a static pool, would keep the servers' tasks alive.
        let mut wakers = Vec::new();
        let (closed_at, host) = (self.shared.now(), self.shared.lock().workload_host());
        self.shared
            .lock()
            .with_kernel(closed_at, &mut wakers, |kernel| {
                kernel.close_since(host, now);
            });
        wakers.into_iter().for_each(Waker::wake);
        self.sleep_and_count(SETTLING_TIME / 2).await
    }

    /// Runs the plan's faults again, because a leak on an error path grows only if its error recurs.
    async fn repeat_faults(&self) -> Result<(), Aborted> {
        self.apply(|state, now, _| {
            state.injector.reset(&self.shared.plan);
            arm_episodes(state, now, now);
        });
        // On nodes, the faults end with the clients, as they have in the test's own run.
        let ends_with_clients = self.scenario.ends_with_drive() && !self.has_processes();
        let has_ended = |state: &mut State| ends_with_clients && state.progress.workload.is_some();
        self.wait_until(self.after(self.shared.plan.limits.safety), has_ended)
            .await?;
        self.apply(heal_all);
        Ok(())
    }

    /// Lets up to 48 hours pass while `condition` holds for the number of events since then.
    pub(super) async fn wait_while(&self, condition: impl Fn(u64) -> bool) -> Result<(), Aborted> {
        let events_before = self.events();
        let mut waited = Duration::ZERO;
        while waited < WAIT_MAX {
            if !condition(self.events() - events_before) {
                break;
            }
            // Back off, so that a long wait takes few steps.
            let step = (waited / 4).max(STEP_MIN).min(WAIT_MAX - waited);
            waited += self.take_step(step).await?;
        }
        Ok(())
    }

    /// Waits for `step`, unless a process becomes busy in it. Returns the time that has passed.
    async fn take_step(&self, step: Duration) -> Result<Duration, Aborted> {
        let start = self.shared.now();
        let mut polls_max = u64::MAX;
        if self.has_processes() {
            let tasks = &mut self.shared.lock().journal.ownership.tasks;
            polls_max = tasks.polls + SHORT_WAIT_EVENTS * TURNS_PER_EVENT;
            tasks.polls_max = Some(polls_max);
        }
        let is_busy = |state: &mut State| state.journal.ownership.tasks.polls >= polls_max;
        self.wait_until(self.after(step), is_busy).await?;
        self.take_inventory();
        Ok(step.min(Duration::from_nanos(self.shared.now() - start)))
    }

    /// Returns a measure of the work so far that does not depend on the machine.
    fn events(&self) -> u64 {
        let state = self.shared.lock();
        let events = state.event_queue.entries() + state.journal.records();
        let polls = state.journal.ownership.tasks.polls;
        if self.has_processes() {
            // Most system calls leave neither a timer nor a record.
            return events + polls / TURNS_PER_EVENT;
        }
        // One timer can wake all leaked tasks, as with a broadcast.
        events.max(polls / POLLS_PER_EVENT)
    }

    fn has_processes(&self) -> bool {
        (self.shared.policy.as_ref()).is_some_and(|policy| policy.has_processes)
    }

    fn has_faults(&self) -> bool {
        !self.shared.plan.episodes.is_empty()
    }

    /// Waits, and then counts the resources of the processes.
    async fn sleep_and_count(&self, time: Duration) -> Result<(), Aborted> {
        self.sleep(time).await?;
        self.take_inventory();
        Ok(())
    }

    fn take_inventory(&self) {
        if let Some(inventory) = self.shared.census.inventory.get() {
            let (holdings, now) = (inventory(), self.shared.now());
            let mut state = self.shared.lock();
            let ownership = &mut state.journal.ownership;
            let run = ownership.census_run.as_ref();
            let since = run.map_or(0, |run| {
                *run.early.first().unwrap_or(&run.clients_started_at)
            });
            ownership.counts.set_inventory(since, holdings);
            annotate_counts(&mut state, now);
        }
    }

    fn survey<T: Default>(&self, query: impl FnOnce(Survey<'_>) -> T) -> T {
        let now = self.shared.now();
        self.query(|checker, state| checker.survey(state, now).map(query).unwrap_or_default())
    }

    fn update<T: Default>(&self, change: impl FnOnce(&mut CensusRun) -> T) -> T {
        let mut state = self.shared.lock();
        (state.journal.ownership.census_run.as_mut()).map_or_else(T::default, change)
    }
}

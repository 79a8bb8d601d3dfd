//! The end of a census run: repeats the workload and lets time pass, to see which counts keep growing.

use std::task::Waker;
use std::time::Duration;

use futures_util::future::poll_fn;

use super::director::{Aborted, Director, INSPECTION_TIME};
use crate::record::Outcome;
use crate::run::panic::{catch, catch_poll};
use crate::run::runtime::ownership::census_run::{CensusRun, WAIT_MAX};
use crate::run::runtime::ownership::leaks::{
    has_kept_growth, has_risen, inspect_growth, may_leak, report_leaks,
};
use crate::run::runtime::sockets::Kernel;
use crate::run::runtime::{State, heal_all};
use crate::run::scenario::BoxFuture;

/// The time after each run of the workload in which its tasks can end.
const SETTLING_TIME: Duration = Duration::from_secs(1);

/// The maximum numbers of repetitions that select the growing sites, and that test those for a bound.
const EARLY_MAX: usize = 4;
const LATE_MAX: usize = 252;

/// The numbers of repetitions without growth that end each series.
const EARLY_LEVEL: usize = 2;
const LATE_LEVEL: usize = 4;

/// The first step of a wait.
const STEP_MIN: Duration = Duration::from_millis(100);

/// The number of events that the wait takes in any case, unless the test's own run took more. Every
/// passing test pays for them.
const SHORT_WAIT_EVENTS: u64 = 5_000;

/// The number while a site may leak, and its multiple of the test's own run if that is more.
const LONG_WAIT_EVENTS: u64 = 100_000;
const LONG_WAIT_FACTOR: u64 = 10;

impl Director<'_> {
    pub(super) async fn take_census(&self) -> Result<(), Aborted> {
        self.apply(heal_all);
        {
            let mut state = self.shared.lock();
            state.journal.stop_checking();
            state.ignores_lost_panics = true;
        }
        let observed = self.observe_growth().await;
        let now = self.shared.now();
        if observed.is_ok() {
            inspect_growth(&self.shared, now);
        }
        let is_complete = observed.is_ok() && self.sleep(INSPECTION_TIME).await.is_ok();
        if !is_complete {
            let outcome = self.shared.lock().journal.outcome().map(Outcome::key);
            self.update(|run| run.repetitions.failure = Some(outcome.unwrap_or_default()));
        }
        report_leaks(&mut self.shared.lock(), now, is_complete);
        observed
    }

    async fn observe_growth(&self) -> Result<(), Aborted> {
        let own_events = self.events();
        let has_faults = !self.shared.plan.episodes.is_empty();
        self.sleep(SETTLING_TIME).await?;
        let start = self.shared.now();
        self.update(|run| {
            run.has_faults = has_faults;
            run.repetitions.early.push(start);
        });
        let early = |run: &mut CensusRun, end| run.repetitions.early.push(end);
        self.repeat(EARLY_LEVEL, EARLY_MAX, u64::MAX, early).await?;
        let short = own_events.max(SHORT_WAIT_EVENTS);
        let long = (own_events * LONG_WAIT_FACTOR).max(LONG_WAIT_EVENTS);
        self.wait_while(|state, now, events| {
            events < short || events < long && may_leak(state, now)
        })
        .await?;
        let now = self.shared.now();
        if has_kept_growth(&self.shared.lock()) {
            let late = |run: &mut CensusRun, end| run.repetitions.late.push(end);
            self.update(|run| late(run, now));
            self.repeat(LATE_LEVEL, LATE_MAX, long / 2, late).await?;
        }
        Ok(())
    }

    /// Repeats the workload until the counts have been level for `level` runs and a quarter of all, or
    /// a limit is reached. Passes the end of each run to `record`.
    async fn repeat(
        &self,
        level: usize,
        runs_max: usize,
        events: u64,
        record: impl Fn(&mut CensusRun, u64),
    ) -> Result<(), Aborted> {
        let events_max = self.events().saturating_add(events);
        let mut ends = vec![self.shared.now()];
        for runs in 1..=runs_max {
            self.run_workload_again().await?;
            let now = self.shared.now();
            ends.push(now);
            self.update(|run| record(run, now));
            if let Some(since) = runs.checked_sub(level.max(runs / 4))
                && (!has_risen(&self.shared.lock(), ends[since]) || self.events() >= events_max)
            {
                break;
            }
        }
        Ok(())
    }

    async fn run_workload_again(&self) -> Result<(), Aborted> {
        let now = self.shared.now();
        self.update(|run| run.repeating_since = Some(now));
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
        self.wait_until(deadline, |state| state.workload.is_some())
            .await?;
        workload.abort();
        let result = self.shared.lock().workload.take();
        let timeout = self
            .scenario
            .drive_must_end()
            .then(|| "it timed out".to_owned());
        let mut tasks = Vec::new();
        self.update(|run| {
            run.repetitions.failure = run
                .repetitions
                .failure
                .take()
                .or(result.map_or(timeout, Result::err));
            run.repeating_since = None;
            tasks = std::mem::take(&mut run.client_tasks);
        });
        for task in tasks {
            task.abort();
        }
        self.sleep(SETTLING_TIME / 2).await?;
        // Tasks on the real tokio cannot be aborted, and would keep those of the servers alive.
        let mut wakers = Vec::new();
        let (closed_at, host) = (self.shared.now(), self.shared.lock().workload_host());
        Kernel::new(&mut self.shared.lock(), closed_at, &mut wakers).close_since(host, now);
        wakers.into_iter().for_each(Waker::wake);
        self.sleep(SETTLING_TIME / 2).await
    }

    /// Lets up to 48 hours pass while `condition` holds for the state, the time and the number of
    /// events since the start of the wait.
    pub(super) async fn wait_while(
        &self,
        condition: impl Fn(&State, u64, u64) -> bool,
    ) -> Result<(), Aborted> {
        let events_before = self.events();
        let mut waited = Duration::ZERO;
        while waited < WAIT_MAX {
            let (now, events) = (self.shared.now(), self.events() - events_before);
            if !condition(&self.shared.lock(), now, events) {
                break;
            }
            // Back off, so that a long wait takes few steps.
            let step = (waited / 4).max(STEP_MIN).min(WAIT_MAX - waited);
            self.shared.tokio.set_timer_resolution(step / 4);
            self.sleep(step).await?;
            waited += step;
        }
        self.shared.tokio.set_timer_resolution(Duration::ZERO);
        Ok(())
    }

    /// Returns a measure of the work so far that does not depend on the machine.
    fn events(&self) -> u64 {
        let state = self.shared.lock();
        state.event_queue.entries() + state.journal.records()
    }

    fn update(&self, change: impl FnOnce(&mut CensusRun)) {
        if let Some(run) = &mut self.shared.lock().census_run {
            change(run);
        }
    }
}

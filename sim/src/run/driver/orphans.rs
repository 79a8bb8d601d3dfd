//! The end of a test's own run: gives the suspects time to finish, and reports the orphans among them.

use std::time::Duration;

use super::census::STEP_MIN;
use super::director::{Aborted, Director};
use super::inspection::INSPECTION_TIME;
use crate::check::ownership::{LINGER, Ownership};
use crate::run::runtime::ownership::{Policy, describe_waits, inspect};
use crate::run::runtime::{State, heal_rest};

/// The number of events within which an apparent orphan can turn out to be a long job.
const JOB_EVENTS: u64 = 20_000;

/// The maximum number of tasks per site whose waits are determined, each in about a millisecond.
const INSPECTED_MAX: usize = 1_000;

/// The time after the body of a `#[tokio::test]` within which a task must read an earlier panic.
const PANIC_UNREAD_MAX: Duration = Duration::from_secs(10);

impl Director<'_> {
    /// Stops the run of a test.
    pub(super) async fn stop_test(&self, policy: &Policy) -> Result<(), Aborted> {
        self.shared.lock().journal.ownership.tasks.end_workload();
        if !policy.checks_tasks {
            return self.stop().await;
        }
        self.linger().await?;
        self.stop().await?;
        self.shared.lock().journal.ownership.report_unread_errors();
        Ok(())
    }

    /// Stops the run of a `#[tokio::test]`, whose body has returned.
    pub(super) async fn stop_existing_test(&self) -> Result<(), Aborted> {
        self.shared.lock().journal.ownership.tasks.end_workload();
        if self.query(|checker, _| checker.has_open_panics()) {
            self.sleep(PANIC_UNREAD_MAX).await?;
            self.shared.lock().journal.ownership.report_unread_errors();
        }
        self.stop().await
    }

    async fn linger(&self) -> Result<(), Aborted> {
        self.apply(heal_rest);
        // Leave half of the remaining records for the stop.
        let records = || self.shared.lock().journal.records();
        let records_max = records().midpoint(self.shared.plan.limits.records_max);
        let mut waited = Duration::ZERO;
        while waited < LINGER && records() < records_max {
            if !self.query(|checker, state| checker.has_suspects(state)) {
                return Ok(());
            }
            // Back off, so that a long wait takes few steps.
            let step = (waited / 4).max(STEP_MIN).min(LINGER - waited);
            self.sleep(step).await?;
            waited += step;
        }
        let suspects = self.query(|checker, state| checker.suspected_tasks(state));
        inspect(&self.shared, suspects, INSPECTED_MAX);
        self.sleep(INSPECTION_TIME).await?;
        let inspected_at = self.shared.now();
        let orphans = self.query(|checker, state| checker.orphans(state, inspected_at, waited));
        let may_finish =
            || self.query(|checker, _| orphans.iter().any(|one| checker.may_finish(one)));
        // Only a run that would report these waits longer, so all others keep their digests.
        if may_finish() {
            self.wait_while(|events| {
                events < JOB_EVENTS && records() < records_max && may_finish()
            })
            .await?;
        }
        let now = self.shared.now();
        let waited = waited + Duration::from_nanos(now - inspected_at);
        let mut state = self.shared.lock();
        state.journal.ownership.report_orphans(&orphans, waited);
        describe_waits(&mut state, now);
        Ok(())
    }

    pub(super) fn query<T>(&self, query: impl FnOnce(&Ownership, &State) -> T) -> T {
        let state = self.shared.lock();
        query(&state.journal.ownership, &state)
    }
}

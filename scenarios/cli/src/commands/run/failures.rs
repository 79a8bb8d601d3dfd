//! Handling of failed runs during a sweep.

use std::cell::RefCell;
use std::path::PathBuf;
use std::sync::Arc;

use steadfast_sim::__private::host::printable;
use steadfast_sim::__private::{for_census, is_census, write_with_hosts};
use steadfast_sim::shrink::shrink;
use steadfast_sim::sweep::{PlannedRun, SeedResult};
use steadfast_sim::{
    Build, Capsule, CapsuleFolder, CapsuleOrigin, CapsuleWriteError, Outcome, Plan, Scenario,
};

use super::arguments::RunArguments;
use crate::capsules::{capsule_error, current_build, open_folder, write_test};
use crate::catalogue::Builtins;
use crate::error::CommandError;
use crate::interruption::Interruption;
use crate::options::{Format, shrink_limits};
use crate::output::{Output, describe_outcome, progress};
use crate::sweep::failure_groups::{FailedRun, FailureGroup, FailureGroups, ShrunkRun};
use crate::sweep::summary::REPORTS_MAX;
use crate::target::annotate;

/// Maximum number of capsules per sweep. The smallest runs of each distinct failure get a
/// capsule even beyond this limit.
const CAPSULES_MAX: u64 = 1_000;

/// The failed runs that have completed before an earlier one. A sweep delivers its results in
/// order, so an interruption would lose these. Its reorder buffer bounds their number.
#[derive(Default)]
pub(super) struct Overtaking(RefCell<Vec<SeedResult>>);

impl Overtaking {
    pub(super) fn completed(&self, result: &SeedResult) {
        if result.planned.run.report.outcome != Outcome::Passed {
            self.0.borrow_mut().push(result.clone());
        }
    }

    pub(super) fn delivered(&self, result: &SeedResult) {
        self.0.borrow_mut().retain(|other| other != result);
    }

    pub(super) fn into_undelivered(self) -> Vec<SeedResult> {
        self.0.into_inner()
    }
}

/// Writes capsules for failed runs, reports them and shrinks them.
pub(super) struct FailureHandler<'a> {
    arguments: &'a RunArguments,
    builtins: &'a Builtins,
    scenarios: &'a [Arc<dyn Scenario>],
    folder: CapsuleFolder,
    build: Option<Build>,
    /// Number of capsules written.
    written: u64,
    /// Number of capsules that could not be written.
    unwritten: u64,
}

impl<'a> FailureHandler<'a> {
    /// Opens the capsule directory, so that an unwritable one is detected before any run.
    pub(super) fn open(
        arguments: &'a RunArguments,
        builtins: &'a Builtins,
        scenarios: &'a [Arc<dyn Scenario>],
    ) -> Result<Self, CommandError> {
        let folder = open_folder(arguments.out())?;
        Ok(Self {
            arguments,
            builtins,
            scenarios,
            folder,
            build: None,
            written: 0,
            unwritten: 0,
        })
    }

    fn scenario(&self, name: &str) -> Option<&'a dyn Scenario> {
        self.scenarios
            .iter()
            .map(|scenario| &**scenario)
            .find(|scenario| scenario.name() == name)
    }

    /// Writes the capsule of a failed run and returns the entry to add to `groups`, or
    /// `None` if the run passed. `is_from_seed` is `true` if the plan is the one generated
    /// from its seed.
    pub(super) fn record(
        &mut self,
        planned: &PlannedRun,
        is_from_seed: bool,
        groups: &FailureGroups,
    ) -> Option<FailedRun> {
        if planned.run.report.outcome == Outcome::Passed {
            return None;
        }
        let mut failed = FailedRun::new(planned, is_from_seed);
        let is_kept = groups.would_keep(&failed);
        if is_kept {
            failed.planned = Some(Box::new(planned.clone()));
        }
        if is_kept || self.written < CAPSULES_MAX {
            let scenario = self.scenario(&planned.plan.scenario);
            self.written += 1;
            failed.capsule = self.write(planned, |folder, capsule| match scenario {
                Some(scenario) => write_with_hosts(folder, capsule, scenario),
                None => folder.write(capsule),
            });
        }
        Some(failed)
    }

    /// Prints a one-line notice for the first run of a distinct failure. The report follows
    /// after the sweep, which may take hours.
    pub(super) fn announce(&self, planned: &PlannedRun, output: &mut Output) {
        if self.arguments.format != Format::Text {
            return;
        }
        let Plan { scenario, seed, .. } = &planned.plan;
        let headline = headline(&planned.run.report.outcome);
        output.line(format!("found: {scenario} seed {seed}: {headline}"));
        output.line("");
        output.flush();
    }

    /// Shrinks the smallest run of each of the first [`REPORTS_MAX`] failure groups and
    /// passes each result to `on_shrunk`.
    pub(super) fn shrink(
        &mut self,
        groups: &mut FailureGroups,
        interruption: &Interruption,
        mut on_shrunk: impl FnMut(&ShrunkRun) -> Result<(), CommandError>,
    ) -> Result<(), CommandError> {
        let count = groups.len().min(REPORTS_MAX);
        if self.arguments.shrink.is_some_and(|limit| limit.is_zero()) || count == 0 {
            return Ok(());
        }
        let bar = progress::bar(count as u64, "shrinking {msg}, {pos} of {len} done");
        for group in groups.iter_mut().take(count) {
            let scenario = self.scenario(&group.scenario);
            if let (Some(scenario), None) = (scenario, &group.shrunk)
                && !interruption.is_requested()
            {
                bar.set_message(group.scenario.clone());
                if let Some(shrunk) = self.shrink_group(scenario, group, interruption)? {
                    // Do not record an interrupted shrink: a resumed sweep may get further.
                    if !interruption.is_requested() {
                        on_shrunk(&shrunk)?;
                    }
                    group.shrunk = Some(shrunk);
                }
            }
            bar.inc(1);
        }
        bar.finish_and_clear();
        Ok(())
    }

    /// Replays the reported runs for their annotations, such as calls to the store and programs' output.
    pub(super) fn annotate(
        &self,
        groups: &mut FailureGroups,
        interruption: &Interruption,
    ) -> Result<(), CommandError> {
        for group in groups.iter_mut().take(REPORTS_MAX) {
            if let Some(run) = group.reported().filter(|_| !interruption.is_requested())
                && let Some(scenario) = self.scenario(&group.scenario)
            {
                let mut watchdog = self.arguments.watchdog.build();
                if is_census(&run.plan) {
                    watchdog = for_census(watchdog);
                }
                let replay = annotate(scenario, run, watchdog)?;
                group.replay = Some(Arc::new(replay));
            }
        }
        Ok(())
    }

    /// Shrinks the smallest run of `group`. Skips killed and census runs, because every attempt would
    /// take as long, and nondeterministic runs, because they cannot be compared.
    fn shrink_group(
        &mut self,
        scenario: &dyn Scenario,
        group: &FailureGroup,
        interruption: &Interruption,
    ) -> Result<Option<ShrunkRun>, CommandError> {
        let smallest = group.smallest.first();
        let Some(planned) = smallest.and_then(|run| run.planned.as_deref()) else {
            return Ok(None);
        };
        let report = &planned.run.report;
        if report.known_digest().is_none()
            || is_census(&planned.plan)
            || matches!(report.outcome, Outcome::Diverged { .. })
        {
            return Ok(None);
        }
        let limits = shrink_limits(self.arguments.shrink).stopped_by(interruption.flag());
        let watchdog = self.arguments.watchdog.build();
        let shrunk = shrink(scenario, planned, limits, watchdog)
            .map_err(|error| CommandError::internal("cannot shrink a failure", &error))?;
        let origin = CapsuleOrigin::new(scenario, planned.plan.clone(), &shrunk.planned, watchdog);
        let capsule = self.write(&shrunk.planned, |folder, capsule| {
            folder.write_shrunk(capsule, &origin)
        });
        let test = capsule.as_deref();
        Ok(Some(ShrunkRun {
            seed: planned.plan.seed,
            test: test.and_then(|capsule| write_test(&shrunk.planned, capsule, self.builtins)),
            capsule,
            result: shrunk,
        }))
    }

    /// Tries to write a capsule. The failure is reported even if the write fails.
    fn write(
        &mut self,
        planned: &PlannedRun,
        write: impl FnOnce(&CapsuleFolder, &Capsule) -> Result<PathBuf, CapsuleWriteError>,
    ) -> Option<PathBuf> {
        let build = match &self.build {
            Some(build) => Ok(build.clone()),
            None => current_build().map(|build| self.build.insert(build).clone()),
        };
        let written = build.and_then(|build| {
            let capsule = Capsule::new(build, planned.plan.clone(), &planned.run);
            write(&self.folder, &capsule).map_err(|error| capsule_error(&error))
        });
        match written {
            Ok(path) => Some(path),
            Err(error) => {
                self.unwritten += 1;
                if self.unwritten == 1 {
                    error.print();
                }
                None
            }
        }
    }

    /// Reports the number of capsules that could not be written, if there was more than
    /// one.
    pub(super) fn report_unwritten(&self) {
        if self.unwritten > 1 {
            let text = format!("{} capsules could not be written", self.unwritten);
            CommandError::usage(text, "you can still replay each failure by its seed").print();
        }
    }
}

/// Returns a one-line summary of an outcome.
fn headline(outcome: &Outcome) -> String {
    let word = outcome.word();
    match outcome {
        Outcome::Passed => word.to_owned(),
        Outcome::Violated(_) => describe_outcome(outcome),
        Outcome::Stalled { bound, .. } => format!("{word}: {bound}"),
        Outcome::Diverged { index, .. } => format!("{word} at record {index}"),
        Outcome::Panicked { text, .. } => {
            format!(
                "{word}: {}",
                printable(text.lines().next().unwrap_or_default())
            )
        }
    }
}

//! The cost of a search in simulated work, which is the same on every machine.

use std::fmt;
use std::time::Duration;

use crate::plan::Premises;
use crate::record::{RunReport, StallBound};
use crate::run::isolation::{Stopwatch, notify};

/// The minimum time between two progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// The cost of starting a run, in records.
const START: u64 = 500;

/// The same with process hosts, most of whose work leaves no record.
const START_OF_PROCESSES: u64 = 25_000;

/// The number of runs that may last until the watchdog kills them.
const HANGS_MAX: u64 = 2;

/// The work of the runs so far.
#[derive(Debug)]
pub(super) struct Work {
    start: u64,
    pub(super) runs: u64,
    records: u64,
    hangs: u64,
    since_progress: Stopwatch,
}

/// A limit on [`Work`].
#[derive(Debug, Clone, Copy)]
pub(super) struct Budget {
    pub(super) records: u64,
    /// The number of runs that are made however long they are.
    pub(super) runs_min: u64,
}

impl Work {
    pub(super) fn new(premises: Option<&Premises>) -> Self {
        let has_processes = premises.is_some_and(|premises| premises.has_processes);
        let start = if has_processes {
            START_OF_PROCESSES
        } else {
            START
        };
        Self {
            start,
            runs: 0,
            records: 0,
            hangs: 0,
            since_progress: Stopwatch::start(),
        }
    }

    pub(super) fn add(&mut self, report: &RunReport) {
        self.runs += 1;
        // A run that has crashed does not report its records.
        self.records += report
            .known_digest()
            .map_or(START_OF_PROCESSES, |_| self.start + report.records);
        self.hangs += u64::from(report.outcome.is_stalled_on(StallBound::WallClock));
    }

    /// Prints a progress line, if one is due.
    pub(super) fn report_progress(&mut self, activity: fmt::Arguments<'_>) {
        if self.since_progress.elapsed() >= PROGRESS_INTERVAL {
            self.since_progress = Stopwatch::start();
            notify(&format!("{activity}, at run {}", self.runs));
        }
    }

    pub(super) const fn exceeds(&self, budget: Budget) -> bool {
        self.records >= budget.records && self.runs >= budget.runs_min || self.hangs >= HANGS_MAX
    }
}

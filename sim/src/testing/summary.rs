//! The summary of a passing test, with warnings if it exercised nothing.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Write as _};

use serde::{Deserialize, Serialize};

use super::clients::Answered;
use crate::isolation::Separation;
use crate::run_report::RunReport;

/// Totals over all runs of a passing test.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Summary {
    name: String,
    runs: u64,
    messages: u64,
    /// The number of fault episodes in the plans.
    planned: u64,
    /// The number of effective episodes, by fault name.
    effective: BTreeMap<String, u64>,
    /// Whether these are all of the test's runs, so that warnings are meaningful.
    whole: bool,
    pub(super) answered: Answered,
    /// Warnings about kept failures that may no longer test their bugs.
    pub(super) warnings: Vec<String>,
    /// Warnings from inside the runs, which hold even for a single run.
    pub(super) run_warnings: Vec<String>,
}

impl Summary {
    pub(super) fn new(name: &str, separation: Separation) -> Self {
        Self {
            name: name.to_owned(),
            // A property test has further cases.
            whole: separation == Separation::Process,
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, report: &RunReport) {
        self.runs += 1;
        self.messages += report.messages;
        self.planned += report.episodes.len() as u64;
        for episode in report.episodes.iter().filter(|episode| episode.effective) {
            *self.effective.entry(episode.fault.clone()).or_default() += 1;
        }
    }

    /// Prints the summary to stdout, which the harness captures. If `judged` is set, also
    /// prints warnings directly to stderr.
    #[expect(
        clippy::print_stdout,
        reason = "the output of a test belongs to its harness"
    )]
    pub(super) fn tell(&self, judged: bool) {
        // A property test would print it once per case.
        if self.whole {
            println!("{self}");
        }
        for doubt in self.doubts().iter().filter(|_| judged) {
            warn(doubt);
        }
        for warning in &self.run_warnings {
            warn(&format!("{}: {warning}", self.name));
        }
    }

    /// Returns warnings that suggest the test exercised nothing.
    pub(super) fn doubts(&self) -> Vec<String> {
        let (name, planned) = (&self.name, self.planned);
        let mut doubts = self.warnings.clone();
        if !self.whole {
            return doubts;
        }
        if planned > 0 && self.effective.is_empty() {
            doubts.push(format!(
                "{name} passed, but none of its {planned} planned faults had any effect: check \
                 that they overlap with the workload"
            ));
        }
        if self.answered.asked > 0 && self.answered.ok == 0 {
            let error = self.answered.error.as_deref().unwrap_or("none");
            doubts.push(format!(
                "{name} passed, but none of the {} operations of its clients ever succeeded; the \
                 last error: {error}",
                self.answered.asked
            ));
        }
        doubts
    }
}

/// Prints a warning directly to stderr, which the test harness does not capture.
pub(super) fn warn(text: &str) {
    // A failed write does not fail the test.
    drop(writeln!(io::stderr(), "warning: {text}"));
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, runs, .. } = self;
        let noun = if *runs == 1 { "run" } else { "runs" };
        write!(
            f,
            "{name}: {runs} {noun} passed, {} messages",
            self.messages
        )?;
        if self.planned > 0 {
            let effective: u64 = self.effective.values().sum();
            write!(f, ", {effective} of {} faults effective", self.planned)?;
            for (index, (fault, times)) in self.effective.iter().enumerate() {
                write!(f, "{}{times} {fault}", if index == 0 { " (" } else { ", " })?;
            }
            if effective > 0 {
                f.write_str(")")?;
            }
        }
        if self.answered.asked > 0 {
            let Answered { asked, ok, .. } = self.answered;
            write!(f, ", {ok} of {asked} client operations ok")?;
        }
        Ok(())
    }
}

//! The summary of a passing test, with warnings if it exercised nothing.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::io::{self, Write as _};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::clients::{CountsByName, OperationCounts};
use crate::fault::names::describe_left_out;
use crate::fault::{Fault, Start};
use crate::record::{PlannedRun, RunReport};
use crate::run::isolation::{Separation, case_generator, is_echo};
use crate::run::os::{self, MomentCounts, RunCounts};

/// The number of calls from which an operation that never succeeds gets a warning.
const INVOCATIONS_MIN: u64 = 10;

/// Totals over all runs of a passing test.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Summary {
    name: String,
    runs: u64,
    messages: u64,
    /// The number of fault episodes in the plans.
    planned: u64,
    /// The names of their faults, and of those of calls.
    planned_faults: BTreeSet<String>,
    /// The number of episodes that calls have started.
    pub(super) called: u64,
    /// Whether any of those has had an effect, by fault name.
    call_effects: BTreeMap<String, bool>,
    /// The number of effective episodes of the plans, by fault name.
    effective: BTreeMap<String, u64>,
    /// The kinds of faults that the test scheduled by name, and so expects to be effective.
    pub(super) scheduled: BTreeSet<String>,
    /// Whether each of those faults has started in any run, by kind and time.
    starts: BTreeMap<(String, Duration), bool>,
    /// Whether these are all of the test's runs, so that warnings are meaningful.
    is_whole_test: bool,
    pub(super) operations: CountsByName,
    /// The operations in the histories that the programs of a workload have printed.
    printed: Option<os::OperationCounts>,
    moments: MomentCounts,
    /// The operations whose errors the test allows.
    pub(super) may_fail: Vec<String>,
    /// The searches for kept failures, and what was not checked.
    pub(super) notes: Vec<String>,
    /// Warnings that a pass may not mean what it should, which hold even for a single run.
    pub(super) warnings: Vec<String>,
    /// The reachability assertions that held in no run.
    pub(super) never_held: Vec<String>,
    /// Warnings from inside the runs, which hold even for a single run.
    pub(super) run_warnings: Vec<String>,
}

impl Summary {
    pub(super) fn new(name: &str, separation: Separation) -> Self {
        Self {
            name: name.to_owned(),
            // A property test has further cases.
            is_whole_test: separation == Separation::Process,
            ..Self::default()
        }
    }

    pub(super) fn add(&mut self, report: &RunReport) {
        self.runs += 1;
        self.messages += report.messages;
        for episode in &report.episodes {
            self.planned_faults.insert(episode.fault.clone());
            if episode.is_from_call() {
                self.called += 1;
                *self.call_effects.entry(episode.fault.clone()).or_default() |= episode.effective;
                continue;
            }
            self.planned += 1;
            if episode.effective {
                *self.effective.entry(episode.fault.clone()).or_default() += 1;
            }
        }
    }

    pub(super) fn add_starts(&mut self, scheduled: &[(&str, Duration)], planned: &PlannedRun) {
        let PlannedRun { plan, run } = planned;
        for (episode, report) in plan.episodes.iter().zip(&run.report.episodes) {
            if let Start::At(at) = episode.start
                && scheduled.contains(&(episode.fault.word(), at))
            {
                *self.starts.entry((report.fault.clone(), at)).or_default() |= report.fired;
            }
        }
    }

    pub(super) fn add_counts(&mut self, counts: Option<RunCounts>) {
        let counts = counts.unwrap_or_default();
        if let Some(operations) = counts.operations {
            *self.printed.get_or_insert_default() += operations;
        }
        self.moments.absorb(counts.moments);
    }

    /// Returns the line with the numbers of printed operations, if there are any.
    pub(super) fn describe_printed(&self) -> Option<String> {
        Some(format!("operations of all runs: {}", self.printed?))
    }

    /// Prints the summary to stdout, which the harness captures.
    #[expect(
        clippy::print_stdout,
        reason = "the output of a test belongs to its harness"
    )]
    pub(super) fn print(&self) {
        // A property test would print it once per case.
        if self.is_whole_test && !is_echo() {
            println!("{self}");
        }
    }

    /// Prints the warnings directly to stderr, but those about faults and assertions only if
    /// `with_coverage` is set.
    pub(super) fn warn(&self, with_coverage: bool) {
        let warnings = if with_coverage {
            self.coverage_warnings()
        } else {
            [self.warnings.clone(), self.operation_warnings()].concat()
        };
        for warning in &warnings {
            warn(warning);
        }
        for warning in &self.run_warnings {
            warn(&format!("{}: {warning}", self.name));
        }
    }

    /// Returns warnings that suggest the test exercised nothing.
    pub(super) fn coverage_warnings(&self) -> Vec<String> {
        let name = &self.name;
        let planned = self.planned;
        let mut warnings = self.warnings.clone();
        if !self.is_whole_test {
            return warnings;
        }
        if planned > 0 && self.effective.is_empty() {
            warnings.push(format!(
                "{name} passed, but none of its {planned} planned faults had any effect: check \
                 that they overlap with the workload"
            ));
        } else {
            let is_unused = |fault: &&String| !self.effective.contains_key(*fault);
            for fault in self.scheduled.iter().filter(is_unused) {
                warnings.push(format!(
                    "{name} passed, but its scheduled {fault} had no effect: check that it \
                     overlaps with the workload, and that its target exists at that time"
                ));
            }
        }
        for (fault, _) in self.call_effects.iter().filter(|(_, effect)| !**effect) {
            warnings.push(format!(
                "{name} passed, but no {fault} from a call had any effect: check that its hosts \
                 are in use before the fault ends"
            ));
        }
        for ((fault, at), has_started) in &self.starts {
            if !has_started && self.effective.contains_key(fault) {
                warnings.push(format!(
                    "{name} passed, but its scheduled {fault} at {at:?} never started: check that \
                     the run lasts that long, and that its target exists at that time"
                ));
            }
        }
        for assertion in &self.never_held {
            // A test need not reach every case of the library.
            if !assertion.starts_with("steadfast.") {
                warnings.push(format!(
                    "{name} passed, but the assertion {assertion:?} held in none of its runs"
                ));
            }
        }
        warnings.extend(self.operation_warnings());
        warnings
    }

    fn total_counts(&self) -> OperationCounts {
        let mut total = OperationCounts::default();
        for counts in self.operations.values() {
            total.add(counts.clone());
        }
        total
    }

    /// Returns warnings about the clients' operations that never succeeded.
    fn operation_warnings(&self) -> Vec<String> {
        let name = &self.name;
        let mut warnings = Vec::new();
        if !self.is_whole_test {
            return warnings;
        }
        let total = self.total_counts();
        if total.invoked > 0 && total.ok == 0 {
            let error = total.error.as_deref().unwrap_or("none");
            warnings.push(format!(
                "{name} passed, but none of the {} operations of its clients ever succeeded; the \
                 last error: {error}",
                total.invoked
            ));
            return warnings;
        }
        for (operation, counts) in &self.operations {
            let has_always_failed = counts.ok == 0 && counts.invoked >= INVOCATIONS_MIN;
            if has_always_failed && !self.may_fail.contains(operation) {
                warnings.push(format!(
                    "{name} passed, but all {} calls of its operation `{operation}` failed; the last \
                     error: {}",
                    counts.invoked,
                    counts.error.as_deref().unwrap_or("none")
                ));
            }
        }
        warnings
    }
}

/// Warns that a test's runs share its process. Those of a property test always do, so it gets a
/// warning only if it `checks_tasks`. Returns `false` if an earlier call has said everything.
pub(super) fn warn_if_not_isolated(name: &str, checks_tasks: bool) -> bool {
    thread_local! {
        /// Whether an earlier call has warned, and whether that one checked tasks.
        static WARNED: Cell<Option<bool>> = const { Cell::new(None) };
    }
    if WARNED.get() >= Some(checks_tasks) {
        return false;
    }
    WARNED.set(Some(checks_tasks));
    if checks_tasks {
        warn(&format!(
            "{name} runs on threads, where `.check_tasks()` finds orphans and swallowed errors, but counts no leaks"
        ));
    }
    if case_generator().is_none() {
        warn(&format!(
            "{name} runs on threads instead of processes, because a second execution of the test \
             does not make the same call: statics are not reset, orphans need `.check_tasks()`, and \
             a failure is not shrunk and has no logs\n  call it from the thread of a `#[test]`, with \
             the same cases in every execution"
        ));
    }
    true
}

/// Prints a warning directly to stderr, which the test harness does not capture.
pub(super) fn warn(text: &str) {
    if is_echo() {
        return;
    }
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
        if self.called > 0 {
            write!(f, ", faults from calls: {}", self.called)?;
        }
        let OperationCounts { invoked, ok, .. } = self.total_counts();
        if invoked > 0 {
            write!(f, ", {ok} of {invoked} client operations ok")?;
        }
        write!(f, "\n{}", describe_left_out(self.planned_faults.iter()))?;
        for line in self.describe_printed().iter().chain(&self.notes) {
            write!(f, "\n{line}")?;
        }
        // Only these faults hit moments. A `RunReport` has just the names of its faults.
        let hitting = [Fault::Crash { wipe_disk: false }, Fault::Kill];
        let has_hit = hitting
            .iter()
            .any(|fault| self.effective.contains_key(fault.word()));
        if !self.moments.is_empty() && has_hit {
            write!(f, "\n{}", self.moments.describe(false))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_adds_up_the_printed_operations_of_all_runs() {
        let mut summary = Summary::new("orders", Separation::Process);
        summary.add_counts(None);
        assert!(!summary.to_string().contains("operations"));
        let counts = os::OperationCounts {
            ok: 3,
            fail: 2,
            info: 1,
        };
        for _ in 0..2 {
            summary.add_counts(Some(RunCounts {
                operations: Some(counts),
                ..RunCounts::default()
            }));
        }
        let line = "\noperations of all runs: 6 ok, 4 fail, 2 info";
        assert!(summary.to_string().ends_with(line), "{summary}");
    }
}

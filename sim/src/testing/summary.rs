//! The summary of a test whose runs have passed, and the doubts about what they have exercised.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::clients::{CountsByName, OperationCounts};
use crate::fault::names::describe_left_out;
use crate::fault::{Fault, Start};
use crate::record::{PlannedRun, RunReport};
use crate::run::isolation::{Separation, is_echo};
use crate::run::os::{self, MomentCounts, RunCounts};
use crate::search::verdict::{Doubt, Evidence, doubts};
use crate::trace::Digest;
use crate::trace::render::OneLine;

/// The number of calls from which an operation that never succeeds is a doubt.
const INVOCATIONS_MIN: u64 = 10;

/// The site by which a test accepts faults that have no effect.
pub(super) const IDLE_FAULTS: &str = "idle faults";

/// Totals over all runs of a passing test.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Summary {
    name: String,
    runs: u64,
    /// The number of seeds that have passed only without preemption, because the test notices yields.
    pub(super) unpreempted: u64,
    /// The digest of the first seed.
    pub(super) first_digest: Option<Digest>,
    messages: u64,
    /// The number of fault episodes in the plans.
    planned: u64,
    /// The names of their faults, and of those of calls.
    planned_faults: BTreeSet<String>,
    /// The number of episodes that calls have started.
    called: u64,
    /// Whether any of those has had an effect, by fault name.
    call_effects: BTreeMap<String, bool>,
    /// The number of effective episodes of the plans, by fault name.
    effective: BTreeMap<String, u64>,
    /// The kinds of faults that the test scheduled by name, and so expects to be effective.
    pub(super) scheduled: BTreeSet<String>,
    /// Whether each of those faults has had an effect in any run, by kind and time.
    scheduled_effects: BTreeMap<(String, Duration), bool>,
    /// Whether these are all of the test's runs, so that their coverage is meaningful.
    is_whole_test: bool,
    /// Whether the environment has selected one seed or capsule, which need not exercise everything.
    pub(super) is_replay: bool,
    /// Whether the test allows [`IDLE_FAULTS`].
    pub(super) may_idle: bool,
    /// Whether its faults test nothing unless its clients reach its hosts.
    pub(super) needs_messages: bool,
    pub(super) operations: CountsByName,
    /// The operations in the histories that the programs of a workload have printed.
    printed: Option<os::OperationCounts>,
    moments: MomentCounts,
    /// The operations whose errors the test allows.
    pub(super) may_fail: Vec<String>,
    /// The searches for kept failures, and what was not checked.
    pub(super) notes: Vec<String>,
    /// The checks that could not run or could not decide, even in a single run.
    pub(super) unchecked: Vec<Doubt>,
    /// The reachability assertions that held in no run.
    pub(super) never_held: Vec<String>,
    /// The failovers that the workload has never met.
    pub(super) missed_failovers: Vec<Doubt>,
    /// The requests that have never succeeded, and a body that the faults have never met.
    pub(super) missed_workloads: Vec<Doubt>,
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

    pub(super) fn add_scheduled(&mut self, scheduled: &[(&str, Duration)], planned: &PlannedRun) {
        let PlannedRun { plan, run } = planned;
        for (episode, report) in plan.episodes.iter().zip(&run.report.episodes) {
            if let Start::At(at) = episode.start
                && scheduled.contains(&(episode.fault.word(), at))
            {
                let entry = self.scheduled_effects.entry((report.fault.clone(), at));
                *entry.or_default() |= report.effective;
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

    /// Returns the reasons why the test is inconclusive.
    pub(super) fn doubts(&self) -> Vec<Doubt> {
        let unchecked = self.unchecked.clone();
        if !self.is_whole_test || self.is_replay {
            return doubts(Evidence {
                unchecked,
                ..Evidence::default()
            });
        }
        let (planned_faults, missed_faults) = if self.may_idle {
            (0, Vec::new())
        } else {
            (self.planned, self.missed_faults())
        };
        let mut failed = self.failed_operations();
        // Without faults, a test has no reason to ignore an error, and may well expect one. The doubts
        // about clients are more precise, because they have the last error.
        if failed.is_empty() && self.planned > 0 {
            failed.clone_from(&self.missed_workloads);
        }
        let missed = [
            missed_faults,
            failed,
            self.missed_failovers.clone(),
            unchecked,
        ];
        doubts(Evidence {
            is_test_file: false,
            planned_faults,
            effective_faults: self.effective.values().sum(),
            never_held: self.never_held.clone(),
            unchecked: missed.concat(),
        })
    }

    /// Returns a doubt for each fault that the test has scheduled or called in vain.
    fn missed_faults(&self) -> Vec<Doubt> {
        let mut missed = Vec::new();
        if self.needs_messages && self.messages == 0 {
            missed.push(Doubt::new(
                "no client ever reached a host",
                "check the names and ports, and that each host listens on 0.0.0.0 and keeps running",
            ));
        }
        // If no fault at all has had an effect, one doubt says so.
        let is_unused = |fault: &&String| !self.effective.contains_key(*fault);
        if !self.effective.is_empty() {
            for fault in self.scheduled.iter().filter(is_unused) {
                missed.push(Doubt::new(
                    format!("its scheduled {fault} had no effect"),
                    "check that it overlaps with the workload, and that its target exists at that time",
                ));
            }
        }
        for (fault, _) in self.call_effects.iter().filter(|(_, effect)| !**effect) {
            missed.push(Doubt::new(
                format!("no {fault} from a call had any effect"),
                "check that its hosts are in use before the fault ends",
            ));
        }
        for ((fault, at), has_effect) in &self.scheduled_effects {
            if !has_effect && self.effective.contains_key(fault) {
                missed.push(Doubt::new(
                    format!("its scheduled {fault} at {at:?} had no effect"),
                    "check that the run lasts that long, and that its target is in use at that time",
                ));
            }
        }
        missed
    }

    fn total_counts(&self) -> OperationCounts {
        let mut total = OperationCounts::default();
        for counts in self.operations.values() {
            total.add(counts.clone());
        }
        total
    }

    /// Returns a doubt for each operation of the clients that has never succeeded.
    fn failed_operations(&self) -> Vec<Doubt> {
        let last_error = |counts: &OperationCounts| {
            let error = counts.error.as_deref().unwrap_or("none");
            format!("fix the cause of the last error: {}", OneLine(error))
        };
        let total = self.total_counts();
        if total.invoked > 0 && total.ok == 0 {
            let reason = format!(
                "none of the {} operations of its clients succeeded",
                total.invoked
            );
            return vec![Doubt::new(reason, last_error(&total))];
        }
        let mut failed = Vec::new();
        for (operation, counts) in &self.operations {
            let has_always_failed = counts.ok == 0 && counts.invoked >= INVOCATIONS_MIN;
            if has_always_failed && !self.may_fail.contains(operation) {
                let reason = format!(
                    "all {} calls of its operation `{operation}` failed",
                    counts.invoked
                );
                failed.push(Doubt::new(reason, last_error(counts)));
            }
        }
        failed
    }
}

/// Returns the message with which an inconclusive test panics.
pub(super) fn inconclusive(name: &str, doubts: &[Doubt]) -> String {
    let mut text = format!("{name}: inconclusive");
    for doubt in doubts {
        text += &format!("\n  {}", doubt.to_string().replace('\n', "\n  "));
    }
    text
}

/// Prints a line to stdout, which the harness captures.
#[expect(
    clippy::print_stdout,
    reason = "the output of a test belongs to its harness"
)]
pub(super) fn note(text: &str) {
    if !is_echo() {
        println!("note: {text}");
    }
}

impl fmt::Display for Summary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, runs, .. } = self;
        let noun = if *runs == 1 { "run" } else { "runs" };
        let result = if self.doubts().is_empty() {
            "passed"
        } else {
            "without a verdict"
        };
        write!(
            f,
            "{name}: {runs} {noun} {result}, {} messages",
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
        if self.unpreempted > 0 {
            write!(
                f,
                "\nseeds without task switches at ready operations, which the test notices: {}",
                self.unpreempted
            )?;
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

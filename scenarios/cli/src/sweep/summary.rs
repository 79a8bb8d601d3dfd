//! The summary of a sweep, as tables or as one JSON object.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::builder::styling::{AnsiColor, Style};
use indicatif::HumanCount;
use serde::Serialize;
use steadfast_host::__private::Inconclusive;
use steadfast_sim::__private::host::{MomentCounts, OperationCounts};
use steadfast_sim::__private::{describe_key, describe_left_out};
use steadfast_sim::report::FailureReport;
use steadfast_sim::sweep::{FaultFigures, ScenarioFigures};
use steadfast_sim::trace::Digest;

use super::failure_groups::{FailureGroup, GROUPS_MAX};
use super::results::{Totals, effects_by_kind};
use super::shard::Shard;
use crate::catalogue::{Builtins, Catalogue};
use crate::exit_code::ExitCode;
use crate::output::Output;
use crate::output::rows::Rows;
use crate::output::table::{Table, abbreviate, pluralize};
use crate::shell::{capsule_command, further_commands, program, shell_quote};
use crate::target::Replay;
use crate::test_file::is_test_file;

/// Maximum number of distinct failures that are shrunk and reported in full.
pub(crate) const REPORTS_MAX: usize = 8;

const RED: Style = AnsiColor::Red.on_default().bold();
const GREEN: Style = AnsiColor::Green.on_default();

/// The completion status of a sweep and the verbosity of its summary.
#[derive(Default)]
pub(crate) struct SummaryOptions {
    /// Number of planned runs, if the sweep is incomplete.
    pub(crate) planned: Option<u64>,
    /// Whether a signal interrupted the sweep.
    pub(crate) was_interrupted: bool,
    /// Whether that signal prevented or ended the census of a test file.
    pub(crate) was_census_interrupted: bool,
    /// The exit code of an error in the sweep itself.
    pub(crate) error: Option<ExitCode>,
    /// The reachability assertions that held in no run.
    pub(crate) never_held: Vec<String>,
    /// Whether the text omits those assertions, because the sweep is too short to reach them.
    pub(crate) hides_assertions: bool,
    /// Whether another release has made the runs, so that their checks are unknown.
    pub(crate) is_of_other_release: bool,
    /// Whether to print a row for every scenario and fault, even if the sweep has passed.
    pub(crate) verbose: bool,
}

/// The report that is printed at the end of a sweep.
#[derive(Serialize)]
pub(crate) struct Summary {
    pub(super) seeds: String,
    /// The shard, if the sweep was sharded.
    #[serde(skip_serializing_if = "Option::is_none")]
    shard: Option<Shard>,
    pub(super) scenarios: Vec<ScenarioFigures>,
    total: ScenarioFigures,
    faults: BTreeMap<String, FaultFigures>,
    /// The operations of a test file's histories.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) operations: Option<OperationCounts>,
    /// The kinds of moment that a test file's hosts have reached.
    #[serde(skip_serializing_if = "MomentCounts::is_empty")]
    moments: MomentCounts,
    pub(super) failures: Vec<Failure>,
    /// Digest of all runs, ordered by scenario and seed. Independent of the number of jobs.
    digest: Digest,
    pub(super) wall_seconds: f64,
    seeds_per_second: f64,
    simulated_per_wall_second: f64,
    /// Number of planned runs, if the sweep is incomplete.
    #[serde(skip_serializing_if = "Option::is_none")]
    interrupted_of: Option<u64>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    assertions_never_held: Vec<String>,
    /// The reasons why a test file is inconclusive.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) warnings: Vec<String>,
    /// The checks of a test file that have not run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) notes: Vec<String>,
    /// Whether no run failed, but the runs do not support a verdict.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) inconclusive: bool,
    #[serde(skip)]
    options: SummaryOptions,
}

/// Runs of one scenario that failed the same way.
#[derive(Serialize)]
pub(crate) struct Failure {
    pub(crate) scenario: String,
    /// The key of the outcome.
    pub(crate) outcome: String,
    /// Number of seeds that failed this way.
    count: u64,
    /// The first of those seeds.
    seeds: Vec<u64>,
    /// The capsule of the first run.
    capsule: Option<PathBuf>,
    /// The command that replays the first run.
    command: String,
    /// A few seeds with small plans, the smallest first.
    smallest: Vec<u64>,
    /// The result of shrinking the smallest run.
    #[serde(skip_serializing_if = "Option::is_none", rename = "small")]
    shrunk: Option<ShrunkSummary>,
    /// The full failure report.
    #[serde(skip)]
    pub(crate) report: Option<String>,
    #[serde(skip)]
    inconclusive: Option<Inconclusive>,
}

/// A shrunk run.
#[derive(Serialize)]
struct ShrunkSummary {
    seed: u64,
    faults: u64,
    operations: u64,
    nodes: u32,
    /// Number of runs that shrinking took.
    runs: u64,
    capsule: Option<PathBuf>,
    /// Path of the generated test that replays the capsule.
    test: Option<PathBuf>,
    command: Option<String>,
}

impl Failure {
    fn new(group: &FailureGroup) -> Self {
        Self {
            scenario: group.scenario.clone(),
            outcome: group.outcome.clone(),
            count: group.count,
            seeds: group.seeds.clone(),
            capsule: group.capsule.clone(),
            command: group.command.clone(),
            smallest: group.smallest.iter().map(|failed| failed.seed).collect(),
            shrunk: group.shrunk.as_ref().map(|shrunk| ShrunkSummary {
                seed: shrunk.seed,
                faults: shrunk.result.after.episodes,
                operations: shrunk.result.after.operations,
                nodes: shrunk.result.after.nodes,
                runs: shrunk.result.runs,
                capsule: shrunk.capsule.clone(),
                test: shrunk.test.clone(),
                command: (shrunk.capsule.as_deref())
                    .map(|capsule| capsule_command("replay", capsule)),
            }),
            report: failure_report(group),
            inconclusive: group.inconclusive(),
        }
    }

    /// Returns the report for text output, whose first line states if the run is shrunk.
    fn text(&self) -> Option<String> {
        let mut report = self.report.clone()?;
        if self.inconclusive.is_some() {
            report = report.replacen(": violated\n", ": inconclusive\n", 1);
        }
        Some(match self.shrunk {
            Some(ShrunkSummary {
                capsule: Some(_), ..
            }) => report.replacen('\n', " (shrunk run)\n", 1),
            Some(_) | None => report,
        })
    }

    /// Returns the kind of the outcome, such as `violated`. It is the first segment of the key,
    /// which is all that the journal of a sweep stores for every failed run.
    pub(crate) fn kind(&self) -> &str {
        let key = self.outcome.as_str();
        key.split_once('/').map_or(key, |(kind, _)| kind)
    }

    /// Returns one line with the scenario, the outcome and the number of failed runs.
    pub(crate) fn headline(&self) -> String {
        format!(
            "{}: {} in {}",
            self.scenario,
            self.outcome,
            pluralize(self.count, "run")
        )
    }
}

impl Summary {
    pub(crate) fn new(total: Totals, options: SummaryOptions) -> Self {
        let sum = total.sum();
        // Avoid dividing by zero if the sweep took no time.
        let wall_seconds = total.wall.as_secs_f64();
        let per_second = |amount: f64| {
            if wall_seconds > 0.0 {
                amount / wall_seconds
            } else {
                0.0
            }
        };
        Self {
            seeds: total.seeds.to_string(),
            shard: (total.shard != Shard::WHOLE).then_some(total.shard),
            failures: total.groups.iter().map(Failure::new).collect(),
            scenarios: total.scenarios,
            faults: total.faults,
            operations: total.operations,
            moments: total.moments,
            digest: total.digest,
            wall_seconds,
            seeds_per_second: per_second(sum.runs as f64),
            simulated_per_wall_second: per_second(sum.simulated.as_secs_f64()),
            total: sum,
            interrupted_of: options.planned,
            warnings: total
                .findings
                .doubts
                .into_iter()
                .map(String::from)
                .collect(),
            notes: total.findings.notes,
            assertions_never_held: options.never_held.clone(),
            inconclusive: options.error == Some(ExitCode::Unknown),
            options,
        }
    }

    /// Returns the number of runs that have finished without a verdict.
    fn undecided(&self) -> u64 {
        let failures = self.failures.iter();
        let undecided = failures.filter(|failure| failure.inconclusive.is_some());
        undecided.map(|failure| failure.count).sum()
    }

    /// Returns the most severe exit code.
    pub(crate) fn worst(&self) -> ExitCode {
        let total = &self.total;
        let undecided = self.undecided();
        let codes = [
            (total.stalled > 0).then_some(ExitCode::Stalled),
            (total.panicked > 0).then_some(ExitCode::Panicked),
            (undecided > 0).then_some(ExitCode::Unknown),
            // The outcome of an undecided run is a violation too.
            (total.violated > undecided).then_some(ExitCode::Violated),
            (total.diverged > 0).then_some(ExitCode::Diverged),
            self.options
                .was_interrupted
                .then_some(ExitCode::Interrupted),
            self.options.error,
        ];
        codes
            .into_iter()
            .flatten()
            .max()
            .unwrap_or(ExitCode::Passed)
    }

    /// Returns whether an error has ended the sweep, as when a run was killed from outside.
    pub(crate) const fn has_error(&self) -> bool {
        self.options.error.is_some() && !self.inconclusive
    }

    /// Describes how many runs completed, if the sweep is incomplete.
    pub(crate) fn shortfall(&self) -> Option<String> {
        let planned = self.interrupted_of.or(self
            .options
            .was_census_interrupted
            .then_some(self.total.runs))?;
        let word = if self.options.was_interrupted || self.has_error() {
            "INTERRUPTED"
        } else {
            "stopped"
        };
        let runs = HumanCount(self.total.runs);
        if self.total.runs >= planned {
            // With `--for`, the planned runs include only the seeds that have started.
            return Some(format!("{word} after {runs} runs"));
        }
        let planned = HumanCount(planned);
        Some(format!("{word} after {runs} of {planned} runs"))
    }

    /// Returns the number of runs that were checked for both orphaned tasks and swallowed errors.
    fn guarantee_runs(&self, catalogue: &Catalogue) -> u64 {
        if self.options.is_of_other_release {
            return 0;
        }
        let checked = self.scenarios.iter().filter(|figures| {
            let entry = catalogue
                .iter()
                .find(|entry| *entry.scenario.name() == *figures.name);
            entry.is_some_and(|entry| (catalogue.builtins.checks_guarantees)(&*entry.scenario))
        });
        checked.map(|figures| figures.runs).sum()
    }

    /// Returns whether the text has only a few lines.
    pub(crate) fn is_short(&self) -> bool {
        self.worst() == ExitCode::Passed && !self.options.verbose
    }

    pub(crate) fn write_text(&self, catalogue: &Catalogue, output: &mut Output) {
        if self.is_short() {
            self.write_missed_assertions(output);
        } else {
            self.write_details(catalogue, output);
        }
        self.write_verdict(catalogue, output);
    }

    /// Prints one line about the assertions that held in no run.
    fn write_missed_assertions(&self, output: &mut Output) {
        let names = &self.assertions_never_held;
        if names.is_empty() || self.options.hides_assertions {
            return;
        }
        let count = pluralize(names.len() as u64, "reachability assertion");
        if self.is_of_test_file() {
            // Each stands for a check or a fault that the file requests.
            let names = Vec::from_iter(names.iter().map(|name| name.escape_debug().to_string()));
            output.line(format!("{count} held in no run: {}", names.join("; ")));
        } else {
            output.line(format!("{count} held in no run"));
        }
    }

    fn is_of_test_file(&self) -> bool {
        (self.scenarios.iter()).any(|scenario| is_test_file(&scenario.name))
    }

    fn write_details(&self, catalogue: &Catalogue, output: &mut Output) {
        for failure in self.failures.iter().take(REPORTS_MAX) {
            if let Some(report) = failure.text() {
                output.line(report);
                output.line("");
            }
        }
        self.write_scenarios(&catalogue.builtins, output);
        if self.options.verbose && !self.faults.is_empty() {
            output.line("");
            self.write_faults(output);
        }
        // For a single failure, the table would repeat its report.
        let failures = self.failures.len();
        if failures > 1 || self.has_unreported() || (self.options.verbose && failures > 0) {
            output.line("");
            self.write_failures(output);
        }
        if !self.assertions_never_held.is_empty() && !self.options.hides_assertions {
            output.line("");
            output.line("Reachability assertions that held in no run:");
            for name in &self.assertions_never_held {
                output.line(format!("  {}", name.escape_debug()));
            }
        }
        output.line("");
        self.write_coverage(output);
    }

    fn write_verdict(&self, catalogue: &Catalogue, output: &mut Output) {
        if let Some(operations) = self.operations {
            output.line(format!("operations: {operations}"));
        }
        let shard = match self.shard {
            Some(shard) => format!(" in shard {shard}"),
            None => String::new(),
        };
        let figures = if self.is_short() {
            let faults = pluralize(self.total.effective, "effective fault");
            format!("{faults}; --verbose shows more")
        } else {
            format!(
                "{} runs/s, {}x real time",
                rate(self.seeds_per_second),
                rate(self.simulated_per_wall_second),
            )
        };
        output.line(format!(
            "{} of seeds {}{shard} in {:.1} s: {figures}",
            pluralize(self.total.runs, "run"),
            self.seeds,
            self.wall_seconds,
        ));
        output.line(format!("digest of all runs: {}", self.digest));
        let guarantee_runs = self.guarantee_runs(catalogue);
        if guarantee_runs > 0 && self.worst() == ExitCode::Passed {
            output.line(format!(
                "no orphaned task and no swallowed error: checked in {} of {}",
                HumanCount(guarantee_runs),
                pluralize(self.total.runs, "run"),
            ));
        }
        if let Some(shortfall) = self.shortfall() {
            output.line(shortfall);
        }
        let failed = self.total.runs - self.total.passed - self.undecided();
        let (style, verdict) = match failed {
            0 if self.total.runs == 0 && self.worst() <= ExitCode::Interrupted => {
                (RED, "no run has completed".to_owned())
            }
            0 if self.worst() == ExitCode::Passed => (GREEN, "passed".to_owned()),
            // Whether the runs have tested anything is judged only for a complete sweep.
            0 if self.worst() <= ExitCode::Interrupted => {
                (Style::new(), "no completed run has failed".to_owned())
            }
            0 if self.worst() == ExitCode::Unknown => (RED, "INCONCLUSIVE".to_owned()),
            0 => (RED, "the sweep itself FAILED".to_owned()),
            _ => (RED, format!("FAILED: {}", pluralize(failed, "run"))),
        };
        output.line(format!("{style}{verdict}{style:#}"));
    }

    fn write_scenarios(&self, builtins: &Builtins, output: &mut Output) {
        let Rows { are_grouped, rows } =
            Rows::new(&self.scenarios, self.options.verbose, builtins, |member| {
                (&member.name, None)
            });
        let mut headings = match are_grouped {
            true => vec!["DOMAIN", "SCENARIOS", "RUNS"],
            false => vec!["SCENARIO", "RUNS"],
        };
        let has_failed = self.total.passed < self.total.runs;
        if has_failed {
            headings.push("FAILED");
        }
        headings.extend(["FAULTS", "MESSAGES", "TASKS", "SIMULATED"]);
        let mut table = Table::new(&headings, 1..headings.len());
        let total = (rows.len() > 1).then(|| ("all", self.scenarios.iter().collect()));
        // The first line is the header.
        let mut failing = vec![false];
        for (label, members) in rows.into_iter().chain(total) {
            let mut figures = members[0].clone();
            for member in &members[1..] {
                figures.absorb(member);
            }
            let failed = figures.runs - figures.passed;
            failing.push(failed > 0);
            let mut cells = vec![label.to_owned()];
            cells.extend(are_grouped.then(|| members.len().to_string()));
            cells.push(abbreviate(figures.runs));
            if has_failed {
                cells.push(abbreviate(failed));
            }
            cells.extend([
                abbreviate(figures.effective),
                abbreviate(figures.messages),
                abbreviate(figures.tasks),
                format!("{} s", abbreviate(figures.simulated.as_secs())),
            ]);
            table.row(cells);
        }
        for (line, has_failed) in table.lines().into_iter().zip(failing) {
            if has_failed {
                output.line(format!("{RED}{line}{RED:#}"));
            } else {
                output.line(line);
            }
        }
    }

    fn write_coverage(&self, output: &mut Output) {
        if self.worst() == ExitCode::Passed && self.is_of_test_file() {
            output.line(describe_left_out(self.faults.keys()));
            let effects = effects_by_kind(&self.faults).into_iter();
            let unused =
                Vec::from_iter(effects.filter_map(|(kind, count)| (count == 0).then_some(kind)));
            if !unused.is_empty() {
                output.line(format!("faults without effect: {}", unused.join(", ")));
            }
        }
        let is_planned = |fault: &str| self.faults.contains_key(fault);
        if !self.moments.is_empty() && (is_planned("crash") || is_planned("kill")) {
            output.line(self.moments.describe(self.options.verbose));
        }
    }

    fn write_faults(&self, output: &mut Output) {
        let mut table = Table::new(&["FAULT", "PLANNED", "FIRED", "EFFECTIVE", "HEALED"], 1..5);
        for (fault, figures) in &self.faults {
            table.row([
                fault.clone(),
                HumanCount(figures.planned).to_string(),
                HumanCount(figures.fired).to_string(),
                HumanCount(figures.effective).to_string(),
                HumanCount(figures.healed).to_string(),
            ]);
        }
        output.table(table);
    }

    fn write_failures(&self, output: &mut Output) {
        let mut table = Table::new(&["FAILURE", "RUNS", "SMALLEST SEEDS"], 1..2);
        for failure in &self.failures {
            let seeds: Vec<_> = failure.smallest.iter().map(u64::to_string).collect();
            table.row([
                &failure.scenario,
                &HumanCount(failure.count).to_string(),
                &seeds.join(" "),
            ]);
        }
        // The names and keys go between the rows, so that they do not widen the first column.
        let mut lines = table.lines().into_iter();
        output.line(lines.next().unwrap_or_default());
        for (line, failure) in lines.zip(&self.failures) {
            output.line(line);
            if let Some(names) = describe_key(&failure.outcome) {
                output.line(format!("  {names}"));
            }
            output.line(format!("  {}", failure.outcome));
        }
        let listed: u64 = self.failures.iter().map(|failure| failure.count).sum();
        if let unlisted @ 1.. = (self.total.runs - self.total.passed).saturating_sub(listed) {
            let runs = pluralize(unlisted, "run");
            output.line(format!(
                "{runs} failed in other ways: only {GROUPS_MAX} are listed"
            ));
        }
        if self.has_unreported() {
            let program = program();
            output.line(format!(
                "replay one with: {program} replay SCENARIO --seed SEED"
            ));
        }
    }

    /// Returns `true` if the text has no report, and so no command, for some failure.
    fn has_unreported(&self) -> bool {
        let lacks_report = |failure: &Failure| failure.report.is_none();
        self.failures.len() > REPORTS_MAX || self.failures.iter().any(lacks_report)
    }
}

/// Formats a rate with at least two significant digits.
fn rate(value: f64) -> String {
    let decimals = (1.0 - value.log10().floor()).clamp(0.0, 4.0) as usize;
    format!("{value:.decimals$}")
}

/// Returns the report for a failure group, at most 40 lines long. It describes the shrunk
/// run if there is one, and otherwise the smallest failed run.
fn failure_report(group: &FailureGroup) -> Option<String> {
    if let Some(shrunk) = &group.shrunk
        && let Some(capsule) = &shrunk.capsule
    {
        let report = FailureReport {
            planned: &shrunk.result.planned,
            capsule: Some(capsule),
            trace: Some(&format!("{} --numbers", capsule_command("trace", capsule))),
            command: &capsule_command("replay", capsule),
        };
        let mut more = vec![format!("shrunk: {}", shrunk.result)];
        more.extend(
            (shrunk.test.iter()).map(|test| format!("regression test: {}", test.display())),
        );
        let stem = capsule.file_stem().unwrap_or_default().to_string_lossy();
        more.extend(further_commands(
            &shell_quote(&capsule.to_string_lossy()),
            &stem,
        ));
        return Some(Replay::report(group.replay.as_deref(), report, &more));
    }
    let failed = group.smallest.first()?;
    let report = FailureReport {
        planned: failed.planned.as_deref()?,
        capsule: failed.capsule.as_deref(),
        trace: Some(&format!("{} --numbers", failed.command("trace"))),
        command: &failed.command("replay"),
    };
    Some(Replay::report(group.replay.as_deref(), report, &[]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_rate_is_not_rounded_to_zero() {
        let rates = [1234.4, 12.4, 1.24, 0.0124].map(rate);
        assert_eq!(rates, ["1234", "12", "1.2", "0.012"]);
    }
}

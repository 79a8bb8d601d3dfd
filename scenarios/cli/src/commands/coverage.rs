//! `steadfast coverage`: reports which faults hit which protocol phases.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use clap::Args;
use indicatif::HumanCount;
use serde::Serialize;
use steadfast_sim::Outcome;
use steadfast_sim::coverage::{Cell, Coverage, ProtocolPhase};
use steadfast_sim::sweep::Seeds;

use crate::catalogue::{Catalogue, Entry};
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::interruption::Interruption;
use crate::options::{Format, WatchdogArguments, parse_jobs};
use crate::output::Output;
use crate::output::progress::counter;
use crate::output::table::Table;
use crate::shell::program;
use crate::sweep::{new_sweep, sweep_error};

#[derive(Debug, Args)]
pub(crate) struct CoverageArguments {
    /// Scenarios to run [default: all].
    #[arg(value_name = "SCENARIO")]
    scenarios: Vec<String>,
    /// Seeds to run: A..B (excluding B), A..=B, or a single number.
    #[arg(long, value_name = "A..B", default_value = "0..30")]
    seeds: Seeds,
    /// Number of parallel runs [default: the number of CPUs].
    #[arg(long, value_name = "N", value_parser = parse_jobs)]
    jobs: Option<usize>,
    /// Exit with code 10 if a fault never took effect in a phase in which it could have.
    #[arg(long)]
    complete: bool,
    /// Output format.
    #[arg(long, value_enum, default_value_t = Format::Text)]
    format: Format,
    #[command(flatten)]
    watchdog: WatchdogArguments,
}

/// Maximum line width.
const WIDTH: usize = 80;

/// The output of `coverage`.
#[derive(Serialize)]
struct Report {
    seeds: String,
    runs: u64,
    failed: u64,
    /// One cell per combination of planned fault and phase.
    cells: Vec<Cell>,
    events_never_seen: Vec<String>,
}

pub(super) fn coverage(
    arguments: &CoverageArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let scenarios = catalogue.select(&arguments.scenarios, "coverage", Entry::is_scenario)?;
    let names: Vec<_> = scenarios.iter().map(|scenario| scenario.name()).collect();
    let interruption = Interruption::install()?;
    let bar = counter(names.len() as u64 * arguments.seeds.count());
    let watchdog = arguments.watchdog.build();
    let sweep = new_sweep(scenarios, arguments.jobs, watchdog);
    let mut coverage = Coverage::new();
    let mut code = ExitCode::Passed;
    let mut failures = 0;
    let swept = sweep.stopped_by(interruption.flag()).cover(
        arguments.seeds,
        |_| bar.inc(1),
        |covered| {
            let report = &covered.result.planned.run.report;
            coverage.add(names[covered.result.scenario], report, &covered.coverage);
            failures += u64::from(report.outcome != Outcome::Passed);
            code = code.max(ExitCode::of_run(&covered.result.planned));
            ControlFlow::Continue(())
        },
    );
    bar.finish_and_clear();
    if interruption.is_requested() {
        code = code.max(ExitCode::Interrupted);
    }
    if let Err(error) = swept {
        // Still report the coverage collected before the error.
        let error = sweep_error(&error);
        error.print();
        code = code.max(error.code);
    }
    let never = coverage.events_never_seen();
    let report = Report {
        seeds: arguments.seeds.to_string(),
        runs: coverage.runs(),
        failed: failures,
        cells: coverage.cells(),
        events_never_seen: never.iter().map(ToString::to_string).collect(),
    };
    match arguments.format {
        Format::Json => output.json(&report, "the coverage")?,
        Format::Text => report.write(output),
    }
    if arguments.complete && report.empty().next().is_some() {
        code = code.max(ExitCode::Violated);
    }
    Ok(code)
}

impl Report {
    /// Returns the cells that were possible but never covered.
    fn empty(&self) -> impl Iterator<Item = &Cell> {
        let is_empty = |cell: &&Cell| cell.effective == 0 && !cell.possible_in.is_empty();
        self.cells.iter().filter(is_empty)
    }

    fn write(&self, output: &mut Output) {
        output.line("Number of faults that took effect while the affected node was");
        for phase in ProtocolPhase::ALL {
            output.line(format!("  {:<6} {}", phase.word(), phase.story()));
        }
        output.line("");
        self.write_cells(output);
        output.line("");
        let mut empty: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for cell in self.empty() {
            let phases = empty.entry(&cell.fault).or_default();
            phases.push(cell.phase.word());
        }
        if !empty.is_empty() {
            let count = self.empty().count();
            output.line(format!(
                "{count} possible combinations were not covered (0 above):"
            ));
            for (fault, phases) in &empty {
                output.line(format!("  {fault:<17} {}", phases.join(" ")));
            }
            output.line("");
        }
        if !self.events_never_seen.is_empty() {
            output.line(format!(
                "{} event kinds never occurred:",
                self.events_never_seen.len()
            ));
            for line in wrap(&self.events_never_seen) {
                output.line(line);
            }
            output.line("");
        }
        output.line(format!(
            "{} runs of seeds {}",
            HumanCount(self.runs),
            self.seeds
        ));
        if self.failed > 0 {
            let failed = HumanCount(self.failed);
            output.line(format!(
                "FAILED: {failed} runs; see them with: {} run",
                program()
            ));
        }
    }

    /// Prints a row per fault and a column per phase. Impossible combinations are blank.
    fn write_cells(&self, output: &mut Output) {
        let mut headings = vec!["FAULT"];
        headings.extend(ProtocolPhase::ALL.map(ProtocolPhase::word));
        let mut table = Table::new(&headings, 1..headings.len()).narrow();
        for row in self.cells.chunks(ProtocolPhase::ALL.len()) {
            let fault = row.first().map_or("", |cell| &cell.fault).to_owned();
            table.row([fault].into_iter().chain(row.iter().map(format_cell)));
        }
        output.table(table);
    }
}

/// Formats a cell in at most 4 characters.
fn format_cell(cell: &Cell) -> String {
    match cell.effective {
        0 if cell.possible_in.is_empty() => String::new(),
        count @ 0..10_000 => count.to_string(),
        count @ 10_000..1_000_000 => format!("{}k", count / 1_000),
        _ => "1M+".to_owned(),
    }
}

/// Wraps `words` to the maximum line width.
fn wrap(words: &[String]) -> Vec<String> {
    let mut lines = vec![String::from(" ")];
    for word in words {
        let last = lines.last().map_or(0, String::len);
        if last + 1 + word.len() > WIDTH {
            lines.push(String::from(" "));
        }
        if let Some(line) = lines.last_mut() {
            line.push(' ');
            line.push_str(word);
        }
    }
    lines
}

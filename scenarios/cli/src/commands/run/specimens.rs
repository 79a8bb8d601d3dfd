//! `steadfast run --specimens`: runs known-bad scenarios until their bugs are caught.

use std::ops::ControlFlow;
use std::sync::Arc;

use serde::Serialize;
use steadfast_sim::sweep::{Hunt, PlannedRun, SeedResult, Seeds};
use steadfast_sim::{Outcome, Scenario};

use super::arguments::RunArguments;
use super::comparison::{
    self, Alternatives, Row, SearchCosts, Sizes, search_with_alternatives, sizes,
};
use super::next_steps;
use crate::catalogue::{Builtins, Catalogue, Entry};
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::interruption::Interruption;
use crate::options::Format;
use crate::output::Output;
use crate::output::progress::counter;
use crate::output::rows::Rows;
use crate::output::table::{Table, pluralize};
use crate::specimen::CaughtBy;
use crate::sweep::sweep_error;

/// Distance between the starting seeds of searches.
const STRIDE: u64 = 1_000_000;

/// Default number of seeds per search.
const SEEDS_DEFAULT: u64 = 1_000;

/// The results of all searches for one specimen.
#[derive(Debug, Serialize)]
struct SpecimenResult {
    name: &'static str,
    caught_by: String,
    #[serde(rename = "hunts")]
    searches: u64,
    caught: u64,
    /// Number of seeds that each successful search needed, in ascending order.
    seeds: Vec<u64>,
    median: Option<u64>,
    /// A seed that catches the specimen.
    example: Option<u64>,
    /// Outcomes other than the expected one, each with its first seed.
    #[serde(rename = "wrong")]
    unexpected: Vec<(String, u64)>,
    /// Results of the alternative strategies.
    #[serde(flatten)]
    alternatives: Option<Alternatives>,
    /// Plan size of the first catch, before and after shrinking.
    #[serde(skip_serializing_if = "Option::is_none")]
    sizes: Option<Sizes>,
    /// The first run that caught it.
    #[serde(skip)]
    first: Option<PlannedRun>,
    #[serde(skip)]
    expected: CaughtBy,
}

pub(super) fn run_specimens(
    arguments: &RunArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let scenarios = catalogue.select(&arguments.scenarios, "run", Entry::is_specimen)?;
    let builtins = &catalogue.builtins;
    let mut results = empty_results(&scenarios, catalogue)?;
    let seeds = arguments.seeds_or_first(SEEDS_DEFAULT);
    let searches = plan_searches(scenarios.len(), arguments.searches, seeds);
    let interruption = Interruption::install()?;
    let bar = counter(searches.len() as u64);
    let mut started = searches.iter();
    let sweep = arguments.sweep(scenarios.clone(), &interruption);
    let swept = sweep.hunt(
        searches.iter().copied(),
        |_| bar.inc(1),
        |result| {
            if let Some(search) = started.next() {
                results[search.scenario].record(search.first, &result);
            }
            ControlFlow::Continue(())
        },
    );
    bar.finish_and_clear();
    let mut failure = swept.err().map(|error| sweep_error(&error));
    if failure.is_none() && !interruption.is_requested() {
        failure = compare(
            &mut results,
            &scenarios,
            &searches,
            arguments,
            builtins,
            &interruption,
        )
        .err();
    }
    let ended_early = interruption.is_requested() || failure.is_some();
    if ended_early {
        // Omit specimens without a completed search.
        results.retain(|specimen| specimen.searches > 0);
    }
    let mut code = if results.iter().all(SpecimenResult::is_caught) {
        ExitCode::Passed
    } else {
        ExitCode::Violated
    };
    if interruption.is_requested() {
        code = code.max(ExitCode::Interrupted);
    }
    if let Some(error) = failure {
        // Still report the results collected before the error.
        error.print();
        code = code.max(error.code);
    }
    write(&results, arguments, builtins, output)?;
    let is_compared = arguments.compare || arguments.shrink_specimens().is_some();
    if is_compared && arguments.format == Format::Text {
        let rows: Vec<_> = results.iter().map(SpecimenResult::row).collect();
        comparison::write(&rows, output);
    }
    if ended_early && arguments.format == Format::Text {
        let done: u64 = results.iter().map(|specimen| specimen.searches).sum();
        output.line(format!(
            "INTERRUPTED after {done} of {} searches",
            searches.len()
        ));
    }
    if code == ExitCode::Passed && arguments.format == Format::Text {
        let example = results
            .iter()
            .find_map(|result| Some((result.name, result.example?)));
        next_steps::after_specimens(example, arguments.verbose, output);
    }
    Ok(code)
}

/// Returns an empty result for each of `scenarios`. Fails if one is not a specimen.
fn empty_results(
    scenarios: &[Arc<dyn Scenario>],
    catalogue: &Catalogue,
) -> Result<Vec<SpecimenResult>, CommandError> {
    let result = |name| match catalogue.find(name, "run --specimens")?.caught_by {
        Some(expected) => Ok(SpecimenResult::new(name, expected)),
        None => Err(CommandError::usage(
            format!("run --specimens: {name:?} is a scenario, not a specimen"),
            "omit --specimens to run it",
        )),
    };
    scenarios
        .iter()
        .map(|scenario| result(scenario.name()))
        .collect()
}

/// Returns the searches for the given number of specimens.
fn plan_searches(specimens: usize, count: u64, seeds: Seeds) -> Vec<Hunt> {
    let searches = (0..specimens).flat_map(|scenario| {
        (0..count).map(move |search| Hunt {
            scenario,
            first: (search * STRIDE).saturating_add(seeds.range().start),
            seeds_max: seeds.count(),
        })
    });
    searches.collect()
}

/// Runs the alternative strategies and shrinks the caught runs, if requested.
fn compare(
    results: &mut [SpecimenResult],
    scenarios: &[Arc<dyn Scenario>],
    searches: &[Hunt],
    arguments: &RunArguments,
    builtins: &Builtins,
    interruption: &Interruption,
) -> Result<(), CommandError> {
    if arguments.compare {
        let expected: Vec<_> = results.iter().map(|specimen| specimen.expected).collect();
        let alternatives = search_with_alternatives(
            scenarios,
            &expected,
            searches,
            arguments,
            builtins,
            interruption,
        );
        for (specimen, costs) in results
            .iter_mut()
            .zip(alternatives.map_err(|error| sweep_error(&error))?)
        {
            specimen.alternatives = Some(costs);
        }
    }
    let Some(time) = arguments.shrink_specimens() else {
        return Ok(());
    };
    let bar = counter(results.len() as u64);
    for (specimen, scenario) in results.iter_mut().zip(scenarios) {
        if let Some(caught) = &specimen.first
            && !interruption.is_requested()
        {
            specimen.sizes = Some(sizes(&**scenario, caught, time, arguments)?);
        }
        bar.inc(1);
    }
    bar.finish_and_clear();
    Ok(())
}

impl SpecimenResult {
    fn new(name: &'static str, expected: CaughtBy) -> Self {
        Self {
            name,
            caught_by: expected.to_string(),
            searches: 0,
            caught: 0,
            seeds: Vec::new(),
            median: None,
            example: None,
            unexpected: Vec::new(),
            alternatives: None,
            sizes: None,
            first: None,
            expected,
        }
    }

    /// Records the result of the search that started at seed `first`. Results arrive in
    /// order.
    fn record(&mut self, first: u64, result: &SeedResult) {
        self.searches += 1;
        let outcome = &result.planned.run.report.outcome;
        if self.expected.matches(outcome) {
            self.caught += 1;
            self.example.get_or_insert(result.seed);
            if self.first.is_none() {
                self.first = Some(result.planned.clone());
            }
            self.seeds.push(result.seed - first + 1);
            self.seeds.sort_unstable();
            self.median = median(&self.seeds);
            return;
        }
        let key = match outcome {
            Outcome::Passed => "not caught".to_owned(),
            Outcome::Violated(_)
            | Outcome::Stalled { .. }
            | Outcome::Diverged { .. }
            | Outcome::Panicked { .. } => outcome.key(),
        };
        if self.unexpected.iter().all(|(known, _)| *known != key) {
            self.unexpected.push((key, result.seed));
        }
    }

    fn row(&self) -> Row<'_> {
        Row {
            name: self.name,
            swarm: SearchCosts::new(self.searches, self.seeds.clone()),
            alternatives: self.alternatives.as_ref(),
            sizes: self.sizes.as_ref(),
        }
    }

    /// Returns `true` if every search caught the specimen with the expected check.
    const fn is_caught(&self) -> bool {
        self.searches > 0 && self.caught == self.searches
    }
}

fn write(
    results: &[SpecimenResult],
    arguments: &RunArguments,
    builtins: &Builtins,
    output: &mut Output,
) -> Result<(), CommandError> {
    if arguments.format == Format::Json {
        return output.json(&results, "the summary");
    }
    let missed: Vec<_> = results
        .iter()
        .filter(|result| !result.is_caught())
        .collect();
    if arguments.verbose {
        write_details(results.iter(), output);
    } else {
        write_overview(results, builtins, output);
        if !missed.is_empty() {
            output.line("");
            write_details(missed.iter().copied(), output);
        }
    }
    output.line("");
    if results.is_empty() {
        output.line("no search was completed");
        return Ok(());
    }
    output.line(format!(
        "Each specimen has a known bug, and is searched from {}.",
        pluralize(arguments.searches, "starting seed")
    ));
    output.line("MEDIAN and MAX are the number of seeds that a search needed to catch the bug.");
    let specimens = pluralize(results.len() as u64, "specimen");
    output.line(match missed.len() {
        0 => format!("passed: {} of {specimens} caught", results.len()),
        missed => format!("FAILED: {missed} of {specimens} not caught as expected"),
    });
    Ok(())
}

/// Prints a row per domain, or per specimen if there are few.
fn write_overview(results: &[SpecimenResult], builtins: &Builtins, output: &mut Output) {
    let Rows { are_grouped, rows } = Rows::new(results, false, builtins, |result| {
        (result.name, Some(result.expected))
    });
    let headings: &[&str] = match are_grouped {
        true => &["DOMAIN", "SPECIMENS", "SEARCHES", "CAUGHT", "MEDIAN", "MAX"],
        false => &["SPECIMEN", "SEARCHES", "CAUGHT", "MEDIAN", "MAX"],
    };
    let mut table = Table::new(headings, 1..headings.len());
    for (label, members) in rows {
        let mut seeds: Vec<u64> = members
            .iter()
            .flat_map(|member| &member.seeds)
            .copied()
            .collect();
        seeds.sort_unstable();
        let searches: u64 = members.iter().map(|member| member.searches).sum();
        let mut cells = vec![label.to_owned()];
        cells.extend(are_grouped.then(|| members.len().to_string()));
        cells.extend([
            searches.to_string(),
            seeds.len().to_string(),
            number(median(&seeds)),
            number(seeds.last().copied()),
        ]);
        table.row(cells);
    }
    output.table(table);
}

/// Prints a row per specimen, with the expected and any unexpected outcomes.
fn write_details<'a>(results: impl Iterator<Item = &'a SpecimenResult>, output: &mut Output) {
    let headings = [
        "SPECIMEN",
        "CAUGHT BY",
        "CAUGHT",
        "MEDIAN",
        "MAX",
        "SEED",
        "INSTEAD",
    ];
    let mut table = Table::new(&headings, 2..6);
    for specimen in results {
        let unexpected: Vec<_> = specimen
            .unexpected
            .iter()
            .map(|(key, seed)| format!("{key} (seed {seed})"))
            .collect();
        table.row([
            specimen.name.to_owned(),
            specimen.caught_by.clone(),
            format!("{} of {}", specimen.caught, specimen.searches),
            number(specimen.median),
            number(specimen.seeds.last().copied()),
            number(specimen.example),
            unexpected.join(", "),
        ]);
    }
    output.table(table);
}

fn median(sorted: &[u64]) -> Option<u64> {
    sorted.get(sorted.len().saturating_sub(1) / 2).copied()
}

fn number(number: Option<u64>) -> String {
    number.map_or_else(String::new, |number| number.to_string())
}

//! Compares search strategies and shrinking results on the specimens.

use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use steadfast_sim::shrink::{PlanSize, ShrinkLimits, shrink};
use steadfast_sim::sweep::{Hunt, PlannedRun, PoolError};
use steadfast_sim::{Outcome, Scenario};

use super::arguments::RunArguments;
use crate::catalogue::Builtins;
use crate::error::CommandError;
use crate::interruption::Interruption;
use crate::output::Output;
use crate::output::progress::counter;
use crate::output::table::Table;
use crate::specimen::CaughtBy;

/// The number of runs that each search took with one strategy. All strategies perform the
/// same searches.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct SearchCosts {
    #[serde(rename = "hunts")]
    searches: u64,
    /// One entry per search that caught the specimen, in ascending order.
    runs: Vec<u64>,
}

/// The results of the alternative strategies for one specimen.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Alternatives {
    /// Uniform plans, without a per-seed mix of operations and faults.
    uniform: SearchCosts,
}

/// The plan size of a run that caught a specimen, before and after shrinking.
#[derive(Debug, Clone, Serialize)]
pub(super) struct Sizes {
    before: PlanSize,
    after: PlanSize,
    seconds: f64,
}

/// One row of the table.
pub(super) struct Row<'a> {
    pub(super) name: &'static str,
    pub(super) swarm: SearchCosts,
    pub(super) alternatives: Option<&'a Alternatives>,
    pub(super) sizes: Option<&'a Sizes>,
}

impl SearchCosts {
    pub(super) fn new(searches: u64, runs: Vec<u64>) -> Self {
        Self { searches, runs }
    }

    fn record(&mut self, runs: u64, is_caught: bool) {
        self.searches += 1;
        if is_caught {
            self.runs.push(runs);
            self.runs.sort_unstable();
        }
    }

    /// Returns the median over all searches, or `None` if more than half of them missed.
    fn median(&self) -> Option<u64> {
        let middle = self.searches.saturating_sub(1) / 2;
        self.runs.get(middle as usize).copied()
    }

    fn median_cost(&self) -> Cost {
        self.median().map_or(Cost::Missed, Cost::Runs)
    }
}

/// The cost of catching a specimen. A miss costs more than any number of runs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cost {
    Runs(u64),
    Missed,
}

impl fmt::Display for Cost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Runs(runs) => write!(f, "{runs}"),
            Self::Missed => f.write_str("missed"),
        }
    }
}

/// Searches for each specimen's bug with the alternative strategies.
pub(super) fn search_with_alternatives(
    scenarios: &[Arc<dyn Scenario>],
    expected: &[CaughtBy],
    searches: &[Hunt],
    arguments: &RunArguments,
    builtins: &Builtins,
    interruption: &Interruption,
) -> Result<Vec<Alternatives>, PoolError> {
    let mut alternatives = vec![Alternatives::default(); scenarios.len()];
    let is_caught = |scenario: usize, outcome: &Outcome| expected[scenario].matches(outcome);
    let bar = counter(searches.len() as u64);
    let uniform = scenarios.iter().cloned().map(builtins.uniform).collect();
    let mut started = searches.iter();
    let uniform = arguments.sweep(uniform, interruption);
    uniform.hunt(
        searches.iter().copied(),
        |_| bar.inc(1),
        |result| {
            let outcome = &result.planned.run.report.outcome;
            if let Some(search) = started.next() {
                let runs = result.seed - search.first + 1;
                let caught = is_caught(search.scenario, outcome);
                alternatives[search.scenario].uniform.record(runs, caught);
            }
            ControlFlow::Continue(())
        },
    )?;
    bar.finish_and_clear();
    Ok(alternatives)
}

/// Shrinks one run and returns its plan sizes.
pub(super) fn sizes(
    scenario: &dyn Scenario,
    caught: &PlannedRun,
    time: Duration,
    arguments: &RunArguments,
) -> Result<Sizes, CommandError> {
    let watchdog = arguments.watchdog.build();
    let limits = ShrinkLimits::default().time(time);
    let shrunk = shrink(scenario, caught, limits, watchdog)
        .map_err(|error| CommandError::internal("cannot shrink a specimen", &error))?;
    Ok(Sizes {
        before: shrunk.before,
        after: shrunk.after,
        seconds: shrunk.elapsed.as_secs_f64(),
    })
}

/// Prints the table, with the medians over all specimens as its last row.
pub(super) fn write(rows: &[Row<'_>], output: &mut Output) {
    let headings = ["SPECIMEN", "UNIFORM", "SWARM", "BEFORE", "AFTER"];
    let mut table = Table::new(&headings, 1..headings.len());
    let runs = |costs: Option<&SearchCosts>| cell(costs.map(SearchCosts::median_cost));
    let size = |size: PlanSize| format!("{}+{}", size.episodes, size.operations);
    for row in rows {
        table.row([
            row.name.to_owned(),
            runs(row.alternatives.map(|alternative| &alternative.uniform)),
            runs(Some(&row.swarm)),
            row.sizes
                .map_or_else(String::new, |sizes| size(sizes.before)),
            row.sizes
                .map_or_else(String::new, |sizes| size(sizes.after)),
        ]);
    }
    let alternatives = || rows.iter().filter_map(|row| row.alternatives);
    let of_sizes = |of: &dyn Fn(&Sizes) -> PlanSize| {
        let sizes = || rows.iter().filter_map(|row| row.sizes).map(of);
        let episodes = median(sizes().map(|size| size.episodes));
        let operations = median(sizes().map(|size| size.operations));
        cell(
            episodes
                .zip(operations)
                .map(|(episodes, operations)| format!("{episodes}+{operations}")),
        )
    };
    table.row([
        "median".to_owned(),
        cell(median(alternatives().map(|row| row.uniform.median_cost()))),
        cell(median(rows.iter().map(|row| row.swarm.median_cost()))),
        of_sizes(&|sizes| sizes.before),
        of_sizes(&|sizes| sizes.after),
    ]);
    output.line("");
    output.table(table);
    output.line("");
    output.line("UNIFORM, SWARM: median number of runs needed to catch the specimen");
    output.line("with uniform plans and with the default swarm plans.");
    output.line("BEFORE, AFTER: faults+operations of one plan, before and after shrinking.");
}

/// Returns the lower median.
fn median<T: Copy + Ord>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values: Vec<T> = values.collect();
    values.sort_unstable();
    values.get(values.len().saturating_sub(1) / 2).copied()
}

/// Formats a cell of the table, which is blank without a value.
fn cell(value: Option<impl ToString>) -> String {
    value.map(|value| value.to_string()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn median_includes_unsuccessful_searches() {
        let mut costs = SearchCosts::default();
        // The searches of 1,000 runs are unsuccessful.
        for runs in [9, 1_000, 2, 1_000, 5] {
            costs.record(runs, runs < 1_000);
        }
        assert_eq!(costs.median(), Some(9));
        costs.record(1_000, false);
        costs.record(1_000, false);
        assert_eq!(costs.median(), None);
    }
}

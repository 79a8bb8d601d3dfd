//! `steadfast run --guided` and `--until-stable`: sweeps that track new coverage.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use steadfast_sim::__private::host::MomentCounts;
use steadfast_sim::__private::isolation::Stopwatch;
use steadfast_sim::sweep::{
    CoveredResult, Exploration, Explored, Figures, PoolError, Reachability, SeedResult, Seeds,
    Sweep,
};

use super::arguments::RunArguments;
use super::failures::{FailureHandler, Overtaking};
use crate::catalogue::{Builtins, Catalogue, Entry};
use crate::error::CommandError;
use crate::exit_code::ExitCode;
use crate::interruption::Interruption;
use crate::options::Format;
use crate::output::Output;
use crate::output::progress::counter;
use crate::output::rows::Rows;
use crate::output::table::{Table, pluralize, with_separators};
use crate::sweep::failure_groups::FailureGroups;
use crate::sweep::junit::JunitFile;
use crate::sweep::results::{Assertions, Findings, Totals};
use crate::sweep::shard::Shard;
use crate::sweep::summary::{REPORTS_MAX, Summary, SummaryOptions};
use crate::sweep::{sweep_error, write_summary};

/// Default number of runs per scenario.
const RUNS_DEFAULT: u64 = 100;

/// Default number of runs per scenario with `--until-stable`.
const STABLE_RUNS_DEFAULT: u64 = 100_000;

pub(super) fn run_guided(
    arguments: &RunArguments,
    catalogue: &Catalogue,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let scenarios = catalogue.select(&arguments.scenarios, "run", Entry::is_scenario)?;
    let names: Vec<_> = scenarios.iter().map(|scenario| scenario.name()).collect();
    let builtins = &catalogue.builtins;
    let (exploration, count) = exploration(arguments);
    let seeds = arguments.range(count)?;
    let mut failures = FailureHandler::open(arguments, builtins, &scenarios)?;
    let junit = arguments.junit.as_deref().map(JunitFile::create);
    let junit = junit.transpose()?;
    let interruption = Interruption::install()?;
    let planned = names.len() as u64 * seeds.count();
    let since = Stopwatch::start();
    let sweep = arguments.sweep(scenarios.clone(), &interruption);
    let reachability = Reachability::collect();
    let mut search = Search {
        arguments,
        failures: &mut failures,
        interruption: &interruption,
        figures: Figures::new(names.iter().copied()),
        groups: FailureGroups::default(),
        runs_max: 0,
    };
    let explored = search.run(&sweep, exploration, seeds, output);
    let (figures, mut groups, runs_max) = (search.figures, search.groups, search.runs_max);
    let first = seeds.range().start;
    let wall = since.elapsed();
    let never_held = reachability.never_held();
    let shrunk = failures.shrink(&mut groups, &interruption, |_| Ok(()));
    failures.report_unwritten();
    let (explored, error) = match explored {
        Ok(explored) => (explored, shrunk.err()),
        Err(error) => (Vec::new(), Some(sweep_error(&error))),
    };
    if let Some(error) = &error {
        // Still report the results collected before the error.
        error.print();
    }
    let total = Totals {
        seeds: Seeds::new(first..first + runs_max).unwrap_or(seeds),
        shard: Shard::WHOLE,
        digest: figures.digest(),
        scenarios: figures.scenarios,
        faults: figures.faults,
        assertions: Assertions::new(),
        operations: None,
        moments: MomentCounts::default(),
        findings: Findings::default(),
        groups,
        wall,
    };
    let options = SummaryOptions {
        planned: interruption.is_requested().then_some(planned),
        was_interrupted: interruption.is_requested(),
        error: error.map(|error| error.code),
        never_held,
        verbose: arguments.verbose,
        ..SummaryOptions::default()
    };
    let explored = BTreeMap::from_iter(names.iter().map(ToString::to_string).zip(explored));
    let summary = Summary::new(total, options).with_explored(explored.clone());
    write_summary(&summary, arguments.format, junit, catalogue, output)?;
    if arguments.format == Format::Text {
        if summary.is_short() {
            let features = explored.values().map(|search| search.features).sum();
            output.line(format!("coverage: {}", pluralize(features, "feature")));
        } else {
            write_explored(&explored, arguments, builtins, output);
        }
        write_stability(&explored, arguments, output);
    }
    Ok(summary.worst())
}

/// The results of a sweep so far.
struct Search<'a, 'b> {
    arguments: &'a RunArguments,
    failures: &'a mut FailureHandler<'b>,
    interruption: &'a Interruption,
    figures: Figures,
    groups: FailureGroups,
    /// The highest position of a counted run within its scenario.
    runs_max: u64,
}

impl Search<'_, '_> {
    fn run(
        &mut self,
        sweep: &Sweep,
        exploration: Exploration,
        seeds: Seeds,
        output: &mut Output,
    ) -> Result<Vec<Explored>, PoolError> {
        let bar = counter(self.figures.scenarios.len() as u64 * seeds.count());
        let overtaking = Overtaking::default();
        let on_progress = |covered: &CoveredResult| {
            bar.inc(1);
            overtaking.completed(&covered.result, covered.is_drawn);
        };
        let explored = sweep.explore(exploration, seeds, on_progress, |covered| {
            overtaking.delivered(&covered.result);
            self.runs_max = self.runs_max.max(covered.run);
            let is_new = self.add(&covered.result, covered.is_drawn);
            if is_new && self.arguments.fail_fast {
                return ControlFlow::Break(());
            }
            if is_new && self.groups.len() <= REPORTS_MAX {
                bar.suspend(|| self.failures.announce(&covered.result.planned, output));
            }
            ControlFlow::Continue(())
        });
        bar.finish_and_clear();
        if explored.is_err() || self.interruption.is_requested() {
            for (result, is_from_seed) in overtaking.into_undelivered() {
                self.runs_max = self
                    .runs_max
                    .max(result.seed.saturating_sub(seeds.range().start) + 1);
                self.add(&result, is_from_seed);
            }
        }
        explored
    }

    /// Counts a run, and returns whether it is the first with its failure.
    fn add(&mut self, result: &SeedResult, is_from_seed: bool) -> bool {
        self.figures.add(result);
        let failed = self
            .failures
            .record(&result.planned, is_from_seed, &self.groups);
        failed.is_some_and(|failed| self.groups.add(failed))
    }
}

/// Returns the requested exploration and its default number of runs per scenario.
fn exploration(arguments: &RunArguments) -> (Exploration, u64) {
    let exploration = if arguments.guided {
        Exploration::guided()
    } else {
        Exploration::of_seeds()
    };
    match arguments.until_stable {
        Some(runs) => (exploration.until_stable(runs), STABLE_RUNS_DEFAULT),
        None => (exploration, RUNS_DEFAULT),
    }
}

fn write_explored(
    explored: &BTreeMap<String, Explored>,
    arguments: &RunArguments,
    builtins: &Builtins,
    output: &mut Output,
) {
    output.line("");
    let scenarios: Vec<_> = explored.iter().collect();
    let rows = Rows::new(&scenarios, arguments.verbose, builtins, |(name, _)| {
        (name, None)
    });
    let first = if rows.are_grouped {
        "DOMAIN"
    } else {
        "SCENARIO"
    };
    let mut table = Table::new(
        &[first, "RUNS", "FEATURES", "RUNS SINCE NEW COVERAGE"],
        1..4,
    );
    for (label, members) in rows.rows {
        let all = || members.iter().map(|(_, explored)| explored);
        table.row([
            label.to_owned(),
            with_separators(all().map(|search| search.runs).sum()),
            with_separators(all().map(|search| search.features).sum()),
            with_separators(
                all()
                    .map(|search| search.runs_without_news)
                    .min()
                    .unwrap_or(0),
            ),
        ]);
    }
    output.table(table);
}

fn write_stability(
    explored: &BTreeMap<String, Explored>,
    arguments: &RunArguments,
    output: &mut Output,
) {
    let Some(runs) = arguments.until_stable else {
        return;
    };
    let unstable = explored
        .values()
        .filter(|explored| !explored.is_stable)
        .count();
    output.line(match unstable {
        0 => format!("stable: the last {runs} runs of each scenario found no new coverage"),
        _ => format!(
            "not stable: {unstable} of {} scenarios still found new coverage",
            explored.len()
        ),
    });
}

//! `steadfast run --guided` and `--until-stable`: sweeps that track new coverage.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use steadfast_sim::isolation::Stopwatch;
use steadfast_sim::sweep::{CoveredResult, Exploration, Explored, Figures};

use super::domains::Rows;
use super::failures::{Failures, REPORTS_MAX};
use super::junit::JunitFile;
use super::kinds::Kinds;
use super::results::Total;
use super::run::{chosen, failed, progress, sweep};
use super::summary::{Ending, Summary, write_all, write_lines};
use super::table::{Columns, grouped};
use crate::cli::{
    Builtins, CommandError, Format, Interruption, Output, RunArguments, Shard, Subjects,
};
use crate::exit_code::ExitCode;

/// Default number of runs per scenario.
const RUNS_DEFAULT: u64 = 100;

/// Default number of runs per scenario with `--until-stable`.
const STABLE_RUNS_DEFAULT: u64 = 100_000;

pub(super) fn run_guided(
    arguments: &RunArguments,
    subjects: &Subjects,
    output: &mut Output,
) -> Result<ExitCode, CommandError> {
    let scenarios = chosen(arguments, subjects, |subject| subject.caught_by.is_none())?;
    let names: Vec<_> = scenarios.iter().map(|scenario| scenario.name()).collect();
    let (exploration, count) = exploration(arguments);
    let seeds = arguments.range(count)?;
    let mut failures = Failures::open(arguments, &subjects.builtins)?;
    let junit = arguments.junit.as_deref().map(JunitFile::open);
    let mut junit = junit.transpose()?;
    junit.as_mut().map_or(Ok(()), JunitFile::begin)?;
    let interruption = Interruption::awaited()?;
    let planned = names.len() as u64 * seeds.count();
    let bar = progress(planned);
    let mut figures = Figures::new(names.iter().copied());
    let mut kinds = Kinds::default();
    let mut trouble = None;
    let since = Stopwatch::start();
    let sweep = sweep(scenarios.clone(), arguments).stopped_by(interruption.flag());
    let tick = |_: &CoveredResult| bar.inc(1);
    let explored = sweep.explore(exploration, seeds, tick, |covered| {
        figures.add(&covered.result);
        let planned = &covered.result.planned;
        let Some(failed) = failures.take(planned, covered.is_drawn, &kinds) else {
            return ControlFlow::Continue(());
        };
        let command = failed.command("replay");
        if kinds.add(failed) && kinds.len() <= REPORTS_MAX && !arguments.fail_fast {
            let told = bar.suspend(|| failures.announce(planned, &command, output));
            trouble = told.err();
        }
        match trouble.is_some() || arguments.fail_fast {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        }
    });
    bar.finish_and_clear();
    let wall = since.elapsed();
    let shrunk = failures.shrink(&mut kinds, &scenarios, &interruption, |_| Ok(()));
    failures.tell_unwritten();
    let (explored, error) = match explored {
        Ok(explored) => (explored, trouble.or(shrunk.err())),
        Err(error) => (Vec::new(), Some(failed(&error))),
    };
    if let Some(error) = &error {
        // Still report the results collected before the error.
        error.tell();
    }
    let total = Total {
        seeds,
        shard: Shard::WHOLE,
        digest: figures.digest(),
        scenarios: figures.scenarios,
        faults: figures.faults,
        kinds,
        wall,
    };
    let ending = Ending {
        planned: interruption.is_wanted().then_some(planned),
        was_interrupted: interruption.is_wanted(),
        error: error.map(|error| error.code),
        reports: REPORTS_MAX,
        verbose: arguments.verbose,
    };
    let explored = names.iter().map(ToString::to_string).zip(explored);
    let explored: BTreeMap<_, _> = explored.collect();
    let summary = Summary::new(total, ending).with_explored(explored.clone());
    write_all(
        &summary,
        arguments.format,
        junit,
        &subjects.builtins,
        output,
    )?;
    if arguments.format == Format::Text {
        write_explored(&explored, arguments, &subjects.builtins, output)?;
    }
    Ok(summary.worst())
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
) -> Result<(), CommandError> {
    output.line("")?;
    let scenarios: Vec<_> = explored.iter().collect();
    let rows = Rows::new(&scenarios, arguments.verbose, builtins, |(name, _)| {
        (name, None)
    });
    let first = if rows.are_grouped {
        "DOMAIN"
    } else {
        "SCENARIO"
    };
    let mut columns = Columns::new(
        &[first, "RUNS", "FEATURES", "RUNS SINCE NEW COVERAGE"],
        1..4,
    );
    for (label, members) in rows.rows {
        let all = || members.iter().map(|(_, explored)| explored);
        columns.row([
            label.to_owned(),
            grouped(all().map(|it| it.runs).sum()),
            grouped(all().map(|it| it.features).sum()),
            grouped(all().map(|it| it.runs_without_news).min().unwrap_or(0)),
        ]);
    }
    write_lines(columns, output)?;
    let Some(runs) = arguments.until_stable else {
        return Ok(());
    };
    let moving = explored
        .values()
        .filter(|explored| !explored.is_stable)
        .count();
    output.line("")?;
    output.line(match moving {
        0 => format!("stable: the last {runs} runs of each scenario found no new coverage"),
        _ => format!(
            "not stable: {moving} of {} scenarios still found new coverage",
            explored.len()
        ),
    })
}

//! Tests that run a given plan of a scenario.

use std::panic::{Location, resume_unwind};
use std::time::Duration;

use xxhash_rust::xxh3::xxh3_128;

use super::command::Names;
use super::failure::failure_text;
use super::runs::run_stored;
use super::stored_plan::{self, StoredPlan};
use crate::isolation::{Separation, relay_asked};
use crate::outcome::Outcome;
use crate::plan::Plan;
use crate::scenario::Scenario;
use crate::sweep::{Keep, PlannedRun, Source, Watchdog, run_isolated};

/// The wall-clock timeout of a run.
const LIMIT: Duration = Duration::from_secs(60);

/// The number of trace lines in a failure report.
const TAIL_LINES: usize = 24;

/// Replays a stored run of a scenario and asserts that it passes. `capsule` is the text of
/// a capsule, as written by `steadfast shrink`, or of a plan.
///
/// ```no_run
/// # use steadfast_sim::ScenarioBuilder;
/// # const LOCKS: &str = "";
/// # fn in_a_test() {
/// # let scenario = ScenarioBuilder::new("locks", "one holder at a time").build();
/// // const LOCKS: &str = include_str!("locks-42-small.json");
/// steadfast_sim::replay(&*scenario, LOCKS);
/// # }
/// ```
///
/// For a test built with [`test()`](crate::test()), use
/// [`Test::replay`](crate::Test::replay).
///
/// # Panics
///
/// Panics if the run fails, as [`Test::run`](crate::Test::run) does, or if the text cannot
/// be parsed or belongs to another scenario.
#[track_caller]
pub fn replay(scenario: &dyn Scenario, capsule: &str) {
    let name = scenario.name();
    let StoredPlan { plan, model } = stored_plan::parse(capsule)
        .unwrap_or_else(|error| panic!("invalid stored run of {name:?}: {error}"));
    assert!(
        plan.scenario == name,
        "this is a stored run of {:?}, not of {name:?}",
        plan.scenario.as_str()
    );
    assert_run_passes(&plan, |watchdog| {
        let watchdog = watchdog.with_model(model);
        run_stored(scenario, &plan, |plan| run(scenario, plan, watchdog))
    });
}

/// Asserts that a scenario passes with the given plan. It can be called many times in one
/// test with randomly generated plans; see the `strategy` module.
///
/// # Panics
///
/// Panics if the run fails, as [`Test::run`](crate::Test::run) does.
#[track_caller]
pub fn assert_passes(scenario: &dyn Scenario, plan: &Plan) {
    assert_run_passes(plan, |watchdog| run(scenario, plan, watchdog));
}

#[track_caller]
fn assert_run_passes(plan: &Plan, run: impl Fn(Watchdog) -> Result<PlannedRun, String>) {
    let names = Names::of(Location::caller());
    let asked = postcard::to_stdvec(plan).map_or(0, |bytes| xxh3_128(&bytes));
    let ran = relay_asked(asked, |separation| {
        let planned = run(Watchdog::new(LIMIT).with(separation));
        planned.map(|planned| (planned, separation == Separation::Thread))
    });
    let (planned, is_property) = match ran {
        Ok(Ok(ran)) => ran,
        Ok(Err(error)) => panic!("the plan could not be run: {error}"),
        Err(error) => panic!("the plan could not be run: {error}"),
    };
    if planned.run.report.outcome == Outcome::Passed {
        return;
    }
    let text = failure_text(&planned, &[], &names.command(None));
    if is_property {
        // A property test fails many times while shrinking, and prints only the last
        // message.
        resume_unwind(Box::new(text));
    }
    panic!("\n{text}\n");
}

/// Runs the plan, and reruns it to capture an explanation if it fails.
fn run(scenario: &dyn Scenario, plan: &Plan, watchdog: Watchdog) -> Result<PlannedRun, String> {
    let run = |keep| {
        run_isolated(scenario, Source::Plan(plan), keep, watchdog)
            .map_err(|error| error.to_string())
    };
    let planned = run(Keep::Report)?;
    let report = &planned.run.report;
    if report.outcome == Outcome::Passed || report.known_digest().is_none() {
        return Ok(planned);
    }
    run(Keep::Tail(TAIL_LINES))
}

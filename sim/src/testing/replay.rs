//! Tests that run a given plan of a scenario.

use std::panic::{Location, resume_unwind};

use xxhash_rust::xxh3::xxh3_128;

use super::failure::{failure_text, stall_remedy};
use super::summary::{inconclusive, note};
use super::test_id::TestId;
use crate::plan::Plan;
use crate::run::Scenario;
use crate::run::isolation::{Separation, relay_with_digest};
use crate::search::capsule::StoredRun;
use crate::search::kept::{Replayed, replay_stored};
use crate::sweep::Watchdog;

/// Replays a stored run of a scenario and asserts that it passes. `capsule` is the text of
/// a capsule, as written by `steadfast shrink`, or of a plan.
///
/// It makes the same runs as [`Test::replay`](crate::Test::replay).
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
    let stored = StoredRun::parse(capsule)
        .unwrap_or_else(|error| panic!("invalid stored run of {name:?}: {error}"));
    assert!(
        stored.plan.scenario == name,
        "this is a stored run of {:?}, not of {name:?}",
        stored.plan.scenario.as_str()
    );
    assert_run_passes(scenario, &stored);
}

/// Asserts that a scenario passes with the given plan. It can be called many times in one
/// test with randomly generated plans; see the `strategy` module.
///
/// # Panics
///
/// Panics if the run fails, as [`Test::run`](crate::Test::run) does.
#[track_caller]
pub fn assert_passes(scenario: &dyn Scenario, plan: &Plan) {
    assert_run_passes(scenario, &StoredRun::bare(plan.clone()));
}

#[track_caller]
fn assert_run_passes(scenario: &dyn Scenario, stored: &StoredRun) {
    let id = TestId::current(Location::caller());
    let digest = postcard::to_vec(&stored.plan).map_or(0, |bytes| xxh3_128(&bytes));
    let ran = relay_with_digest(digest, |separation| {
        let kept = replay_stored(
            scenario,
            stored,
            Watchdog::default().with_separation(separation),
        );
        kept.map(|kept| (kept, separation == Separation::Thread))
            .map_err(|error| error.to_string())
    });
    let (kept, is_property) = match ran {
        Ok(Ok(ran)) => ran,
        Ok(Err(error)) => panic!("the plan could not be run: {error}"),
        Err(error) => panic!("the plan could not be run: {error}"),
    };
    let text = match kept {
        Replayed::Passed {
            note: runs, doubts, ..
        } => {
            if let Some(runs) = runs {
                note(&runs);
            }
            if doubts.is_empty() {
                return;
            }
            inconclusive(scenario.name(), &doubts)
        }
        Replayed::Unreached(text) => text,
        Replayed::Failed {
            planned,
            mut remarks,
        } => {
            remarks.extend(stall_remedy(scenario, &planned));
            failure_text(&planned, None, &remarks, &id.command(None))
        }
    };
    if is_property {
        // A property test fails many times while shrinking, and prints only the last
        // message.
        resume_unwind(Box::new(text));
    }
    panic!("\n{text}\n");
}

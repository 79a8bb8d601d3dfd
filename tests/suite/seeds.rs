//! Replays the runs that found bugs, as regression tests.
//!
//! Every plan is validated. Only the first two are run, unless `STEADFAST_ALL_SEEDS` is set.

use std::fs;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use steadfast_sim::trace::Capture;
use steadfast_sim::{Outcome, Plan, run_plan};
use steadfast_tests::few_or_all;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Seeds {
    run: Vec<Regression>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Regression {
    scenario: String,
    plan: PathBuf,
    found: String,
}

#[test]
fn runs_that_once_found_a_bug_pass() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let text = fs::read_to_string(folder.join("seeds.toml")).expect("the list can be read");
    let seeds: Seeds = toml::from_str(&text).expect("the list is valid");
    assert!(!seeds.run.is_empty());
    let catalogue = steadfast_scenarios::catalogue();
    let runs = few_or_all(2, seeds.run.len());
    for (index, regression) in seeds.run.into_iter().enumerate() {
        let text = fs::read_to_string(folder.join(&regression.plan)).expect("the plan is there");
        let plan: Plan = serde_json::from_str(&text).expect("the plan can be read");
        assert_eq!(
            plan.scenario,
            *regression.scenario,
            "{}",
            regression.plan.display()
        );
        plan.validate().expect("the plan can be run");
        let scenario = catalogue
            .iter()
            .find(|scenario| scenario.name() == regression.scenario);
        let scenario = scenario.expect("the scenario is in the catalogue").clone();
        if index >= runs {
            continue;
        }
        // Every run needs a fresh thread.
        #[expect(clippy::disallowed_methods, reason = "a run has a thread of its own")]
        let run = std::thread::spawn(move || run_plan(&*scenario, &plan, Capture::Nothing));
        let report = run.join().expect("a run does not panic").report;
        assert_eq!(
            report.outcome,
            Outcome::Passed,
            "{}: {}",
            regression.plan.display(),
            regression.found
        );
    }
}

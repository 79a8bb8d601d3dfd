//! Replays the runs that found bugs, as regression tests.
//!
//! `build.rs` generates a test for each file in `capsules`, such as `boot_71` for `boot-71.json`.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use serde::Deserialize;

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
    kind: Kind,
    found: String,
}

/// The location of a bug; see `seeds.toml`.
#[derive(Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Library,
    Checker,
    Scenario,
    Simulator,
    Fixture,
}

/// The reachability assertions that a capsule or plan requires.
#[derive(Deserialize)]
struct Required {
    #[serde(default)]
    reaches: Vec<String>,
}

/// The entries of `seeds.toml`.
static REGRESSIONS: LazyLock<Vec<Regression>> = LazyLock::new(|| {
    let text = fs::read_to_string(in_package("seeds.toml")).expect("the list can be read");
    let seeds: Seeds = toml::from_str(&text).expect("the list is valid");
    seeds.run
});

fn in_package(path: impl AsRef<Path>) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn assert_passes(path: &str) {
    let regression = REGRESSIONS.iter().find(|case| case.plan == Path::new(path));
    let regression = regression.unwrap_or_else(|| panic!("add {path} to tests/seeds.toml"));
    let text = fs::read_to_string(in_package(path)).expect("the plan is there");
    let required: Required = serde_json::from_str(&text).expect("the plan can be read");
    assert!(
        regression.kind != Kind::Library || !required.reaches.is_empty(),
        "add `reaches` to {path}, with an assertion at the fix of this bug: {}",
        regression.found
    );
    let mut catalogue = steadfast_scenarios::catalogue().into_iter();
    let scenario = catalogue.find(|scenario| scenario.name() == regression.scenario);
    let scenario = scenario.expect("the scenario is in the catalogue");
    steadfast_sim::replay(&*scenario, &text);
}

include!(concat!(env!("OUT_DIR"), "/regressions.rs"));

#[test]
fn every_entry_has_its_own_test() {
    let mut plans = BTreeSet::new();
    for Regression { plan, .. } in &*REGRESSIONS {
        let name = plan.display();
        let has_test = plan.parent() == Some(Path::new("capsules"))
            && plan.extension().is_some_and(|ext| ext == "json")
            && in_package(plan).is_file();
        assert!(has_test, "{name} is not a JSON file in tests/capsules");
        assert!(plans.insert(plan), "{name} is listed twice");
    }
    assert!(!plans.is_empty());
}

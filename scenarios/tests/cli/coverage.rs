//! `steadfast coverage`, `run --guided`, `--until-stable` and `--compare`.

use serde_json::Value;

use crate::harness::Steadfast;
use crate::transcript::transcripts;

transcripts! {
    guided_failure_writes_a_replayable_capsule,
}

#[test]
fn coverage_lists_faults_phases_and_missing_events() {
    let steadfast = Steadfast::new();
    let line = "coverage node_crash storm_one_for_one --seeds 0..4";
    let output = steadfast.exits(0, line);
    let fits = |line: &str| line.chars().count() <= 80;
    assert!(output.stdout.lines().all(fits), "{output:?}");
    output.assert_stdout_has_all(&["FAULT", "boot", "idle", "crash", "store.led"]);
    output.assert_stdout_contains("8 runs of seeds 0..4");
    let summary = steadfast.json(&format!("{line} --format json"));
    let cells = summary["cells"].as_array().unwrap();
    let is_filled = |cell: &Value| cell["effective"].as_u64() > Some(0);
    assert!(cells.iter().any(is_filled));
    let is_empty = |cell: &Value| {
        cell["effective"] == 0 && !cell["possible_in"].as_array().unwrap().is_empty()
    };
    assert!(cells.iter().any(is_empty));
    // Four seeds fill few cells.
    steadfast.exits(10, &format!("{line} --complete"));
    steadfast.exits(2, "coverage nothing");
}

#[test]
fn guided_sweep_stops_when_coverage_is_stable() {
    let steadfast = Steadfast::new();
    let line = "run flapping_agent --guided --until-stable=3 --seeds 0..200";
    let output = steadfast.exits(0, line);
    let stable = "stable: the last 3 runs of each scenario found no new coverage";
    output.assert_stdout_contains(stable);
    let summary = steadfast.json("run journal --until-stable=10 --format json");
    let explored = &summary["explored"]["journal"];
    let stable_runs = explored["runs_without_news"].as_u64();
    assert!(stable_runs >= Some(10), "{summary}");
    assert_eq!(summary["seeds"], format!("0..{}", explored["runs"]));
    let summary = steadfast.json("run flapping_agent --guided --seeds 0..5 --format json");
    let explored = &summary["explored"]["flapping_agent"];
    assert_eq!(explored["runs"], 5, "{summary}");
    assert!(explored["features"].as_u64() > Some(10), "{summary}");
}

#[test]
fn specimens_are_compared_across_three_strategies_and_shrunk() {
    let steadfast = Steadfast::new();
    let line = "run --specimens unsupervised_spawn --compare --shrink 1s";
    let output = steadfast.exits(0, line);
    output.assert_stdout_contains("UNIFORM  SWARM  GUIDED");
    let summary = steadfast.json(&format!("{line} --format json"));
    for strategy in ["uniform", "guided"] {
        assert_eq!(summary[0][strategy]["hunts"], 9, "{summary}");
        let runs = summary[0][strategy]["runs"].as_array().unwrap();
        assert!(!runs.is_empty(), "{summary}");
    }
    let size = |when: &str| summary[0]["sizes"][when]["episodes"].as_u64();
    assert!(size("after") <= size("before"), "{summary}");
    steadfast.exits(2, "run --compare");
}

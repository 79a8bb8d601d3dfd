//! `steadfast coverage` and `run --compare`.

use serde_json::Value;

use crate::harness::Steadfast;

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
fn specimens_are_compared_across_both_strategies_and_shrunk() {
    let steadfast = Steadfast::new();
    let line = "run --specimens unsupervised_spawn --compare --shrink 1s";
    let output = steadfast.exits(0, line);
    output.assert_stdout_contains("UNIFORM  SWARM");
    let summary = steadfast.json(&format!("{line} --format json"));
    assert_eq!(summary[0]["uniform"]["hunts"], 9, "{summary}");
    let runs = summary[0]["uniform"]["runs"].as_array().unwrap();
    assert!(!runs.is_empty(), "{summary}");
    let size = |when: &str| summary[0]["sizes"][when]["episodes"].as_u64();
    assert!(size("after") <= size("before"), "{summary}");
    steadfast.exits(2, "run --compare");
}

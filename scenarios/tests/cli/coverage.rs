//! `steadfast coverage`, `run --guided`, `--until-stable` and `--compare`.

use crate::harness::Steadfast;

#[test]
fn coverage_lists_faults_phases_and_missing_events() {
    let steadfast = Steadfast::new();
    let line = "coverage node_crash storm_one_for_one --seeds 0..4";
    let output = steadfast.run(line);
    assert_eq!(output.code, 0, "{output:?}");
    assert!(
        output.stdout.lines().all(|line| line.chars().count() <= 80),
        "{output:?}"
    );
    for part in [
        "FAULT",
        "boot",
        "idle",
        "crash",
        "store.led",
        "8 runs of seeds 0..4",
    ] {
        output.assert_stdout_contains(part);
    }
    let summary = steadfast.json(&format!("{line} --format json"));
    let cells = summary["cells"].as_array().unwrap();
    assert!(
        cells
            .iter()
            .any(|cell| cell["effective"].as_u64() > Some(0))
    );
    let is_empty = |cell: &&serde_json::Value| {
        cell["effective"] == 0 && !cell["possible_in"].as_array().unwrap().is_empty()
    };
    assert!(cells.iter().any(|cell| is_empty(&cell)));
    // Four seeds fill few cells.
    assert_eq!(steadfast.run(&format!("{line} --complete")).code, 10);
    assert_eq!(steadfast.run("coverage nothing").code, 2);
}

#[test]
fn guided_sweep_stops_when_coverage_is_stable() {
    let steadfast = Steadfast::new();
    let output = steadfast.run("run flapping_agent --guided --until-stable=3 --seeds 0..200");
    assert_eq!(output.code, 0, "{output:?}");
    let stable = "stable: the last 3 runs of each scenario found no new coverage";
    output.assert_stdout_contains(stable);
    let summary = steadfast.json("run journal --until-stable=10 --format json");
    let explored = &summary["explored"]["journal"];
    assert!(
        explored["runs_without_news"].as_u64() >= Some(10),
        "{summary}"
    );
    assert_eq!(summary["seeds"], format!("0..{}", explored["runs"]));
    let summary = steadfast.json("run flapping_agent --guided --seeds 0..5 --format json");
    let explored = &summary["explored"]["flapping_agent"];
    assert_eq!(explored["runs"], 5, "{summary}");
    assert!(explored["features"].as_u64() > Some(10), "{summary}");
}

#[test]
fn guided_failure_writes_a_replayable_capsule() {
    let steadfast = Steadfast::new();
    let output = steadfast.run("run unsupervised_spawn --guided --seeds 0..2 --shrink 0");
    assert_eq!(output.code, 10, "{output:?}");
    let files = steadfast.files();
    let capsule = files.iter().find(|file| file.ends_with(".json")).unwrap();
    let again = steadfast.run(&format!("replay {capsule}"));
    assert_eq!(again.code, 10, "{again:?}");
}

#[test]
fn specimens_are_compared_across_three_strategies_and_shrunk() {
    let steadfast = Steadfast::new();
    let line = "run --specimens unsupervised_spawn --compare --shrink 1s";
    let output = steadfast.run(line);
    assert_eq!(output.code, 0, "{output:?}");
    output.assert_stdout_contains("UNIFORM  SWARM  GUIDED");
    let summary = steadfast.json(&format!("{line} --format json"));
    for strategy in ["uniform", "guided"] {
        assert_eq!(summary[0][strategy]["hunts"], 9, "{summary}");
        assert!(
            !summary[0][strategy]["runs"].as_array().unwrap().is_empty(),
            "{summary}"
        );
    }
    let size = |when: &str| summary[0]["sizes"][when]["episodes"].as_u64();
    assert!(size("after") <= size("before"), "{summary}");
    assert_eq!(steadfast.run("run --compare").code, 2);
}

//! `steadfast coverage`, `run --guided`, `--until-stable` and `--compare`.

use crate::steadfast::Steadfast;

#[test]
fn coverage_lists_faults_phases_and_missing_events() {
    let steadfast = Steadfast::new();
    let line = "coverage node_crash storm_one_for_one --seeds 0..4";
    let said = steadfast.say(line);
    assert_eq!(said.code, 0, "{said:?}");
    assert!(
        said.stdout.lines().all(|line| line.chars().count() <= 80),
        "{said:?}"
    );
    for part in [
        "FAULT",
        "boot",
        "idle",
        "crash",
        "store.led",
        "8 runs of seeds 0..4",
    ] {
        assert!(said.stdout.contains(part), "{part}: {said:?}");
    }
    let told = steadfast.json(&format!("{line} --format json"));
    let cells = told["cells"].as_array().unwrap();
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
    assert_eq!(steadfast.say(&format!("{line} --complete")).code, 10);
    assert_eq!(steadfast.say("coverage nothing").code, 2);
}

#[test]
fn guided_sweep_stops_when_coverage_is_stable() {
    let steadfast = Steadfast::new();
    let said = steadfast.say("run flapping_agent --guided --until-stable=3 --seeds 0..200");
    assert_eq!(said.code, 0, "{said:?}");
    let stable = "stable: the last 3 runs of each scenario found no new coverage";
    assert!(said.stdout.contains(stable), "{said:?}");
    let told = steadfast.json("run flapping_agent --guided --seeds 0..5 --format json");
    let explored = &told["explored"]["flapping_agent"];
    assert_eq!(explored["runs"], 5, "{told}");
    assert!(explored["features"].as_u64() > Some(10), "{told}");
}

#[test]
fn a_failure_of_a_guided_run_is_a_capsule_that_replays() {
    let steadfast = Steadfast::new();
    let said = steadfast.say("run unsupervised_spawn --guided --seeds 0..2 --shrink 0");
    assert_eq!(said.code, 10, "{said:?}");
    let files = steadfast.files();
    let capsule = files.iter().find(|file| file.ends_with(".json")).unwrap();
    let again = steadfast.say(&format!("replay {capsule}"));
    assert_eq!(again.code, 10, "{again:?}");
}

#[test]
fn specimens_are_compared_across_three_strategies_and_shrunk() {
    let steadfast = Steadfast::new();
    let line = "run --specimens unsupervised_spawn --compare --shrink 1s";
    let said = steadfast.say(line);
    assert_eq!(said.code, 0, "{said:?}");
    assert!(said.stdout.contains("UNIFORM  SWARM  GUIDED"), "{said:?}");
    let told = steadfast.json(&format!("{line} --format json"));
    for way in ["uniform", "guided"] {
        assert_eq!(told[0][way]["hunts"], 9, "{told}");
        assert!(
            !told[0][way]["runs"].as_array().unwrap().is_empty(),
            "{told}"
        );
    }
    let size = |when: &str| told[0]["sizes"][when]["episodes"].as_u64();
    assert!(size("after") <= size("before"), "{told}");
    assert_eq!(steadfast.say("run --compare").code, 2);
}

//! Tests of the custom store example: it passes, and its bug is detected.

use std::process::{Command, Output};

fn run(arguments: &[&str]) -> Output {
    let output = command(arguments).output();
    output.expect("`cargo test` has built the example")
}

fn command(arguments: &[&str]) -> Command {
    // This test binary is in `deps`, next to the examples that `cargo test` builds.
    let test = std::env::current_exe().expect("the test has a path");
    let programs = test.ancestors().nth(2).expect("it lies in `deps`");
    let example = programs.join("examples/own_store");
    let mut command = Command::new(example);
    command.args(arguments);
    command
}

#[test]
fn a_store_that_writes_back_is_linearizable() {
    let output = run(&[]);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn one_that_does_not_is_caught_with_the_answers_that_contradict_each_other() {
    let output = run(&["--flawed"]);
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success());
    assert!(report.contains("clients: linearizable"), "{report}");
    assert!(report.contains("explains these together"), "{report}");
}

#[test]
fn the_capsule_of_a_failure_is_run_in_place_of_the_seeds() {
    let failed = run(&["--flawed"]);
    let report = String::from_utf8_lossy(&failed.stderr);
    let capsule = report
        .lines()
        .find_map(|line| line.trim().strip_prefix("capsule: "));
    let capsule = capsule.expect("the report names its capsule");
    let replay = |arguments: &[&str]| {
        let mut command = command(arguments);
        command.env("STEADFAST_CAPSULE", capsule).output()
    };
    let again = replay(&["--flawed"]).expect("the example runs");
    let again = String::from_utf8_lossy(&again.stderr);
    assert!(again.contains("clients: linearizable"), "{again}");
    let command = format!("STEADFAST_CAPSULE={capsule} cargo test");
    assert!(again.contains(&command), "{again}");
    // Without the flaw the same run passes.
    let mended = replay(&[]).expect("the example runs");
    assert!(mended.status.success(), "{mended:?}");
    let said = String::from_utf8_lossy(&mended.stdout);
    assert!(said.starts_with("own_store: 1 run passed"), "{said}");
}

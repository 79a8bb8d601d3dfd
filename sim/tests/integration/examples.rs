//! Tests of the custom store example: it passes, and its bug is detected.

use std::process::{Command, Output};

fn run(arguments: &[&str]) -> Output {
    let output = command(arguments).output();
    output.expect("the example can be started")
}

fn command(arguments: &[&str]) -> Command {
    // The test binary is below the directory of its profile, which has the examples.
    let test = std::env::current_exe().expect("the test has a path");
    let mut candidates = test.ancestors().map(|path| path.join("examples/own_store"));
    let example = candidates.find(|path| path.is_file());
    let mut command = Command::new(example.expect("`cargo test` has built the example"));
    command.args(arguments);
    command
}

#[test]
fn correct_store_is_linearizable() {
    let output = run(&[]);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn flawed_store_is_reported_with_the_conflicting_operations() {
    let output = run(&["--flawed"]);
    let report = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success());
    assert!(report.contains("clients: linearizable"), "{report}");
    assert!(report.contains("explains these together"), "{report}");
}

#[test]
fn capsule_variable_replays_the_failure() {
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
    // Without the flaw that run and its neighbours pass.
    let fixed = replay(&[]).expect("the example runs");
    assert!(fixed.status.success(), "{fixed:?}");
    let stdout = String::from_utf8_lossy(&fixed.stdout);
    assert!(stdout.contains(" runs passed"), "{stdout}");
    let stderr = String::from_utf8_lossy(&fixed.stderr);
    assert!(stderr.contains("nearby runs"), "{stderr}");
}

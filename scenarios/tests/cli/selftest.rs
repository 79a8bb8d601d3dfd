//! `steadfast selftest`: determinism across two processes.

use std::path::Path;
use std::process::Command;

use crate::harness::{CommandOutput, Steadfast, capture};

/// Runs the `own_scenarios` example, which `cargo test` builds next to the command.
fn own_scenarios(line: &str) -> CommandOutput {
    let programs = Path::new(env!("CARGO_BIN_EXE_steadfast")).parent().unwrap();
    let mut command = Command::new(programs.join("examples/own_scenarios"));
    capture(command.args(line.split_whitespace()))
}

#[test]
fn deterministic_scenarios_pass() {
    let output = Steadfast::new().run("selftest boot journal --seeds 0..2");
    assert_eq!((output.code, output.stderr.as_str()), (0, ""), "{output:?}");
    let expected = "boot: 2 seeds, deterministic across two processes\n\
                    journal: 2 seeds, deterministic across two processes\n";
    assert_eq!(output.stdout, expected);
    assert_eq!(Steadfast::new().run("selftest boat").code, 2);
}

#[test]
fn nondeterministic_scenario_reports_its_first_difference() {
    let output = own_scenarios("selftest --seeds 3..5");
    assert_eq!(output.code, 12, "{output:?}");
    let mut lines = output.stdout.lines();
    let calm = "calm: 2 seeds, deterministic across two processes";
    assert_eq!(lines.next(), Some(calm));
    for part in [
        "careless seed 3: runs diverged between two processes",
        "first difference: record ",
        "first process:  +0.0",
        "second process: +0.0",
        "selftest careless --seeds 3",
    ] {
        let line = lines.next().unwrap_or_default();
        assert!(line.contains(part), "{part}: {output:?}");
    }
    let notes = output.stdout.matches(".1 note process ");
    assert_eq!(notes.count(), 2, "{output:?}");
}

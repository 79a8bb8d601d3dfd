//! `steadfast selftest`: determinism across two processes.

use std::path::Path;
use std::process::Command;

use crate::harness::{CommandOutput, capture};
use crate::transcript::transcripts;

transcripts! {
    deterministic_scenarios_pass,
}

/// Runs the `own_scenarios` example, which `cargo test` builds next to the command.
fn own_scenarios(line: &str) -> CommandOutput {
    let programs = Path::new(env!("CARGO_BIN_EXE_steadfast")).parent().unwrap();
    let mut command = Command::new(programs.join("examples/own_scenarios"));
    capture(command.args(line.split_whitespace()))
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

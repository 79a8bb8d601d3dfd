//! `steadfast selftest`: determinism across two processes.

use std::path::Path;
use std::process::Command;

use crate::steadfast::{Said, Steadfast, said};

/// The example with scenarios of its own, which `cargo test` builds beside the command.
fn own_scenarios(line: &str) -> Said {
    let programs = Path::new(env!("CARGO_BIN_EXE_steadfast")).parent().unwrap();
    let mut command = Command::new(programs.join("examples/own_scenarios"));
    said(&command.args(line.split_whitespace()).output().unwrap())
}

#[test]
fn scenarios_are_the_same_in_two_processes() {
    let said = Steadfast::new().say("selftest boot locks --seeds 0..2");
    assert_eq!((said.code, said.stderr.as_str()), (0, ""), "{said:?}");
    let expected = "boot: 2 seeds, deterministic across two processes\n\
                    locks: 2 seeds, deterministic across two processes\n";
    assert_eq!(said.stdout, expected);
    assert_eq!(Steadfast::new().say("selftest boat").code, 2);
}

#[test]
fn the_first_event_that_differs_is_named() {
    let said = own_scenarios("selftest --seeds 3..5");
    assert_eq!(said.code, 12, "{said:?}");
    let mut lines = said.stdout.lines();
    assert_eq!(
        lines.next(),
        Some("calm: 2 seeds, deterministic across two processes")
    );
    for part in [
        "careless seed 3: runs diverged between two processes",
        "first difference: record ",
        "first process:  +0.0",
        "second process: +0.0",
        "selftest careless --seeds 3",
    ] {
        assert!(
            lines.next().is_some_and(|line| line.contains(part)),
            "{part}: {said:?}"
        );
    }
    assert_eq!(
        said.stdout.matches(".1 note process ").count(),
        2,
        "{said:?}"
    );
}

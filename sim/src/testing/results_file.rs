//! The file in which tests report their results to `cargo steadfast`, one line of JSON for each.

use std::fs::File;
use std::io::Write as _;

use serde::{Deserialize, Serialize};

use super::variables::variable;
use crate::run::isolation::{is_echo, test_name};

/// The environment variable with the path of the file.
const RESULTS_VARIABLE: &str = "STEADFAST_RESULTS";

/// The way in which a test has run.
#[derive(Serialize)]
pub(super) enum Entry<'a> {
    /// It was written for the simulator.
    OfSimulator,
    /// It is a `#[tokio::test]` that has run in the simulator.
    Simulated(RunCounts),
    /// It is one that could not.
    OnTokio { reason: &'a str },
}

/// The simulated runs of a `#[tokio::test]`.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct RunCounts {
    pub(super) runs: u64,
    /// The number of those that have passed only without task switches.
    pub(super) discarded: u64,
}

/// Records the calling test, if the command has started it.
///
/// # Panics
///
/// Panics if the file cannot be written, because the command would report wrong numbers.
pub(super) fn record(entry: &Entry<'_>) {
    let Some(path) = variable(RESULTS_VARIABLE).filter(|_| !is_echo()) else {
        return;
    };
    let program = std::env::args_os().next().unwrap_or_default();
    let line = serde_json::json!({
        "program": program.to_string_lossy(),
        "test": test_name().unwrap_or_default(),
        "entry": entry,
    });
    // A single write in this mode does not mix with those of other tests.
    let file = File::options().append(true).open(&path);
    if let Err(error) = file.and_then(|mut file| file.write_all(format!("{line}\n").as_bytes())) {
        panic!("cannot write to {path}: {error}");
    }
}

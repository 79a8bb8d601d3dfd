//! End-to-end tests of the `steadfast` binary.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod availability;
mod bad_input;
mod census;
mod check;
mod coverage;
mod default_faults;
mod explain;
mod external_kills;
mod generated;
mod harness;
mod history_models;
mod integration;
mod journal_inputs;
mod kept;
mod list;
mod no_verdict;
mod released;
mod replay;
mod run;
mod selftest;
mod shrink;
mod sweeps;
mod test_file_faults;
mod test_files;
mod trace;
mod transcript;

//! The tests that run processes, and their helpers.

#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::print_stderr,
    clippy::print_stdout,
    clippy::unused_io_amount,
    clippy::unwrap_used,
    reason = "the programs under test are ordinary programs"
)]

mod calls;
mod checkpoints;
mod checkpoints_manual;
mod commands;
mod crates;
mod determinism;
mod disk;
mod failures;
mod isolation;
mod libraries;
mod lifecycle;
mod real_io;
mod servers;
mod spinning;
mod v6771922a;
mod workload;

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use steadfast_host::Process;
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, TestError};

type Checked = Result<(), TestError>;

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

const CRASH: Fault = Fault::Crash { wipe_disk: false };

/// Returns the first `count` seeds, or as many as the environment requests.
fn seeds(count: u64) -> Range<u64> {
    0..std::env::var("STEADFAST_HOST_SEEDS").map_or(count, |count| count.parse().unwrap())
}

/// Returns whether a test must be skipped, because its program is not installed.
fn is_missing(process: &Process, remedy: &str) -> bool {
    let is_missing = !process.is_installed();
    if is_missing {
        let is_required = std::env::var_os("STEADFAST_REQUIRE_PROGRAMS").is_some();
        assert!(!is_required, "a program is missing: {remedy}");
        eprintln!("skipped, because a program is missing: {remedy}");
    }
    is_missing
}

/// Returns a test of one seed without shrinking.
fn test() -> Test {
    steadfast_sim::test("hosts")
        .seeds(0..1)
        .shrink(Duration::ZERO)
}

/// Returns a test in which a fault affects all hosts from the first second to the second.
fn test_with(fault: Fault) -> Test {
    test().faults(move |_| vec![Episode::during(fault, Target::All, SECOND..2 * SECOND)])
}

/// Runs a test that must fail, checks that its report has all of `parts`, and returns it.
#[track_caller]
fn assert_fails(test: Test, parts: &[&str]) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| test.run_programs())).expect_err("a seed fails");
    let report = *panic.downcast::<String>().unwrap();
    assert_contains(&report, parts);
    report
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is missing from:\n{text}");
    }
}

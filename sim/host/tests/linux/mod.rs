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
mod census;
mod checkpoints;
mod checkpoints_manual;
mod commands;
mod crates;
mod determinism;
mod disk;
mod failures;
mod greeter;
mod isolation;
mod libraries;
mod lifecycle;
mod notifications;
mod output;
mod probes;
mod real_io;
mod servers;
mod spinning;
mod workload;

use std::io::Write as _;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::time::Duration;

use nix::sys::personality::{self, Persona};
use steadfast::__private::seeds_or;
use steadfast_host::{Process, ProcessHosts as _};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Key, Test, TestError};

type Checked = Result<(), TestError>;

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

const CRASH: Fault = Fault::Crash { wipe_disk: false };

/// Returns the first `count` seeds, or those that `STEADFAST_ALL_SEEDS` selects.
fn seeds(count: u64) -> Range<u64> {
    seeds_or(0..count)
}

/// Reports that the test or a part of it is skipped, or fails if the environment requires it.
fn skip(reason: &str) {
    let is_required = std::env::var_os("STEADFAST_REQUIRE_PROGRAMS").is_some();
    assert!(!is_required, "{reason}");
    let thread = std::thread::current();
    let test = thread.name().unwrap_or_default();
    // Output of `eprintln!` would be shown only for failed tests.
    let notice = format!("\nskipped: {test}: {reason}\n");
    std::io::stderr().write_all(notice.as_bytes()).unwrap();
}

/// Returns whether a test must be skipped, because its program is not installed.
fn is_missing(process: &Process, remedy: &str) -> bool {
    let is_missing = !process.is_installed();
    if is_missing {
        skip(&format!("a program is missing: {remedy}"));
    }
    is_missing
}

/// Returns whether two executions cannot be compared, because their addresses are randomized.
fn has_random_addresses() -> bool {
    let fixed = |flags| personality::set(flags | Persona::ADDR_NO_RANDOMIZE);
    let restored = personality::get()
        .and_then(fixed)
        .and_then(personality::set);
    if restored.is_err() {
        skip("the check of determinism needs the `personality` system call, which is forbidden");
    }
    restored.is_err()
}

/// Adds the check of determinism to a test, unless addresses are randomized.
fn deterministic(test: Test) -> Test {
    if has_random_addresses() {
        return test;
    }
    test.check_determinism()
}

/// Makes the calls of a process arrive as seccomp notifications, as in a test file.
fn of_test_file(process: Process) -> Process {
    steadfast_host::__private::for_test_file(process, "/usr/bin:/bin".into())
}

/// Returns a test of one seed without shrinking.
fn test() -> Test {
    steadfast_sim::test("hosts")
        .no_faults()
        .seeds(0..1)
        .shrink(Duration::ZERO)
}

/// Returns a test in which a fault affects all hosts from the first second to the second.
fn test_with(fault: Fault) -> Test {
    test().faults(move |_| vec![Episode::during(fault, Target::All, SECOND..2 * SECOND)])
}

/// Returns a test whose only program is the host `server`.
fn as_server(process: Process) -> Test {
    test().process_host("server", process)
}

/// Returns a test whose only program is the client `client`.
fn as_client(process: Process) -> Test {
    test().process_client("client", process)
}

/// Runs the host `server` under the fault of [`test_with`], and returns the event log.
fn server_log(fault: Fault, process: Process) -> String {
    let test = test_with(fault);
    test.process_host("server", process).event_log(0)
}

/// Returns a shell that runs a script until its first error.
fn shell(script: &str) -> Process {
    Process::command("sh").args(["-ec", script])
}

/// Returns a crash of all hosts that starts up to `spread` microseconds after the microsecond `from`.
fn random_crash(seed: u64, from: u64, spread: u64, length: Duration) -> Episode {
    let at = Duration::from_micros(from + Key::new(seed, "crash").with(from).below(spread));
    Episode::during(CRASH, Target::All, at..at + length)
}

/// Returns a command that executes only the calling test.
fn this_test_again() -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args([std::thread::current().name().unwrap(), "--exact"]);
    command
}

/// Reads the capsule that a report names.
fn read_capsule(report: &str) -> String {
    let mut lines = report.lines();
    let path = lines.find_map(|line| line.strip_prefix("  capsule: "));
    std::fs::read_to_string(path.expect("the report names a capsule")).unwrap()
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

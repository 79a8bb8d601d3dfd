//! Workloads whose programs are Rust functions. The tests of the command cover the other cases.

use std::io::Write as _;
use std::net::{TcpListener, TcpStream};
use std::thread::sleep;

use steadfast_host::{Host, Process, ProcessHosts as _, Workload, WorkloadError};

use super::{SECOND, assert_fails, deterministic, test};

/// Sends the number of its starts, and is slow to start.
fn server() {
    let starts = std::fs::read("/starts").map_or(0, |bytes| bytes[0]) + 1;
    std::fs::write("/starts", [starts]).unwrap();
    nix::unistd::sync();
    sleep(3 * SECOND);
    for stream in TcpListener::bind("0.0.0.0:80").unwrap().incoming() {
        drop(stream.unwrap().write_all(&[starts]));
    }
}

fn expect_starts<const STARTS: u8>() {
    let mut starts = [0];
    let mut stream = TcpStream::connect("server:80").unwrap();
    std::io::Read::read_exact(&mut stream, &mut starts).unwrap();
    assert_eq!(starts, [STARTS], "the number of starts");
}

fn workload(check: fn()) -> Workload {
    Workload::new()
        .host(Host::new("server", Process::new(server)).ready_on_port(80))
        .setup(Process::new(expect_starts::<1>))
        .check(Process::new(check))
}

#[test]
fn check_runs_after_a_crash_that_outlasts_the_duration_has_healed() {
    let crashing = || test().crash("server", SECOND..1_000 * SECOND);
    workload(expect_starts::<2>).run(deterministic(crashing()));
    let wrong = workload(expect_starts::<1>).add_to(crashing()).unwrap();
    assert_fails(wrong, &["the number of starts", "in check"]);
}

#[test]
fn second_check_is_rejected() {
    let twice = workload(|| ()).check(Process::new(|| ()));
    assert!(matches!(
        twice.add_to(test()),
        Err(WorkloadError::Name("check"))
    ));
}

#[test]
fn host_that_exits_before_the_first_fault_fails_the_run_at_once() {
    let test = test()
        .process_host("server", Process::command("false"))
        .process_client("client", Process::command("sleep").args(["9"]))
        .pause("server", 5 * SECOND..6 * SECOND);
    assert_fails(
        test,
        &["no program fails in the absence of faults", "at +0."],
    );
}

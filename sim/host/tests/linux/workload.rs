//! Workloads whose programs are Rust functions. The tests of the command cover the other cases.

use std::io::{self, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::thread::sleep;

use steadfast_host::{Client, Host, Process, ProcessHosts as _, Workload, WorkloadError};
use steadfast_sim::check::linearizability::Counter;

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
    stream.read_exact(&mut starts).unwrap();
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
fn scheduled_faults_reach_a_selected_host_and_a_client_on_its_own_machine() {
    let client = || {
        if std::env::var_os("STEADFAST_INCARNATION").unwrap() == "1" {
            sleep(1_000 * SECOND);
        }
    };
    let test = test()
        .crash("primary", SECOND..2 * SECOND)
        .crash("client", SECOND..2 * SECOND);
    workload(expect_starts::<2>)
        .selector("primary", Process::new(|| println!("server")))
        .add_client(Client::new("client", Process::new(client)).own_machine())
        .run(deterministic(test));
}

#[test]
fn upgrade_after_the_duration_is_rejected() {
    let host = Host::new("late", Process::new(server)).upgrade(10 * SECOND, Process::new(server));
    let added = workload(|| ()).host(host).add_to(test());
    assert!(matches!(added, Err(WorkloadError::Late("late"))));
}

#[test]
fn second_check_is_rejected() {
    let twice = workload(|| ()).check(Process::new(|| ()));
    let added = twice.add_to(test());
    assert!(matches!(added, Err(WorkloadError::Name("check"))));
}

#[test]
fn host_that_exits_before_the_first_fault_fails_the_run_at_once() {
    let test = test()
        .process_host("server", Process::command("false"))
        .process_client("client", Process::command("sleep").args(["9"]))
        .pause("server", 5 * SECOND..6 * SECOND);
    let parts = ["no program fails in the absence of faults", "at +0."];
    assert_fails(test, &parts);
}

/// Sends a request of one byte on a new connection.
fn call(address: &str, request: u8, seconds: u32) -> io::Result<u8> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(seconds * SECOND))?;
    stream.write_all(&[request])?;
    let mut response = [0];
    stream.read_exact(&mut response).map(|()| response[0])
}

fn serve(mut respond: impl FnMut(u8) -> u8) {
    let listener = TcpListener::bind("0.0.0.0:80").unwrap();
    for mut stream in listener.incoming().flatten() {
        let mut request = [0];
        if stream.read_exact(&mut request).is_ok() {
            drop(stream.write_all(&[respond(request[0])]));
        }
    }
}

/// A counter whose fifth response is late, behind a server that repeats requests.
fn retried_increments() -> Workload {
    let db = || {
        let mut count = 0;
        serve(|request| {
            count += u8::from(request == b'+');
            sleep(u32::from(count == 5) * 3 * SECOND / 2);
            count
        });
    };
    fn app() {
        let forward = |request| call("db:80", request, 1).or_else(|_| call("db:80", request, 9));
        serve(|request| forward(request).unwrap());
    }
    let client = || {
        for _ in 0..20 {
            println!(r#"{{"type":"invoke","op":"add","value":1}}"#);
            call("app:80", b'+', 9).unwrap();
            println!(r#"{{"type":"ok"}}"#);
        }
        println!(r#"{{"type":"invoke","op":"read"}}"#);
        let count = call("app:80", b'?', 9).unwrap();
        println!(r#"{{"type":"ok","value":{count}}}"#);
    };
    Workload::new()
        .host(Host::new("db", Process::new(db)).ready_on_port(80))
        .host(Host::new("app", Process::new(app)).ready_on_port(80))
        .client("client", Process::new(client))
        .linearizable(Counter)
        .duration(SECOND)
}

#[test]
fn report_shows_the_repeated_request_and_the_numbers_of_operations() {
    let parts = [
        r#"app (repeated) sends to db:80: "+""#,
        "0x 05, never read",
        "operations of all runs: 21 ok, 0 fail, 0 info",
    ];
    let report = assert_fails(retried_increments().add_to(test()).unwrap(), &parts);
    assert_eq!(report.matches("(repeated)").count(), 1, "{report}");
}

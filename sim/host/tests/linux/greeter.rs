//! A server and a client with arguments, variables and files, across a crash of the server.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;
use std::{env, thread};

use steadfast_host::{Process, ProcessHosts};
use steadfast_sim::fault::{Episode, Fault, Target};

const SECOND: Duration = Duration::from_secs(1);

/// Sends each client the configured greeting and the number of the server's starts.
fn server() -> io::Result<()> {
    assert_eq!(env::args().nth(1).as_deref(), Some("--listen"));
    let address = env::args().nth(2).expect("the address follows the flag");
    let greeting = fs::read_to_string("/etc/greeter/greeting")?;
    assert_eq!(fs::read_dir("/var/spool")?.count(), 0);
    let mut log = File::options().append(true).open("/var/starts")?;
    log.write_all(b".")?;
    log.sync_data()?;
    let response = format!("{greeting} {}", fs::read("/var/starts")?.len());
    for stream in TcpListener::bind(address)?.incoming() {
        stream?.write_all(response.as_bytes())?;
    }
    Ok(())
}

/// Connects once before the server's crash and once after its restart.
fn client() -> io::Result<()> {
    let address = env::var("SERVER").expect("the test sets the variable");
    for (delay, expected) in [(SECOND / 2, "hello 1"), (SECOND * 3, "hello 2")] {
        thread::sleep(delay);
        let mut response = String::new();
        TcpStream::connect(&address)?.read_to_string(&mut response)?;
        assert_eq!(response, expected);
    }
    Ok(())
}

#[test]
fn crashed_process_restarts_with_its_arguments_and_synced_files() {
    let server = Process::new(server)
        .args(["--listen", "0.0.0.0:7000"])
        .file("/etc/greeter/greeting", "hello")
        .file("/var/starts", "")
        .directory("/var/spool")
        .spin_limit(SECOND * 20);
    let crash = Fault::Crash { wipe_disk: false };
    steadfast_sim::test("greeter")
        .seeds(0..2)
        .faults(move |_| vec![Episode::during(crash, Target::All, SECOND..SECOND * 2)])
        .process_host("server", server)
        .process_client("client", Process::new(client).env("SERVER", "server:7000"))
        .run_programs();
}

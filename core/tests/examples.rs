//! Checks that the examples run and shut down gracefully. `cargo test` builds them;
//! `cargo test --test examples` alone does not.

#![cfg(all(unix, feature = "raft", feature = "tokio"))]
#![allow(clippy::unwrap_used, reason = "everything here is part of a test")]

use std::io::{BufRead as _, BufReader, PipeWriter, pipe};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::mpsc::{Receiver, sync_channel};
use std::thread;
use std::time::Duration;

/// The output lines of one or more programs.
struct Lines(Receiver<String>);

impl Lines {
    fn new() -> (Self, PipeWriter) {
        let (reader, writer) = pipe().unwrap();
        let (sender, receiver) = sync_channel(1000);
        let read = move || {
            for line in BufReader::new(reader).lines() {
                if sender.send(line.unwrap()).is_err() {
                    break;
                }
            }
        };
        thread::Builder::new().spawn(read).unwrap();
        (Self(receiver), writer)
    }

    /// Reads until a line starts or ends with `part`.
    fn until(&self, part: &str) -> String {
        let mut seen = Vec::new();
        loop {
            match self.0.recv_timeout(Duration::from_secs(60)) {
                Ok(line) if line.starts_with(part) || line.ends_with(part) => return line,
                Ok(line) => seen.push(line),
                Err(error) => panic!("no line with {part:?} ({error}) after {seen:#?}"),
            }
        }
    }
}

/// A child process, killed if the test fails.
struct Program(Child);

impl Program {
    fn start(example: &str, arguments: &[&str], output: &PipeWriter) -> Self {
        // The test binary is in `deps`, a sibling of `examples`.
        let test = std::env::current_exe().unwrap();
        let programs = test.ancestors().nth(2).unwrap();
        let mut command = Command::new(programs.join("examples").join(example));
        let command = command.args(arguments).stdout(output.try_clone().unwrap());
        Self(command.spawn().unwrap())
    }

    /// Sends `SIGTERM` and returns whether the program exited successfully.
    fn terminate(mut self) -> bool {
        let process = self.0.id().to_string();
        let signalled = Command::new("kill")
            .args(["-TERM", &process])
            .status()
            .unwrap();
        signalled.success() && self.0.wait().unwrap().success()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        // It may have exited already.
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

#[test]
fn failed_worker_restarts_its_count() {
    let (lines, output) = Lines::new();
    let program = Program::start("supervised_worker", &[], &output);
    lines.until("4");
    lines.until("1");
    assert!(program.terminate());
}

#[test]
fn jobs_continue_after_the_scheduler_is_killed() {
    let files = tempfile::tempdir().unwrap();
    let config = files.path().join("config.toml");
    write_config(&config, files.path());
    let (lines, output) = Lines::new();
    let start = |node: u32| {
        let arguments = [config.to_str().unwrap(), &node.to_string()];
        Program::start("job_service", &arguments, &output)
    };
    let bootstrap = [config.to_str().unwrap(), "1", "bootstrap"];
    let _bootstrap = Program::start("job_service", &bootstrap, &output);
    lines.until("node 1 bootstrapped cluster");
    let mut nodes = [1, 2, 3].map(|node| Some(start(node)));

    let scheduler = lines.until("hands out the jobs");
    for node in 1..=3 {
        lines.until(&format!("done: jobs/worker-{node}/"));
    }
    let scheduler: usize = scheduler[1..2].parse().unwrap();
    drop(nodes[scheduler - 1].take());
    let next = lines.until("hands out the jobs");
    assert_ne!(next[1..2], scheduler.to_string());
    nodes[scheduler - 1] = Some(start(u32::try_from(scheduler).unwrap()));
    lines.until(&format!("done: jobs/worker-{scheduler}/"));

    for node in nodes {
        assert!(node.unwrap().terminate());
    }
    let journal = std::fs::read_to_string(files.path().join("journal.txt")).unwrap();
    assert!(journal.lines().count() > 3, "{journal}");
}

#[test]
fn children_of_a_killed_node_move_to_the_other_nodes() {
    let (lines, output) = Lines::new();
    let mut program = Program::start("failover", &[], &output);
    lines.until("killing n");
    lines.until("all counters run on the remaining nodes");
    assert!(program.0.wait().unwrap().success());
}

/// Writes the example's configuration with free ports and a different data directory.
fn write_config(config: &Path, files: &Path) {
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/job_service/config.toml");
    let mut text = std::fs::read_to_string(example).unwrap();
    text = text.replace("target/job_service", files.to_str().unwrap());
    let ports = [(); 3].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    for (number, port) in (7101..).zip(&ports) {
        let port = port.local_addr().unwrap().port();
        text = text.replace(&number.to_string(), &port.to_string());
    }
    std::fs::write(config, text).unwrap();
}

//! Checks that the examples run and shut down gracefully. `cargo test` builds them;
//! `cargo test --test examples` alone does not. The tests of `steadfastctl` run `job_service`.

#![cfg(all(unix, feature = "raft", feature = "tokio"))]
#![allow(clippy::unwrap_used, reason = "everything here is part of a test")]

use std::io::{BufRead as _, BufReader, PipeWriter, pipe};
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
        // The test binary is below the directory of its profile, which has the examples.
        let test = std::env::current_exe().unwrap();
        let mut candidates = (test.ancestors()).map(|path| path.join("examples").join(example));
        let mut command = Command::new(candidates.find(|path| path.is_file()).unwrap());
        let command = command.args(arguments).stdout(output.try_clone().unwrap());
        Self(command.spawn().unwrap())
    }

    /// Sends `SIGTERM` and returns whether the program exited successfully.
    fn terminate(mut self) -> bool {
        let process = self.0.id().to_string();
        let signalled = Command::new("kill").args(["-TERM", &process]).status();
        signalled.unwrap().success() && self.0.wait().unwrap().success()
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
fn children_of_a_killed_node_move_to_the_other_nodes() {
    let (lines, output) = Lines::new();
    let mut program = Program::start("failover", &[], &output);
    lines.until("killing n");
    lines.until("all counters run on the remaining nodes");
    assert!(program.0.wait().unwrap().success());
}

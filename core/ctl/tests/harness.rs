//! Runs the command, and waits for its results.

use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use serde_json::Value;

/// The result of one run.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) stdout: Vec<u8>,
    /// Standard output followed by standard error.
    pub(crate) text: String,
}

impl Run {
    /// Asserts the exit code and a part of the output.
    #[track_caller]
    pub(crate) fn expect(&self, code: i32, part: &str) {
        let found = self.code;
        let text = &self.text;
        assert!(found == code && text.contains(part), "code {found}: {text}");
    }

    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.stdout).expect(&self.text)
    }
}

/// Returns the command with its working directory, and the words of `line` as arguments.
pub(crate) fn command(directory: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_steadfastctl"));
    command.current_dir(directory).args(line.split(' '));
    command.env_remove("STEADFAST_SOCKET").stdin(Stdio::null());
    command
}

pub(crate) fn finish(command: &mut Command) -> Run {
    let output = command.output().unwrap();
    let text = [&output.stdout[..], &output.stderr].concat();
    Run {
        code: output.status.code().unwrap(),
        stdout: output.stdout,
        text: String::from_utf8_lossy(&text).into_owned(),
    }
}

/// Polls a condition of other processes for up to a minute.
#[track_caller]
#[expect(clippy::disallowed_methods, reason = "the nodes run in real time")]
pub(crate) fn until(what: &str, mut condition: impl FnMut() -> bool) {
    for _ in 0..600 {
        if condition() {
            return;
        }
        thread::sleep(Duration::from_millis(100));
    }
    panic!("timed out waiting until {what}");
}

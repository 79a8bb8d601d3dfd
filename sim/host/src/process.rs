//! The description of a process: its program, arguments, environment and files.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Termination;
use std::time::Duration;

use crate::platform::Entry;

/// The default CPU time that a thread may use between two system calls.
const SPIN_LIMIT: Duration = Duration::from_secs(10);

/// A program to run as an operating-system process on a simulated machine. Pass it to a
/// method of [`ProcessHosts`](crate::ProcessHosts).
#[derive(Debug, Clone)]
#[must_use = "pass the process to `process_host` or `process_client`"]
#[cfg_attr(
    not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")),
    expect(dead_code, reason = "no process starts on this platform")
)]
pub struct Process {
    pub(crate) entry: Entry,
    pub(crate) arguments: Vec<OsString>,
    pub(crate) environment: BTreeMap<OsString, OsString>,
    /// The files to create, and the directories, which have no contents.
    pub(crate) files: BTreeMap<PathBuf, Option<Vec<u8>>>,
    pub(crate) spin_limit: Duration,
}

impl Process {
    /// Creates a process that runs `main`, which may have the `#[tokio::main]` attribute.
    ///
    /// The process is a new execution of the test's executable, so it shares no memory with
    /// the test, and `main` cannot be a closure that captures variables.
    pub fn new<T: Termination>(main: fn() -> T) -> Self {
        Self {
            entry: Entry::new(main),
            arguments: Vec::new(),
            environment: BTreeMap::new(),
            files: BTreeMap::from([("/tmp".into(), None)]),
            spin_limit: SPIN_LIMIT,
        }
    }

    /// Adds command-line arguments. They follow the program's name, which is the name of the
    /// host or client.
    pub fn args(mut self, arguments: impl IntoIterator<Item: Into<OsString>>) -> Self {
        self.arguments.extend(arguments.into_iter().map(Into::into));
        self
    }

    /// Sets an environment variable. The process inherits none from the test.
    pub fn env(mut self, name: impl Into<OsString>, value: impl Into<OsString>) -> Self {
        self.environment.insert(name.into(), value.into());
        self
    }

    /// Provides a file on the simulated disk. Before each start, it is created durably, with
    /// its parent directories, unless it exists. Relative paths start at `/`.
    pub fn file(mut self, path: impl Into<PathBuf>, contents: impl Into<Vec<u8>>) -> Self {
        self.files.insert(path.into(), Some(contents.into()));
        self
    }

    /// Provides a directory, in the same way as a [file](Self::file). `/tmp` is always provided.
    pub fn directory(mut self, path: impl Into<PathBuf>) -> Self {
        self.files.insert(path.into(), None);
        self
    }

    /// Sets the real CPU time that a thread may use without making a system call. Defaults to
    /// 10 seconds. No other thread runs during that time, so exceeding the limit fails the run.
    pub const fn spin_limit(mut self, limit: Duration) -> Self {
        self.spin_limit = limit;
        self
    }
}

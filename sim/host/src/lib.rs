//! Runs unmodified programs in the Steadfast simulator.
//!
//! A *process host* is a simulated machine whose program is an operating-system process. The
//! simulator intercepts its system calls, serves them from the simulated network, disk and
//! clocks, and runs its threads one at a time. The program keeps its dependencies: real tokio,
//! reqwest, `std::thread`, `std::fs` and C libraries. It can be a function of the test, any
//! executable, or one of the ready-made [`servers`].
//!
//! # Start here
//!
//! | item | purpose |
//! |---|---|
//! | [`ProcessHosts::process_host`] | Adds a server to a [`Test`] |
//! | [`ProcessHosts::process_client`] | Adds a client, whose exit code is checked |
//! | [`Process::new`] | Runs a function of the test as a program |
//! | [`Process::command`] | Runs an executable |
//! | [`servers`] | Configures an installed PostgreSQL, Redis or etcd |
//!
//! ```no_run
//! use steadfast_host::{Process, ProcessHosts as _, servers};
//! use steadfast_sim::fault::{FaultKind, Swarm};
//!
//! # fn server_main() {}
//! # fn client_main() {}
//! steadfast_sim::this_test()
//!     .process_host("db", servers::postgres())
//!     .process_host("server", Process::new(server_main).args(["--port", "80"]))
//!     .process_client("client", Process::new(client_main).env("URL", "http://server"))
//!     .swarm(Swarm::of(FaultKind::NODES))
//!     .run_programs();
//! ```
//!
//! # Advanced API
//!
//! A [`Workload`], with its [`Host`] and [`Client`], adds readiness conditions, a setup before the
//! faults, a check after them, and verdicts from the programs' output. Unless such a test needs
//! Rust code, prefer a test file, as described in `docs/test-files.md`.
//!
//! # Platforms
//!
//! Process hosts need x86-64 Linux with glibc. Elsewhere this crate compiles, and a test that
//! adds a process fails. The manual page `docs/process-host-limits.md` lists the limits.

#[doc(hidden)]
#[path = "private.rs"]
pub mod __private;
mod environments;
mod invariants;
#[cfg(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu"))]
#[path = "linux/mod.rs"]
mod platform;
#[cfg(not(all(target_os = "linux", target_arch = "x86_64", target_env = "gnu")))]
#[path = "unsupported.rs"]
mod platform;
mod process;
pub mod servers;
mod workload;

use std::sync::Arc;

use steadfast_sim::__private::with_processes;
use steadfast_sim::Test;

pub use process::Process;
pub use workload::{Client, Host, Workload, WorkloadError};

/// Adds operating-system processes to a simulated [`Test`].
///
/// A panic on any thread of a [linked](Process::new) program fails the run. If the test
/// [allows](Test::allow_site) `panic at` its `file:line`, it does so only if it ends `main`. An unsupported system call always fails the run.
pub trait ProcessHosts {
    /// Adds a host that starts `process` each time it boots. It is numbered, named and
    /// restarted like a [`Test::host`], and an exit code other than 0 counts as its error.
    ///
    /// A crash kills the process and its descendants. At the end of the run, it receives `SIGTERM`
    /// if it has a handler for it, or else `SIGINT` if it has a handler for that, and must
    /// then exit.
    ///
    /// # Panics
    ///
    /// Panics on a platform other than x86-64 Linux with glibc, and if the executable or another
    /// real file of the process is missing.
    fn process_host(self, name: &'static str, process: Process) -> Test;

    /// Adds a client that runs `process` once, like a [`Test::client`]. An exit code other
    /// than 0 fails the run.
    ///
    /// # Panics
    ///
    /// Panics on a platform other than x86-64 Linux with glibc, and if the executable or another
    /// real file of the process is missing.
    fn process_client(self, name: &'static str, process: Process) -> Test;
}

impl ProcessHosts for Test {
    #[track_caller]
    fn process_host(self, name: &'static str, process: Process) -> Test {
        let process = complete(name, process);
        with_processes(self).host(name, move || platform::run(name, process.clone()))
    }

    #[track_caller]
    fn process_client(self, name: &'static str, process: Process) -> Test {
        let process = complete(name, process);
        with_processes(self).client(name, move || platform::run(name, process.clone()))
    }
}

#[track_caller]
fn complete(name: &str, process: Process) -> Arc<Process> {
    if let Err(reason) = platform::check() {
        panic!("{reason}");
    }
    match process.complete(name) {
        Ok(process) => Arc::new(process),
        Err(error) => panic!("cannot add the process {name}: {error}"),
    }
}

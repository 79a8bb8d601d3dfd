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
//! adds a process fails. The manual page `docs/process-hosts.md` lists the main limits, and the
//! following sections have the details.
//!
//! # What is simulated
//!
//! | Subject | Behaviour |
//! |---|---|
//! | Network | TCP and UDP over the simulated network, and Unix sockets. The names of hosts resolve through `/etc/hosts` and DNS. The interfaces are `lo` and `eth0`. The real network is unreachable. |
//! | Files | Files with permissions and times, directories, links, FIFOs, `flock` and `fcntl` locks, inotify, and Linux AIO. `O_DSYNC` and `msync` make only their own range durable. |
//! | Memory | Mapped files, anonymous shared memory, `/dev/shm` and System V segments. A write through a mapping is an unsynced write. |
//! | Waiting | `epoll`, `poll`, `select`, futexes, sleeps, pipes, `eventfd`, `timerfd` and `signalfd` |
//! | Threads and processes | Up to 1,000 processes, each with up to 1,000 threads. One thread runs at a time, and at each system call the seed chooses the next. Signals are delivered at those points. |
//! | Spinning | A thread that repeats the same registers and memory is preempted, always at the same point of its loop. Finding the loop takes 10 to 50 ms of CPU time, and seconds for a very long one. |
//! | Clocks | Simulated time, with the node's offset and drift. It advances only at system calls, and in loops that read a clock or spin. `rdtsc` follows it. |
//! | Calibration | If a compiled loop multiplies its work until the clock advances, each further reading takes 4 ms to 4 s. |
//! | Randomness, process IDs and memory addresses | The same in every run of a seed |
//!
//! Optional calls, such as `clone3` and `io_uring_setup`, always return the error of a kernel that
//! lacks them, and reports do not list them.
//!
//! # Paths
//!
//! Besides the installed software and its simulated disk, a process sees these paths:
//!
//! | Path | Contents |
//! |---|---|
//! | `/etc/passwd`, `group`, `hosts`, `hostname`, `resolv.conf` and `nsswitch.conf` | A user `user` with the ID 1000, and the simulated hosts |
//! | `/dev/null`, `/dev/zero`, `/dev/urandom`, `/dev/stdin`, `/dev/fd` | As on Linux |
//! | `/proc` | The host's processes with their memory maps, and the common files about its CPUs, memory and mounts. There is little in `/sys`. The ready-made Redis and etcd see only `/proc/self/exe` and `/proc/self/fd`. |
//!
//! - The `PATH` of a command ends with the Python virtual environments and conda environments in
//!   the test's `PATH`. Shells and child processes therefore find their programs, unless the system
//!   has one of the same name.
//! - A command of a test file can also read the directories in the user's `PATH`, and the files
//!   that their links lead to. Its own `PATH` starts with those directories.
//! - If a search of `PATH` skips a hidden program and finds another one of that name, the run
//!   fails.
//! - New files go to the simulated disk, even under `/usr`. A file that the test provides hides an
//!   installed one.
//! - A file under `/etc` that is not world-readable must be [copied](Process::copy), because
//!   [`Process::visible`] does not expose it.
//! - In a Rust test, if `PATH` leads to a version manager's shim, such as pyenv's, make the
//!   manager's directory visible, or name the real executable.
//!
//! # Further limits
//!
//! | Subject | Limit |
//! |---|---|
//! | Calibration | A loop that calibrates its work against the clock is not recognized if its counter is on the heap, as in Python, or on a goroutine's stack, or if it reads CPU time. It then fails the run at [`Process::spin_limit`]. Configure a fixed amount of work instead. |
//! | Socket options | Only `SO_REUSEADDR`, `SO_KEEPALIVE` with its timing, `TCP_USER_TIMEOUT`, `SO_LINGER`, `IPV6_V6ONLY`, the timeouts and `SO_REUSEPORT` for TCP have an effect. The user timeout does not end a `connect`, or a wait for a closed window. Other common options, such as `TCP_CORK`, are only stored. `TCP_INFO` has the state of the connection, but no statistics, and `SIOCOUTQ` fails. No control message is received, except descriptors on Unix sockets. Use timeouts in the program instead. |
//! | Files | Permissions are not enforced, and a crash does not undo changes to them or to times. A write through a mapping changes no time. An AIO request completes within `io_submit`. `/dev/shm` is on the disk. A write is never short, and `F_SETLKW` detects no deadlock. |
//! | `rdrand`, `rdseed` and `cpuid` | These instructions see the real CPU. If `/proc/cpuinfo` of the real machine lists `cpuid_fault`, `cpuid` denies that the first two exist. Elsewhere, the variable `OPENSSL_ia32cap` hides them only from OpenSSL and aws-lc. |
//! | CPU affinity | A run is pinned to one CPU. If you change the affinity of its programs, a real signal can make Linux repeat a call. |
//!
//! # Aimed faults
//!
//! A swarm aims crashes, kills, pauses, partitions and clock steps at a *moment*: the return of a
//! system call. The fault takes effect before any thread of the host makes another call.
//!
//! | Kind of moment | Follows |
//! |---|---|
//! | `write of /data/log.*`, and likewise `creation`, `truncate`, `allocation`, `rename`, `unlink` and `sync` | A disk operation. Numbers and random words in the path become `*`. |
//! | `submission of asynchronous I/O` | A call of `io_submit` |
//! | `reply on port 80`, `reply on port 80 that follows sync of /data/log` | A write to an accepted connection, with the last disk operation since the previous reply |
//! | `request to db:5432` | A write to a connection that the host has opened |
//! | `datagram` | A write to a UDP socket |
//! | `… in recovery` | Any of these after a restart, until the host accepts a connection, and for at most 1 s |
//!
//! A seed aims at up to two nodes. The simulator distinguishes at most 128 kinds for each host, and
//! eight patterns of file names for each directory. It merges any further ones. Stores to mapped
//! memory and writes to pipes or Unix sockets are not moments.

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

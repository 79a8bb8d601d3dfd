//! Fails a run whose nodes use the real network or the real disk.
//!
//! [`libc_io`](super::libc_io) passes each such call to [`permits`]. A remark must not
//! change the trace, so it reaches the test through a file that all runs share.

#![cfg_attr(
    not(all(target_os = "linux", target_env = "gnu")),
    expect(dead_code, reason = "calls are intercepted only with glibc")
)]

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;
use std::{env, thread};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::call_site;
use super::child::exit_now;
use super::hints::Hints;
use crate::run::call_site::{calling_crates, program_frames};
use crate::run::invariants;
use crate::run::os::{SharedList, is_stopping_thread};
use crate::run::runtime::ownership::{current_task, has_failed};
use crate::run::runtime::{SimRuntime, violate};

/// The directories that hold the machine's interfaces rather than data.
const INTERFACES: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The interfaces whose data differs in each run. The seed controls only `getrandom`.
const RANDOM_DEVICES: [&str; 2] = ["/dev/random", "/dev/urandom"];

/// The paths that are read for backtraces and time zones.
const SYSTEM_FILES: [&str; 6] = [
    "/etc/localtime",
    "/lib",
    "/lib64",
    "/usr/lib",
    "/usr/lib64",
    "/usr/share/zoneinfo",
];

/// The number of bytes after which no more remarks are kept.
const REMARKS_MAX: u64 = 64 * 1024;

/// The name by which a test allows Unix sockets, which have no path yet when they are created.
pub(super) const UNIX_SOCKETS: &str = "unix";

/// The crate that has a simulated form of the call.
const TOKIO: &str = if cfg!(steadfast) {
    "tokio"
} else {
    "`steadfast-tokio`"
};

thread_local! {
    /// The monitor of the run on this thread. It is taken out while a call is reported,
    /// because reporting reads files too.
    static MONITOR: Cell<Option<Arc<Monitor>>> = const { Cell::new(None) };
}

/// A call that reaches the real machine.
#[derive(Debug, Clone, Copy)]
pub(super) enum Access<'a> {
    Read(&'a Path),
    Write(&'a Path),
    /// A call with this address.
    Address(SocketAddr),
    /// The lookup of this name, or another use of the network that has no address.
    Network(&'a str),
    /// The start of a program, which can use both.
    #[cfg(steadfast)]
    Program(&'a Path),
}

impl Access<'_> {
    /// Returns the path, address or name by which a test can allow the call.
    fn target(self) -> String {
        match self {
            Self::Read(path) | Self::Write(path) => path.display().to_string(),
            Self::Address(address) => address.to_string(),
            Self::Network(name) => name.to_owned(),
            #[cfg(steadfast)]
            Self::Program(path) => path.display().to_string(),
        }
    }

    /// Returns `true` if `allowed` is its target, a directory that contains it, or its IP address.
    fn is_covered_by(self, allowed: &str) -> bool {
        let is_same_ip =
            matches!(self, Self::Address(address) if allowed.parse() == Ok(address.ip()));
        is_same_ip || is_within(Path::new(&self.target()), Path::new(allowed))
    }
}

fn is_within(path: &Path, folder: &Path) -> bool {
    let stays_inside = |rest: &Path| rest.components().all(|part| part != Component::ParentDir);
    path.strip_prefix(folder).is_ok_and(stays_inside)
}

fn is_interface(path: &Path) -> bool {
    let is_data = path.starts_with("/dev/shm");
    INTERFACES.iter().any(|folder| path.starts_with(folder)) && !is_data
}

/// The part of the real machine that a forbidden call uses.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Resource {
    Disk,
    Network,
    RandomDevice,
    /// Any part, through another program.
    #[cfg(steadfast)]
    Machine,
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Disk => "disk",
            Self::Network => "network",
            Self::RandomDevice => "random device",
            #[cfg(steadfast)]
            Self::Machine => "machine",
        })
    }
}

/// Something that may explain a failure, but depends on the machine or on the build.
#[derive(Serialize, Deserialize)]
pub(crate) struct Remark {
    pub(crate) topic: String,
    pub(crate) text: String,
    /// Whether a call has failed only because the simulator does not support it. The program has then
    /// taken another path than in production.
    pub(crate) is_limit: bool,
}

impl fmt::Display for Remark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "warning: {}", self.text)
    }
}

/// The allowed real I/O and the remarks of one test, shared by the processes of its runs.
pub(crate) struct Monitor {
    allowed: Vec<String>,
    /// Whether the test can run on tokio instead. It can then read the real disk and write to its
    /// temporary directory, and its run ends at the first call that the simulator does not support.
    has_fallback: bool,
    /// Like `installed`, it is `None` if no file could be created.
    remarks: Option<SharedList<Remark>>,
    /// The paths of the installed files that process hosts have read.
    installed: Option<SharedList<String>>,
    pub(crate) hints: Hints,
}

impl Monitor {
    pub(crate) fn new(allowed: Vec<String>, has_fallback: bool) -> Arc<Self> {
        Arc::new(Self {
            allowed,
            has_fallback,
            remarks: SharedList::new().ok(),
            installed: SharedList::new().ok(),
            hints: Hints::new(),
        })
    }

    /// Returns the installed files that process hosts have read.
    pub(crate) fn installed_files(&self) -> BTreeSet<PathBuf> {
        read(self.installed.as_ref())
            .into_iter()
            .map(PathBuf::from)
            .collect()
    }

    /// Forgets the installed files of the runs so far.
    pub(crate) fn forget_installed_files(&self) {
        if let Some(list) = &self.installed {
            // After a failure, a capsule lists more files than its run has read.
            drop(list.truncate(0));
        }
    }

    /// Monitors the run on the calling thread.
    pub(crate) fn install(self: &Arc<Self>) {
        MONITOR.set(Some(self.clone()));
    }

    /// Returns the first remark on each topic.
    pub(crate) fn remarks(&self) -> Vec<Remark> {
        let mut remarks = read(self.remarks.as_ref());
        // Parallel runs may add one at the same time.
        remarks.sort_by(|one, other| one.topic.cmp(&other.topic));
        remarks.dedup_by(|one, other| one.topic == other.topic);
        remarks
    }

    /// Removes the remarks and hints of the runs so far, and returns them as lines of a report.
    pub(crate) fn take_remarks(&self) -> Vec<String> {
        let remarks = self.remarks();
        if let Some(list) = &self.remarks {
            // If this fails, a report also has the remarks of other runs.
            drop(list.truncate(0));
        }
        let lines = remarks.iter().map(Remark::to_string);
        lines.chain(self.hints.take()).collect()
    }

    fn remark_once(&self, topic: &str, is_limit: bool, text: impl FnOnce() -> String) {
        if let Some(list) = &self.remarks
            && list.size().is_ok_and(|size| size < REMARKS_MAX)
            && read(Some(list)).iter().all(|known| known.topic != topic)
        {
            let remark = Remark {
                topic: topic.to_owned(),
                text: text(),
                is_limit,
            };
            // The run writes its findings to the same directory, and fails if it cannot.
            drop(list.push(&remark));
        }
    }

    /// Ends the run's process, if the test can run on tokio instead. The code under test might handle an
    /// error and take another path, or wait forever.
    ///
    /// A run that is failing continues instead, because tokio may not show that failure.
    fn leave(&self, runtime: &SimRuntime, reason: &dyn Fn() -> String) {
        if self.has_fallback && !thread::panicking() && !has_failed(&runtime.0.shared) {
            self.remark_once("on tokio", true, reason);
            exit_now(0);
        }
    }

    fn allows(&self, access: Access<'_>) -> bool {
        self.allowed
            .iter()
            .any(|allowed| access.is_covered_by(allowed))
    }

    fn permits(&self, function: &str, access: Access<'_>) -> bool {
        let Some(runtime) = SimRuntime::current() else {
            return true;
        };
        let (shared, node) = (&runtime.0.shared, runtime.0.node);
        // Code under test never runs under the lock.
        let Some(workload) = shared.try_lock().map(|state| state.workload_host()) else {
            return true;
        };
        let resource = match access {
            _ if self.allows(access) => return true,
            Access::Read(_) if self.has_fallback => return true,
            Access::Write(path) if self.has_fallback => {
                // Another file would outlast the run, and no static lock would keep other tests from it.
                if !is_within(path, &env::temp_dir()) && !is_interface(path) {
                    let reason = "it writes to a file outside `std::env::temp_dir()`";
                    self.leave(&runtime, &|| reason.to_owned());
                }
                return true;
            }
            Access::Address(_) | Access::Network(_) => Resource::Network,
            Access::Read(path)
                if RANDOM_DEVICES
                    .iter()
                    .any(|device| path == Path::new(device)) =>
            {
                Resource::RandomDevice
            }
            #[cfg(steadfast)]
            Access::Program(_) => Resource::Machine,
            // No fault affects the workload's disk. A client's libraries can still make the run
            // depend on the machine.
            Access::Read(_) | Access::Write(_)
                if node == workload && !(cfg!(steadfast) && current_task().is_some()) =>
            {
                return true;
            }
            Access::Read(path) if is_system_file(path) => return true,
            Access::Read(path) | Access::Write(path) if is_interface(path) => return true,
            Access::Read(_) | Access::Write(_) => Resource::Disk,
        };
        self.leave(&runtime, &|| {
            format!("it uses the real {resource} (`{function}`)")
        });
        let caller = if node == workload {
            "the workload".to_owned()
        } else {
            node.to_string()
        };
        let detail = describe_use(&caller, resource, function, access);
        violate(&runtime, invariants::host::NO_REAL_IO, detail);
        false
    }
}

/// Describes a forbidden call that the running code is making, and its remedy.
fn describe_use(caller: &str, resource: Resource, function: &str, access: Access<'_>) -> String {
    let backtrace = Backtrace::force_capture().to_string();
    // The frames of libraries would displace the program's.
    let frames = if cfg!(steadfast) {
        program_frames
    } else {
        call_site
    };
    let mut site = frames(&backtrace);
    let crates = calling_crates(&backtrace);
    if resource == Resource::Network && !crates.is_empty() {
        site = format!(
            "the call came through these crates: {}\n{site}",
            crates.join(", ")
        );
    }
    let target = access.target();
    let (effect, remedy) = if resource == Resource::RandomDevice {
        ("whose data does not repeat", "`getrandom`")
    } else {
        ("which no fault affects", TOKIO)
    };
    format!(
        "{caller} used the real {resource}, {effect}: `{function}` of {target:?}\n\
         {site}\nuse {remedy} for it, run the program on a process host (`steadfast-host`), or \
         accept it with `.allow_real_io({target:?})`"
    )
}

/// Returns the entries of a list, or none if it is missing or cannot be read.
fn read<T: Serialize + DeserializeOwned>(list: Option<&SharedList<T>>) -> Vec<T> {
    list.and_then(|list| list.read().ok()).unwrap_or_default()
}

/// Returns whether a path is read for a backtrace or a time zone. The debug information of an
/// executable may be next to it, under a longer name.
fn is_system_file(path: &Path) -> bool {
    let is_executable = |executable: PathBuf| {
        let path = path.as_os_str().as_encoded_bytes();
        path.starts_with(executable.as_os_str().as_encoded_bytes())
    };
    SYSTEM_FILES.iter().any(|known| path.starts_with(known))
        || env::current_exe().is_ok_and(is_executable)
}

fn with_monitor<T>(work: impl FnOnce(&Monitor) -> T) -> Option<T> {
    // Destructors of other thread-locals may get here after `MONITOR` is destroyed.
    let monitor = MONITOR.try_with(Cell::take).ok()??;
    let result = work(&monitor);
    MONITOR.set(Some(monitor));
    Some(result)
}

/// Reports a call of the C library's `function` if a node makes it. Returns whether the call
/// may proceed.
pub(super) fn permits(function: &str, access: Access<'_>) -> bool {
    with_monitor(|monitor| monitor.permits(function, access)).unwrap_or(true)
}

/// Returns `true` if a test is running that does not allow this access.
pub(super) fn denies(access: Access<'_>) -> bool {
    with_monitor(|monitor| !monitor.allows(access)) == Some(true)
}

/// Returns `true` on a node, unless the test allows Unix sockets. An error number cannot carry the
/// call site or the remedy, so a remark has them.
pub(super) fn refuses_unix_socket() -> bool {
    let is_refused = denies(Access::Network(UNIX_SOCKETS)) && SimRuntime::current().is_some();
    if is_refused {
        limit_reached("unix socket", || {
            let site = program_frames(&Backtrace::force_capture().to_string());
            format!(
                "Unix sockets are not supported on a simulated node\n{site}\nuse loopback TCP or \
                 `tokio::io::duplex`, or run the program on a process host (`steadfast-host`)"
            )
        });
    }
    is_refused
}

/// Adds a remark to the report of the running test, if that fails. Only the first on a `topic` counts.
pub fn remark_once(topic: &str, text: impl FnOnce() -> String) {
    with_monitor(|monitor| monitor.remark_once(topic, false, text));
}

/// Like [`remark_once`], for a call that has failed only because the simulator does not support it.
/// Unless the test allows the site `topic`, it cannot pass.
pub(super) fn limit_reached(topic: &str, text: impl FnOnce() -> String) {
    leave_simulation(|| format!("it has reached a limit of the simulator: {topic}"));
    with_monitor(|monitor| monitor.remark_once(topic, true, text));
}

/// If a node runs a `#[tokio::test]`, ends the run, so that the test runs on tokio instead.
pub fn leave_simulation(reason: impl Fn() -> String) {
    // The watchdog's signal handler sleeps on this thread.
    if is_stopping_thread() {
        return;
    }
    with_monitor(|monitor| {
        // Code under test never runs under the lock.
        if monitor.has_fallback
            && let Some(runtime) = SimRuntime::current()
            && runtime.0.shared.try_lock().is_some()
        {
            monitor.leave(&runtime, &reason);
        }
    });
}

/// Records a possible cause of a failure of the running test.
pub(crate) fn hint(sentence: &str, items: &[String]) {
    with_monitor(|monitor| monitor.hints.add(sentence, items));
}

/// Runs `work`, which uses the real machine on behalf of the simulator, without reporting it.
pub(crate) fn unmonitored<T>(work: impl FnOnce() -> T) -> T {
    let monitor = MONITOR.take();
    let result = work();
    MONITOR.set(monitor);
    result
}

/// Records that the running test depends on these files of the real machine.
pub(crate) fn depend_on(paths: &BTreeSet<PathBuf>) {
    with_monitor(|monitor| {
        let Some(list) = &monitor.installed else {
            return;
        };
        for path in paths.difference(&monitor.installed_files()) {
            // A failed write only loses a note during a replay.
            drop(list.push(&path.display().to_string()));
        }
    });
}

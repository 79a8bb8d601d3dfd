//! Reports code on simulated nodes that uses the real network or the real disk.
//!
//! [`libc_io`](super::libc_io) passes each such call to [`permits`]. A warning must not
//! change the trace, so it reaches the test through a file that all runs share.

#![cfg_attr(
    not(all(target_os = "linux", target_env = "gnu")),
    expect(dead_code, reason = "calls are intercepted only with glibc")
)]

use std::backtrace::Backtrace;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::call_site;
use super::hints::Hints;
use crate::run::call_site::{calling_crates, program_frames};
use crate::run::invariants;
use crate::run::os::SharedList;
use crate::run::runtime::ownership::current_task;
use crate::run::runtime::{SimRuntime, violate};

/// The directories that hold the machine's interfaces rather than data.
const INTERFACES: [&str; 3] = ["/dev", "/proc", "/sys"];

/// The paths that are read for backtraces and time zones.
const SYSTEM_FILES: [&str; 6] = [
    "/etc/localtime",
    "/lib",
    "/lib64",
    "/usr/lib",
    "/usr/lib64",
    "/usr/share/zoneinfo",
];

/// The number of bytes after which no more warnings are kept.
const WARNINGS_MAX: u64 = 64 * 1024;

const REMEDY: &str =
    "run the program on a process host (`steadfast-host`), or accept it with `.allow_real_io()`";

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

/// The handling of real I/O by simulated nodes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum RealIo {
    Allow,
    #[default]
    Warn,
    Deny,
}

/// A call that reaches the real machine.
#[derive(Debug, Clone, Copy)]
pub(super) enum Access<'a> {
    Read(&'a Path),
    Write(&'a Path),
    Network,
    /// The start of a program, which can use both.
    #[cfg(steadfast)]
    Program(&'a Path),
}

#[derive(Serialize, Deserialize)]
struct Warning {
    topic: String,
    text: String,
}

/// The policy and the warnings of one test, shared by the processes of its runs.
pub(crate) struct Monitor {
    policy: RealIo,
    /// Like `installed`, it is `None` if no file could be created.
    warnings: Option<SharedList<Warning>>,
    /// The paths of the installed files that process hosts have read.
    installed: Option<SharedList<String>>,
    pub(crate) hints: Hints,
}

impl Monitor {
    pub(crate) fn new(policy: RealIo) -> Arc<Self> {
        Arc::new(Self {
            policy,
            warnings: SharedList::new().ok(),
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

    /// Returns the first warning on each topic.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = read(self.warnings.as_ref());
        // Parallel runs may warn at the same time.
        warnings.sort_by(|one, other| one.topic.cmp(&other.topic));
        warnings.dedup_by(|one, other| one.topic == other.topic);
        warnings.into_iter().map(|warning| warning.text).collect()
    }

    /// Removes the warnings and hints of the runs so far, and returns them as lines of a report.
    pub(crate) fn take_remarks(&self) -> Vec<String> {
        let warnings = self.warnings();
        if let Some(list) = &self.warnings {
            // If this fails, a report also has the warnings of other runs.
            drop(list.truncate(0));
        }
        let warnings = warnings.iter().map(|text| format!("warning: {text}"));
        warnings.chain(self.hints.take()).collect()
    }

    fn warn_once(&self, topic: &str, text: impl FnOnce() -> String) {
        if let Some(list) = &self.warnings
            && list.size().is_ok_and(|size| size < WARNINGS_MAX)
            && read(Some(list)).iter().all(|known| known.topic != topic)
        {
            let warning = Warning {
                topic: topic.to_owned(),
                text: text(),
            };
            // A failed write only loses the warning.
            drop(list.push(&warning));
        }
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
        let (resource, call) = match access {
            Access::Network => ("network", format!("`{function}`")),
            #[cfg(steadfast)]
            Access::Program(path) => ("machine", format!("`{function}` of {path:?}")),
            // No fault affects the workload's disk. A client's libraries can still make the run
            // depend on the machine.
            Access::Read(_) | Access::Write(_)
                if node == workload && !(cfg!(steadfast) && current_task().is_some()) =>
            {
                return true;
            }
            Access::Read(path) if is_system_file(path) => return true,
            Access::Read(path) | Access::Write(path) => {
                let is_data = path.starts_with("/dev/shm");
                if INTERFACES.iter().any(|folder| path.starts_with(folder)) && !is_data {
                    return true;
                }
                ("disk", format!("`{function}` of {path:?}"))
            }
        };
        let describe = || {
            let caller = if node == workload {
                "the workload".to_owned()
            } else {
                node.to_string()
            };
            let backtrace = Backtrace::force_capture().to_string();
            // The frames of libraries would displace the program's.
            let frames = if cfg!(steadfast) {
                program_frames
            } else {
                call_site
            };
            let mut site = frames(&backtrace);
            let crates = calling_crates(&backtrace);
            if matches!(access, Access::Network) && !crates.is_empty() {
                site += &format!(
                    "\nthe call came through these crates: {}",
                    crates.join(", ")
                );
            }
            format!(
                "{caller} used the real {resource}, which no fault affects: {call}\n{site}\nuse {TOKIO} for it, {REMEDY}"
            )
        };
        if self.policy == RealIo::Deny {
            let invariant = invariants::host::NO_REAL_IO;
            violate(&runtime, invariant, describe());
            return false;
        }
        // A library's search for its configuration must not hide the program's writes.
        let is_write = cfg!(steadfast) && matches!(access, Access::Write(_));
        self.warn_once(if is_write { "disk write" } else { resource }, describe);
        true
    }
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
        || std::env::current_exe().is_ok_and(is_executable)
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
    with_monitor(|monitor| monitor.policy == RealIo::Allow || monitor.permits(function, access))
        .unwrap_or(true)
}

pub(super) fn denies_real_io() -> bool {
    with_monitor(|monitor| monitor.policy == RealIo::Deny) == Some(true)
}

/// Returns `true` on a node, unless the test allows real I/O. An error number cannot carry the call
/// site or the remedy, so a warning has them.
pub(super) fn refuses_unix_socket() -> bool {
    let is_refused = with_monitor(|monitor| monitor.policy != RealIo::Allow) == Some(true)
        && SimRuntime::current().is_some();
    if is_refused {
        warn_once("unix socket", || {
            let site = program_frames(&Backtrace::force_capture().to_string());
            format!(
                "Unix sockets are not supported on a simulated node\n{site}\nuse loopback TCP or \
                 `tokio::io::duplex`, or run the program on a process host (`steadfast-host`)"
            )
        });
    }
    is_refused
}

/// Adds a warning to the summary of the running test, unless one of its runs has already
/// warned about `topic`.
pub fn warn_once(topic: &str, text: impl FnOnce() -> String) {
    with_monitor(|monitor| monitor.warn_once(topic, text));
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
            // A failed write only loses a warning during a replay.
            drop(list.push(&path.display().to_string()));
        }
    });
}

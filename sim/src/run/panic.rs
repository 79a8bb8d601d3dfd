//! Captures panics of the code under test and turns them into outcomes.

use std::backtrace::Backtrace;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::sync::{Arc, Once};
use std::task::Poll;

use nix::errno::Errno;
use steadfast_base::__private::panic_text;

use super::call_site::{portable_path, program_frames};
use super::os::record_panic_message;
use crate::record::Outcome;

// The panic hook is process-wide and takes no context, so whether a thread is inside a run,
// and its last panic, must be thread-local.
thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
    static LAST_PANIC: RefCell<Option<Caught>> = const { RefCell::new(None) };
    static ON_PANIC: Cell<Option<fn(&Caught)>> = const { Cell::new(None) };
    static REFUSED_THREADS: Cell<u64> = const { Cell::new(0) };
    // Code that catches a panic reports only its message, so the location is looked up
    // here.
    static RECENT_PANICS: RefCell<VecDeque<Caught>> = const { RefCell::new(VecDeque::new()) };
}

/// The number of recent panics kept for looking up their locations.
const RECENT_MAX: usize = 100;

/// The error of a refused thread. Libraries fall back on this one, and retry after `EAGAIN`.
pub(crate) const THREAD_ERROR: Errno = Errno::EOPNOTSUPP;

const THREAD_REFUSED: &str = "the code spawns a thread, which the simulator does not support
use a task instead, or run the program on a process host (`steadfast-host`)
libraries spawn threads too: to resolve host names, and for `spawn_blocking` or `fs` of the real tokio";

const SOCKET_REFUSED: &str = "a library uses a socket of the real tokio, which a simulated node does not have
run the program on a process host (`steadfast-host`), where libraries work unchanged and the tasks of `steadfast-tokio` are still checked";

const RUNTIME_REMEDY: &str = "the code uses the real tokio, which has no runtime on a simulated node: run the test with `cargo steadfast test`, which replaces tokio in all dependencies";

const PROCESS_REMEDY: &str =
    "avoid this call in the test, or run the program on a process host (`steadfast-host`)";

/// A caught panic.
#[derive(Debug, Clone)]
pub(crate) struct Caught {
    pub(crate) text: String,
    /// The location as `file:line:column`, with a machine-independent path.
    pub(crate) place: Option<String>,
    limit: Option<Arc<Limit>>,
}

/// A limit of the simulator that has caused a panic, often inside a dependency.
#[derive(Debug)]
struct Limit {
    explanation: String,
    backtrace: Backtrace,
}

impl Caught {
    /// Returns the message for a report.
    pub(crate) fn reason(&self) -> String {
        let Some(limit) = &self.limit else {
            return self.text.clone();
        };
        let frames = program_frames(&limit.backtrace.to_string());
        format!("{}\n{frames}", limit.explanation)
    }
}

impl From<Caught> for Outcome {
    fn from(caught: Caught) -> Self {
        Self::Panicked {
            text: caught.reason(),
            place: caught.place,
        }
    }
}

/// Counts a thread that the simulator has refused, and returns the run's total.
#[cfg(target_os = "linux")]
pub(crate) fn count_refused_thread() -> u64 {
    REFUSED_THREADS.set(REFUSED_THREADS.get() + 1);
    REFUSED_THREADS.get()
}

/// Returns the cause and the remedy of a panic, if it is due to a limit of the simulator.
fn explain_limit(text: &str, place: Option<&str>) -> Option<String> {
    let error = io::Error::from(THREAD_ERROR);
    if REFUSED_THREADS.get() > 0
        && (text.contains(&error.to_string()) || text.contains(&format!("{error:?}")))
    {
        return Some(format!("{THREAD_REFUSED}\n{text}"));
    }
    // Without the linker script, madsim fails a call that the standard library asserts on.
    if place.is_some_and(|place| place.contains("/sys/thread/")) && text.contains("left: -1") {
        return Some(format!(
            "{THREAD_REFUSED}\nMADSIM_ALLOW_SYSTEM_THREAD has no effect"
        ));
    }
    // The advice in tokio's message is for a runtime that the user builds.
    if text.contains("Call `enable_io` on the runtime builder") {
        return Some(SOCKET_REFUSED.to_owned());
    }
    let remedies = [
        ("there is no reactor running", RUNTIME_REMEDY),
        ("there is no signal driver running", PROCESS_REMEDY),
        ("is not supported on a simulated node", PROCESS_REMEDY),
    ];
    let (_, remedy) = remedies.iter().find(|(cause, _)| text.contains(cause))?;
    Some(format!("{text}\n{remedy}"))
}

/// Returns `true` if a text has the message of a panic that is due to a limit of the simulator.
pub(crate) fn mentions_limit(text: &str) -> bool {
    explain_limit(text, None).is_some()
}

/// A guard that makes this thread's panics be recorded instead of printed.
pub(crate) struct Quiet {
    outer: bool,
}

impl Quiet {
    pub(crate) fn new() -> Self {
        static INSTALLED: Once = Once::new();
        INSTALLED.call_once(|| {
            let others = std::panic::take_hook();
            std::panic::set_hook(Box::new(move |info| {
                if QUIET.get() {
                    record_panic(info);
                } else {
                    others(info);
                }
            }));
        });
        Self {
            outer: QUIET.replace(true),
        }
    }
}

impl Drop for Quiet {
    fn drop(&mut self) {
        QUIET.set(self.outer);
    }
}

/// Runs `work` and catches its panic. The panic's location is only known while a [`Quiet`]
/// guard is alive.
pub(crate) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, Caught> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|payload| {
        let last = LAST_PANIC.take();
        last.unwrap_or_else(|| Caught {
            text: panic_text(&*payload),
            place: None,
            limit: None,
        })
    })
}

/// Like [`catch`], for one poll of a future. A panic completes the future.
pub(crate) fn catch_poll<T>(poll: impl FnOnce() -> Poll<T>) -> Poll<Result<T, Caught>> {
    catch(poll).map_or_else(|caught| Poll::Ready(Err(caught)), |polled| polled.map(Ok))
}

/// Returns the last panic that has started on this thread.
pub(crate) fn latest_panic() -> Option<Caught> {
    RECENT_PANICS.with_borrow(|recent| recent.back().cloned())
}

/// Formats a location as the report of a panic shows it.
pub(crate) fn panic_location(location: &std::panic::Location<'_>) -> String {
    let file = portable_path(location.file());
    format!("{file}:{}:{}", location.line(), location.column())
}

fn record_panic(info: &PanicHookInfo<'_>) {
    let place = info.location().map(panic_location);
    let text = panic_text(info.payload());
    record_panic_message(&match &place {
        Some(place) => format!("{text} at {place}"),
        None => text.clone(),
    });
    let limit = explain_limit(&text, place.as_deref()).map(|explanation| {
        Arc::new(Limit {
            explanation,
            backtrace: Backtrace::force_capture(),
        })
    });
    let caught = Caught { text, place, limit };
    RECENT_PANICS.with_borrow_mut(|recent| {
        if recent.len() == RECENT_MAX {
            recent.pop_front();
        }
        recent.push_back(caught.clone());
    });
    if let Some(on_panic) = ON_PANIC.get() {
        on_panic(&caught);
    }
    LAST_PANIC.set(Some(caught));
}

/// Calls `on_panic` at the start of each recorded panic of this thread, even if it is caught.
pub(crate) fn watch_panics(on_panic: fn(&Caught)) {
    ON_PANIC.set(Some(on_panic));
}

/// Returns the outcome for an unobserved panic with message `text` in the task described by
/// `task`.
pub(crate) fn unseen_panic(text: &str, task: &str) -> Outcome {
    let (text, place) =
        RECENT_PANICS.with_borrow(
            |recent| match recent.iter().rfind(|panic| panic.text == text) {
                Some(panic) => (panic.reason(), panic.place.clone()),
                None => (text.to_owned(), None),
            },
        );
    Outcome::Panicked {
        text: format!("{text}\nin {task}"),
        place,
    }
}

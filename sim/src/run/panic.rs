//! Captures panics of the code under test and turns them into outcomes.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, PanicHookInfo, catch_unwind};
use std::sync::Once;
use std::task::Poll;

use super::os::record_panic_message;
use crate::record::Outcome;

// The panic hook is process-wide and takes no context, so whether a thread is inside a run,
// and its last panic, must be thread-local.
thread_local! {
    static QUIET: Cell<bool> = const { Cell::new(false) };
    static LAST_PANIC: RefCell<Option<Caught>> = const { RefCell::new(None) };
    static OBSERVER: Cell<Option<fn(&Caught)>> = const { Cell::new(None) };
    // Code that catches a panic reports only its message, so the location is looked up
    // here.
    static RECENT_PANICS: RefCell<VecDeque<Caught>> = const { RefCell::new(VecDeque::new()) };
}

/// The number of recent panics kept for looking up their locations.
const RECENT_MAX: usize = 100;

const THREAD_REFUSED: &str = "the code spawns a thread, which the simulator does not support
use a task instead, or replace this work in the test; MADSIM_ALLOW_SYSTEM_THREAD has no effect
libraries spawn threads too: to resolve host names, and for `spawn_blocking` or `fs` of the real tokio";

const SOCKET_REFUSED: &str = "a library uses a socket of the real tokio, which a simulated node does not have
run the program on a process host (`steadfast-host`), where libraries work unchanged and the tasks of `steadfast-tokio` are still checked";

/// A caught panic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Caught {
    pub(crate) text: String,
    /// The location as `file:line:column`, with a machine-independent path.
    pub(crate) place: Option<String>,
}

impl From<Caught> for Outcome {
    fn from(caught: Caught) -> Self {
        Self::Panicked {
            text: reason(&caught.text, caught.place.as_deref()).to_owned(),
            place: caught.place,
        }
    }
}

/// Returns the message of a panic. madsim refuses a thread by failing a call that the
/// standard library asserts on, so that assertion is replaced by its reason.
fn reason<'a>(text: &'a str, place: Option<&str>) -> &'a str {
    let is_in_std = |place: &str| place.contains("/sys/thread/");
    if place.is_some_and(is_in_std) && text.contains("left: -1") {
        return THREAD_REFUSED;
    }
    // The advice in tokio's message is for a runtime that the user builds.
    if text.contains("Call `enable_io` on the runtime builder") {
        return SOCKET_REFUSED;
    }
    text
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
            text: payload_text(&*payload),
            place: None,
        })
    })
}

/// Like [`catch`], for one poll of a future. A panic completes the future.
pub(crate) fn catch_poll<T>(poll: impl FnOnce() -> Poll<T>) -> Poll<Result<T, Caught>> {
    catch(poll).map_or_else(|caught| Poll::Ready(Err(caught)), |polled| polled.map(Ok))
}

/// Runs `work`, which catches its panics as a tokio runtime does, and calls `observer` at the start of
/// each.
pub(crate) fn observe_panics(observer: fn(&Caught), work: impl FnOnce()) {
    OBSERVER.set(Some(observer));
    work();
    OBSERVER.set(None);
    LAST_PANIC.take();
}

/// Returns the last panic that has started on this thread.
pub(crate) fn latest_panic() -> Option<Caught> {
    RECENT_PANICS.with_borrow(|recent| recent.back().cloned())
}

fn record_panic(info: &PanicHookInfo<'_>) {
    let place = info.location().map(|place| {
        let file = portable_path(place.file());
        format!("{file}:{}:{}", place.line(), place.column())
    });
    let text = payload_text(info.payload());
    record_panic_message(&match &place {
        Some(place) => format!("{text} at {place}"),
        None => text.clone(),
    });
    let caught = Caught { text, place };
    if let Some(observer) = OBSERVER.get() {
        observer(&caught);
    }
    RECENT_PANICS.with_borrow_mut(|recent| {
        if recent.len() == RECENT_MAX {
            recent.pop_front();
        }
        recent.push_back(caught.clone());
    });
    LAST_PANIC.set(Some(caught));
}

/// Returns the outcome for an unobserved panic with message `text` in the task described by
/// `task`.
pub(crate) fn unseen_panic(text: &str, task: &str) -> Outcome {
    let place = RECENT_PANICS.with_borrow(|recent| {
        let panic = recent.iter().rev().find(|panic| panic.text == text)?;
        panic.place.clone()
    });
    let text = reason(text, place.as_deref());
    Outcome::Panicked {
        text: format!("{text}\nin {task}"),
        place,
    }
}

/// Returns the message of a panic payload, or a placeholder if it is not a string.
pub(crate) fn payload_text(payload: &(dyn Any + Send)) -> String {
    if let Some(text) = payload.downcast_ref::<&str>() {
        (*text).to_owned()
    } else if let Some(text) = payload.downcast_ref::<String>() {
        text.clone()
    } else {
        "a panic without text".to_owned()
    }
}

/// Returns the machine-independent part of a source path: a relative path unchanged, or an
/// absolute path starting from its package directory.
pub fn portable_path(path: &str) -> &str {
    if !path.starts_with('/') && !path.contains(":\\") {
        return path;
    }
    let folders = ["/src/", "/tests/", "/benches/", "/examples/"];
    let start = folders.iter().filter_map(|folder| path.rfind(folder)).max();
    let package = start.map(|start| {
        path[..start]
            .rfind('/')
            .map_or(start + 1, |slash| slash + 1)
    });
    match package {
        Some(package) => &path[package..],
        None => path.rsplit(['/', '\\']).next().unwrap_or(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn portable_path_strips_the_machine_specific_prefix() {
        let cases = [
            ("core/src/process/node.rs", "core/src/process/node.rs"),
            ("/home/a/project/src/lib.rs", "project/src/lib.rs"),
            (
                "/x/registry/src/index-1/foo-1.2.3/src/a/b.rs",
                "foo-1.2.3/src/a/b.rs",
            ),
            ("/x/main.rs", "main.rs"),
            ("C:\\x\\main.rs", "main.rs"),
        ];
        for (path, portable) in cases {
            assert_eq!(portable_path(path), portable);
        }
    }
}

//! Captures the backtrace of a stuck thread, in a process that is about to be killed.
//!
//! A signal handler captures it, which allocates. The handler therefore first pauses, and returns
//! for another attempt unless the caller finds the allocator unlocked.

#![expect(unsafe_code, reason = "installs a signal handler")]
#![expect(clippy::disallowed_methods, reason = "waits for a thread in real time")]

use std::backtrace::Backtrace;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU8, Ordering::SeqCst};
use std::thread::sleep;
use std::time::Duration;

use nix::libc;
use nix::sys::signal::{SigHandler, Signal, signal};

use super::Stopwatch;
use crate::run::call_site::starts_without_line;

const TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
const PAUSE: Duration = Duration::from_millis(10);

/// The time after which the thread is stopped at an unsuitable point too.
const SEARCH_MAX: Duration = Duration::from_secs(1);

/// The number of further backtraces if one lacks its line, as some instructions do.
const RETRIES_MAX: u32 = 10;

static STAGE: AtomicU8 = AtomicU8::new(Stage::Running as u8);
static CAPTURED: Mutex<Option<Backtrace>> = Mutex::new(None);

#[derive(Clone, Copy)]
enum Stage {
    Running,
    Signalled,
    Paused,
    Capturing,
    Resuming,
}

/// Changes the stage if it is `from`, and returns whether it was.
fn advance(from: Stage, to: Stage) -> bool {
    STAGE
        .compare_exchange(from as u8, to as u8, SeqCst, SeqCst)
        .is_ok()
}

/// Returns `true` while the signal handler may be running.
pub(crate) fn is_stopping_thread() -> bool {
    STAGE.load(SeqCst) != Stage::Running as u8
}

/// A thread that another one can stop. It must not exit while this value exists.
pub(crate) struct StoppableThread(usize);

impl StoppableThread {
    pub(crate) fn current() -> Self {
        // SAFETY: the function has no preconditions.
        Self(unsafe { libc::pthread_self() } as usize)
    }

    /// Stops the thread for good, if possible where `is_suitable` holds, and returns its backtrace.
    pub(crate) fn stop(&self, is_suitable: impl Fn() -> bool) -> Option<String> {
        // SAFETY: once the handler has allocated, the thread continues only in the program's own code.
        unsafe { signal(Signal::SIGPROF, SigHandler::Handler(on_signal)) }.ok()?;
        let since = Stopwatch::start();
        let mut retries = 0..RETRIES_MAX;
        let mut latest = None;
        while since.elapsed() < TIMEOUT {
            if let Some(backtrace) = CAPTURED.lock().ok()?.take() {
                let text = latest.insert(backtrace.to_string());
                if !starts_without_line(text) || retries.next().is_none() {
                    break;
                }
                advance(Stage::Capturing, Stage::Resuming);
            }
            if advance(Stage::Running, Stage::Signalled) {
                // SAFETY: the thread has not exited.
                unsafe { libc::pthread_kill(self.0 as libc::pthread_t, libc::SIGPROF) };
            } else if STAGE.load(SeqCst) == Stage::Paused as u8
                && (is_suitable() || since.elapsed() > SEARCH_MAX)
            {
                // This takes each lock of the allocator, so it outlasts the pause if one is held.
                // SAFETY: the function has no preconditions.
                #[cfg(all(target_os = "linux", target_env = "gnu"))]
                unsafe {
                    libc::mallinfo()
                };
                advance(Stage::Paused, Stage::Capturing);
            }
            sleep(POLL_INTERVAL);
        }
        latest
    }
}

extern "C" fn on_signal(_signal: libc::c_int) {
    advance(Stage::Signalled, Stage::Paused);
    sleep(PAUSE);
    if advance(Stage::Paused, Stage::Running) {
        return;
    }
    let backtrace = Backtrace::force_capture();
    if let Ok(mut captured) = CAPTURED.lock() {
        *captured = Some(backtrace);
    }
    while !advance(Stage::Resuming, Stage::Running) {
        sleep(POLL_INTERVAL);
    }
}

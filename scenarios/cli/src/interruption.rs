//! Handling of SIGINT, SIGTERM and SIGCHLD.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::unistd::getpid;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::low_level;
use steadfast_sim::__private::isolation::Stopwatch;

use crate::error::CommandError;
use crate::exit_code::ExitCode;

/// Signals within this time after the first count as the same request. GNU `timeout` sends
/// its signal to the process and then to the process group.
const SAME_REQUEST: Duration = Duration::from_secs(1);

/// A flag that the first signal sets. A later signal exits the process immediately.
pub(crate) struct Interruption(Arc<AtomicBool>);

impl Interruption {
    /// Installs the signal handlers.
    pub(crate) fn install() -> Result<Self, CommandError> {
        let requested = Arc::new(AtomicBool::new(false));
        let first_ms = Arc::new(AtomicU64::new(u64::MAX));
        let clock = Stopwatch::start();
        let command = getpid();
        for signal in [SIGINT, SIGTERM] {
            let requested = requested.clone();
            let first_ms = first_ms.clone();
            let handler = move || {
                let now_ms = clock.elapsed().as_millis() as u64;
                let first_ms = first_ms.fetch_min(now_ms, Ordering::Relaxed);
                if Duration::from_millis(now_ms.saturating_sub(first_ms)) >= SAME_REQUEST {
                    // A forked run inherits the handler, and its exit would count as a panic.
                    if getpid() != command {
                        drop(low_level::emulate_default_handler(signal));
                    }
                    low_level::exit(ExitCode::Interrupted.number().into());
                }
                requested.store(true, Ordering::Relaxed);
            };
            // SAFETY: the handler only uses atomics, `clock_gettime`, `getpid`, `_exit` and the
            // emulated default action, which are async-signal-safe. Starting the stopwatch has
            // resolved the clock's symbol.
            #[expect(unsafe_code, reason = "the safe handlers cannot read the time")]
            unsafe { low_level::register(signal, handler) }.map_err(|error| {
                CommandError::internal("cannot install the signal handlers", &error)
            })?;
        }
        Ok(Self(requested))
    }

    pub(crate) fn is_requested(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// Returns the flag that the first signal sets.
    pub(crate) fn flag(&self) -> Arc<AtomicBool> {
        self.0.clone()
    }
}

/// Resets SIGCHLD if it is ignored, which a process inherits from its parent. The kernel would
/// otherwise reap the forked runs, and waiting for them would fail. A handler stays installed.
#[expect(unsafe_code, reason = "no safe function restores a default action")]
pub(crate) fn reset_ignored_sigchld() -> nix::Result<()> {
    let default = SigAction::new(SigHandler::SigDfl, SaFlags::empty(), SigSet::empty());
    // SAFETY: the default action runs no code, and the process had the other one before.
    unsafe {
        let previous = sigaction(Signal::SIGCHLD, &default)?;
        if !matches!(previous.handler(), SigHandler::SigIgn) {
            sigaction(Signal::SIGCHLD, &previous)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use clap::Parser as _;
    use nix::sys::signal::{SigHandler, Signal, signal};
    use steadfast_sim::__private::isolation::relay;

    use crate::catalogue::{Builtins, Catalogue};
    use crate::commands::{Arguments, execute};

    #[test]
    #[expect(unsafe_code, reason = "no safe function ignores a signal")]
    fn command_that_starts_with_sigchld_ignored_can_wait_for_children() {
        // The other tests must not share the process.
        let checked = relay(|_| {
            // SAFETY: the action runs no code.
            unsafe { signal(Signal::SIGCHLD, SigHandler::SigIgn) }.unwrap();
            let arguments = Arguments::parse_from(["steadfast", "list"]);
            let catalogue = Catalogue::new(Vec::new(), Vec::new(), Builtins::default());
            assert!(execute(&arguments.command, &catalogue).is_ok());
            assert!(Command::new("true").status().unwrap().success());
        });
        checked.unwrap();
    }
}

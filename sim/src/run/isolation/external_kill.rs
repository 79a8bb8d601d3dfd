//! Recognizes kills from outside the simulation, which are no evidence about the code under test.

use std::cell::Cell;

use nix::sys::signal::Signal;

/// The signals that operators, schedulers and the OOM killer send. A crash raises none of them.
const SIGNALS: [Signal; 4] = [
    Signal::SIGHUP,
    Signal::SIGINT,
    Signal::SIGKILL,
    Signal::SIGTERM,
];

thread_local! {
    /// A program of the run on this thread that has been killed.
    static VICTIM: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Returns whether the signal of an [`Ending`](super::Ending) came from outside.
pub(crate) fn is_external_signal(name: &str) -> bool {
    SIGNALS.iter().any(|signal| signal.as_str() == name)
}

/// Records that a real signal has killed a process of `program`, which voids the current run.
pub fn record_external_kill(program: &'static str) {
    VICTIM.set(Some(program));
}

/// Returns the program of the run on this thread that has been killed, if there is one.
pub(crate) fn take_external_kill() -> Option<String> {
    VICTIM.take().map(str::to_owned)
}

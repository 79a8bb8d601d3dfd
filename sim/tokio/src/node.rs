//! Queries about the simulated node that the caller runs on.

use std::io;
use std::panic::Location;

use steadfast_sim::__private::host::hint;
use steadfast_sim::__private::isolation::leave_simulation;
use steadfast_sim::__private::tokio::portable_path;
use steadfast_sim::SimRuntime;

/// Returns `true` on a simulated node.
pub(crate) fn is_simulated() -> bool {
    SimRuntime::current().is_some()
}

/// Returns the node whose disk `tokio::fs` uses. A `#[tokio::test]` expects the files of `std::fs` there.
pub(crate) fn node_with_disk() -> Option<SimRuntime> {
    leave_simulation(|| "it uses `tokio::fs`".to_owned());
    SimRuntime::current()
}

/// Passes on the error of a connection or a lookup. On a real machine, a `#[tokio::test]` might have
/// reached a server that it has not started itself.
pub(crate) fn unreached(error: io::Error) -> io::Error {
    leave_simulation(|| "it connects to an address that it does not serve".to_owned());
    error
}

/// A call of an operation that the simulator does not implement. An `async fn` cannot track its
/// caller, so an asynchronous operation creates this value before its future.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UnsupportedCall<'a> {
    operation: &'a str,
    reason: &'a str,
    caller: &'static Location<'static>,
}

impl<'a> UnsupportedCall<'a> {
    #[track_caller]
    pub(crate) const fn new(operation: &'a str, reason: &'a str) -> Self {
        Self {
            operation,
            reason,
            caller: Location::caller(),
        }
    }

    pub(crate) fn error(self) -> io::Error {
        let text = format!(
            "`{}` is not supported on a simulated node: {}",
            self.operation, self.reason
        );
        located(text, self.caller)
    }

    /// Fails on a simulated node.
    pub(crate) fn refuse(self) -> io::Result<()> {
        SimRuntime::current().map_or(Ok(()), |_| Err(self.error()))
    }
}

/// Returns an `Unsupported` error, and adds its caller to the report in case the run fails. Snapshots
/// may contain the text, so that must not change with the release or the caller's line.
pub(crate) fn located(text: String, caller: &Location<'_>) -> io::Error {
    let place = format!("{}:{}", portable_path(caller.file()), caller.line());
    leave_simulation(|| format!("the call at {place} is not simulated"));
    let sentence = "an unsupported call failed at {}: avoid it in the test, or use a process host (`steadfast-host`)";
    hint(sentence, &[place]);
    io::Error::new(io::ErrorKind::Unsupported, text)
}

/// Returns the error of an operation that the simulator does not implement.
#[track_caller]
pub(crate) fn unsupported(operation: &str, reason: &str) -> io::Error {
    UnsupportedCall::new(operation, reason).error()
}

/// Fails with [`unsupported`] on a simulated node.
#[track_caller]
pub(crate) fn refuse(operation: &str, reason: &str) -> io::Result<()> {
    UnsupportedCall::new(operation, reason).refuse()
}

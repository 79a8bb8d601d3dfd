//! Queries about the simulated node that the caller runs on.

use std::io;
use std::net::SocketAddr;
use std::panic::Location;
use std::time::Duration;

use steadfast_base::runtime::Clock as _;
use steadfast_sim::__private::Socket;
use steadfast_sim::__private::host::hint;
use steadfast_sim::__private::isolation::leave_simulation;
use steadfast_sim::__private::tokio::portable_path;
use steadfast_sim::SimRuntime;

use crate::existing::is_existing_test;

/// The time within which a server that is ready to run binds its port, even if it stalls.
const BIND_DELAY_MAX: Duration = Duration::from_millis(5);

/// Returns `true` on a simulated node.
pub(crate) fn is_simulated() -> bool {
    SimRuntime::current().is_some()
}

/// Returns the node whose disk `tokio::fs` uses. A `#[tokio::test]` expects the files of `std::fs` there.
pub(crate) fn node_with_disk() -> Option<SimRuntime> {
    leave_simulation(|| "it uses `tokio::fs`".to_owned());
    SimRuntime::current()
}

/// Ends the run of a `#[tokio::test]` whose connection or lookup has failed. On a real machine, it might
/// have reached a server that it has not started itself.
pub(crate) fn leave_for_other_server() {
    leave_simulation(|| "it connects to an address that it does not serve".to_owned());
}

/// Handles a failed connection. A `#[tokio::test]` stays in the simulator if the port is its own, so
/// that a client which is too early or too late fails as it would on tokio.
pub(crate) async fn expect_own_server(socket: &Socket, address: SocketAddr) {
    /// Decides when it is dropped, so also if a timeout cancels the wait.
    struct Decision<'a>(&'a Socket, SocketAddr);

    impl Drop for Decision<'_> {
        fn drop(&mut self) {
            if !self.0.is_own_address(self.1) {
                leave_for_other_server();
            }
        }
    }

    let _decision = Decision(socket, address);
    if is_existing_test()
        && !socket.is_own_address(address)
        && let Some(runtime) = SimRuntime::current()
    {
        runtime.sleep(BIND_DELAY_MAX).await;
    }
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

//! Queries about the simulated node that the caller runs on.

use std::io;

use steadfast_sim::__private::tokio::behaviors;
use steadfast_sim::SimRuntime;

/// Returns `true` on a simulated node, unless the run replays a capsule of
/// `SimulationModel::V1`.
pub(crate) fn is_v2() -> bool {
    SimRuntime::current().is_some_and(|node| behaviors(&node).follows_tokio)
}

/// Returns the error of an operation that the simulator does not implement.
pub(crate) fn unsupported(operation: &str, reason: &str) -> io::Error {
    let text = format!("`{operation}` is not supported on a simulated node: {reason}");
    io::Error::new(io::ErrorKind::Unsupported, text)
}

/// Fails with [`unsupported`] on a simulated node.
pub(crate) fn refuse(operation: &str, reason: &str) -> io::Result<()> {
    SimRuntime::current().map_or(Ok(()), |_| Err(unsupported(operation, reason)))
}

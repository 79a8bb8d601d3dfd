//! The names of simulated hosts.

use std::io;
use std::net::IpAddr;

use crate::run::runtime::SimRuntime;
use crate::run::runtime::annotate::annotate;
use crate::trace::annotation::ProgramEvent;

/// Resolves a host name: a node name such as `n1`, `localhost`, a literal address, or a
/// name registered with [`name_host`].
///
/// # Errors
///
/// Returns an error if no host has the name.
pub fn lookup(runtime: &SimRuntime, name: &str) -> io::Result<Vec<IpAddr>> {
    runtime.0.shared.lock().sockets.lookup(name)
}

/// Registers an additional name for the runtime's host. Each incarnation may register it
/// again. If two nodes register the same name, the last one wins.
pub fn name_host(runtime: &SimRuntime, name: &str) {
    let host = runtime.0.node;
    let now = runtime.0.shared.now();
    let mut state = runtime.0.shared.lock();
    state.sockets.names.insert(name.to_owned(), host);
    annotate(&mut state, now, host, || ProgramEvent::Started);
}

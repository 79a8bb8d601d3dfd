//! The assertions that the programs of a test reach each other.
//!
//! A client that tolerates faults also tolerates a server that never responds, and a server with a
//! fallback tolerates a misspelled backend. Such a test would pass without checking anything.

use crate::run::os::record_assertion;
use crate::run::runtime::network::stack::packet::EndpointId;
use crate::run::runtime::{NodeInstance, State};

/// The assertion of every test whose clients read from its hosts.
pub(crate) const RESPONDS: &str = "a client receives data from a host";

/// The end of the assertion about a host that listens. Its name precedes it.
pub(crate) const ACCEPTS: &str = " accepts a connection";

/// Notes that a host listens, or that it has accepted a connection.
pub(super) fn on_listener(instance: &NodeInstance, has_accepted: bool) {
    let policy = instance.shared.policy.as_ref();
    if let Some(name) = policy.and_then(|policy| policy.accept_assertions.get(&instance.node)) {
        evaluate(instance, name, has_accepted);
    }
}

/// Notes an attempt to read from a connection, which has returned `len` bytes so far.
#[inline]
pub(super) fn on_response(instance: &NodeInstance, state: &State, id: EndpointId, len: usize) {
    let Some(policy) = &instance.shared.policy else {
        return;
    };
    if instance.node == state.workload_host()
        && let Some(end) = state.sockets.get(id)
        && policy.accept_assertions.contains_key(&end.peer_host)
    {
        evaluate(instance, RESPONDS, len > 0);
    }
}

fn evaluate(instance: &NodeInstance, name: &'static str, holds: bool) {
    if !(instance.shared.policy.as_ref()).is_some_and(|policy| policy.allows_assertion(name)) {
        record_assertion(name, holds);
    }
}

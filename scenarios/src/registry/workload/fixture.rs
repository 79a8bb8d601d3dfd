//! Shared state through which the workload finds the registry and the clients of a node.

use std::collections::BTreeMap;
use std::sync::Arc;

use steadfast::process::{Address, ProcessId};
use steadfast::registry::Registry;
use steadfast::runtime::NodeId;
use steadfast_sim::World;

use super::backends::Backends;
use super::exerciser::Exerciser;
use super::operation::Request;
use crate::common::{Handles, Mutex};

/// The registry and the clients of one incarnation of a node.
pub(super) struct Fixture {
    pub(super) registry: Registry,
    pub(super) exerciser: Exerciser,
    pub(super) backends: Backends,
    /// The latest process of each client, and its address.
    pub(super) clients: Mutex<BTreeMap<u64, (ProcessId, Address<Request>)>>,
}

impl Fixture {
    /// Returns the fixture of a node's latest incarnation.
    pub(super) fn of(world: &World, node: NodeId) -> Option<Arc<Self>> {
        world.shared_state::<Handles<Arc<Self>>>().latest(node)
    }

    /// Sends a request to a client. Returns whether its mailbox accepted the request.
    pub(super) fn send(&self, client: u64, request: Request) -> bool {
        let address = self.clients.lock().get(&client).cloned();
        address.is_some_and(|(_, address)| address.try_send(request).is_ok())
    }

    pub(super) fn client(&self, client: u64) -> Option<ProcessId> {
        Some(self.clients.lock().get(&client)?.0)
    }
}

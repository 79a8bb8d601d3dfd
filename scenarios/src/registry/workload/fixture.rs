//! Shared state through which the workload finds the registries and clients of a run.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use steadfast::__private::collections::SortedMap;
use steadfast::process::{Address, ProcessId};
use steadfast::registry::{BackendSpec, Registry};
use steadfast::runtime::NodeId;
use steadfast_sim::SimRuntime;

use super::exerciser::Exerciser;
use super::operation::Request;
use super::setup::BackendSelector;
use crate::common::Mutex;

/// The process ID and address of a client.
type ClientHandle = (ProcessId, Address<Request>);

/// A node's registry, and the exerciser of its clients.
type NodeRegistry = (Registry<SimRuntime>, Arc<Exerciser>);

/// The registries and clients of one run.
#[derive(Default)]
pub(crate) struct Fixture {
    registries: Mutex<SortedMap<NodeId, NodeRegistry>>,
    clients: Mutex<SortedMap<(NodeId, u64), ClientHandle>>,
    watches: AtomicU64,
    /// The backends that each registry can switch to, and the kind of its shared backend.
    switches: Mutex<SortedMap<NodeId, (BackendSelector, &'static str)>>,
    /// The nodes whose backend reports itself unhealthy.
    unhealthy: Mutex<BTreeSet<NodeId>>,
}

impl Fixture {
    /// Records the registry of a node, and its exerciser.
    pub(crate) fn set_registry(
        &self,
        node: NodeId,
        registry: Registry<SimRuntime>,
        exerciser: Arc<Exerciser>,
    ) {
        self.registries.lock().insert(node, (registry, exerciser));
    }

    /// Returns the registry of a node's latest incarnation.
    pub(crate) fn registry(&self, node: NodeId) -> Option<Registry<SimRuntime>> {
        Some(self.registries.lock().get(&node)?.0.clone())
    }

    /// Returns the exerciser of that registry.
    pub(super) fn exerciser(&self, node: NodeId) -> Option<Arc<Exerciser>> {
        Some(self.registries.lock().get(&node)?.1.clone())
    }

    /// Records a client.
    pub(crate) fn add_client(&self, client: u64, process: ProcessId, address: Address<Request>) {
        self.clients
            .lock()
            .insert((process.node, client), (process, address));
    }

    /// Sends a request to a client. Returns whether its mailbox accepted the request.
    pub(crate) fn send(&self, node: NodeId, client: u64, request: Request) -> bool {
        let address = self.clients.lock().get(&(node, client)).cloned();
        address.is_some_and(|(_, address)| address.try_send(request).is_ok())
    }

    /// Returns the latest process of a client.
    pub(crate) fn client(&self, node: NodeId, client: u64) -> Option<ProcessId> {
        let clients = self.clients.lock();
        clients.get(&(node, client)).map(|(process, _)| *process)
    }

    /// Records the backends that a node's registry can switch to, and the kind of its
    /// shared backend.
    pub(super) fn set_switches(
        &self,
        node: NodeId,
        switches: BackendSelector,
        shared: &'static str,
    ) {
        self.switches.lock().insert(node, (switches, shared));
    }

    /// Returns the kind of a node's shared backend, if its registry supports switching.
    pub(super) fn shared_kind(&self, node: NodeId) -> Option<&'static str> {
        self.switches.lock().get(&node).map(|(_, shared)| *shared)
    }

    /// Returns the backend that `value` selects, if the node has recorded switch targets.
    pub(super) fn switch_target(
        &self,
        node: NodeId,
        value: u64,
    ) -> Option<BackendSpec<SimRuntime>> {
        let switches = self.switches.lock().get(&node).cloned();
        switches.map(|(switches, _)| switches(value))
    }

    /// Marks the backend of a node as unhealthy or healthy.
    pub(super) fn set_unhealthy(&self, node: NodeId, unhealthy: bool) {
        let mut all = self.unhealthy.lock();
        if unhealthy {
            all.insert(node);
        } else {
            all.remove(&node);
        }
    }

    /// Returns whether the backend of a node is marked unhealthy.
    pub(super) fn is_unhealthy(&self, node: NodeId) -> bool {
        self.unhealthy.lock().contains(&node)
    }

    /// Returns a unique subscription ID.
    pub(crate) fn next_watch(&self) -> u64 {
        self.watches.fetch_add(1, Ordering::Relaxed)
    }
}

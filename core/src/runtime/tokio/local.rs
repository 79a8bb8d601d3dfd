//! A network of nodes that share one operating-system process.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};

use super::ports::Ports;
use crate::runtime::{Incarnation, Message, NodeId, Port, SendError};
use crate::sync::Mutex;

/// An in-process network. Cheap to clone. Nodes built with clones of the same value can
/// reach each other.
///
/// A message is in the inbox of its receiver when `send` returns. A node that was
/// never built, was closed, or was dropped is unreachable.
#[derive(Clone, Default)]
pub struct LocalNetwork(Arc<Mutex<BTreeMap<NodeId, Entry>>>);

/// The entry of one node.
struct Entry {
    /// The node's latest incarnation.
    incarnation: Incarnation,
    ports: Weak<Ports>,
}

impl Entry {
    /// Returns the node's ports, if it exists and is open.
    fn open(&self) -> Option<Arc<Ports>> {
        self.ports.upgrade().filter(|ports| !ports.is_closed())
    }
}

impl LocalNetwork {
    /// Creates an empty network.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a node. Returns `false` and does nothing if an open node has the same id.
    pub(super) fn attach(&self, ports: &Arc<Ports>, incarnation: Incarnation) -> bool {
        let mut nodes = self.0.lock();
        if nodes.get(&ports.node()).and_then(Entry::open).is_some() {
            return false;
        }
        let node = ports.node();
        let ports = Arc::downgrade(ports);
        nodes.insert(node, Entry { incarnation, ports });
        true
    }

    /// Returns the incarnation after the latest one seen for `node`.
    pub(super) fn next_incarnation(&self, node: NodeId) -> Incarnation {
        let last = self
            .0
            .lock()
            .get(&node)
            .map_or(0, |entry| entry.incarnation.0);
        Incarnation(last.saturating_add(1))
    }

    pub(super) fn send(
        &self,
        from: NodeId,
        to: NodeId,
        port: Port,
        payload: Vec<u8>,
    ) -> Result<(), SendError> {
        let peer = self.0.lock().get(&to).and_then(Entry::open);
        match peer {
            Some(peer) => {
                peer.deliver(port, Message { from, payload });
                Ok(())
            }
            None => Err(SendError::Unreachable { peer: to }),
        }
    }
}

impl fmt::Debug for LocalNetwork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.lock().keys()).finish()
    }
}

//! The node's implementation of the backend `Host` trait.

use std::sync::Arc;

use super::backend::Host;
use super::change::Change;
use super::watch::Hub;
use crate::event::{Event, RegistryEvent};
use crate::label::Label;
use crate::process::{ExitReason, Node, ProcessId};
use crate::runtime::{Identity, Incarnation, NodeId, Observer};

/// The host of the backends of one registry.
pub(super) struct NodeHost {
    registry: Label,
    node: Node,
    /// Outlives backend switches, and so preserves the subscriptions.
    hub: Arc<Hub>,
}

impl NodeHost {
    pub(super) const fn new(registry: Label, node: Node, hub: Arc<Hub>) -> Self {
        Self {
            registry,
            node,
            hub,
        }
    }
}

impl Host for NodeHost {
    fn registry(&self) -> &Label {
        &self.registry
    }

    fn node(&self) -> NodeId {
        self.node.runtime().node()
    }

    fn incarnation(&self) -> Incarnation {
        self.node.runtime().incarnation()
    }

    fn admits(&self, process: ProcessId) -> bool {
        self.node.is_well(process)
    }

    fn lives(&self, process: ProcessId) -> bool {
        self.node.is_alive(process)
    }

    fn changed(&self, changes: &[Change]) {
        let is_heard = self.node.runtime().is_observed() || crate::telemetry::is_heard_in_detail();
        if is_heard {
            for change in changes {
                self.announce(change.fact(&self.registry));
            }
        }
        self.hub.changed(changes);
    }

    fn announce(&self, event: RegistryEvent) {
        // The last handle may be dropped after the node has stopped. Closing the scopes
        // then must not emit events for that node.
        if !self.node.has_stopped() {
            self.node.announce(&Event::Registry(event));
        }
    }

    fn exit(&self, process: ProcessId, reason: &ExitReason) {
        self.node.exit(process, reason);
    }
}

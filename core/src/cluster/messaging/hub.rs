//! The messaging state of a node, which its senders share with the driver.

use std::sync::Arc;

use super::endpoint::Endpoints;
use super::outbox::Outbox;
use super::transport::Transport;
use crate::process::Node;
use crate::runtime::{AnyRuntime, NodeId, StoreMembers};

pub(crate) struct Hub {
    pub(crate) node: Node,
    pub(crate) endpoints: Arc<Endpoints>,
    pub(crate) transport: Arc<Transport>,
    pub(crate) outbox: Outbox,
    /// `None` unless the node has a Raft store.
    members: Option<Arc<StoreMembers>>,
}

impl Hub {
    pub(crate) fn new(node: Node) -> Arc<Self> {
        let endpoints = Arc::new(Endpoints::default());
        node.on_exit(Arc::<Endpoints>::downgrade(&endpoints));
        let transport = Transport::new(node.clone());
        Arc::new(Self {
            members: node.extension(),
            node,
            outbox: Outbox::new(transport.clone(), endpoints.clone()),
            endpoints,
            transport,
        })
    }

    /// Returns `true` unless `peer` or this node was removed from the cluster. Cluster children
    /// serve only members, which also excludes a node whose removal this one has not seen.
    pub(super) fn serves(&self, peer: NodeId, is_for_child: bool) -> bool {
        self.members.as_ref().is_none_or(|members| {
            !members.excludes(peer) && (!is_for_child || members.contains(peer))
        })
    }

    pub(crate) fn runtime(&self) -> &AnyRuntime {
        self.node.runtime()
    }
}

//! The messaging state of a node, which its senders share with the driver.

use std::sync::Arc;

use super::endpoint::Endpoints;
use super::outbox::Outbox;
use super::transport::Transport;
use crate::process::Node;
use crate::runtime::AnyRuntime;

pub(crate) struct Hub {
    pub(crate) node: Node,
    pub(crate) endpoints: Arc<Endpoints>,
    pub(crate) transport: Arc<Transport>,
    pub(crate) outbox: Outbox,
}

impl Hub {
    pub(crate) fn new(node: Node) -> Arc<Self> {
        let endpoints = Arc::new(Endpoints::default());
        node.on_exit(Arc::<Endpoints>::downgrade(&endpoints));
        let transport = Transport::new(node.clone());
        Arc::new(Self {
            node,
            outbox: Outbox::new(transport.clone(), endpoints.clone()),
            endpoints,
            transport,
        })
    }

    pub(crate) fn runtime(&self) -> &AnyRuntime {
        self.node.runtime()
    }
}

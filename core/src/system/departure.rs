//! The suspension of the cluster by a voter that stops before its system has started.
//!
//! Its vote may already have let other nodes start children, which need the quorum to hand over.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::cluster::{Directory, Limits, depart_early};
use crate::coordination::{Coordinator, CoordinatorOptions};
use crate::process::{Node, ProcessId, StopHook};
use crate::runtime::BoxFuture;
use crate::store::RaftStore;
use crate::sync::Mutex;

/// The directory and the voter, until the first step of the stop takes them.
pub(super) struct EarlyDeparture(Mutex<Option<(Arc<Directory>, RaftStore)>>);

impl EarlyDeparture {
    /// Adds the departure to the node's stop, for as long as the result exists.
    pub(super) fn install(node: &Node, raft: &RaftStore, limits: Limits) -> Arc<Self> {
        // The directory needs only the store of its coordinator, which therefore never starts.
        let options = CoordinatorOptions::default();
        let coordinator = Coordinator::new(node, "coordination", raft.store(), options);
        let directory = Directory::new(coordinator, BTreeSet::new(), limits);
        let hook = Arc::new(Self(Mutex::new(Some((directory, raft.clone())))));
        node.stopping().set_hook(Arc::<Self>::downgrade(&hook));
        hook
    }
}

impl StopHook for EarlyDeparture {
    fn before_stop(&self, _: ProcessId, limit: Duration) -> BoxFuture<'_, Duration> {
        let parts = self.0.lock().take();
        Box::pin(async move {
            if let Some((directory, raft)) = parts {
                depart_early(&directory, &raft).await;
            }
            limit
        })
    }
}

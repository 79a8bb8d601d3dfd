//! The probe with which a registry distinguishes a name conflict from a child's dead predecessor.

use std::sync::Arc;
use std::time::Duration;

use super::error::RemoteError;
use super::messaging::Hub;
use super::supervisor::Senders;
use crate::process::ProcessId;
use crate::registry::Liveness;
use crate::runtime::{BoxFuture, Identity as _, timeout};

/// The time for which a process must outlive the response of its node. A node that resumes after a
/// pause can respond before it has killed the children whose lease has expired.
const EXIT_GRACE: Duration = Duration::from_millis(100);

pub(super) struct Probe(pub(super) Arc<Hub>, pub(super) Arc<Senders>);

impl Liveness for Probe {
    fn is_cluster_child(&self, process: ProcessId) -> bool {
        self.1.is_child(process)
    }

    fn is_running(&self, process: ProcessId) -> BoxFuture<'_, bool> {
        let hub = &self.0;
        Box::pin(async move {
            if process.node == hub.runtime().node() {
                return hub.node.is_alive(process);
            }
            // A monitor has no acknowledgement. No process has the number 0, so every release
            // responds to the second monitor at once, and after it has handled the first.
            let absent = ProcessId {
                local: 0,
                ..process
            };
            let probe = |process| hub.transport.probe(process);
            let (Some(exit), Some(response)) = (probe(process), probe(absent)) else {
                return false;
            };
            let has_responded = matches!(response.await, Err(RemoteError::Failed(_)));
            has_responded && timeout(hub.runtime(), EXIT_GRACE, exit).await.is_err()
        })
    }
}

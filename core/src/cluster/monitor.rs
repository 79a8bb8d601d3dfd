//! Monitors of processes on any node.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use super::error::{ReceiverError, RemoteError};
use super::messaging::{Hub, LinkLimit};
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::runtime::audit::{ClusterEvidence, Evidence};
use crate::runtime::{AnyRuntime, BoxFuture, Identity as _};

/// The reason why a [`Monitor`] fired.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Down {
    /// The process has exited. The reason is [`ExitReason::NoProcess`] if it had already
    /// exited when the monitor reached its node.
    Exited(ExitReason),
    /// The process's node is unreachable. The process may still be running.
    Unreachable,
    /// The monitor was not set, because it exceeds the limit that the text names. The state of the
    /// process is unknown.
    Refused(Label),
}

/// A future that resolves once, when a process exits or its node becomes unreachable.
/// Dropping it removes the monitor.
#[must_use = "dropping a monitor removes it"]
pub struct Monitor {
    process: ProcessId,
    down: BoxFuture<'static, Down>,
    runtime: AnyRuntime,
}

impl Monitor {
    pub(super) fn start(hub: &Arc<Hub>, process: ProcessId) -> Result<Self, LinkLimit> {
        let down: BoxFuture<'static, Down> = if process.node == hub.runtime().node() {
            let exit = hub.node.monitor_exit(process);
            Box::pin(async { Down::Exited(exit.await) })
        } else if let Some(pending) = hub.transport.monitor(process)? {
            Box::pin(async {
                match pending.await {
                    Err(RemoteError::Failed(ReceiverError::Exited(reason))) => Down::Exited(reason),
                    Ok(_) | Err(_) => Down::Unreachable,
                }
            })
        } else {
            Box::pin(async { Down::Unreachable })
        };
        Ok(Self::new(hub, process, down))
    }

    pub(super) fn refused(hub: &Hub, process: ProcessId, limit: LinkLimit) -> Self {
        let down = Down::Refused(limit.to_string().into());
        Self::new(hub, process, Box::pin(async { down }))
    }

    fn new(hub: &Hub, process: ProcessId, down: BoxFuture<'static, Down>) -> Self {
        let runtime = hub.runtime().clone();
        Self {
            process,
            down,
            runtime,
        }
    }
}

impl Future for Monitor {
    type Output = Down;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Down> {
        let down = ready!(self.down.as_mut().poll(context));
        if let Down::Exited(_) = down {
            let observed = ClusterEvidence::ExitObserved(self.process);
            self.runtime.attest(|| Evidence::Cluster(observed));
        }
        Poll::Ready(down)
    }
}

impl fmt::Debug for Monitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Monitor").field(&self.process).finish()
    }
}

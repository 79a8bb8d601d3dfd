//! Monitors of processes on any node.

use std::fmt;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use super::error::{ReceiverError, RemoteError};
use super::messaging::Hub;
use crate::process::{ExitReason, ProcessId};
use crate::runtime::{BoxFuture, Identity as _};

/// The reason why a [`Monitor`] fired.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Down {
    /// The process has exited. The reason is [`ExitReason::NoProcess`] if it had already
    /// exited when the monitor reached its node.
    Exited(ExitReason),
    /// The process's node is unreachable. The process may still be running.
    Unreachable,
}

/// A future that resolves once, when a process exits or its node becomes unreachable.
/// Dropping it removes the monitor.
#[must_use = "dropping a monitor removes it"]
pub struct Monitor {
    process: ProcessId,
    down: BoxFuture<'static, Down>,
}

impl Monitor {
    pub(super) fn new(hub: &Arc<Hub>, process: ProcessId) -> Self {
        let down: BoxFuture<'static, Down> = if process.node == hub.runtime().node() {
            let exit = hub.node.monitor_exit(process);
            Box::pin(async { Down::Exited(exit.await) })
        } else if let Some(pending) = hub.monitor(process) {
            Box::pin(async {
                match pending.await {
                    Err(RemoteError::Failed(ReceiverError::Exited(reason))) => Down::Exited(reason),
                    Ok(_) | Err(_) => Down::Unreachable,
                }
            })
        } else {
            Box::pin(async { Down::Unreachable })
        };
        Self { process, down }
    }
}

impl Future for Monitor {
    type Output = Down;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Down> {
        self.down.as_mut().poll(context)
    }
}

impl fmt::Debug for Monitor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Monitor").field(&self.process).finish()
    }
}

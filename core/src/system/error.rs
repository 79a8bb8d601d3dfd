//! Errors from starting and using a system.

use std::error::Error;
use std::fmt;

use crate::coordination::{LockError, ReleaseError, SessionError};
use crate::label::Label;
use crate::process::impl_into_exit_reason;
use crate::registry::RegistryError;
#[cfg(feature = "raft")]
use crate::store::{ChangeMembersError, FoundError};
use crate::types::{ErrorCause, ExitReason};

/// An error from starting a system or from one of its operations.
#[derive(thiserror::Error)]
#[non_exhaustive]
pub enum SystemError {
    /// A setting is invalid. Nothing was started. Not retryable.
    #[error("the setting `{field}` {problem}")]
    Config {
        /// The name of the field in [`SystemConfig`](super::SystemConfig).
        field: &'static str,
        /// A description of the problem.
        problem: Label,
    },
    /// A component failed to start. Components already started were stopped.
    #[error("the {part} did not start")]
    Start {
        /// The component, such as `runtime`, `store`, `registry`, `system` or
        /// `application`.
        part: &'static str,
        /// The cause.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    /// The system was started without the required component.
    #[error("this system has no {part}: add `.{method}` to its builder")]
    Missing {
        /// The missing component.
        part: &'static str,
        /// The method of [`SystemBuilder`](super::SystemBuilder) that adds it.
        method: &'static str,
    },
    /// The process runs on a node that was not started by a
    /// [`SystemBuilder`](super::SystemBuilder).
    #[error("this node was not started by `System::builder`")]
    NoSystem,
    /// A supervision tree failed, which stopped the system.
    #[error("the supervision tree `{tree}` gave up: {reason}")]
    GaveUp {
        /// `app`, or `system` for the system components.
        tree: &'static str,
        /// The exit reason of the tree's supervisor.
        reason: ExitReason,
    },
    /// A registry operation failed.
    #[error(transparent)]
    Registry(#[from] RegistryError),
    /// A session could not be opened.
    #[error(transparent)]
    Session(#[from] SessionError),
    /// A lock could not be acquired.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// A lock was not released cleanly.
    #[error(transparent)]
    Release(#[from] ReleaseError),
    /// A cluster could not be bootstrapped or restored.
    #[cfg(feature = "raft")]
    #[error(transparent)]
    Found(#[from] FoundError),
    /// A change to the cluster's members failed.
    #[cfg(feature = "raft")]
    #[error(transparent)]
    Members(#[from] ChangeMembersError),
    /// A backup failed.
    #[cfg(feature = "raft")]
    #[error("backup failed")]
    Backup {
        /// The cause.
        #[source]
        source: Box<dyn Error + Send + Sync>,
    },
    /// The node has stopped without storing the state of some cluster children or actors, or with
    /// accepted messages that were not handled. Incidents name the cause.
    #[error(
        "the stop has lost the state of {children} cluster children, which restart from their \
         stored state, and {messages} accepted messages that were not handled"
    )]
    #[non_exhaustive]
    StateLost {
        /// The number of children and actors.
        children: usize,
        /// The number of messages.
        messages: usize,
    },
    /// The node has stopped, but an actor or another process failed or was killed before it had
    /// finished. Incidents name it.
    #[error(
        "a process failed or was killed while the node stopped: see the incidents, and raise \
         `stop_limit_ms` or the process's shutdown timeout if it needs more time"
    )]
    UncleanStop,
}

impl_into_exit_reason!(SystemError);

/// Prints the error and its causes in readable form, because `main` prints a returned error
/// with `Debug`.
impl fmt::Debug for SystemError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", ErrorCause::new(self))
    }
}

impl SystemError {
    pub(super) fn start(part: &'static str, error: impl Error + Send + Sync + 'static) -> Self {
        let source = Box::new(error);
        Self::Start { part, source }
    }

    #[cfg(feature = "raft")]
    pub(super) fn backup(error: impl Error + Send + Sync + 'static) -> Self {
        let source = Box::new(error);
        Self::Backup { source }
    }
}

//! Information about a supervisor's children.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::policy::ChildKind;
use crate::label::Label;
use crate::process::{ProcessId, StartInfo};
use crate::types::Restart;

/// The lifecycle state of a child.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ChildStatus {
    /// The child has started and is running.
    Running,
    /// The child's process has not acknowledged its start yet.
    Starting,
    /// The child's process is being stopped.
    Stopping,
    /// The child has no process, and the supervisor will restart it.
    Restarting,
    /// The child has no process, and stays stopped until it is started explicitly.
    Stopped,
}

impl fmt::Display for ChildStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Running => "running",
            Self::Starting => "starting",
            Self::Stopping => "stopping",
            Self::Restarting => "restarting",
            Self::Stopped => "stopped",
        })
    }
}

/// The state of one child.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChildInfo {
    /// The child's id. Under a dynamic supervisor, the spec's id followed by a number.
    pub id: Label,
    /// The child's process, if any.
    pub process: Option<ProcessId>,
    /// The lifecycle state.
    pub status: ChildStatus,
    /// Whether the child is a worker or a supervisor.
    pub kind: ChildKind,
    /// The restart policy.
    pub restart: Restart,
    /// The number of successful starts.
    pub starts: u64,
}

/// Counts of a supervisor's children.
///
/// As in OTP, a child without a process still counts as a spec and as a supervisor or
/// worker, but is not active.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChildCount {
    /// The total number of children.
    pub specs: usize,
    /// The number of children that have a process.
    pub active: usize,
    /// The number of children that are supervisors.
    pub supervisors: usize,
    /// The number of children that are workers.
    pub workers: usize,
}

/// The result of starting a child.
#[derive(Debug, Clone)]
pub struct StartedChild {
    /// The child's process.
    pub process: ProcessId,
    /// The value that the child passed to
    /// [`ready_with`](crate::process::Context::ready_with). A nested supervisor passes its
    /// handle.
    pub info: Option<StartInfo>,
}

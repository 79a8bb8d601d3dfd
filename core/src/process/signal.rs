//! Signals: notifications that a process receives outside its mailboxes.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::types::ExitReason;
use crate::types::ProcessId;

/// The id of a monitor on one node. Never reused within an incarnation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MonitorRef(pub(crate) u64);

impl fmt::Display for MonitorRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "monitor {}", self.0)
    }
}

/// A notification to a process. Signals are delivered in order of occurrence.
///
/// The signal queue is bounded by construction: each child, link and monitor produces one
/// signal, and queued exit requests are deduplicated by sender and reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Signal {
    /// An exit signal from a linked process, the parent or
    /// [`Node::exit`](super::Node::exit). Only a process that traps exits receives it; any
    /// other terminates immediately.
    Exit {
        /// The sender: a linked process that exited, the parent, or `None` for the owner of
        /// the node.
        from: Option<ProcessId>,
        /// The exit reason.
        reason: ExitReason,
        /// Whether the signal comes from the exit of a linked process rather than a
        /// request.
        linked: bool,
    },
    /// A monitored process exited.
    Down {
        /// The monitor, which has been removed.
        monitor: MonitorRef,
        /// The process.
        process: ProcessId,
        /// The exit reason.
        reason: ExitReason,
    },
    /// A child of this process exited. Delivered exactly once per child.
    ChildExited {
        /// The child.
        process: ProcessId,
        /// The exit reason.
        reason: ExitReason,
    },
}

impl Signal {
    /// Returns the process whose exit this announces.
    pub(super) fn exited(&self) -> Option<ProcessId> {
        match self {
            Self::Exit {
                from, linked: true, ..
            } => *from,
            Self::Exit { linked: false, .. } => None,
            Self::Down { process, .. } | Self::ChildExited { process, .. } => Some(*process),
        }
    }
}

//! Process events.

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::{ExitReason, ProcessId};

/// A process lifecycle event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProcessEvent {
    /// A process was spawned.
    Spawned {
        /// The process.
        process: ProcessId,
        /// The parent, or `None` for a top-level process.
        parent: Option<ProcessId>,
        /// Names from the root down, joined by `/`.
        path: Label,
    },
    /// A process and all its descendants have exited. Emitted once per process, after its
    /// destructors have run and before any link, monitor or supervisor is notified.
    Exited {
        /// The process.
        process: ProcessId,
        /// The exit reason.
        reason: ExitReason,
    },
    /// A full mailbox dropped a message according to its policy.
    MessageDiscarded {
        /// The process that owns the mailbox.
        process: ProcessId,
        /// The total number of messages that this mailbox has discarded.
        discarded: u64,
    },
}

//! The protocol phases in which a fault can hit a node.

use serde::{Deserialize, Serialize};

/// A node's current activity, as derived from its events. A node may be in several phases
/// at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub enum ProtocolPhase {
    /// The node has started and is reading its files.
    Booting,
    /// The node has voted and has no known leader yet.
    Electing,
    /// The node has unsynced writes to a file.
    Writing,
    /// The node has log entries that it does not know to be committed.
    Replicating,
    /// The node has replaced a file, such as a snapshot, and not synced it.
    Replacing,
    /// The node holds a lock or is an elected leader.
    Holding,
    /// The node has released a lock or leadership, and the store has not confirmed it yet.
    HandingOver,
    /// One of the node's children is waiting to be restarted.
    Restarting,
    /// The node suspects that another member has failed.
    Suspecting,
    /// The node or one of its supervisors is shutting down gracefully.
    Stopping,
    /// None of the other phases.
    Idle,
}

impl ProtocolPhase {
    /// All phases, in the order used in tables.
    pub const ALL: [Self; 11] = [
        Self::Booting,
        Self::Electing,
        Self::Writing,
        Self::Replicating,
        Self::Replacing,
        Self::Holding,
        Self::HandingOver,
        Self::Restarting,
        Self::Suspecting,
        Self::Stopping,
        Self::Idle,
    ];

    /// Returns a column heading of at most 5 letters.
    #[must_use]
    pub const fn word(self) -> &'static str {
        match self {
            Self::Booting => "boot",
            Self::Electing => "elect",
            Self::Writing => "write",
            Self::Replicating => "repl",
            Self::Replacing => "snap",
            Self::Holding => "hold",
            Self::HandingOver => "hand",
            Self::Restarting => "rest",
            Self::Suspecting => "susp",
            Self::Stopping => "stop",
            Self::Idle => "idle",
        }
    }

    /// Returns a short description of the phase.
    #[must_use]
    pub const fn story(self) -> &'static str {
        match self {
            Self::Booting => "starting, reading its files",
            Self::Electing => "electing a leader",
            Self::Writing => "writing to a file that is not synced yet",
            Self::Replicating => "replicating entries that are not committed yet",
            Self::Replacing => "replacing a file, such as a snapshot",
            Self::Holding => "holding a lock, or leading by election",
            Self::HandingOver => "handing over a lock or leadership",
            Self::Restarting => "restarting a child",
            Self::Suspecting => "suspecting another member",
            Self::Stopping => "stopping",
            Self::Idle => "none of these",
        }
    }
}

//! Events of a replicated store's Raft log.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::types::NodeId;

/// A position in the Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LogPosition {
    /// The term of the leader that wrote the entry.
    pub term: u64,
    /// The leader. A term can have several, of which the one with the highest id is the
    /// latest.
    pub leader: NodeId,
    /// The entry's index. Indices are contiguous.
    pub index: u64,
}

/// An entry of the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogEntry {
    /// The entry's position.
    pub at: LogPosition,
    /// A hash of the entry's content. Equal entries have equal hashes.
    pub content: u64,
    /// For a membership change, the voter sets that apply from this entry on. A majority of
    /// each set is required. There are two sets during joint consensus.
    pub voters: Option<Vec<BTreeSet<NodeId>>>,
}

/// A change in one node's copy of the log. `store` is the name of the store's files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum StoreEvent {
    /// The node loaded its log from disk.
    Opened {
        /// The store.
        store: Label,
        /// The latest term in which the node had voted, or 0 if none.
        term: u64,
        /// The last entry that its snapshot includes.
        snapshot: Option<LogPosition>,
        /// The entries of its log.
        entries: Vec<LogEntry>,
    },
    /// The node persisted its vote for a term.
    Voted {
        /// The store.
        store: Label,
        /// The term.
        term: u64,
        /// The candidate that received the vote.
        candidate: NodeId,
    },
    /// The node was elected leader by a majority.
    Led {
        /// The store.
        store: Label,
        /// The term.
        term: u64,
    },
    /// Entries were persisted on the node's disk.
    Stored {
        /// The store.
        store: Label,
        /// The entries, in order.
        entries: Vec<LogEntry>,
    },
    /// Entries that conflict with a leader's log are being removed from the node's disk.
    Truncated {
        /// The store.
        store: Label,
        /// The first index removed.
        since: u64,
    },
    /// A snapshot from another node replaced the log up to an entry.
    Installed {
        /// The store.
        store: Label,
        /// The last entry that the snapshot includes.
        last: LogPosition,
    },
    /// The node applied entries that it considers committed.
    Applied {
        /// The store.
        store: Label,
        /// The index of the first entry.
        since: u64,
        /// The position of the last entry.
        last: LogPosition,
    },
}

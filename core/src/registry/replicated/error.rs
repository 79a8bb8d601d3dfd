//! Replication errors that are not tied to a caller's request, and counters of dropped
//! messages.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::membership::OpenError;
use crate::process::impl_into_exit_reason;
use crate::runtime::NodeId;

/// A replication problem reported to the operator. The registry keeps running unless the
/// variant states otherwise.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReplicationError {
    /// A peer uses another protocol version, so nothing is replicated with it. Reported
    /// once per peer. Run the same version on all nodes.
    #[error(
        "{peer} uses unsupported replication protocol version {version}; run the same version on \
         all nodes"
    )]
    VersionMismatch {
        /// The peer.
        peer: NodeId,
        /// The peer's protocol version.
        version: u8,
    },
    /// A peer sends messages of another registry to this registry's port. They are ignored,
    /// and reported once per peer. Give each registry its own port.
    #[error("{peer} replicates another registry on this port")]
    OtherRegistry {
        /// The peer.
        peer: NodeId,
    },
    /// Two nodes opened a scope with different key kinds. The kind that was opened first
    /// wins. Use the same kind on all nodes.
    #[error("{what}")]
    ScopeClash {
        /// A description that names the scope and the node.
        what: Label,
    },
    /// The network's maximum message size is too small for the largest registration. The
    /// driver exits. Not retryable.
    #[error("the network limits messages to {len_max} bytes, but replication needs {needed}")]
    NetworkTooNarrow {
        /// The maximum message size, in bytes.
        len_max: usize,
        /// The required size, in bytes.
        needed: usize,
    },
    /// The runtime closed the inbox. The driver exits. Not retryable.
    #[error("the replication inbox was closed")]
    Closed,
}

impl_into_exit_reason!(ReplicationError);

/// Counts of messages dropped by a replicated registry, cumulative across driver restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReplicationCounts {
    /// Received messages that were malformed or corrupt.
    pub garbage: u64,
    /// Received messages with another protocol version.
    pub other_version: u64,
    /// Received messages that belong to another registry.
    pub other_registry: u64,
    /// Outgoing messages that the network rejected.
    pub refused: u64,
}

/// The drop counters, and the peers already reported.
#[derive(Debug, Default)]
pub(super) struct Dropped {
    pub(super) counts: ReplicationCounts,
    other_version: BTreeSet<NodeId>,
    other_registry: BTreeSet<NodeId>,
}

impl Dropped {
    /// Counts a rejected message. Returns the error to report, once per peer.
    pub(super) fn reject(
        &mut self,
        peer: NodeId,
        rejection: OpenError,
    ) -> Option<ReplicationError> {
        let counts = &mut self.counts;
        match rejection {
            OpenError::Garbage => {
                counts.garbage += 1;
                None
            }
            OpenError::OtherVersion(version) => {
                counts.other_version += 1;
                let is_new = self.other_version.insert(peer);
                is_new.then_some(ReplicationError::VersionMismatch { peer, version })
            }
            OpenError::OtherGroup => {
                counts.other_registry += 1;
                let is_new = self.other_registry.insert(peer);
                is_new.then_some(ReplicationError::OtherRegistry { peer })
            }
        }
    }
}

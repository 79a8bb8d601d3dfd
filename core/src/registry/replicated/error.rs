//! Replication errors that are not tied to a caller's request.

use crate::label::Label;
use crate::process::ends_a_process;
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

ends_a_process!(ReplicationError);

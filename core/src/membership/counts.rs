//! Counters of dropped membership messages.

use serde::{Deserialize, Serialize};

/// Counts of messages dropped by a membership, cumulative across driver restarts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct MembershipCounts {
    /// Received messages that were malformed or corrupt.
    pub garbage: u64,
    /// Received messages that belong to another cluster.
    pub foreign: u64,
    /// Received messages with another protocol version.
    pub other_version: u64,
    /// Received messages that named a node beyond the member limit.
    pub unadmitted: u64,
    /// Received messages from or about an incarnation superseded by one that was seen up.
    pub outdated: u64,
    /// Outgoing messages that the network rejected.
    pub refused: u64,
    /// Outgoing messages dropped by the rate limit.
    pub over_ration: u64,
    /// Number of times this node was found to have been paused. Paused time does not count
    /// against its peers.
    pub stood_still: u64,
}

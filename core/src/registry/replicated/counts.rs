//! Counters of dropped replication messages.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::error::ReplicationError;
use super::wire::Refusal;
use crate::runtime::NodeId;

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
    pub(super) fn refuse(&mut self, peer: NodeId, refusal: Refusal) -> Option<ReplicationError> {
        let counts = &mut self.counts;
        match refusal {
            Refusal::Garbage => {
                counts.garbage += 1;
                None
            }
            Refusal::OtherVersion(version) => {
                counts.other_version += 1;
                let is_new = self.other_version.insert(peer);
                is_new.then_some(ReplicationError::VersionMismatch { peer, version })
            }
            Refusal::OtherRegistry => {
                counts.other_registry += 1;
                let is_new = self.other_registry.insert(peer);
                is_new.then_some(ReplicationError::OtherRegistry { peer })
            }
        }
    }
}

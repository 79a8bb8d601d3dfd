//! The error of membership changes.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::runtime::NodeId;
use crate::store::raft::quorum::node_list;
use crate::store::{Unavailable, Unknown};

/// A membership change failed. The members are unchanged, unless the error is [`Unknown`] or
/// [`Unfinished`](Self::Unfinished).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ChangeMembersError {
    /// This node is not the leader, or its store is not running. No effect.
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    /// The change may have been applied, or may still be.
    #[error(transparent)]
    Unknown(#[from] Unknown),
    /// The change is still in progress. Until it completes, decisions require majorities of
    /// both the old and the new voters; the leader completes it as soon as both respond. No
    /// retry is needed: [`RaftStatus::changing_to`] shows when it is complete. To undo the
    /// change, change the voters back.
    ///
    /// [`RaftStatus::changing_to`]: crate::store::RaftStatus::changing_to
    #[error(
        "the change of voters to {} has begun, but did not complete within {limit:?}: the leader \
         completes it once majorities of the old and the new voters respond",
        node_list(.voters.iter().map(|node| &node.0))
    )]
    Unfinished {
        /// The new voters.
        voters: BTreeSet<NodeId>,
        /// The timeout.
        limit: Duration,
    },
    /// The change was rejected: another one is in progress, no voter would be left, a new
    /// voter is not yet a learner, no majority of the new voters responds, or it would revert or
    /// replace an unfinished change and leave the leader without a vote. No effect.
    #[error("membership change rejected: {reason}")]
    Refused {
        /// The reason for the rejection.
        reason: String,
    },
    /// A node that was to be removed has not handed over all its children, and is still a member.
    /// Some of them may have moved, or may have lost work.
    #[error("the handover before the removal has failed: {reason}")]
    HandoverFailed {
        /// The cause, and the remedy if there is one.
        reason: String,
    },
}

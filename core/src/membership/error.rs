//! Membership errors, with one enum per operation.

use std::time::Duration;

use super::config::MembershipConfig;
use crate::runtime::NodeId;
use crate::types::Member;

/// An invalid membership configuration. Nothing was created. Not retryable.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MembershipConfigError {
    /// The name of the cluster is empty.
    #[error("the cluster has no name")]
    NamelessCluster,
    /// There are more seeds than [`MembershipConfig::SEEDS_MAX`].
    #[error("{seeds} seeds exceed the limit of {}", MembershipConfig::SEEDS_MAX)]
    TooManySeeds {
        /// The number of seeds.
        seeds: usize,
    },
    /// A period is shorter than [`MembershipConfig::PERIOD_MIN`] or longer than
    /// [`MembershipConfig::PERIOD_MAX`].
    #[error(
        "{field} of {period:?} is not between {:?} and {:?}",
        MembershipConfig::PERIOD_MIN,
        MembershipConfig::PERIOD_MAX
    )]
    PeriodOutOfRange {
        /// The offending field.
        field: &'static str,
        /// The period.
        period: Duration,
    },
    /// The probe timeout is so long that indirect probes could not complete within the
    /// probe period.
    #[error("a probe timeout of {timeout:?} is more than half of the probe period of {period:?}")]
    ProbeTimeoutTooLong {
        /// The timeout.
        timeout: Duration,
        /// The period.
        period: Duration,
    },
    /// A count is zero or too large.
    #[error("{field} of {count} is not between 1 and {max}")]
    CountOutOfRange {
        /// The offending field.
        field: &'static str,
        /// The count.
        count: usize,
        /// The maximum allowed value.
        max: usize,
    },
    /// The message size limit is below [`MembershipConfig::MESSAGE_LEN_MIN`] or above
    /// [`MembershipConfig::MESSAGE_LEN_MAX`].
    #[error(
        "a message limit of {len} bytes is not between {} and {}",
        MembershipConfig::MESSAGE_LEN_MIN,
        MembershipConfig::MESSAGE_LEN_MAX
    )]
    MessageLenOutOfRange {
        /// The limit, in bytes.
        len: usize,
    },
}

/// An error from requesting to join through a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum JoinError {
    /// [`MembershipConfig::SEEDS_MAX`] join requests are already pending. The call had no
    /// effect. Retryable once some have been processed.
    #[error(
        "cannot join: {} join requests are already pending",
        MembershipConfig::SEEDS_MAX
    )]
    TooManyPending,
}

/// An error from leaving the cluster gracefully.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LeaveError {
    /// The driver is not running, or exited before the leave completed. The node remains a
    /// member. Retryable once the driver is running.
    #[error("cannot leave: the membership driver is not running")]
    NotRunning,
    /// The leave timed out but continues in the background. A retry waits for it again.
    #[error("graceful leave timed out after {limit:?}")]
    TimedOut {
        /// The timeout that elapsed.
        limit: Duration,
    },
    /// No member acknowledged the leave. The node has left, and its peers will detect that
    /// as a failure. Not retryable.
    #[error("no member acknowledged the graceful leave")]
    Unanswered,
}

/// An error that the membership driver reports or exits with.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MembershipError {
    /// The network's maximum message size is too small for the protocol. The driver exits.
    /// Not retryable.
    #[error(
        "the network limits messages to {len_max} bytes, but the membership protocol needs {}",
        MembershipConfig::MESSAGE_LEN_MIN
    )]
    NetworkTooNarrow {
        /// The network's maximum message size, in bytes.
        len_max: usize,
    },
    /// The runtime closed the port. The driver exits. Not retryable.
    #[error("the membership port was closed")]
    Closed,
    /// The cluster considers a later incarnation of this node alive: this one was left
    /// running, another node has the same ID, or the later one has only just stopped. This
    /// one stands by, so that the two do not keep declaring each other dead, and rejoins
    /// automatically once the other is gone. Reported once per occurrence.
    #[error(
        "{own} was replaced by {newer}, a later incarnation of {}, and rejoins once that is \
         gone; if both run, stop one or change its id",
        own.node
    )]
    Superseded {
        /// This node.
        own: Member,
        /// The later incarnation.
        newer: Member,
    },
    /// A node has a lower incarnation number than its predecessor. It is accepted as a
    /// member because the predecessor is gone. Reported once by the node itself and once by
    /// each member.
    #[error(
        "{member} comes after {before}, but incarnation numbers must increase: a clock was set \
         back, storage was lost, or two nodes had the id {}; correct the clock or give the node \
         storage",
        member.node
    )]
    SteppedBack {
        /// The current incarnation.
        member: Member,
        /// Its predecessor.
        before: Member,
    },
    /// The network accepts this node's messages, but no response has arrived since the
    /// membership started. Reported once.
    #[error(
        "no peer responds to {own}: peers cannot reach their address for {}, or another node \
         uses this id",
        own.node
    )]
    Unanswered {
        /// This node.
        own: Member,
    },
    /// A peer belongs to another cluster. Its messages are rejected. Reported once per
    /// peer.
    #[error("{peer} belongs to another cluster")]
    ForeignCluster {
        /// The peer.
        peer: NodeId,
    },
    /// A peer uses another protocol version. Its messages are rejected. Reported once per
    /// peer.
    #[error("{peer} uses unsupported version {version} of the membership protocol")]
    OtherVersion {
        /// The peer.
        peer: NodeId,
        /// The peer's protocol version.
        version: u8,
    },
    /// The member limit was reached, and further nodes are rejected. Reported once until
    /// there is capacity again.
    #[error(
        "{peer} was rejected: the limit of {members_max} members is reached; raise `members_max`"
    )]
    TooManyMembers {
        /// The first rejected node.
        peer: NodeId,
        /// The limit.
        members_max: u32,
    },
    /// The send rate limit was exceeded. Reported once until the budget has fully
    /// recovered.
    #[error(
        "membership messages were dropped: the rate limit of {per_second} per second was exceeded"
    )]
    RationExceeded {
        /// The limit.
        per_second: u32,
    },
}

/// The SWIM implementation reported incorrect use or an inconsistent state. It recovers
/// automatically. Reported on every occurrence.
#[derive(Debug, thiserror::Error)]
#[error("internal error in the membership protocol")]
pub struct ProtocolError(#[source] pub(super) foca::Error);

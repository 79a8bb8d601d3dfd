//! The shared workload: a full mesh in which every node sends to every other node.

use std::ops::RangeInclusive;
use std::time::Duration;

/// Number of nodes, numbered `1` to `NODES`.
pub(crate) const NODES: u32 = 5;

/// Messages sent from each node to each other node.
pub(crate) const MESSAGES_PER_PAIR: u64 = 500;

/// Total number of messages. None is lost.
pub(crate) const MESSAGES: u64 = NODES as u64 * (NODES as u64 - 1) * MESSAGES_PER_PAIR;

/// Messages received by each node.
pub(crate) const MESSAGES_PER_NODE: u64 = MESSAGES / NODES as u64;

/// The time between two messages of a pair: 50 in a second.
pub(crate) const PERIOD: Duration = Duration::from_millis(20);

/// The shortest delay of a message.
pub(crate) const DELAY_MIN: Duration = Duration::from_millis(1);

/// The longest delay of a message.
pub(crate) const DELAY_MAX: Duration = Duration::from_millis(2);

/// Timeout for a run, in simulated time.
pub(crate) const LIMIT: Duration = Duration::from_millis(10_200);

/// The port that all nodes listen on.
pub(crate) const PORT: u16 = 700;

/// Message size in bytes.
pub(crate) const PAYLOAD_LEN: usize = 32;

/// Returns the nodes that `node` sends to.
pub(crate) fn peers(node: u32) -> impl Iterator<Item = u32> {
    (1..=NODES).filter(move |peer| *peer != node)
}

/// Returns the sequence numbers of the messages of a pair.
pub(crate) const fn ordinals() -> RangeInclusive<u64> {
    1..=MESSAGES_PER_PAIR
}

/// Relative timing of the pairs' sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SendTiming {
    /// All at the same instants.
    Simultaneous,
    /// A millisecond apart, so that no two events share an instant.
    Staggered,
}

impl SendTiming {
    /// Returns the send time of a message, relative to the start.
    pub(crate) fn due(self, from: u32, to: u32, ordinal: u64) -> Duration {
        let phase = match self {
            Self::Simultaneous => 0,
            Self::Staggered => (from - 1) * (NODES - 1) + to % (NODES - 1),
        };
        Duration::from_millis(u64::from(phase)) + PERIOD * ordinal as u32
    }
}

/// Returns the payload of a message.
pub(crate) const fn payload(ordinal: u64) -> [u8; PAYLOAD_LEN] {
    [ordinal as u8; PAYLOAD_LEN]
}

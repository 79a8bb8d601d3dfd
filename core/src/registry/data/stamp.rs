//! Logical timestamps of claims.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The logical time at which a name was claimed (Lamport, "Time, Clocks, and the Ordering
/// of Events in a Distributed System").
///
/// A claim is ordered after everything that its node had observed. A claim made before the
/// node received any message from a peer is ordered after all claims of nodes that had
/// received one. Otherwise a restarted node, whose clock is reset, would take names from
/// long-standing holders.
///
/// The clock is hybrid: it never lags its node's wall clock, in microseconds. Claims on two sides
/// of a partition are therefore ordered by time, up to the skew of the clocks. All nodes agree on
/// the order whatever the skew. After any clock was ahead, the order is only logical until the
/// others have reached that time.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Stamp {
    /// Whether the claiming node had not yet received a message from any peer, or had just started
    /// and still lacked the names of one.
    pub alone: bool,
    /// The hybrid logical clock of the claiming node.
    pub clock: u64,
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let alone = if self.alone { " (alone)" } else { "" };
        write!(f, "{}{alone}", self.clock)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamp_of_an_isolated_node_orders_last() {
        let stamp = |alone, clock| Stamp { alone, clock };
        assert!(stamp(false, 900) < stamp(true, 1));
        assert!(stamp(true, 1) < stamp(true, 2));
        assert!(stamp(false, 1) < stamp(false, 2));
    }
}

//! A node's identity in the membership protocol.

use std::cmp::Ordering;
use std::fmt;

use crate::runtime::{Incarnation, NodeId};
use crate::types::Member;

/// A member's protocol identity. Displayed as `n1.2+3`: node, incarnation, generation.
///
/// The protocol never revives an identity that was declared dead, so a node wrongly
/// declared dead continues under the next generation.
///
/// The greater of two identities of a node wins. They are ordered by [epoch](Self::epoch),
/// then incarnation, then generation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) node: NodeId,
    pub(crate) incarnation: Incarnation,
    /// Starts at 0 and increases with each renewal within the incarnation. The upper 16
    /// bits are the epoch.
    pub(crate) generation: u32,
    /// Marks the last identity of a node before it leaves.
    pub(crate) departing: bool,
}

impl Identity {
    /// Creates an identity that is not departing.
    pub(crate) const fn new(node: NodeId, incarnation: Incarnation, generation: u32) -> Self {
        Self {
            node,
            incarnation,
            generation,
            departing: false,
        }
    }

    /// Returns a wildcard identity of `node`, used as the destination of an announce.
    pub(crate) const fn wildcard(node: NodeId) -> Self {
        Self::new(node, Incarnation(0), 0)
    }

    /// Returns the next identity of a node declared dead, or `None` if it is departing or
    /// the generations are exhausted.
    pub(crate) fn renewed(self) -> Option<Self> {
        let generation = self.generation.checked_add(1)?;
        (!self.departing).then_some(Self { generation, ..self })
    }

    /// Returns the epoch, which takes precedence over the incarnation number. It starts at
    /// 0 and increases only when that number fails to identify the running incarnation:
    /// after a clock was set back, or when two nodes shared an ID.
    pub(crate) const fn epoch(self) -> u32 {
        self.generation >> 16
    }

    /// Returns the key by which incarnations are ordered.
    pub(crate) const fn rank(self) -> Rank {
        Rank {
            epoch: self.epoch(),
            incarnation: self.incarnation,
        }
    }

    /// Returns the next identity of this incarnation that wins over `other`, an identity of
    /// the same node. Returns `None` if there is none.
    pub(crate) fn outrank(self, other: Self) -> Option<Self> {
        let next = self.renewed()?;
        if next > other {
            return Some(next);
        }
        let generation = match self.incarnation.cmp(&other.incarnation) {
            Ordering::Greater => Some(other.epoch() << 16),
            Ordering::Equal => other.generation.checked_add(1),
            Ordering::Less => (other.generation | 0xFFFF).checked_add(1),
        };
        generation.map(|generation| Self { generation, ..self })
    }

    /// Returns this identity marked as departing.
    pub(crate) const fn departing(self) -> Self {
        Self {
            departing: true,
            ..self
        }
    }

    pub(crate) const fn member(self) -> Member {
        Member {
            node: self.node,
            incarnation: self.incarnation,
        }
    }
}

/// The precedence of an incarnation. The greater rank of a node wins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    epoch: u32,
    pub(crate) incarnation: Incarnation,
}

impl Rank {
    /// Returns the first identity of this rank.
    pub(crate) const fn identity(self, node: NodeId) -> Identity {
        Identity::new(node, self.incarnation, self.epoch << 16)
    }
}

impl Ord for Identity {
    fn cmp(&self, other: &Self) -> Ordering {
        let order = |identity: &Self| {
            (
                identity.node,
                identity.rank(),
                identity.generation,
                identity.departing,
            )
        };
        order(self).cmp(&order(other))
    }
}

impl PartialOrd for Identity {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl foca::Identity for Identity {
    type Addr = NodeId;

    /// Renewal is left to [`Protocol`](crate::membership::protocol::Protocol), because a
    /// rejoining node must also retract its own failure verdicts.
    fn renew(&self) -> Option<Self> {
        None
    }

    fn addr(&self) -> NodeId {
        self.node
    }

    fn win_addr_conflict(&self, adversary: &Self) -> bool {
        self > adversary
    }
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.member(), self.generation)
    }
}

#[cfg(test)]
mod tests {
    use foca::Identity as _;

    use super::*;

    fn identity(incarnation: u32, generation: u32) -> Identity {
        Identity::new(NodeId(1), Incarnation(incarnation), generation)
    }

    #[test]
    fn restart_outranks_renewals_of_the_same_epoch() {
        let old = identity(1, 0xFFFF);
        let new = identity(2, 0);
        assert!(new.win_addr_conflict(&old));
        assert!(!old.win_addr_conflict(&new));
    }

    #[test]
    fn renewal_outranks_the_previous_identity_and_its_departure() {
        let old = identity(1, 4);
        let renewed = old.renewed().unwrap();
        assert_eq!(renewed, identity(1, 5));
        assert!(renewed.win_addr_conflict(&old));
        assert!(renewed.win_addr_conflict(&old.departing()));
        assert!(old.departing().win_addr_conflict(&old));
    }

    #[test]
    fn any_incarnation_can_outrank_any_other() {
        let starts = [
            (1, 0),
            (1, 7),
            (1, 0x2_0003),
            (5, 0),
            (5, 0x1_0000),
            (9, 0xFFFF),
        ];
        let starts = starts.map(|(incarnation, generation)| identity(incarnation, generation));
        for own in starts {
            for other in starts.into_iter().chain(starts.map(Identity::departing)) {
                let next = own.outrank(other).unwrap();
                assert!(next > other && next > own, "{own} {other} {next}");
                assert_eq!(next.member(), own.member());
                assert!(next.epoch() <= own.epoch().max(other.epoch()) + 1);
            }
        }
        assert_eq!(identity(1, 0).outrank(identity(2, u32::MAX)), None);
    }

    #[test]
    fn departing_or_exhausted_identity_is_not_renewed() {
        assert_eq!(identity(1, 0).departing().renewed(), None);
        assert_eq!(identity(1, u32::MAX).renewed(), None);
    }
}

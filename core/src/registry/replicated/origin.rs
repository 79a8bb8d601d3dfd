//! The identity of the replica that owns a set of rows.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::membership::Member;
use crate::runtime::{Incarnation, NodeId};

/// One replica on one incarnation of a node: the single writer of its rows. Displayed as
/// `n1.2+5`.
///
/// A node that switches its registry to another backend and back starts a new *life*, with
/// no rows, within the same incarnation. A greater origin of a node permanently supersedes
/// a smaller one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Origin {
    /// The node.
    pub node: NodeId,
    /// The incarnation of the node.
    pub incarnation: Incarnation,
    /// The replica within that incarnation. Later replicas have greater numbers.
    pub life: u64,
}

impl Origin {
    /// Returns the cluster member that this origin belongs to.
    #[must_use]
    pub const fn member(self) -> Member {
        Member {
            node: self.node,
            incarnation: self.incarnation,
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.member(), self.life)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_start_and_a_later_life_are_greater() {
        let origin = |incarnation, life| Origin {
            node: NodeId(1),
            incarnation: Incarnation(incarnation),
            life,
        };
        assert!(origin(1, 9) < origin(2, 1));
        assert!(origin(2, 1) < origin(2, 2));
        assert_eq!(origin(2, 5).to_string(), "n1.2+5");
    }
}

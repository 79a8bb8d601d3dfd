//! Replicated data: rows, their owners, and the steps that change them.

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::conflict::Claim;
use crate::label::Label;
use crate::membership::Member;
use crate::registry::data::{Cause, Handle, Keys, Metadata, Stamp};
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
    #[cfg(test)]
    pub(super) const fn from_parts(node: u32, incarnation: u32, life: u64) -> Self {
        Self {
            node: NodeId(node),
            incarnation: Incarnation(incarnation),
            life,
        }
    }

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

/// One registration as replicated by its owner. Immutable: an update creates a new row with
/// the same number.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Row {
    /// The number of the step that created the row. Unique per origin, and ascending in
    /// registration order.
    pub(super) number: u64,
    /// The input to conflict resolution. Never changes.
    pub(super) claim: Claim,
    /// The metadata of the registration.
    pub(super) metadata: Metadata,
    /// The handle for local callers. Never leaves the node.
    #[serde(skip)]
    pub(super) handle: Option<Handle>,
}

/// One owner's claim on a scope.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ScopeClaim {
    /// The key kind.
    pub(super) keys: Keys,
    /// The logical time at which the owner opened the scope.
    pub(super) stamp: Stamp,
}

/// One change to an owner's state. An owner numbers its steps from 1, and all nodes apply
/// them in that order.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Step {
    /// A scope was opened.
    ScopeOpened { scope: Label, claim: ScopeClaim },
    /// A scope was closed, which removes the owner's rows in it.
    ScopeClosed { scope: Label },
    /// A row was added.
    Registered(Arc<Row>),
    /// The metadata of a row was replaced.
    Updated { row: u64, metadata: Metadata },
    /// A row was removed.
    Removed { row: u64, cause: Cause },
}

impl Row {
    /// Returns `true` if the row's process belongs to `member`. A node registers only its
    /// own processes.
    pub(super) fn is_of(&self, member: Member) -> bool {
        let process = self.claim.process;
        process.node == member.node && process.incarnation == member.incarnation
    }
}

impl Step {
    /// Returns `true` if this is valid as step `number` of `member`.
    pub(super) fn is_valid(&self, number: u64, member: Member) -> bool {
        let Self::Registered(row) = self else {
            return true;
        };
        row.number == number && row.is_of(member)
    }

    /// Returns `true` if the step removes a row or a scope.
    pub(super) const fn is_removal(&self) -> bool {
        match self {
            Self::ScopeClosed { .. } | Self::Removed { .. } => true,
            Self::ScopeOpened { .. } | Self::Registered(_) | Self::Updated { .. } => false,
        }
    }

    /// Strips the handle, so that retaining the step keeps none of the holder's resources
    /// alive.
    pub(super) fn without_handle(self) -> Self {
        let Self::Registered(row) = self else {
            return self;
        };
        Self::Registered(without_handle(row))
    }
}

/// Strips the handle from a row.
fn without_handle(mut row: Arc<Row>) -> Arc<Row> {
    if row.handle.is_some() {
        Arc::make_mut(&mut row).handle = None;
    }
    row
}

/// A record of a snapshot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Record {
    /// A scope that the owner has open.
    Scope { scope: Label, claim: ScopeClaim },
    /// A row of the owner.
    Row(Arc<Row>),
}

impl Record {
    /// Strips the handle from the record.
    pub(super) fn without_handle(self) -> Self {
        match self {
            Self::Row(row) => Self::Row(without_handle(row)),
            Self::Scope { .. } => self,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_ordered_by_incarnation_then_life() {
        let origin = |incarnation, life| Origin::from_parts(1, incarnation, life);
        assert!(origin(1, 9) < origin(2, 1));
        assert!(origin(2, 1) < origin(2, 2));
        assert_eq!(origin(2, 5).to_string(), "n1.2+5");
    }
}

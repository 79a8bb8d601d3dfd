//! Revisions and leases of the store.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A point in the store's history. Every change to any key creates the next revision. All
/// changes of one transaction, or of one lease's expiry or revocation, share a revision.
///
/// An empty store is at revision 1, as in etcd. A revision can serve as a fencing token,
/// because a later grant has a higher revision.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize,
)]
pub struct Revision(pub u64);

impl Revision {
    /// The modification revision of a key that does not exist. Lower than any other.
    pub const NONE: Self = Self(0);
    /// The revision of an empty store.
    pub const FIRST: Self = Self(1);

    /// Returns the next revision.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0 + 1)
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "r{}", self.0)
    }
}

/// The id of a lease in one store. Ranges from 1 to [`LeaseId::MAX`], as in etcd.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct LeaseId(pub u64);

impl LeaseId {
    /// The highest valid id.
    pub const MAX: Self = Self(i64::MAX as u64);

    /// Returns `true` if the id is in the valid range.
    #[must_use]
    pub const fn is_valid(self) -> bool {
        self.0 > 0 && self.0 <= Self::MAX.0
    }
}

impl fmt::Display for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "lease {}", self.0)
    }
}

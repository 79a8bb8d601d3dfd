//! The permits that each kind of lock takes.

use serde::{Deserialize, Serialize};

use super::LockKind;

impl LockKind {
    /// Returns the number of permits that this kind of lock takes, and the capacity.
    #[must_use]
    pub const fn share(self) -> PermitRequest {
        match self {
            Self::Mutex => PermitRequest::ALL_OF_ONE,
            Self::Read => PermitRequest {
                units: 1,
                capacity: u64::MAX,
            },
            Self::Write => PermitRequest {
                units: u64::MAX,
                capacity: u64::MAX,
            },
            Self::Semaphore { permits, capacity } => PermitRequest {
                units: permits,
                capacity,
            },
        }
    }
}

/// A request for a number of permits out of a capacity. Every lock is implemented as a
/// semaphore: a mutex takes 1 of 1, a reader 1 of 2⁶⁴ - 1, and a writer all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PermitRequest {
    /// The number of permits requested.
    pub units: u64,
    /// The total number of permits.
    pub capacity: u64,
}

impl PermitRequest {
    /// The only permit of an exclusive lock.
    pub const ALL_OF_ONE: Self = Self {
        units: 1,
        capacity: 1,
    };

    /// Returns `true` if the request takes all permits.
    #[must_use]
    pub const fn is_all(self) -> bool {
        self.units >= self.capacity
    }
}

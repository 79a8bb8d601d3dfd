//! Leases. Keys attached to a lease are deleted when it expires or is revoked.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::bytes::Key;
pub use crate::types::LeaseId;
use crate::types::Revision;

/// The result of granting a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Granted {
    /// The lease.
    pub lease: LeaseId,
    /// The granted TTL, which is at least the requested one.
    pub ttl: Duration,
    /// The store revision at the time of the grant.
    pub revision: Revision,
}

/// The result of revoking a lease.
///
/// The number of deleted keys is not known, because etcd does not return it. A watch delivers
/// each deletion.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Revoked {
    /// The resulting store revision: that of the deletion, if the lease had keys.
    pub revision: Revision,
}

/// The remaining TTL and the keys of a lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseInfo {
    /// The lease.
    pub lease: LeaseId,
    /// The granted TTL.
    pub ttl: Duration,
    /// The remaining TTL, measured by the leader's clock.
    pub remaining: Duration,
    /// The attached keys, sorted.
    pub keys: Vec<Key>,
}

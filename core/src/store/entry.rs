//! Keys with their values and revisions.

use serde::{Deserialize, Serialize};

use super::bytes::{Key, Value};
use crate::types::LeaseId;
pub use crate::types::Revision;

/// A key with its value, revisions and lease; etcd's `KeyValue`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The key.
    pub key: Key,
    /// The value.
    pub value: Value,
    /// The revision in which the key was created. Deleting and recreating the key changes
    /// it.
    pub create_revision: Revision,
    /// The revision of the last put.
    pub mod_revision: Revision,
    /// The number of puts since the key was created, starting at 1.
    pub version: u64,
    /// The lease that the key is attached to. The key is deleted when the lease expires or
    /// is revoked.
    pub lease: Option<LeaseId>,
}

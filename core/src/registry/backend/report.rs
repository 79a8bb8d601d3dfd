//! Health reports and statistics of a backend.

use serde::{Deserialize, Serialize};

use crate::event::HealthStatus;
use crate::label::Label;
use crate::registry::data::Keys;

/// The health of a backend.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BackendHealth {
    /// The overall status.
    pub status: HealthStatus,
    /// A human-readable explanation of the status, with figures.
    pub detail: Label,
    /// Number of entries visible on this node.
    pub entries: usize,
}

impl BackendHealth {
    /// Creates a health report.
    pub fn new(status: HealthStatus, detail: impl Into<Label>, entries: usize) -> Self {
        Self {
            status,
            detail: detail.into(),
            entries,
        }
    }
}

/// Size statistics of a backend.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BackendStats {
    /// The backend kind.
    pub backend: Label,
    /// Statistics per scope, sorted by name.
    pub scopes: Vec<ScopeStats>,
    /// Statistics per partition. An unpartitioned backend has one.
    pub partitions: Vec<PartitionStats>,
    /// Approximate memory used by entries and indexes, in bytes.
    pub bytes: usize,
}

impl BackendStats {
    /// Creates backend statistics.
    pub fn new(
        backend: impl Into<Label>,
        scopes: Vec<ScopeStats>,
        partitions: Vec<PartitionStats>,
        bytes: usize,
    ) -> Self {
        Self {
            backend: backend.into(),
            scopes,
            partitions,
            bytes,
        }
    }

    /// Returns the number of entries across all scopes.
    #[must_use]
    pub fn entries(&self) -> usize {
        self.scopes.iter().map(|scope| scope.entries).sum()
    }
}

/// Size statistics of a scope.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScopeStats {
    /// The scope.
    pub scope: Label,
    /// The key kind of the scope.
    pub keys: Keys,
    /// Number of registered names.
    pub names: usize,
    /// Number of registrations. Exceeds `names` only for groups.
    pub entries: usize,
}

/// The size of a partition and its counters since creation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionStats {
    /// Current number of registrations.
    pub entries: usize,
    /// Current number of processes with a registration.
    pub processes: usize,
    /// Registrations that succeeded.
    pub registered: u64,
    /// Registrations rejected because another process held the name.
    pub refused: u64,
    /// Registrations removed for any reason.
    pub removed: u64,
}

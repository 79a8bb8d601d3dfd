//! One table with its writer lock.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::label::Label;
use crate::registry::PartitionStats;
use crate::registry::tables::{Names, Table};

/// One table with its writer lock.
pub(super) struct Partition(Mutex<State>);

/// The state protected by a partition's lock.
pub(super) struct State {
    pub(super) table: Table,
    /// Registrations that succeeded.
    pub(super) registered: u64,
    /// Registrations rejected because another process held the name.
    pub(super) refused: u64,
    /// Registrations that were removed.
    pub(super) removed: u64,
}

impl Partition {
    pub(super) fn new(names: Names, indexed: Arc<[Label]>) -> Self {
        Self(Mutex::new(State {
            table: Table::new(names, indexed),
            registered: 0,
            refused: 0,
            removed: 0,
        }))
    }

    /// Locks the partition. Poisoning is ignored here and reported in the backend's health.
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `true` if a writer has panicked, possibly leaving a change partially
    /// applied.
    pub(super) fn is_poisoned(&self) -> bool {
        self.0.is_poisoned()
    }
}

impl State {
    pub(super) fn stats(&self) -> PartitionStats {
        PartitionStats {
            entries: self.table.holdings.len(),
            processes: self.table.holdings.processes(),
            registered: self.registered,
            refused: self.refused,
            removed: self.removed,
        }
    }
}

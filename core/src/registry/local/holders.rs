//! Tracks the partitions in which each process has registrations.

use std::collections::BTreeMap;
use std::sync::MutexGuard;

use crate::process::ProcessId;
use crate::sync::Mutex;

/// A bitmask of partitions per process.
type Shard = BTreeMap<ProcessId, u64>;

/// Maps a holder to its partitions, so that its exit locks only those.
///
/// A partition is recorded before the check that the process may be registered, so a later
/// exit always finds the record. A recorded partition may therefore have no entry of the
/// process.
pub(super) struct Holders {
    /// Sharded by process to reduce contention between concurrent registrations.
    shards: Box<[Mutex<Shard>]>,
}

impl Holders {
    const SHARDS: usize = 16;

    /// Creates the map for the given number of partitions. A single partition needs no
    /// tracking.
    pub(super) fn new(partitions: usize) -> Self {
        let shards = if partitions > 1 { Self::SHARDS } else { 0 };
        Self {
            shards: (0..shards).map(|_| Mutex::default()).collect(),
        }
    }

    /// Records that a process may have registrations in a partition.
    pub(super) fn record(&self, process: ProcessId, partition: usize) {
        if let Some(mut shard) = self.shard_of(process) {
            *shard.entry(process).or_default() |= 1 << partition;
        }
    }

    /// Removes a record. The caller must hold the partition's lock, and the process must
    /// have no registration in it.
    pub(super) fn forget(&self, process: ProcessId, partition: usize) {
        let Some(mut shard) = self.shard_of(process) else {
            return;
        };
        if let Some(partitions) = shard.get_mut(&process) {
            *partitions &= !(1 << partition);
            if *partitions == 0 {
                shard.remove(&process);
            }
        }
    }

    /// Returns the partitions in which a process may have registrations, in ascending
    /// order.
    pub(super) fn partitions(&self, process: ProcessId) -> impl Iterator<Item = usize> + use<> {
        let mut mask = match self.shard_of(process) {
            Some(shard) => shard.get(&process).copied().unwrap_or_default(),
            None => 1,
        };
        std::iter::from_fn(move || {
            let lowest = (mask != 0).then(|| mask.trailing_zeros() as usize)?;
            // This clears the lowest set bit.
            mask &= mask - 1;
            Some(lowest)
        })
    }

    /// Removes all records.
    pub(super) fn clear(&self) {
        for shard in &self.shards {
            shard.lock().clear();
        }
    }

    /// Returns the number of recorded processes.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.shards.iter().map(|shard| shard.lock().len()).sum()
    }

    fn shard_of(&self, process: ProcessId) -> Option<MutexGuard<'_, Shard>> {
        let shard = self.shards.get(process.local as usize % Self::SHARDS);
        shard.map(Mutex::lock)
    }
}

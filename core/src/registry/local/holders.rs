//! Tracks the partitions in which each process has registrations.

use std::collections::BTreeMap;
use std::sync::MutexGuard;

use crate::process::ProcessId;
use crate::sync::Mutex;

/// A bitmask of partitions per process.
type Noted = BTreeMap<ProcessId, u64>;

/// Maps a holder to its partitions, so that its exit locks only those.
///
/// A partition is recorded before the check that the process may be registered, so a later
/// exit always finds the record. A recorded partition may therefore have no entry of the
/// process.
pub(super) struct Holders {
    /// Sharded by process to reduce contention between concurrent registrations.
    noted: Box<[Mutex<Noted>]>,
}

impl Holders {
    const PARTS: usize = 16;

    /// Creates the map for the given number of partitions. A single partition needs no
    /// tracking.
    pub(super) fn new(partitions: usize) -> Self {
        let parts = if partitions > 1 { Self::PARTS } else { 0 };
        Self {
            noted: (0..parts).map(|_| Mutex::default()).collect(),
        }
    }

    /// Records that a process may have registrations in a partition.
    pub(super) fn note(&self, process: ProcessId, partition: usize) {
        if let Some(mut noted) = self.part(process) {
            *noted.entry(process).or_default() |= 1 << partition;
        }
    }

    /// Removes a record. The caller must hold the partition's lock, and the process must
    /// have no registration in it.
    pub(super) fn forget(&self, process: ProcessId, partition: usize) {
        let Some(mut noted) = self.part(process) else {
            return;
        };
        if let Some(partitions) = noted.get_mut(&process) {
            *partitions &= !(1 << partition);
            if *partitions == 0 {
                noted.remove(&process);
            }
        }
    }

    /// Returns the partitions in which a process may have registrations, in ascending
    /// order.
    pub(super) fn of(&self, process: ProcessId) -> impl Iterator<Item = usize> + use<> {
        let mut noted = match self.part(process) {
            Some(noted) => noted.get(&process).copied().unwrap_or_default(),
            None => 1,
        };
        std::iter::from_fn(move || {
            let lowest = (noted != 0).then(|| noted.trailing_zeros() as usize)?;
            noted &= noted - 1;
            Some(lowest)
        })
    }

    /// Removes all records.
    pub(super) fn clear(&self) {
        self.noted.iter().for_each(|part| part.lock().clear());
    }

    /// Returns the number of recorded processes.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.noted.iter().map(|part| part.lock().len()).sum()
    }

    fn part(&self, process: ProcessId) -> Option<MutexGuard<'_, Noted>> {
        let part = self.noted.get(process.local as usize % Self::PARTS);
        part.map(Mutex::lock)
    }
}

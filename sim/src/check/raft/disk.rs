//! A model of a node's durable log, built from its events.

use std::collections::BTreeMap;

use steadfast::event::{LogEntry, LogPosition};

/// One node's copy of a log.
#[derive(Debug, Clone, Default)]
pub(super) struct Disk {
    /// The entries, including known ones that precede the snapshot.
    entries: BTreeMap<u64, LogEntry>,
    /// The last entry covered by the snapshot.
    snapshot: Option<LogPosition>,
    /// The last entry that the node's current incarnation has applied.
    pub(super) applied: Option<u64>,
}

impl Disk {
    pub(super) fn entry(&self, index: u64) -> Option<&LogEntry> {
        self.entries.get(&index)
    }

    /// Returns whether the entry is in the log or covered by the snapshot.
    pub(super) fn holds(&self, entry: &LogEntry) -> bool {
        let index = entry.at.index;
        self.entry(index) == Some(entry) || self.snapshot.is_some_and(|last| index <= last.index)
    }

    /// Returns whether this snapshot is at least as recent as that of `other`.
    pub(super) fn covers_snapshot_of(&self, other: &Self) -> bool {
        self.snapshot.map(|last| last.index) >= other.snapshot.map(|last| last.index)
    }

    /// Returns the entries at and after `index`.
    pub(super) fn since(&self, index: u64) -> impl Iterator<Item = &LogEntry> {
        self.entries.range(index..).map(|(_, entry)| entry)
    }

    /// Returns the entries before `index`.
    pub(super) fn before(&self, index: u64) -> impl DoubleEndedIterator<Item = &LogEntry> {
        self.entries.range(..index).map(|(_, entry)| entry)
    }

    pub(super) fn store(&mut self, entry: &LogEntry) {
        self.entries.insert(entry.at.index, entry.clone());
    }

    pub(super) fn truncate(&mut self, since: u64) {
        self.entries.split_off(&since);
    }

    /// Replaces all entries up to `last` with a snapshot.
    pub(super) fn install(&mut self, last: LogPosition) {
        self.entries = self.entries.split_off(&(last.index + 1));
        self.snapshot = self.snapshot.max(Some(last));
        self.applied = Some(last.index);
    }

    /// Replaces the model with the state recovered at startup. Returns a lost entry, if
    /// any.
    pub(super) fn open(
        &mut self,
        snapshot: Option<LogPosition>,
        found: &[LogEntry],
    ) -> Option<LogEntry> {
        let entries = found.iter().map(|entry| (entry.at.index, entry.clone()));
        let recovered = Self {
            entries: entries.collect(),
            snapshot,
            applied: snapshot.map(|last| last.index),
        };
        let before = std::mem::replace(self, recovered);
        before
            .entries
            .into_values()
            .find(|entry| !self.holds(entry))
    }
}

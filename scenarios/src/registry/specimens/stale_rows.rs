//! Rows that remain visible on a node, because it has missed their update or removal.

use std::collections::BTreeMap;

use steadfast::process::ProcessId;
use steadfast::registry::backend::EntryParts;
use steadfast::registry::{Cause, Query, RegistryChange, RegistryEntry, RegistryKey};
use steadfast::runtime::NodeId;

use super::bug::RegistryBug;
use crate::common::Mutex;
use crate::registry::workload::GROUPS;

/// Number of removals per batch that fit into the undersized queue.
const QUEUE_CAPACITY: usize = 2;

/// The stale rows of one node. On a replica, they affect all calls and events. On a local backend,
/// they affect only the reads of one secondary table.
pub(super) struct StaleRows {
    me: NodeId,
    bug: RegistryBug,
    rows: Mutex<BTreeMap<RegistryKey, RegistryEntry>>,
}

impl StaleRows {
    pub(super) fn new(me: NodeId, bug: RegistryBug) -> Self {
        let rows = Mutex::default();
        Self { me, bug, rows }
    }

    pub(super) const fn affect_all_calls(&self) -> bool {
        matches!(self.bug, RegistryBug::ZombieRow | RegistryBug::LostDelete)
    }

    /// Returns the stale row for a name.
    pub(super) fn get(&self, key: &RegistryKey) -> Option<RegistryEntry> {
        self.rows.lock().get(key).cloned()
    }

    /// Removes the stale rows of a local process that has exited.
    pub(super) fn forget(&self, process: ProcessId) {
        self.rows.lock().retain(|_, row| row.process != process);
    }

    /// Overlays the keys that a process holds with the stale rows.
    pub(super) fn overlay_keys(&self, process: ProcessId, held: &mut Vec<RegistryKey>) {
        let rows = self.rows.lock();
        held.retain(|key| !rows.contains_key(key));
        let own = rows.values().filter(|row| row.process == process);
        held.extend(own.map(|row| row.key.clone()));
        held.sort();
    }

    /// Evaluates a query over all entries of a scope, overlaid with its stale rows.
    pub(super) fn overlay(
        &self,
        scope: &str,
        query: &Query,
        all: Vec<RegistryEntry>,
    ) -> Vec<RegistryEntry> {
        let rows = self.rows.lock();
        let others = all.into_iter().filter(|row| !rows.contains_key(&row.key));
        let stale_rows = rows.values().filter(|row| *row.key.scope == *scope);
        let mut found: Vec<_> = others.chain(stale_rows.cloned()).collect();
        found.retain(|row| query.matches(row));
        found.sort_by(|one, other| {
            (&one.key.name, one.process).cmp(&(&other.key.name, other.process))
        });
        found.truncate(query.most().unwrap_or(usize::MAX));
        found
    }

    /// Records the stale rows that the changes leave, and returns those that this node reports.
    pub(super) fn pass(&self, changes: &[RegistryChange]) -> Vec<RegistryChange> {
        let mut rows = self.rows.lock();
        let mut passed = Vec::new();
        let mut removals = 0;
        for change in changes {
            let key = &change.entry().key;
            // A stale row stays until a new registration replaces it. A zombie outlasts even that.
            if matches!(change, RegistryChange::Registered(_))
                && self.bug != RegistryBug::ZombieRow
                && let Some(entry) = rows.remove(key)
                && self.affect_all_calls()
            {
                let cause = Cause::Unregistered;
                passed.push(RegistryChange::Unregistered { entry, cause });
            }
            if *key.scope != *GROUPS && !rows.contains_key(key) {
                let left = self.left_by(change, &mut removals);
                rows.extend(left.map(|row| (key.clone(), row)));
            }
            if !(self.affect_all_calls() && rows.contains_key(key)) {
                passed.push(change.clone());
            }
        }
        passed
    }

    /// Returns the row that stays if the bug misses a change.
    fn left_by(&self, change: &RegistryChange, removals: &mut usize) -> Option<RegistryEntry> {
        use RegistryBug::{LostDelete, StaleCache, StaleIndex, StaleReverse, TwoTables, ZombieRow};
        match change {
            RegistryChange::Registered(_) => None,
            RegistryChange::Updated { entry, before, .. } => {
                let is_missed = matches!(self.bug, StaleCache | StaleIndex | TwoTables);
                (is_missed && *before != entry.metadata).then(|| {
                    let metadata = before.clone();
                    RegistryEntry::from(EntryParts {
                        metadata,
                        ..EntryParts::clone(entry)
                    })
                })
            }
            RegistryChange::Unregistered { entry, cause } if entry.process.node == self.me => {
                let is_missed = matches!(self.bug, StaleCache | StaleIndex | StaleReverse);
                (is_missed && *cause == Cause::Unregistered).then(|| entry.clone())
            }
            RegistryChange::Unregistered { entry, cause } => {
                *removals += 1;
                let is_full = self.bug == LostDelete && *removals > QUEUE_CAPACITY;
                let is_missed = self.bug == ZombieRow
                    && matches!(cause, Cause::Conflict { winner, .. } if winner.node != self.me);
                (is_full || is_missed).then(|| entry.clone())
            }
        }
    }
}

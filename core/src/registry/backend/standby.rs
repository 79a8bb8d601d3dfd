//! The operations with which two cluster backends run side by side during a switch.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Answer;
use super::outlet::Outlet;
use super::takeover::BackendSnapshot;
use crate::label::Label;
use crate::registry::data::{
    Cause, EntryParts, Keys, RegistryChange, RegistryEntry, RegistryError, Value,
};
use crate::runtime::NodeId;
use crate::store::{Operation, Store};

/// A backend that can hold this node's names, and follow those of other nodes, while another one
/// serves the registry. No public path names this trait.
pub trait Standby: Send + Sync {
    /// Returns the backend's host.
    fn outlet(&self) -> &Outlet;

    /// Returns `false` if the backend keeps its names in another store.
    fn is_shared_with(&self, _store: &Store) -> bool {
        true
    }

    /// Returns the position of this node's last write, or `None` while one is in flight.
    fn position(&self) -> Option<Position>;

    /// Returns `true` if the view has all writes of another node up to a position.
    fn has_reached(&self, node: NodeId, position: Position) -> bool;

    /// Returns the registry-wide values.
    fn values(&self) -> BTreeMap<Label, Value>;

    /// Fails if replacing the registry-wide values would change one of another cluster.
    fn check_copies(&self, _values: &BTreeMap<Label, Value>) -> Result<(), RegistryError> {
        Ok(())
    }

    /// Returns the write, if one is needed, that records which of the `values` in the next backend
    /// belong to other clusters. A switch back can then detect their deletion.
    fn record_of_copies(&self, _values: &BTreeMap<Label, Value>) -> Option<Operation> {
        None
    }

    /// Sets or deletes a registry-wide value. Fails if that would change one of another cluster.
    fn copy_value(
        &self,
        field: Label,
        value: Option<Value>,
    ) -> Answer<Result<Option<Value>, RegistryError>>;

    /// Closes the outlet, and returns the last view that it has reported. Other nodes still see
    /// this node's names.
    fn step_down(&self) -> Visible;

    /// Continues from the view of the previous backend. See [`Outlet::adopt`].
    fn adopt(&self, previous: &Visible);
}

/// A point in the sequence of a node's writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Position {
    /// Distinguishes the sequences of one node.
    pub(crate) life: u64,
    pub(crate) sequence: u64,
}

/// Everything that the readers of a backend see.
pub struct Visible {
    pub(crate) scopes: BTreeMap<Label, Keys>,
    /// In ascending order of revision.
    pub(crate) entries: Vec<RegistryEntry>,
    /// The highest revision assigned so far.
    pub(crate) revision: u64,
}

/// New revisions for all entries of a backend.
pub(crate) struct Revisions {
    /// The renumbered entries, by their earlier revisions.
    pub(crate) entries: BTreeMap<u64, RegistryEntry>,
    pub(crate) last: u64,
}

impl From<&BackendSnapshot> for Visible {
    fn from(snapshot: &BackendSnapshot) -> Self {
        let entries = Vec::from_iter(snapshot.entries.iter().map(|held| held.entry.clone()));
        let revisions = entries.iter().map(|entry| entry.revision);
        Self {
            scopes: snapshot.scopes.iter().cloned().collect(),
            revision: revisions.fold(snapshot.revision, u64::max),
            entries,
        }
    }
}

impl Visible {
    /// Numbers the entries of `next` so that unchanged ones keep their revisions. Also returns the
    /// changes that lead to `next`, removals first.
    pub(crate) fn reconcile(&self, next: &Self) -> (Revisions, Vec<RegistryChange>) {
        let mut unmatched = BTreeMap::<_, Vec<_>>::new();
        for entry in self.entries.iter().rev() {
            let keys = self.scopes.get(&entry.key.scope);
            unmatched
                .entry((&entry.key, keys, entry.process, entry.priority))
                .or_default()
                .push(entry);
        }
        let mut revisions = Revisions {
            entries: BTreeMap::new(),
            last: self.revision,
        };
        let mut changes = Vec::new();
        for current in &next.entries {
            let keys = next.scopes.get(&current.key.scope);
            let known = unmatched.get_mut(&(&current.key, keys, current.process, current.priority));
            let known = known.and_then(|known| {
                let matches = |known: &&RegistryEntry| {
                    keys == Some(&Keys::Unique) || known.metadata == current.metadata
                };
                Some(known.remove(known.iter().rposition(matches)?))
            });
            let same = known.filter(|known| known.metadata == current.metadata);
            revisions.last += u64::from(same.is_none());
            let revision = same.map_or(revisions.last, |same| same.revision);
            let entry = RegistryEntry::from(EntryParts {
                revision,
                ..EntryParts::clone(current)
            });
            revisions.entries.insert(current.revision, entry.clone());
            changes.extend(match known {
                None => Some(RegistryChange::Registered(entry)),
                Some(_) if same.is_some() => None,
                Some(known) => Some(RegistryChange::Updated {
                    entry,
                    before: known.metadata.clone(),
                }),
            });
        }
        let removed = unmatched.into_values().flatten().cloned();
        let removed = removed.map(|entry| RegistryChange::Unregistered {
            entry,
            cause: Cause::Unregistered,
        });
        (revisions, removed.chain(changes).collect())
    }
}

//! The readers' view of a group's members.

use std::cmp::Ordering;

use super::btree::Tree;
use crate::process::ProcessId;
use crate::registry::data::{RegistryEntry, WeakEntry};

/// A member's identity: the process, and the revision that distinguishes its joins.
type MemberId = (ProcessId, u64);

/// A member.
#[derive(Clone)]
pub(crate) struct Member {
    id: MemberId,
    entry: WeakEntry,
}

impl Ord for Member {
    fn cmp(&self, other: &Self) -> Ordering {
        self.id.cmp(&other.id)
    }
}

impl PartialOrd for Member {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Member {
    fn eq(&self, other: &Self) -> bool {
        self.id == other.id
    }
}

impl Eq for Member {}

/// A persistent set of group members, sorted by process and revision. Readers keep their
/// version while a writer builds the next.
#[derive(Clone, Default)]
pub(crate) struct Members(Tree<Member>);

impl Members {
    /// Returns `true` if the group has no members.
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a version with `entry` added.
    pub(crate) fn with(mut self, entry: &RegistryEntry) -> Self {
        self.0.insert(Member {
            id: (entry.process, entry.revision),
            entry: entry.downgrade(),
        });
        self
    }

    /// Returns a version with `entry` removed.
    pub(crate) fn without(mut self, entry: &RegistryEntry) -> Self {
        let id = (entry.process, entry.revision);
        self.0.remove(|member| member.id.cmp(&id));
        self
    }

    /// Returns the first membership of a process at or after `revision`.
    pub(crate) fn first_of(&self, process: ProcessId, revision: u64) -> Option<&WeakEntry> {
        let id = (process, revision);
        let member = self.0.from(|member| member.id.cmp(&id)).next()?;
        (member.id.0 == process).then_some(&member.entry)
    }

    /// Iterates over all members.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &WeakEntry> {
        self.0.iter().map(|member| &member.entry)
    }
}

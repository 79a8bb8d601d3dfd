//! The supervisor's keys at one revision of the store. Performs no I/O.

use std::task::Waker;

use super::closing::Closing;
use super::placement::{Hosts, StoredHost};
use super::record::{self, HostRecord, Phase, Record};
use crate::cluster::error::Rejection;
use crate::collections::{SortedMap, SortedSet};
use crate::label::Label;
use crate::runtime::NodeId;
use crate::store::{Entry, Revision};
use crate::types::Key;

/// A cluster child, as listed by [`Cluster::children`](crate::cluster::Cluster::children).
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ClusterChild {
    /// The name of its type.
    pub child_type: Label,
    /// Its name.
    pub name: Label,
    /// The node that runs it, if any.
    pub location: ChildLocation,
    /// The number of restarts that count against its limit.
    pub restarts: u32,
    /// The reason why it cannot start, for example that no node can decode its state.
    pub problem: Option<Label>,
}

/// The location of a cluster child.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ChildLocation {
    /// This node holds the lease under which the child runs.
    Node(NodeId),
    /// The child is waiting for a node to start it.
    Pending,
    /// The child exceeded its restart limit. Contains its last failure.
    GivenUp(Label),
}

/// A record and its revisions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct StoredRecord {
    pub(super) record: Record,
    pub(super) created: Revision,
    pub(super) modified: Revision,
}

impl StoredRecord {
    pub(super) fn read(entry: &Entry) -> Self {
        Self {
            record: Record::read(&entry.value),
            created: entry.create_revision,
            modified: entry.mod_revision,
        }
    }

    /// Identifies the current start of the child.
    pub(super) const fn start(&self) -> (Revision, u64) {
        (self.created, self.record.starts)
    }
}

/// The changes that this node's host has yet to consider.
#[derive(Default)]
pub(super) struct PendingChanges {
    pub(super) children: SortedSet<Key>,
    /// Whether the hosts changed, which affects every child.
    pub(super) hosts: bool,
    pub(super) waker: Option<Waker>,
}

#[derive(Default)]
pub(super) struct View {
    pub(super) children: SortedMap<Key, StoredRecord>,
    pub(super) hosts: Hosts,
    /// The actor types that have states in a `CheckpointStore`.
    pub(super) external: SortedSet<Label>,
    /// Whether all hosts must hand over their children; see `suspension.rs`.
    pub(super) is_suspended: bool,
    /// Whether the watch has failed for a lasting reason since the last change.
    pub(super) is_cut_off: bool,
    /// The last revision that was applied, unless the view is not loaded.
    pub(super) revision: Option<Revision>,
    /// `None` while this node is not a host.
    pub(super) changed: Option<PendingChanges>,
    pub(super) closing: Closing,
}

impl View {
    pub(super) fn take_host_waker(&mut self) -> Option<Waker> {
        self.changed.as_mut()?.waker.take()
    }

    /// Asks the host of a stopping node to start a child, if no other node can. Returns its waker.
    pub(super) fn want(&mut self, key: &Key) -> Option<Waker> {
        let changed = self.changed.as_mut().filter(|_| self.closing.round > 0)?;
        let stored = self.children.get(key);
        let refused = stored.map_or(&[][..], |stored| &stored.record.extension.refused);
        if !self.hosts.candidates(&key.scope, refused).is_empty() {
            return None;
        }
        self.closing.wanted.insert(key.clone());
        changed.children.insert(key.clone());
        changed.waker.take()
    }

    pub(super) fn location(&self, record: &Record) -> ChildLocation {
        let host = record.owner.and_then(|owner| self.hosts.record(owner));
        match (&record.phase, host) {
            (Phase::GivenUp(reason), _) => ChildLocation::GivenUp(reason.clone()),
            (_, Some(host)) => ChildLocation::Node(host.node),
            (_, None) => ChildLocation::Pending,
        }
    }

    pub(super) fn describe(&self, key: &Key, record: &Record) -> ClusterChild {
        ClusterChild {
            child_type: key.scope.clone(),
            name: key.name.clone(),
            location: self.location(record),
            restarts: record.restarts,
            problem: self.problem(key, record),
        }
    }

    /// Returns the reason why a child cannot start, unless it may have started since.
    fn problem(&self, key: &Key, record: &Record) -> Option<Label> {
        let problem = record.extension.problem.as_ref()?;
        let refused = &record.extension.refused;
        let is_refused = refused.iter().any(|host| self.hosts.is_alive(*host))
            && self.hosts.candidates(&key.scope, refused).is_empty();
        (is_refused || record.restarts > 0).then(|| problem.clone())
    }

    /// Returns the reason why an actor has no instance, if `cause` is a consequence of that.
    pub(super) fn explain(&self, key: &Key, cause: Rejection) -> Rejection {
        let stored = self.children.get(key);
        let problem = stored.and_then(|stored| self.problem(key, &stored.record));
        let has_no_host =
            self.revision.is_some() && self.hosts.candidates(&key.scope, &[]).is_empty();
        match (cause, problem) {
            (Rejection::NotFound(_), _) if has_no_host => Rejection::NoHost(key.scope.clone()),
            (Rejection::NotFound(_) | Rejection::NoReceiver | Rejection::Full, Some(problem)) => {
                Rejection::CannotStart(key.clone(), problem)
            }
            (Rejection::NotFound(_), None) => Rejection::NotAssigned(key.clone()),
            (cause, _) => cause,
        }
    }

    /// Applies a put, or a deletion if there is no entry. Returns the child that was put.
    pub(super) fn apply(
        &mut self,
        key: &[u8],
        entry: Option<&Entry>,
    ) -> Option<(Key, StoredRecord)> {
        let Some(key) = record::parse_child_key(key) else {
            let affects_children = self.apply_to_hosts(key, entry);
            self.changed.as_mut()?.hosts |= affects_children;
            return None;
        };
        if let Some(changed) = &mut self.changed {
            changed.children.insert(key.clone());
        }
        let Some(entry) = entry else {
            self.children.remove(&key);
            return None;
        };
        let stored = StoredRecord::read(entry);
        self.children.insert(key.clone(), stored.clone());
        Some((key, stored))
    }

    fn apply_to_hosts(&mut self, key: &[u8], entry: Option<&Entry>) -> bool {
        if let Some(lease) = record::parse_host_key(key) {
            let host = entry.map(|entry| StoredHost {
                created: entry.create_revision,
                modified: entry.mod_revision,
                record: HostRecord::read(&entry.value),
            });
            self.hosts.set(lease, host)
        } else if let Some(node) = record::parse_drained_key(key) {
            self.hosts.set_drained(node, entry.is_some())
        } else {
            if key == record::SUSPENDED.as_bytes() {
                self.is_suspended = entry.is_some();
            } else if let Some(name) = key.strip_prefix(record::EXTERNAL.as_bytes()) {
                self.external
                    .insert(String::from_utf8_lossy(name).into_owned().into());
            }
            false
        }
    }
}

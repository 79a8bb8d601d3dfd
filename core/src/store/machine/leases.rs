//! Leases and their keys.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::store::bytes::Key;
use crate::store::lease::LeaseId;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Lease {
    ttl: Duration,
    /// The grant count at the time of this grant, including it.
    number: u64,
    keys: BTreeSet<Key>,
}

/// All existing leases. Their deadlines are not part of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Leases {
    leases: BTreeMap<LeaseId, Lease>,
    chosen: u64,
    granted: u64,
}

impl Leases {
    pub(super) const fn new() -> Self {
        Self {
            leases: BTreeMap::new(),
            chosen: 0,
            granted: 0,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.leases.len()
    }

    pub(super) fn contains(&self, lease: LeaseId) -> bool {
        self.leases.contains_key(&lease)
    }

    pub(super) fn ttl(&self, lease: LeaseId) -> Option<Duration> {
        self.leases.get(&lease).map(|lease| lease.ttl)
    }

    /// Returns the keys attached to a lease, sorted.
    pub(super) fn keys(&self, lease: LeaseId) -> impl Iterator<Item = &Key> {
        self.leases
            .get(&lease)
            .into_iter()
            .flat_map(|lease| &lease.keys)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (LeaseId, Duration)> {
        self.leases.iter().map(|(id, lease)| (*id, lease.ttl))
    }

    /// Returns an unused lease ID.
    pub(super) fn choose(&mut self) -> LeaseId {
        loop {
            self.chosen += 1;
            let lease = LeaseId(self.chosen);
            if !self.contains(lease) {
                return lease;
            }
        }
    }

    pub(super) fn insert(&mut self, lease: LeaseId, ttl: Duration) {
        self.granted += 1;
        let (number, keys) = (self.granted, BTreeSet::new());
        self.leases.insert(lease, Lease { ttl, number, keys });
    }

    /// Returns the total number of leases ever granted.
    pub(super) const fn granted(&self) -> u64 {
        self.granted
    }

    /// Returns `true` if the lease exists and was among the first `grants` granted.
    pub(super) fn was_granted_by(&self, lease: LeaseId, grants: u64) -> bool {
        let lease = self.leases.get(&lease);
        lease.is_some_and(|lease| lease.number <= grants)
    }

    /// Removes a lease and returns its keys.
    pub(super) fn remove(&mut self, lease: LeaseId) -> Option<BTreeSet<Key>> {
        self.leases.remove(&lease).map(|lease| lease.keys)
    }

    /// Detaches a key from one lease and attaches it to another.
    pub(super) fn attach(&mut self, key: &Key, from: Option<LeaseId>, to: Option<LeaseId>) {
        if from == to {
            return;
        }
        if let Some(lease) = from.and_then(|from| self.leases.get_mut(&from)) {
            lease.keys.remove(key);
        }
        if let Some(lease) = to.and_then(|to| self.leases.get_mut(&to)) {
            lease.keys.insert(key.clone());
        }
    }
}

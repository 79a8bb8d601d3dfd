//! Leases and their keys.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::paged_map::PagedMap;
#[cfg(feature = "raft")]
use super::pieces::Item;
use crate::store::{Key, LeaseId};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Lease {
    ttl: Duration,
    /// The grant count at the time of this grant, including it.
    number: u64,
    keys: Arc<BTreeSet<Key>>,
    /// The remaining TTL, if a leader has recorded it since the last renewal.
    #[serde(skip)]
    checkpoint: Option<Duration>,
}

/// All existing leases. Their deadlines are not part of the state.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Leases {
    leases: PagedMap<LeaseId, Lease>,
    chosen: u64,
    granted: u64,
}

impl Leases {
    pub(super) const fn new() -> Self {
        Self {
            leases: PagedMap::new(),
            chosen: 0,
            granted: 0,
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.leases.len()
    }

    pub(super) fn contains(&self, lease: LeaseId) -> bool {
        self.leases.get(&lease).is_some()
    }

    pub(super) fn ttl(&self, lease: LeaseId) -> Option<Duration> {
        self.leases.get(&lease).map(|lease| lease.ttl)
    }

    /// Returns the keys attached to a lease, sorted.
    pub(super) fn keys(&self, lease: LeaseId) -> impl Iterator<Item = &Key> {
        self.leases
            .get(&lease)
            .into_iter()
            .flat_map(|lease| lease.keys.iter())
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
        let granted = Lease {
            ttl,
            number: self.granted,
            keys: Arc::default(),
            checkpoint: None,
        };
        self.leases.insert(lease, granted);
    }

    pub(super) fn checkpoint(&self, lease: LeaseId) -> Option<Duration> {
        self.leases.get(&lease)?.checkpoint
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
    pub(super) fn remove(&mut self, lease: LeaseId) -> Option<Arc<BTreeSet<Key>>> {
        self.leases.remove(&lease).map(|lease| lease.keys)
    }

    /// Detaches a key from one lease and attaches it to another.
    pub(super) fn attach(&mut self, key: &Key, from: Option<LeaseId>, to: Option<LeaseId>) {
        if from == to {
            return;
        }
        if let Some(lease) = from.and_then(|from| self.leases.get_mut(&from)) {
            Arc::make_mut(&mut lease.keys).remove(key);
        }
        if let Some(lease) = to.and_then(|to| self.leases.get_mut(&to)) {
            Arc::make_mut(&mut lease.keys).insert(key.clone());
        }
    }
}

#[cfg(feature = "raft")]
impl Leases {
    pub(super) fn key_count(&self, lease: LeaseId) -> usize {
        self.leases.get(&lease).map_or(0, |lease| lease.keys.len())
    }

    pub(super) fn set_checkpoint(&mut self, lease: LeaseId, remaining: Option<Duration>) {
        if let Some(lease) = self.leases.get_mut(&lease) {
            lease.checkpoint = remaining;
        }
    }

    /// Returns the leases without their keys, which follow from the key space.
    pub(super) fn into_items(self) -> impl Iterator<Item = Item> {
        let head = Item::Leases {
            chosen: self.chosen,
            granted: self.granted,
        };
        let leases = self.leases.into_entries().map(|(id, lease)| Item::Lease {
            id,
            ttl: lease.ttl,
            number: lease.number,
            checkpoint: lease.checkpoint,
        });
        std::iter::once(head).chain(leases)
    }

    pub(super) const fn load_head(&mut self, chosen: u64, granted: u64) {
        self.chosen = chosen;
        self.granted = granted;
    }

    pub(super) fn load(
        &mut self,
        id: LeaseId,
        ttl: Duration,
        number: u64,
        checkpoint: Option<Duration>,
    ) {
        let lease = Lease {
            ttl,
            number,
            keys: Arc::default(),
            checkpoint,
        };
        self.leases.insert(id, lease);
    }
}

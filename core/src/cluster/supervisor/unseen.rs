//! The search for children that were assigned to a leaving host while its view lagged.
//!
//! Only the host can release them before its lease ends. It cannot wait for its view, which may
//! never advance, as on a node that was removed from the store.

use std::task::{Context, Poll};
use std::time::Duration;

use super::directory::PAGE;
use super::record::{self, HostRecord};
use super::view::StoredRecord;
use super::writes::{Writes, Written};
use crate::collections::SortedMap;
use crate::runtime::{BoxFuture, Timestamp};
use crate::store::{
    KeyRange, LeaseId, Operation, Read, Reserve, Revision, Store, TransactError, Transaction,
};
use crate::types::Key;

/// The time after which a leaving host whose view does not show its writes searches the store.
const SEARCH_AFTER: Duration = Duration::from_millis(200);

type Owned = SortedMap<Key, StoredRecord>;

/// A host searches at most once.
enum Search {
    NotStarted,
    Running(BoxFuture<'static, Result<Owned, TransactError>>),
    Ended,
}

/// The children that a host owns according to the store, but not according to its view.
pub(super) struct Unseen {
    lease: LeaseId,
    search: Search,
    /// The children that the search has found, until their release is confirmed.
    owned: Owned,
    /// The latest revision of each record for which a release was sent.
    released: SortedMap<Key, Revision>,
}

impl Unseen {
    pub(super) const fn new(lease: LeaseId) -> Self {
        Self {
            lease,
            search: Search::NotStarted,
            owned: Owned::new(),
            released: SortedMap::new(),
        }
    }

    /// Returns the time at which the search is due if the view has lagged since `since`, or `None`
    /// if the search has started.
    pub(super) fn search_at(&self, since: Timestamp) -> Option<Timestamp> {
        matches!(self.search, Search::NotStarted).then(|| since + SEARCH_AFTER)
    }

    /// Starts the search for a host whose record accepts no children.
    pub(super) fn search(&mut self, store: Store, host: HostRecord) {
        self.search = Search::Running(Box::pin(find_owned(store, host, self.lease)));
    }

    pub(super) const fn has_searched(&self) -> bool {
        matches!(self.search, Search::Ended)
    }

    /// Returns `true` while the search runs, or a child that it has found is not released.
    pub(super) fn is_pending(&self) -> bool {
        matches!(self.search, Search::Running(_)) || self.has_children()
    }

    pub(super) fn has_children(&self) -> bool {
        !self.owned.is_empty()
    }

    /// Returns the children that the search has found, once, when it ends.
    pub(super) fn poll(
        &mut self,
        task: &mut Context<'_>,
    ) -> Option<Result<Vec<Key>, TransactError>> {
        let Search::Running(search) = &mut self.search else {
            return None;
        };
        let Poll::Ready(result) = search.as_mut().poll(task) else {
            return None;
        };
        self.search = Search::Ended;
        Some(result.map(|owned| {
            self.owned = owned;
            self.owned.keys().cloned().collect()
        }))
    }

    /// Returns the revision of a child's record, if the child is yet to be released.
    pub(super) fn revision(&self, key: &Key) -> Option<Revision> {
        self.owned.get(key).map(|stored| stored.modified)
    }

    /// Forgets a child that is in the view, or whose instance has work left.
    pub(super) fn forget(&mut self, key: &Key) {
        self.owned.remove(key);
    }

    /// Writes the release of a child, unless that is in flight.
    pub(super) fn release(&mut self, key: &Key, writes: &mut Writes) {
        if let Some(stored) = self.owned.get(key)
            && !writes.is_pending(key, stored.modified, false)
        {
            let mut record = stored.record.clone();
            record.owner = None;
            record.extension.is_recalled = false;
            writes.write(key, stored.modified, Some(&record), false);
            self.released.insert(key.clone(), stored.modified);
        }
    }

    /// Returns `true` if a release may replace the record that the view has at the revision `seen`,
    /// or a later one. The child must then not start.
    pub(super) fn may_release(&self, key: &Key, seen: Option<Revision>) -> bool {
        let released = self.released.get(key);
        released.is_some_and(|released| seen <= Some(*released))
    }

    /// Applies the result of a write. The host retries the release of a child that it still owns.
    pub(super) fn written(&mut self, key: &Key, written: &Written) {
        let Some(stored) = self.owned.get_mut(key) else {
            return;
        };
        match written {
            Written::Conflict(Some(found)) if found.record.owner == Some(self.lease) => {
                *stored = found.clone();
            }
            Written::Conflict(_) => self.forget(key),
            Written::Confirmed { .. } if self.released.contains_key(key) => self.forget(key),
            Written::Confirmed { .. } | Written::Failed => {}
        }
    }
}

async fn find_owned(
    store: Store,
    host: HostRecord,
    lease: LeaseId,
) -> Result<Owned, TransactError> {
    // No child is assigned to the host after this write, so the pages need no common revision.
    let withdraw = Transaction::of([host.publish(lease)]);
    store
        .transact_with_reserve(Reserve::Records, withdraw)
        .await?;
    let all = KeyRange::prefix(record::CHILDREN);
    let mut range = all.clone();
    let mut owned = Owned::new();
    loop {
        // Unlike a read, a transaction does not wait for this node's replica.
        let read = Operation::Read(Read::new(range).limit(PAGE));
        let done = store.transact(Transaction::of([read])).await?;
        let Some(page) = done.readings().next() else {
            return Ok(owned);
        };
        for entry in &page.entries {
            let stored = StoredRecord::read(entry);
            if stored.record.owner == Some(lease)
                && let Some(key) = record::parse_child_key(&entry.key)
            {
                owned.insert(key, stored);
            }
        }
        let (true, Some(last)) = (page.more, page.entries.last()) else {
            return Ok(owned);
        };
        range = all.after(&last.key);
    }
}

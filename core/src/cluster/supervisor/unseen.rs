//! The search for children that were assigned to a leaving host while its view lagged.
//!
//! Only the host can release them before its lease ends. It cannot wait for its view, which may
//! never advance, as on a node that was removed from the store.

use std::task::{Context, Poll};

use super::directory::PAGE;
use super::record::{self, HostRecord};
use super::view::StoredRecord;
use crate::collections::SortedMap;
use crate::runtime::BoxFuture;
use crate::store::{
    KeyRange, LeaseId, Operation, Read, Reserve, Store, TransactError, Transaction,
};
use crate::types::Key;

pub(super) type Owned = SortedMap<Key, StoredRecord>;

/// A host searches at most once.
#[derive(Default)]
pub(super) enum Search {
    #[default]
    NotStarted,
    Running(BoxFuture<'static, Result<Owned, TransactError>>),
    Ended,
}

impl Search {
    /// Starts a search for a host whose record accepts no children.
    pub(super) fn start(store: Store, host: HostRecord, lease: LeaseId) -> Self {
        Self::Running(Box::pin(find_owned(store, host, lease)))
    }

    /// Returns the result once, when the search ends.
    pub(super) fn poll(&mut self, task: &mut Context<'_>) -> Option<Result<Owned, TransactError>> {
        let Self::Running(search) = self else {
            return None;
        };
        let Poll::Ready(result) = search.as_mut().poll(task) else {
            return None;
        };
        *self = Self::Ended;
        Some(result)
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
        let (true, Some(last), Some(end)) = (page.more, page.entries.last(), all.end()) else {
            return Ok(owned);
        };
        range = KeyRange::between([last.key.as_bytes(), &[0]].concat(), end);
    }
}

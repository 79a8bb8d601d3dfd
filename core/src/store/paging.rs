//! Completes the readings that an engine has truncated at `read_len_max`, with further reads at the
//! same revision.
//!
//! The state machine cannot return more in a transaction: its responses are part of the replicated
//! state, which the replicas of all releases must compute alike.

use super::bytes::Key;
use super::entry::{Entry, Revision};
use super::error::ReadError;
use super::limits::Limits;
use super::read::{Order, Read, Reading};
use super::transaction::{Done, Operation, Transacted, Transaction};

/// The source of the pages of one request.
pub(super) trait Pages: Sync {
    /// Reads as many entries as the engine returns at once.
    fn page(&self, read: Read) -> impl Future<Output = Result<Reading, ReadError>> + Send;
}

impl Read {
    fn wanted_len(&self) -> usize {
        self.limit.unwrap_or(usize::MAX)
    }

    /// Returns `true` if an engine may return fewer entries than this read requests.
    pub(super) fn may_need_pages(&self, limits: &Limits) -> bool {
        self.range.single().is_none() && self.wanted_len() > limits.read_len_max
    }

    /// Returns `true` if a reading lacks entries that this read has requested.
    pub(super) fn lacks_entries(&self, reading: &Reading) -> bool {
        reading.more && reading.entries.len() < self.wanted_len()
    }
}

impl Transaction {
    /// Returns `true` if an engine may truncate one of the reads.
    pub(super) fn may_need_pages(&self, limits: &Limits) -> bool {
        let mut operations = self.success.iter().chain(&self.failure);
        operations.any(|step| matches!(step, Operation::Read(read) if read.may_need_pages(limits)))
    }
}

/// Adds the entries that the first page of a read lacks.
pub(super) async fn complete_read(
    pages: &impl Pages,
    read: &Read,
    reading: &mut Reading,
) -> Result<(), ReadError> {
    let revision = read.revision.unwrap_or(reading.revision);
    let entries = if (read.order, read.descending) == (Order::Key, false) {
        let first = std::mem::take(&mut reading.entries);
        // One entry beyond the limit shows that there are more.
        let enough = read.wanted_len().saturating_add(1);
        scan(pages, read, revision, first, enough).await?
    } else {
        scan(pages, read, revision, Vec::new(), usize::MAX).await?
    };
    fill(reading, read, entries);
    Ok(())
}

/// Adds the entries that the readings of a transaction lack.
pub(super) async fn complete_transaction(
    pages: &impl Pages,
    transaction: &Transaction,
    transacted: &mut Transacted,
) -> Result<(), ReadError> {
    let operations = if transacted.succeeded {
        &transaction.success
    } else {
        &transaction.failure
    };
    let after = transacted.revision;
    let is_change = |done: &Done| matches!(done, Done::Put { .. } | Done::Deleted { count: 1.. });
    let last_change = transacted.done.iter().rposition(is_change);
    for (index, step) in operations.iter().zip(&mut transacted.done).enumerate() {
        let (Operation::Read(read), Done::Read(reading)) = step else {
            continue;
        };
        if !read.lacks_entries(reading) {
            continue;
        }
        let mut entries = scan(pages, read, after, Vec::new(), usize::MAX).await?;
        if last_change > Some(index) {
            // A transaction changes each key at most once. The read has therefore observed the keys
            // of the earlier operations as they are now, and all others as they were before.
            let is_changed = |entry: &Entry| changes(&operations[..index], &entry.key);
            let before = Revision(after.0 - 1);
            let unchanged = scan(pages, read, before, Vec::new(), usize::MAX).await?;
            entries.retain(is_changed);
            entries.extend(unchanged.into_iter().filter(|entry| !is_changed(entry)));
            entries.sort_by(|one, other| one.key.cmp(&other.key));
        }
        fill(reading, read, entries);
    }
    Ok(())
}

/// Returns `true` if one of the operations puts or deletes a key.
fn changes(operations: &[Operation], key: &Key) -> bool {
    operations.iter().any(|operation| match operation {
        Operation::Put { key: put, .. } => put == key,
        Operation::Delete(range) => range.contains(key),
        Operation::Read(_) => false,
    })
}

/// Appends the entries of a read that follow `entries` in the order of keys, until there are `enough`.
async fn scan(
    pages: &impl Pages,
    read: &Read,
    revision: Revision,
    mut entries: Vec<Entry>,
    enough: usize,
) -> Result<Vec<Entry>, ReadError> {
    while entries.len() < enough {
        let rest = match entries.last() {
            Some(last) => read.range.after(&last.key),
            None => read.range.clone(),
        };
        let mut next = Read::new(rest).at(revision).consistency(read.consistency);
        next.create_revision_max = read.create_revision_max;
        let mut page = pages.page(next.limit(enough - entries.len())).await?;
        entries.append(&mut page.entries);
        if !page.more {
            break;
        }
    }
    Ok(entries)
}

/// Replaces the entries of a reading. `entries` are in the order of keys.
pub(super) fn fill(reading: &mut Reading, read: &Read, mut entries: Vec<Entry>) {
    read.sort(&mut entries);
    reading.more = entries.len() > read.wanted_len();
    entries.truncate(read.wanted_len());
    reading.entries = entries;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::store::interceptor::Interceptor;
    use crate::store::{Engine, KeyRange, LocalOptions, LocalStore, Pending, Store};
    use crate::testing::{assert_matches, run};

    /// An engine that returns two entries at once, as etcd returns `read_len_max`. Before each page,
    /// another client deletes the key `e` and puts `z`.
    #[derive(Debug)]
    struct Paged(Store);

    impl Interceptor for Paged {
        fn inner(&self) -> &dyn Engine {
            &**self.0.engine()
        }

        fn read(&self, read: Read, limit: Duration) -> Pending<'_, Reading, ReadError> {
            Box::pin(async move {
                if read.revision.is_some() {
                    self.0.delete(KeyRange::key("e")).await.unwrap();
                    self.0.put("z", "").await.unwrap();
                }
                let len = read.wanted_len().min(2);
                self.inner().read(read.limit(len), limit).await
            })
        }
    }

    /// Returns a store with five keys, whose history has this many changes.
    async fn paged_store(node: &crate::process::Node, history_len: usize) -> Store {
        let mut limits = Limits::default().history_len_max(history_len);
        limits.read_len_max = 2;
        let options = LocalOptions::default().limits(limits);
        let inner = LocalStore::start(node, "store", options).unwrap();
        for key in ["d", "a", "e", "c", "b"] {
            inner.put(key, "").await.unwrap();
        }
        Store::new(Arc::new(Paged(inner)))
    }

    #[test]
    fn pages_have_the_revision_of_the_first_one() {
        let all = || Read::new(KeyRange::all());
        for (read, expected, more) in [
            (all(), "abcde", false),
            (all().limit(4), "abcd", true),
            (all().limit(5), "abcde", false),
            (all().descending().limit(3), "edc", true),
            (all().order(Order::ModRevision), "daecb", false),
            (all().created_until(Revision(5)), "acde", false),
        ] {
            run(0, async |node| {
                let store = paged_store(&node, 100).await;
                let reading = store.read(read.clone()).await.unwrap();
                let keys = reading.entries.iter().map(|entry| entry.key.to_string());
                assert_eq!((&*keys.collect::<String>(), reading.more), (expected, more));
            });
        }
    }

    #[test]
    fn read_fails_if_its_revision_is_compacted_between_two_pages() {
        run(0, async |node| {
            let store = paged_store(&node, 1).await;
            let read = store.read(Read::new(KeyRange::all())).await;
            assert_matches!(read, Err(ReadError::Compacted { .. }));
        });
    }
}

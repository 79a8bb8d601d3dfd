//! The transactions that replace the watch while it is behind.
//!
//! Unlike a read, a transaction does not wait for this node's replica. Each one also reads the hosts,
//! so a host that receives a record can also check whether it still had its lease.

use std::convert::Infallible;
use std::time::Duration;

use super::directory::{Directory, PAGE, batch_len_max};
use super::record::{self, StoredRecord};
use super::view::View;
use crate::failure::Severity;
use crate::runtime::{Clock as _, Observer as _};
use crate::store::{
    self, KeyRange, LeaseId, Operation, Read, Revision, TransactError, Transacted, Transaction,
};
use crate::sync::first;
use crate::types::Key;

/// The time after which a watch that has not delivered a known change counts as behind.
const LAG_MAX: Duration = Duration::from_millis(200);
/// The least time between two fetches.
const FETCH_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, thiserror::Error)]
#[error("this node's view of the cluster's children is behind, and cannot be refreshed; retrying")]
pub(super) struct RefreshFailed(#[source] TransactError);

/// Detects that the watch is behind, and meanwhile fetches what senders and the host wait for.
pub(super) async fn run(directory: &Directory) -> Infallible {
    let runtime = directory.runtime();
    loop {
        // This also clears what an earlier process has left.
        directory.change(|view| {
            view.behind_since = None;
            view.to_fetch.clear();
        });
        let is_due = |view: &View| view.is_cut_off || view.records.expected > view.watched_at();
        directory.until(is_due).await;
        let since = runtime.now();
        // Later changes do not count, because a busy watch is always a little behind.
        let expected = directory.view.lock().records.expected;
        let has_caught_up = |view: &View| !view.is_cut_off && view.watched_at() >= expected;
        let lag_max = runtime.tuned("cluster.directory.lag", LAG_MAX, LAG_MAX / 200);
        runtime.sleep(lag_max).await;
        if has_caught_up(&directory.view.lock()) {
            continue;
        }
        directory.change(|view| view.behind_since = Some(since));
        first(directory.until(has_caught_up), keep_fetching(directory)).await;
    }
}

async fn keep_fetching<T>(directory: &Directory) -> T {
    let runtime = directory.runtime();
    let mut is_reported = false;
    loop {
        let is_due = |view: &View| {
            !view.to_fetch.is_empty() || view.newest_hosts().0 < view.records.expected
        };
        directory.until(is_due).await;
        // Taking all of them keeps busy names from starving the others.
        let keys = Vec::from_iter(std::mem::take(&mut directory.view.lock().to_fetch));
        runtime.sometimes("steadfast.cluster.record_is_fetched", !keys.is_empty());
        let len_max = batch_len_max(directory.store());
        let mut batches = keys.chunks(runtime.threshold("cluster.directory.fetches", len_max));
        let mut fetched = fetch(directory, batches.next().unwrap_or_default()).await;
        while let (Ok(()), Some(batch)) = (&fetched, batches.next()) {
            fetched = fetch(directory, batch).await;
        }
        let Err(error) = fetched else {
            let interval = runtime.interval("cluster.directory.poll", FETCH_INTERVAL);
            runtime.sleep(interval).await;
            continue;
        };
        if !is_reported {
            is_reported = true;
            directory.node().failure(error).report(Severity::Warning);
        }
        runtime.sleep(directory.retry_delay()).await;
    }
}

/// Runs reads, followed by that of the hosts.
async fn read(
    directory: &Directory,
    reads: impl Iterator<Item = Operation>,
) -> Result<Transacted, RefreshFailed> {
    // The view tolerates a truncated list of interrupted actors.
    let len_max = directory.store().limits().read_len_max;
    let hosts = Operation::Read(Read::new(record::all_but_children()).limit(len_max));
    let done = directory
        .store()
        .transact(Transaction::of(reads.chain([hosts])));
    let done = done.await.map_err(RefreshFailed)?;
    if let Some(hosts) = done.readings().last() {
        directory.change(|view| view.merge_hosts(done.revision, hosts));
    }
    Ok(done)
}

async fn fetch(directory: &Directory, keys: &[Key]) -> Result<(), RefreshFailed> {
    let reads = keys.iter().map(record::child_key).map(Operation::read);
    let done = read(directory, reads).await?;
    directory.change(|view| {
        for (key, reading) in keys.iter().zip(done.readings()) {
            let stored = reading.entries.first().map(StoredRecord::read);
            view.merge_record(key, done.revision, stored);
        }
    });
    Ok(())
}

/// Adds the records of one page that name `owner` to the view, and returns the key after which the
/// next page begins. No node assigns children to a host that has withdrawn, so the pages need no
/// common revision.
pub(super) async fn scan_page(
    directory: &Directory,
    owner: LeaseId,
    after: Option<&store::Key>,
) -> Result<Option<store::Key>, RefreshFailed> {
    let all = KeyRange::prefix(record::CHILDREN);
    let range = after.map_or_else(|| all.clone(), |after| all.after(after));
    let page_len = directory
        .runtime()
        .threshold("cluster.directory.page", PAGE);
    let page = Operation::Read(Read::new(range).limit(page_len));
    let done = read(directory, [page].into_iter()).await?;
    let Some(page) = done.readings().next() else {
        return Ok(None);
    };
    let owned = page.entries.iter().filter_map(|entry| {
        let stored = StoredRecord::read(entry);
        let key = record::parse_child_key(&entry.key)?;
        (stored.record.owner == Some(owner)).then_some((key, stored))
    });
    let owned = Vec::from_iter(owned);
    let mut has_unseen = false;
    directory.change(|view| {
        for (key, stored) in owned {
            has_unseen |= view.merge_record(&key, Revision::NONE, Some(stored));
        }
    });
    let runtime = directory.runtime();
    runtime.sometimes("steadfast.cluster.unseen_child_is_found", has_unseen);
    let last = page.entries.last().filter(|_| page.more);
    Ok(last.map(|last| last.key.clone()))
}

//! Contract cases for range reads.

use std::sync::Arc;

use super::Harness;
use super::verdict::{Verdict, reads_keys, same, text};
use crate::runtime::contract::case::contract_cases;
use crate::store::{Consistency, KeyRange, Order, Read, ReadError, Revision, Store, TransactError};

contract_cases! {
    "reads.range" "A range is read in the order of keys, its end excluded." range;
    "reads.limit" "A truncated read reports the truncation and the total key count." limit;
    "reads.order" "Entries can be sorted by create or mod revision, in either direction." order;
    "reads.created" "A read can exclude keys created after a revision." created;
    "reads.past" "A read at an earlier revision returns the state at that revision." past;
    "reads.future" "A read at a future revision is rejected." future;
    "reads.local" "A local read returns a consistent snapshot." local;
}

/// Creates b, a, c and then changes b.
async fn fill(store: &Store) -> Result<[Revision; 4], TransactError> {
    Ok([
        store.put("b", "1").await?,
        store.put("a", "1").await?,
        store.put("c", "1").await?,
        store.put("b", "2").await?,
    ])
}

async fn range<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    fill(&store).await?;
    for (what, range, expected) in [
        ("all", KeyRange::all(), &["a", "b", "c"][..]),
        ("a..c", KeyRange::between("a", "c"), &["a", "b"]),
        ("b..", KeyRange::since("b"), &["b", "c"]),
        ("c..a", KeyRange::between("c", "a"), &[]),
    ] {
        reads_keys(what, &store, Read::new(range), expected).await?;
    }
    Ok(())
}

async fn limit<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    fill(&store).await?;
    let reading = store.read(Read::new(KeyRange::all()).limit(2)).await?;
    same("entries", reading.entries.len(), 2)?;
    same("count and more", (reading.count, reading.more), (3, true))?;
    let reading = store.read(Read::new(KeyRange::all()).limit(3)).await?;
    same("count and more", (reading.count, reading.more), (3, false))?;
    let reading = store.read(Read::new(KeyRange::all()).limit(0)).await?;
    same("entries", reading.entries.len(), 0)?;
    same("count and more", (reading.count, reading.more), (3, true))
}

async fn order<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    fill(&store).await?;
    let all = || Read::new(KeyRange::all());
    for (read, expected) in [
        (all().order(Order::CreateRevision), ["b", "a", "c"]),
        (all().order(Order::ModRevision), ["a", "c", "b"]),
        (all().descending(), ["c", "b", "a"]),
        (
            all().order(Order::CreateRevision).descending(),
            ["c", "a", "b"],
        ),
        (
            all().order(Order::ModRevision).descending(),
            ["b", "c", "a"],
        ),
    ] {
        let what = format!("{read:?}");
        reads_keys(&what, &store, read, &expected).await?;
    }
    let oldest = all().order(Order::CreateRevision).limit(1);
    reads_keys("the oldest", &store, oldest, &["b"]).await
}

async fn created<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let [_, second, ..] = fill(&store).await?;
    let read = Read::new(KeyRange::all()).created_until(second);
    reads_keys("until the second", &store, read, &["a", "b"]).await
}

async fn past<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let [first, _, third, fourth] = fill(&store).await?;
    store.delete(KeyRange::key("a")).await?;
    let read = Read::new(KeyRange::all()).at(first);
    reads_keys("at the first", &store, read, &["b"]).await?;
    let reading = store.read(Read::new(KeyRange::key("b")).at(third)).await?;
    same("the reported revision", reading.revision, fourth.next())?;
    same(
        "b then",
        text(reading.into_first().as_ref()),
        Some("1".into()),
    )?;
    let read = Read::new(KeyRange::all()).at(fourth);
    reads_keys("at the fourth", &store, read, &["a", "b", "c"]).await
}

async fn future<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let current = store.put("a", "1").await?;
    let requested = current.next();
    let rejected = store
        .read(Read::new(KeyRange::key("a")).at(requested))
        .await;
    same(
        "the read",
        rejected,
        Err(ReadError::Future { requested, current }),
    )
}

async fn local<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    fill(&store).await?;
    let local = Read::new(KeyRange::all()).consistency(Consistency::Local);
    let local = harness.store().await.read(local).await?;
    // The result may be stale, but must be a consistent snapshot.
    let then = store
        .read(Read::new(KeyRange::all()).at(local.revision))
        .await?;
    same("the entries", local.entries, then.entries)
}

//! Contract cases for watches.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Waker};

use super::Harness;
use super::verdict::{Verdict, broken, delivers, ensure, next, put_leased, same, silent, text};
use crate::runtime::contract::case::contract_cases;
use crate::store::{Change, KeyRange, Operation, Read, Revision, Transaction};

contract_cases! {
    "watches.now" "A watch delivers every change after its start and none before." now;
    "watches.past" "A watch from an earlier revision delivers all later changes exactly once." past;
    "watches.future" "A watch from a future revision delivers no earlier changes." future;
    "watches.whole" "All changes of one revision are delivered together, in operation order." whole;
    "watches.range" "A watch delivers no changes outside its range." range;
    "watches.previous" "A change includes the previous entry." previous;
    "watches.lease" "Keys of a revoked lease are delivered as deletions in one revision." lease;
    "watches.many" "Concurrent watches each receive all changes." many;
    "watches.dropped_wait" "Dropping a pending `next` call loses no change." dropped_wait;
    "watches.position" "A new watch resumes from the position of a dropped one." position;
    "watches.reading" "A read followed by a watch from the next revision misses no change." reading;
}

async fn now<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    store.put("a", "before").await?;
    let mut watch = store.watch(KeyRange::all()).await?;
    let first = store.put("a", "1").await?;
    let second = store.put("b", "2").await?;
    delivers(&*harness, &mut watch, first).await?;
    delivers(&*harness, &mut watch, second).await?;
    silent(&*harness, &mut watch).await
}

async fn past<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let mut written = Vec::new();
    for round in 0..10 {
        written.push(store.put("a", round.to_string()).await?);
    }
    let mut watch = store.watch_from(KeyRange::key("a"), written[3]).await?;
    for round in 10..14 {
        written.push(store.put("a", round.to_string()).await?);
    }
    for revision in &written[3..] {
        delivers(&*harness, &mut watch, *revision).await?;
    }
    silent(&*harness, &mut watch).await
}

async fn future<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let before = store.put("a", "0").await?;
    let from = Revision(before.0 + 3);
    let mut watch = store.watch_from(KeyRange::all(), from).await?;
    for round in 1..=3 {
        store.put("a", round.to_string()).await?;
    }
    delivers(&*harness, &mut watch, from).await?;
    silent(&*harness, &mut watch).await
}

async fn whole<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    store.put("m/old", "x").await?;
    let mut watch = store.watch(KeyRange::prefix("m/")).await?;
    let steps = [
        Operation::put("m/z", "1"),
        Operation::put("other", "1"),
        Operation::delete("m/old"),
        Operation::put("m/a", "1"),
    ];
    let revision = store.transact(Transaction::of(steps)).await?.revision;
    let delivered = next(&*harness, &mut watch).await?;
    same("the revision", delivered.revision, revision)?;
    let keys: Vec<_> = delivered
        .changes
        .iter()
        .map(|change| change.key().to_string())
        .collect();
    same(
        "the keys",
        keys,
        ["m/z", "m/old", "m/a"].map(String::from).into(),
    )
}

async fn range<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let mut one = store.watch(KeyRange::key("a")).await?;
    let mut between = store.watch(KeyRange::between("b", "d")).await?;
    for key in ["a/", "d", "aa", "A"] {
        store.put(key, "x").await?;
    }
    silent(&*harness, &mut one).await?;
    silent(&*harness, &mut between).await?;
    let a = store.put("a", "x").await?;
    let c = store.put("c", "x").await?;
    delivers(&*harness, &mut one, a).await?;
    delivers(&*harness, &mut between, c).await
}

async fn previous<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let mut watch = store.watch(KeyRange::all()).await?;
    store.put("a", "1").await?;
    store.put("a", "2").await?;
    store.delete(KeyRange::key("a")).await?;
    let mut delivered = Vec::new();
    for _ in 0..3 {
        for change in next(&*harness, &mut watch).await?.changes {
            delivered.push(match change {
                Change::Put { entry, previous } => (text(Some(&entry)), text(previous.as_ref())),
                Change::Deleted { previous, .. } => (None, text(previous.as_ref())),
            });
        }
    }
    let some = |value: &str| Some(value.to_owned());
    let expected = vec![(some("1"), None), (some("2"), some("1")), (None, some("2"))];
    same("the changes", delivered, expected)
}

async fn lease<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let lease = store.grant(harness.ttl() * 50).await?.lease;
    for key in ["a", "b"] {
        put_leased(&store, key, lease).await?;
    }
    let mut watch = store.watch(KeyRange::all()).await?;
    let revoked = store.revoke(lease).await?;
    let delivered = next(&*harness, &mut watch).await?;
    same("the revision", delivered.revision, revoked.revision)?;
    let deleted = |change: &Change| matches!(change, Change::Deleted { .. });
    let both = delivered.changes.len() == 2 && delivered.changes.iter().all(deleted);
    ensure(both, format_args!("the watch delivered {delivered:?}"))
}

async fn many<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let mut watches = Vec::new();
    for _ in 0..5 {
        watches.push(harness.store().await.watch(KeyRange::prefix("k")).await?);
    }
    let mut written = Vec::new();
    for round in 0..5 {
        written.push(store.put(format!("k{round}"), "x").await?);
    }
    // Dropping one watch does not affect the others.
    drop(watches.remove(2));
    for watch in &mut watches {
        for revision in &written {
            delivers(&*harness, watch, *revision).await?;
        }
    }
    Ok(())
}

async fn dropped_wait<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let mut watch = store.watch(KeyRange::all()).await?;
    {
        let waiting = pin!(watch.next());
        let polled = waiting.poll(&mut Context::from_waker(Waker::noop()));
        ensure(polled.is_pending(), "there was a change already")?;
    }
    let revision = store.put("a", "1").await?;
    delivers(&*harness, &mut watch, revision).await
}

async fn position<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let mut watch = store.watch(KeyRange::all()).await?;
    let mut written = Vec::new();
    for round in 0..4 {
        written.push(store.put("a", round.to_string()).await?);
    }
    for revision in &written[..2] {
        delivers(&*harness, &mut watch, *revision).await?;
    }
    let position = watch.position();
    drop(watch);
    let mut watch = harness
        .store()
        .await
        .watch_from(KeyRange::all(), position)
        .await?;
    for revision in &written[2..] {
        delivers(&*harness, &mut watch, *revision).await?;
    }
    silent(&*harness, &mut watch).await
}

async fn reading<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    store.put("a", "1").await?;
    let read = Read::new(KeyRange::all());
    let reading = store.read(read).await?;
    let written = store.put("a", "2").await?;
    let from = reading.revision.next();
    let mut watch = store.watch_from(KeyRange::all(), from).await?;
    let delivered = next(&*harness, &mut watch).await?;
    same("delivered", delivered.revision, written)?;
    let Some(Change::Put { entry, .. }) = delivered.changes.first() else {
        return Err(broken(format_args!("the watch delivered {delivered:?}")));
    };
    same("the value", text(Some(entry)), Some("2".into()))
}

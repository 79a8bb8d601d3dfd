//! Contract cases for compaction.

use std::sync::Arc;

use super::Harness;
use super::verdict::{TIMEOUT, Verdict, delivers, has_keys, same, text};
use crate::runtime::contract::case::contract_cases;
use crate::runtime::timeout;
use crate::store::{
    CompactError, KeyRange, Read, ReadError, Revision, Store, TransactError, WatchError,
};

contract_cases! {
    "history.reads" "Revisions before a compaction cannot be read; later ones can." reads;
    "history.present" "A compaction does not change the current state." present;
    "history.watches" "A watch from a compacted revision is rejected; a later one starts." watches;
    "history.twice" "Compacting a compacted or future revision is rejected." twice;
    "history.slow" "A watch whose pending changes are compacted fails with an error." slow;
    "history.idle" "An idle watch is not affected by a compaction." idle;
    "history.bounded" "The history is bounded and has no gaps." bounded;
}

async fn fill(store: &Store, puts: u64) -> Result<Vec<Revision>, TransactError> {
    let mut written = Vec::new();
    for round in 0..puts {
        written.push(store.put("a", round.to_string()).await?);
    }
    Ok(written)
}

async fn reads<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let written = fill(&store, 6).await?;
    store.compact(written[3]).await?;
    let read = |revision| store.read(Read::new(KeyRange::key("a")).at(revision));
    let rejected = ReadError::Compacted {
        requested: written[2],
        compacted: written[3],
    };
    same("before", read(written[2]).await, Err(rejected))?;
    for (round, revision) in written.iter().enumerate().skip(3) {
        let found = read(*revision).await?.into_first();
        same("from it on", text(found.as_ref()), Some(round.to_string()))?;
    }
    Ok(())
}

async fn present<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    store.put("b", "x").await?;
    store.put("c", "x").await?;
    store.delete(KeyRange::key("c")).await?;
    fill(&store, 3).await?;
    let all = || Read::new(KeyRange::all());
    let before = store.read(all()).await?;
    store.compact(before.revision).await?;
    same("the reading", store.read(all()).await?, before)?;
    has_keys(&store, &["a", "b"]).await
}

async fn watches<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let written = fill(&store, 6).await?;
    store.compact(written[3]).await?;
    // An engine may report the error when the watch starts or on its first poll.
    let started = store.watch_from(KeyRange::all(), written[2]).await;
    let rejected = match started {
        Ok(mut watch) => {
            let polled = timeout(&harness.clock(), TIMEOUT, watch.next()).await;
            polled.ok().and_then(Result::err)
        }
        Err(error) => Some(error),
    };
    let expected = WatchError::Compacted {
        requested: written[2],
        compacted: written[3],
    };
    same("before", rejected, Some(expected))?;
    let mut watch = store.watch_from(KeyRange::all(), written[3]).await?;
    for revision in &written[3..] {
        delivers(&*harness, &mut watch, *revision).await?;
    }
    Ok(())
}

async fn twice<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let written = fill(&store, 4).await?;
    store.compact(written[2]).await?;
    for requested in [written[1], written[2]] {
        let compacted = written[2];
        let rejected = CompactError::Compacted {
            requested,
            compacted,
        };
        same("once more", store.compact(requested).await, Err(rejected))?;
    }
    let current = written[3];
    let requested = current.next();
    let rejected = CompactError::Future { requested, current };
    same("the future", store.compact(requested).await, Err(rejected))
}

async fn slow<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let mut watch = store.watch(KeyRange::all()).await?;
    let written = fill(&store, 6).await?;
    delivers(&*harness, &mut watch, written[0]).await?;
    store.compact(written[4]).await?;
    // Buffered and in-flight changes are delivered in order; then the watch continues or
    // fails.
    let mut expected = written[1];
    loop {
        match timeout(&harness.clock(), TIMEOUT, watch.next()).await {
            Ok(Ok(delivered)) => {
                same("delivered", delivered.revision, expected)?;
                if expected == written[5] {
                    return Ok(());
                }
                expected = expected.next();
            }
            Ok(Err(error)) => {
                let lost = WatchError::Compacted {
                    requested: expected,
                    compacted: written[4],
                };
                same("the position", watch.position(), expected)?;
                return same("the end", error, lost);
            }
            Err(elapsed) => return same("the watch", elapsed.to_string(), "delivered".into()),
        }
    }
}

async fn idle<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let mut watch = store.watch(KeyRange::key("b")).await?;
    let written = fill(&store, 6).await?;
    store.compact(written[5]).await?;
    let revision = store.put("b", "x").await?;
    delivers(&*harness, &mut watch, revision).await
}

async fn bounded<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let history = store.limits().history_len_max as u64;
    // Engines are tested with a history limit small enough for a case to reach.
    let puts = history.min(200) + 50;
    let written = fill(&store, puts).await?;
    let mut readable = 0;
    for (round, revision) in written.iter().enumerate() {
        let read = Read::new(KeyRange::key("a")).at(*revision);
        match store.read(read).await {
            Ok(reading) => {
                readable += 1;
                let found = text(reading.into_first().as_ref());
                same("what is left", found, Some(round.to_string()))?;
            }
            Err(ReadError::Compacted { .. }) => same("a gap", readable, 0)?,
            Err(error) => return Err(error.into()),
        }
    }
    same("the end", readable > 0, true)?;
    if history <= 200 {
        same("bounded", readable <= history, true)?;
    }
    Ok(())
}

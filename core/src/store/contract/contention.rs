//! Contract cases for concurrent transactions: no lost updates, exactly one winner.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::try_join_all;

use super::Harness;
use super::verdict::{Verdict, broken, ensure, has_keys, has_value, same, succeeds, text};
use crate::runtime::contract::Broken;
use crate::runtime::contract::case::contract_cases;
use crate::store::{Compare, Operation, Store, Transaction};

// The IDs are released, so they keep the prefix `g21_`, which has no meaning for a caller.
contract_cases! {
    "contention.one_wins" "Exactly one of several concurrent creates of a key succeeds." one_wins;
    "contention.g21_conflict" "A compare-and-swap succeeds only if the key is \
        unchanged." conflict;
    "contention.g21_aborted" "A transaction whose comparisons fail leaves nothing \
        behind." aborted;
    "contention.g21_increments" "No concurrent compare-and-swap increment is lost." increments;
    "contention.order" "An acknowledged write is visible through every handle." order;
}

async fn one_wins<H: Harness>(harness: Arc<H>) -> Verdict {
    let mut contenders = Vec::new();
    for number in 0..8 {
        let store = harness.store().await;
        contenders.push(async move {
            let create = Transaction::when([Compare::missing("a")])
                .then([Operation::put("a", format!("{number}"))]);
            Ok::<_, Broken>(usize::from(store.transact(create).await?.succeeded))
        });
    }
    let won = try_join_all(contenders).await?;
    same("winners", won.iter().sum::<usize>(), 1)?;
    let winner = won.iter().position(|won| *won == 1);
    let value = text(harness.store().await.get("a").await?.as_ref());
    same("the value", value, winner.map(|winner| winner.to_string()))
}

async fn conflict<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let read = store.put("a", "1").await?;
    let write = |value| {
        let write = Transaction::when([Compare::mod_revision("a", read)])
            .then([Operation::put("a", value)]);
        store.transact(write)
    };
    let first = write("2").await?;
    same("the first", first.succeeded, true)?;
    same("the second", write("3").await?.succeeded, false)?;
    has_value(&store, "a", "2").await?;
    let read = store.put("a", "2").await?;
    ensure(
        read > first.revision,
        "writing an equal value created no revision",
    )?;
    let again =
        Transaction::when([Compare::mod_revision("a", read)]).then([Operation::put("a", "4")]);
    succeeds("on the latest", &store, again, true).await
}

async fn aborted<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let before = store.put("a", "1").await?;
    let steps = [Operation::put("b", "2"), Operation::delete("a")];
    let aborted = Transaction::when([Compare::value("a", "9")]).then(steps);
    let response = store.transact(aborted).await?;
    same(
        "the response",
        (response.succeeded, response.revision),
        (false, before),
    )?;
    has_keys(&store, &["a"]).await
}

const CLIENTS: usize = 5;
const INCREMENTS: usize = 8;

/// Increments the counter by compare-and-swap, yielding between the read and the write.
async fn increment<H: Harness>(harness: &H, store: &Store) -> Verdict {
    for _ in 0..1_000 {
        let Some(found) = store.get("counter").await? else {
            return Err(broken("the counter is gone"));
        };
        harness.pass(Duration::from_millis(1)).await;
        let value: u64 = found.value.to_string().parse().map_err(broken)?;
        let write = Transaction::when([Compare::mod_revision("counter", found.mod_revision)])
            .then([Operation::put("counter", (value + 1).to_string())]);
        if store.transact(write).await?.succeeded {
            return Ok(());
        }
    }
    Err(broken("an increment never succeeds"))
}

async fn increments<H: Harness>(harness: Arc<H>) -> Verdict {
    harness.store().await.put("counter", "0").await?;
    let mut contenders = Vec::new();
    for _ in 0..CLIENTS {
        let store = harness.store().await;
        let harness = harness.clone();
        contenders.push(async move {
            for _ in 0..INCREMENTS {
                increment(&*harness, &store).await?;
            }
            Ok::<_, Broken>(())
        });
    }
    try_join_all(contenders).await?;
    let total = (CLIENTS * INCREMENTS).to_string();
    has_value(&harness.store().await, "counter", &total).await
}

async fn order<H: Harness>(harness: Arc<H>) -> Verdict {
    for round in 0..20 {
        let written = harness.store().await.put("a", round.to_string()).await?;
        let read = harness.store().await.get("a").await?;
        same("the value", text(read.as_ref()), Some(round.to_string()))?;
        same(
            "its revision",
            read.map(|entry| entry.mod_revision),
            Some(written),
        )?;
    }
    Ok(())
}

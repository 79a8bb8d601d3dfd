//! Contract cases for transactions.

use std::sync::Arc;

use super::Harness;
use super::verdict::{Verdict, ensure, has_keys, same, succeeds, text};
use crate::runtime::contract::case::contract_cases;
use crate::store::{
    Compare, Done, Invalid, KeyRange, LeaseId, Operand, Operation, Read, Relation, Revision,
    TransactError, Transaction,
};

contract_cases! {
    "transactions.branches" "The success branch runs if all comparisons hold, otherwise the \
        failure branch." branches;
    "transactions.compares" "Values, versions, revisions and leases are compared by etcd's \
        rules." compares;
    "transactions.ranges" "A comparison of a range holds if it holds for every key in it." ranges;
    "transactions.one_revision" "All changes of a transaction have one revision." one_revision;
    "transactions.reads" "A read in a transaction sees the steps before it." reads;
    "transactions.previous" "A put returns the previous entry, a delete the number of deleted \
        keys." previous;
    "transactions.refused" "A rejected transaction has no effect." rejected;
    "transactions.twice" "A transaction that would change a key twice is rejected." twice;
    "transactions.bounds" "A transaction that exceeds the limits is rejected." bounds;
    "transactions.largest" "A transaction of the maximum size is applied and acknowledged." largest;
    "transactions.empty" "A transaction that changes nothing creates no revision." empty;
}

async fn branches<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let create = || {
        Transaction::when([Compare::missing("a")])
            .then([Operation::put("a", "created")])
            .otherwise([Operation::put("b", "found"), Operation::read("a")])
    };
    succeeds("the first time", &store, create(), true).await?;
    let second = store.transact(create()).await?;
    same("the second time", second.succeeded, false)?;
    same("steps", second.done.len(), 2)?;
    let a = store.get("a").await?;
    let b = store.get("b").await?;
    same("a", text(a.as_ref()), Some("created".into()))?;
    same("b", text(b.as_ref()), Some("found".into()))
}

async fn compares<H: Harness>(harness: Arc<H>) -> Verdict {
    use Relation::{Equal, Greater, Less, NotEqual};
    let store = harness.store().await;
    let created = store.put("a", "m").await?;
    let modified = store.put("a", "m").await?;
    let none = Revision::NONE;
    for (key, relation, operand, expected) in [
        ("a", Equal, Operand::Value("m".into()), true),
        ("a", NotEqual, Operand::Value("m".into()), false),
        ("a", Less, Operand::Value("n".into()), true),
        ("a", Greater, Operand::Value("l".into()), true),
        ("a", Equal, Operand::Version(2), true),
        ("a", Greater, Operand::Version(2), false),
        ("a", Equal, Operand::CreateRevision(created), true),
        ("a", Equal, Operand::ModRevision(created), false),
        ("a", Equal, Operand::ModRevision(modified), true),
        ("a", Less, Operand::ModRevision(modified.next()), true),
        ("a", Equal, Operand::Lease(None), true),
        ("a", Equal, Operand::Lease(Some(LeaseId(1))), false),
        ("b", Equal, Operand::Value("".into()), false),
        ("b", NotEqual, Operand::Value("x".into()), false),
        ("b", Equal, Operand::Version(0), true),
        ("b", Equal, Operand::CreateRevision(none), true),
        ("b", Equal, Operand::ModRevision(none), true),
        ("b", Equal, Operand::Lease(None), true),
    ] {
        let what = format!("{key} {relation:?} {operand:?}");
        let compare = Compare::new(KeyRange::key(key), relation, operand);
        let response = store.transact(Transaction::when([compare])).await?;
        same(&what, response.succeeded, expected)?;
    }
    Ok(())
}

async fn ranges<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    store.put("a/1", "x").await?;
    store.put("a/2", "x").await?;
    store.put("a/2", "x").await?;
    let versions = |range, version| {
        Transaction::when([Compare::new(
            range,
            Relation::Equal,
            Operand::Version(version),
        )])
    };
    succeeds(
        "not all",
        &store,
        versions(KeyRange::prefix("a/"), 2),
        false,
    )
    .await?;
    succeeds("all", &store, versions(KeyRange::since("a/2"), 2), true).await?;
    succeeds("no key", &store, versions(KeyRange::prefix("b/"), 0), true).await?;
    let empty = Transaction::when([Compare::empty(KeyRange::prefix("a/"))]);
    succeeds("empty", &store, empty, false).await?;
    let both = Transaction::when([Compare::exists("a/1"), Compare::missing("a/2")]);
    succeeds("both", &store, both, false).await
}

async fn one_revision<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let before = store.put("old", "x").await?;
    let steps = [
        Operation::put("a", "1"),
        Operation::delete("old"),
        Operation::put("b", "2"),
    ];
    let revision = store.transact(Transaction::of(steps)).await?.revision;
    same("the revision", revision, before.next())?;
    for key in ["a", "b"] {
        let entry = store.get(key).await?;
        same(key, entry.map(|entry| entry.mod_revision), Some(revision))?;
    }
    Ok(())
}

async fn reads<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    store.put("a", "1").await?;
    let all = || Operation::Read(Read::new(KeyRange::all()));
    let steps = [
        all(),
        Operation::put("b", "2"),
        all(),
        Operation::delete("a"),
        all(),
    ];
    let transacted = store.transact(Transaction::of(steps)).await?;
    let mut seen = Vec::new();
    for done in &transacted.done {
        if let Done::Read(reading) = done {
            same(
                "the revision of a read",
                reading.revision,
                transacted.revision,
            )?;
            seen.push(reading.entries.len());
        }
    }
    same("entries seen", seen, vec![1, 2, 1])
}

async fn previous<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    store.put("a", "1").await?;
    let steps = [
        Operation::put("a", "2"),
        Operation::put("b", "1"),
        Operation::Delete(KeyRange::prefix("c")),
    ];
    let done = store.transact(Transaction::of(steps)).await?.done;
    let [
        Done::Put { previous: a },
        Done::Put { previous: b },
        Done::Deleted { count },
    ] = &done[..]
    else {
        return same("the steps", format!("{done:?}"), "put, put, deleted".into());
    };
    same("a", text(a.as_ref()), Some("1".into()))?;
    same("b", b.clone(), None)?;
    same("deleted", *count, 0)
}

async fn rejected<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let before = store.put("a", "1").await?;
    let lease = LeaseId(4_711);
    let steps = [
        Operation::put("a", "2"),
        Operation::put("b", "2"),
        Operation::put_leased("c", "2", lease),
    ];
    let response = store.transact(Transaction::of(steps)).await;
    same(
        "the response",
        response,
        Err(TransactError::LeaseNotFound { lease }),
    )?;
    let a = store.get("a").await?;
    same("a", a.map(|entry| entry.mod_revision), Some(before))?;
    has_keys(&store, &["a"]).await
}

async fn twice<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    for steps in [
        [Operation::put("a", "1"), Operation::put("a", "2")],
        [
            Operation::put("ab", "1"),
            Operation::Delete(KeyRange::prefix("a")),
        ],
        [Operation::delete("a"), Operation::put("a", "2")],
    ] {
        let what = format!("{steps:?}");
        let response = store.transact(Transaction::of(steps)).await;
        let rejected = matches!(
            response,
            Err(TransactError::Invalid(Invalid::ChangedTwice { .. }))
        );
        ensure(rejected, format_args!("{what}: {response:?}"))?;
    }
    has_keys(&store, &[]).await
}

async fn bounds<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let len_max = store.limits().transaction_len_max;
    let puts = |count| (0..count).map(|number: usize| Operation::put(format!("{number:05}"), "x"));
    let response = store.transact(Transaction::of(puts(len_max + 1))).await;
    let len = len_max + 1;
    let too_long = Invalid::TransactionTooLong { len, len_max };
    same("too many steps", response, Err(too_long.into()))?;
    let response = store.transact(Transaction::of(puts(len_max))).await?;
    same("as many as allowed", response.done.len(), len_max)?;
    let value = store.limits().value_len_max;
    let bytes = store.limits().transaction_bytes_max;
    let large =
        (0..=bytes / value).map(|number| Operation::put(format!("l{number}"), vec![0; value]));
    let response = store.transact(Transaction::of(large)).await;
    let rejected = matches!(
        response,
        Err(TransactError::Invalid(
            Invalid::TransactionTooLarge { .. } | Invalid::TransactionTooLong { .. }
        ))
    );
    ensure(rejected, format_args!("a large transaction: {response:?}"))
}

async fn largest<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let value = store.limits().value_len_max;
    let bytes = store.limits().transaction_bytes_max;
    let put = |number: usize| Operation::put(format!("l{number:02}"), vec![0; value]);
    let count = bytes / (value + 3);
    for _ in 0..2 {
        // In the second round, the response includes the previous values.
        let all = Transaction::of((0..count).map(put));
        let response = store.transact(all).await?;
        same("steps", response.done.len(), count)?;
    }
    Ok(())
}

async fn empty<H: Harness>(harness: Arc<H>) -> Verdict {
    let store = harness.store().await;
    let before = store.put("a", "1").await?;
    for transaction in [
        Transaction::default(),
        Transaction::of([Operation::read("a"), Operation::delete("b")]),
    ] {
        let response = store.transact(transaction).await?;
        same("the revision", response.revision, before)?;
    }
    same("the next put", store.put("a", "2").await?, before.next())
}

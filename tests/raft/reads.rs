//! Reads of more entries than an engine returns at once.

use steadfast::System;
use steadfast::store::{
    Compare, KeyRange, Operation, Order, RaftOptions, Read, Reading, Store, TransactError,
    Transaction,
};

use crate::fixture::{NODES, boot_with, simulation_without_boot, store_of, until_joined};

/// Returns the keys of a reading, which have one letter each, and whether it is truncated.
fn keys(reading: &Reading) -> (String, bool) {
    let keys = reading.entries.iter().map(|entry| entry.key.to_string());
    (keys.collect(), reading.more)
}

#[test]
fn reads_are_truncated_only_by_their_own_limit() {
    let test = simulation_without_boot("raft_complete_reads", 0..1).boot(|node| {
        let mut options = RaftOptions::new(NODES);
        options.limits.read_len_max = 2;
        boot_with(node, options)
    });
    test.end_early().run(|world| async move {
        until_joined(&world, NODES[1]).await?;
        let store = store_of(&world, NODES[1])?;
        for key in ["d", "a", "g", "c", "f", "b"] {
            store.put(key, "").await?;
        }
        let all = || Read::new(KeyRange::all());
        for (read, expected, more) in [
            (all(), "abcdfg", false),
            (all().limit(5), "abcdf", true),
            (all().limit(6), "abcdfg", false),
            (all().descending(), "gfdcba", false),
            (all().order(Order::CreateRevision).limit(4), "dagc", true),
        ] {
            let expected = (expected.to_owned(), more);
            assert_eq!(keys(&store.read(read.clone()).await?), expected);
            let done = store.transact(Transaction::of([Operation::Read(read)]));
            assert_eq!(done.await?.readings().next().map(keys), Some(expected));
        }

        // Each read observes the operations before it, and none of those after it.
        let mixed = Transaction::of([
            Operation::Read(all()),
            Operation::put("e", ""),
            Operation::delete("f"),
            Operation::Read(all()),
            Operation::put("h", ""),
            Operation::Delete(KeyRange::between("c", "e")),
            Operation::Read(all()),
        ]);
        let done = store.transact(mixed).await?;
        let found = Vec::from_iter(done.readings().map(keys));
        let expected = ["abcdfg", "abcdeg", "abegh"].map(|keys| (keys.to_owned(), false));
        assert_eq!(found, expected);
        Ok(())
    });
}

async fn put_keys(store: &Store, count: usize, value: &[u8]) -> Result<(), TransactError> {
    for first in (0..count).step_by(100) {
        let numbers = first..count.min(first + 100);
        let puts = numbers.map(|number| Operation::put(format!("{number:06}"), value));
        store.transact(Transaction::of(puts)).await?;
    }
    Ok(())
}

fn read_and_delete() -> [Operation; 2] {
    let all = KeyRange::all;
    [Operation::Read(Read::new(all())), Operation::Delete(all())]
}

#[test]
fn read_before_a_deletion_that_exceeds_the_history_is_complete_or_has_no_effect() {
    let test = simulation_without_boot("raft_read_and_delete", 0..1).boot(|node| {
        let mut options = RaftOptions::new(NODES);
        options.limits.read_len_max = 4;
        options.limits.history_len_max = 10;
        boot_with(node, options)
    });
    test.end_early().run(|world| async move {
        until_joined(&world, NODES[1]).await?;
        let store = store_of(&world, NODES[1])?;
        for transaction in [
            Transaction::of(read_and_delete()),
            Transaction::when([Compare::exists("none")]).otherwise(read_and_delete()),
        ] {
            put_keys(&store, 30, b"").await?;
            let before = store.read(Read::new(KeyRange::all())).await?;
            let done = store.transact(transaction).await?;
            let reading = done.readings().next().ok_or("no reading")?;
            assert_eq!(reading.entries, before.entries);
            assert_eq!(
                (reading.count, reading.more, done.done.len()),
                (30, false, 2)
            );
        }

        put_keys(&store, 600, b"").await?;
        let refused = store.transact(Transaction::of(read_and_delete())).await;
        assert!(
            matches!(refused, Err(TransactError::Invalid(_))),
            "{refused:?}"
        );
        assert_eq!(store.delete(KeyRange::all()).await?, 600);
        Ok(())
    });
}

#[tokio::test(start_paused = true)]
async fn read_before_a_deletion_is_complete_or_has_no_effect_with_the_default_limits() {
    let system = System::builder().store().start().await.unwrap();
    let store = system.store().unwrap();
    put_keys(store, 101_000, b"").await.unwrap();
    let done = store.transact(Transaction::of(read_and_delete())).await;
    let done = done.unwrap();
    assert_eq!(done.readings().next().unwrap().entries.len(), 101_000);

    put_keys(store, 11_000, &[0; 2_000]).await.unwrap();
    let refused = store.transact(Transaction::of(read_and_delete())).await;
    assert!(matches!(refused.map(drop), Err(TransactError::Invalid(_))));
    assert_eq!(store.delete(KeyRange::all()).await.unwrap(), 11_000);
    system.stop().await.unwrap();
}

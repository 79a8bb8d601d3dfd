//! Reads of more entries than an engine returns at once.

use steadfast::store::{KeyRange, Operation, Order, RaftOptions, Read, Reading, Transaction};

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

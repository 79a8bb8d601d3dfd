//! Tests of which queue entries are granted and which entry each waiter watches.

use proptest::prelude::*;

use super::*;
use crate::coordination::LockKind;
use crate::coordination::tests::samples::{reading, stored};
use crate::store::Revision;

fn key(number: usize) -> Key {
    format!("line/{number:04}").into()
}

fn entry(number: usize, kind: LockKind) -> Entry {
    let value = encode(kind.share(), b"payload");
    Entry {
        lease: Some(LeaseId(number as u64 + 1)),
        ..stored(key(number), value, 10 + number as u64)
    }
}

fn queue(kinds: &[LockKind]) -> Queue {
    let entries = kinds.iter().enumerate();
    let mut entries: Vec<_> = entries.map(|(number, kind)| entry(number, *kind)).collect();
    // A read does not return entries in queue order.
    entries.reverse();
    Queue::from_reading(&reading(99, entries))
}

fn positions(kinds: &[LockKind]) -> Vec<Position> {
    let queue = queue(kinds);
    let keys = (0..kinds.len()).map(key);
    keys.map(|key| queue.position(&key)).collect()
}

fn behind(number: usize) -> Position {
    Position::Waiting(Blocker::Entry(key(number)))
}

const fn permits(permits: u64) -> LockKind {
    let capacity = 3;
    LockKind::Semaphore { permits, capacity }
}

#[test]
fn mutex_waiters_watch_their_predecessor() {
    let found = positions(&[LockKind::Mutex; 3]);
    assert_eq!(found, [Position::Granted, behind(0), behind(1)]);
}

#[test]
fn readers_share_the_lock_and_wait_for_an_earlier_writer() {
    use LockKind::{Read, Write};
    let found = positions(&[Read, Read, Write, Read, Read]);
    assert_eq!(found[..2], [Position::Granted, Position::Granted]);
    assert_eq!(found[2..], [behind(1), behind(2), behind(2)]);
}

#[test]
fn permits_are_granted_in_order_even_if_a_later_request_fits() {
    let found = positions(&[permits(2), permits(2), permits(1)]);
    let any = Position::Waiting(Blocker::Any);
    assert_eq!(found, [Position::Granted, any.clone(), any]);
    let found = positions(&[permits(2), permits(1), permits(3)]);
    assert_eq!(found, [Position::Granted, Position::Granted, behind(1)]);
}

#[test]
fn absent_entry_is_missing() {
    assert_eq!(queue(&[]).position(&key(0)), Position::Missing);
    let held = queue(&[LockKind::Mutex]);
    assert_eq!(held.position(&key(1)), Position::Missing);
}

#[test]
fn malformed_entry_takes_all_permits() {
    let mut foreign = entry(0, LockKind::Read);
    for value in ["", "\u{1}", "\u{2}abc"] {
        foreign.value = value.into();
        let entry = QueueEntry::from_stored(&foreign);
        assert!(entry.permits.is_all(), "{value:?}");
        assert_eq!(entry.permits.units, u64::MAX);
    }
}

#[test]
fn entry_round_trips() {
    let entry = QueueEntry::from_stored(&entry(4, permits(2)));
    assert_eq!(entry.permits, permits(2).share());
    assert_eq!(entry.payload, b"payload");
    assert_eq!(entry.token, FencingToken(Revision(14)));
    assert_eq!(entry.session, Some(LeaseId(5)));
}

proptest! {
    #[test]
    fn grants_fit_the_capacity_and_survive_removals(
        kinds in proptest::collection::vec(1..=3_u64, 1..12),
        reader in proptest::collection::vec(any::<bool>(), 12),
        semaphore in any::<bool>(),
        gone in any::<prop::sample::Index>(),
    ) {
        let kinds: Vec<_> = kinds.iter().zip(&reader).map(|(units, reader)| {
            match (semaphore, reader) {
                (true, _) => permits(*units),
                (false, true) => LockKind::Read,
                (false, false) => LockKind::Write,
            }
        }).collect();
        let found = positions(&kinds);
        let held = kinds.iter().zip(&found);
        let held = held.filter(|(_, position)| **position == Position::Granted);
        let units = held.map(|(kind, _)| u128::from(kind.share().units)).sum::<u128>();
        prop_assert!(units <= u128::from(kinds[0].share().capacity));
        prop_assert_eq!(&found[0], &Position::Granted);

        // Removing an entry revokes no other grant, and waiters that watch a different
        // entry keep watching it.
        let gone = gone.index(kinds.len());
        let mut left = queue(&kinds);
        left.entries.remove(gone);
        for (number, before) in found.iter().enumerate().filter(|(number, _)| *number != gone) {
            let after = left.position(&key(number));
            match before {
                Position::Granted => prop_assert_eq!(after, Position::Granted),
                Position::Waiting(Blocker::Entry(awaited)) if *awaited != key(gone) => {
                    let waits = matches!(after, Position::Waiting(_));
                    prop_assert!(waits, "{} no longer waits for {}", number, awaited);
                }
                Position::Waiting(_) | Position::Missing => {}
            }
        }
    }

    #[test]
    fn arbitrary_bytes_decode_without_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..40)) {
        let mut foreign = entry(0, LockKind::Mutex);
        foreign.value = bytes.into();
        drop(QueueEntry::from_stored(&foreign));
    }
}

#[test]
fn damaged_entries_decode_without_a_panic() {
    let valid = [LockKind::Mutex, LockKind::Read].map(|kind| entry(1, kind).value.to_vec());
    crate::testing::read_damaged(&valid, |bytes| {
        drop(decode(&Value::from(bytes)));
    });
}

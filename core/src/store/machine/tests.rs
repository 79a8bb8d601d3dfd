//! Multi-step tests of the state machine.

use std::time::Duration;

use super::{Applied, Command, LeaseChange, Machine, Proposal, Refusal, Response, Stamp};
use crate::store::{KeyRange, LeaseId, Limits, Operation, Transaction};

fn machine() -> Machine {
    Machine::new(Limits::default())
}

fn put(key: &str, value: &str) -> Proposal {
    transact(Operation::put(key, value))
}

fn grant(lease: LeaseId) -> Proposal {
    let lease = Some(lease);
    let ttl = Duration::from_secs(1);
    Command::Grant { lease, ttl }.into()
}

fn transact(operation: Operation) -> Proposal {
    Command::Transact(Transaction::of([operation])).into()
}

#[test]
fn rejection_is_cached_like_any_response() {
    let mut machine = machine();
    let opened = machine.apply(Command::OpenSession.into()).answer;
    let Ok(Response::Opened(session)) = opened else {
        panic!("{opened:?}");
    };
    let stamp = Some(Stamp {
        session,
        serial: 1,
        answered: 0,
    });
    let command = Command::Revoke(LeaseId(5));
    let revoke = Proposal { stamp, command };
    let rejected = Err(Refusal::LeaseNotFound(LeaseId(5)));
    assert_eq!(machine.apply(revoke.clone()).answer, rejected);
    machine.apply(grant(LeaseId(5)));
    assert_eq!(machine.apply(revoke).answer, rejected);
    assert!(machine.lease_ttl(LeaseId(5)).is_some());
}

#[test]
fn rejected_transaction_changes_nothing() {
    let mut machine = machine();
    machine.apply(put("a", "1"));
    let before = machine.clone();
    let lease = LeaseId(7);
    let operations = [
        Operation::put("a", "2"),
        Operation::Delete(KeyRange::prefix("b")),
        Operation::put_leased("c", "3", lease),
    ];
    let rejected = machine.apply(Command::Transact(Transaction::of(operations)).into());
    assert_eq!(rejected.answer, Err(Refusal::LeaseNotFound(lease)));
    assert_eq!(machine, before);
}

#[test]
fn compaction_removes_deleted_keys_completely() {
    let mut machine = machine();
    for key in ["a", "b", "c"] {
        machine.apply(put(key, "x"));
        machine.apply(transact(Operation::delete(key)));
    }
    machine.apply(put("d", "x"));
    let revision = machine.revision();
    machine.apply(Command::Compact(revision).into());
    let mut fresh = Machine::new(Limits::default());
    fresh.apply(put("d", "x"));
    // Revisions differ by at most a few bytes; histories of three keys would not.
    let compacted = machine.snapshot().len();
    let fresh = fresh.snapshot().len();
    assert!(compacted <= fresh + 8, "{compacted} and {fresh} bytes");
}

/// Returns the command that expires these leases.
fn expire(machine: &Machine, leases: Vec<LeaseId>) -> Command {
    let grants = machine.grants();
    Command::Expire { leases, grants }
}

#[test]
fn expiry_deletes_all_keys_of_a_lease_in_one_revision() {
    let mut machine = machine();
    let lease = LeaseId(3);
    machine.apply(grant(lease));
    for key in ["a", "b", "c"] {
        machine.apply(transact(Operation::put_leased(key, "x", lease)));
    }
    let Applied { before, leases, .. } = machine.apply(expire(&machine, vec![lease]).into());
    assert_eq!(machine.revision(), before.next());
    assert_eq!(leases, [LeaseChange::Ended(lease)]);
    let changes = machine.next_changes(&KeyRange::all(), before.next());
    let changes = changes.unwrap().changes;
    let keys: Vec<_> = changes.iter().map(|change| change.key().to_vec()).collect();
    assert_eq!(keys, [b"a", b"b", b"c"]);
}

#[test]
fn repeated_expiry_spares_a_new_lease_with_the_same_id() {
    let mut machine = machine();

    machine.apply(grant(LeaseId(7)));
    // Proposed twice, because the first response was late.
    let expire = expire(&machine, vec![LeaseId(7)]);
    machine.apply(expire.clone().into());
    machine.apply(grant(LeaseId(7)));
    let applied = machine.apply(expire.into());
    assert_eq!(applied.answer, Ok(Response::Expired(0)));
    assert!(machine.lease_ttl(LeaseId(7)).is_some());
}

#[test]
fn leases_that_expire_together_get_one_revision_each() {
    let mut machine = machine();
    for lease in [1, 2].map(LeaseId) {
        machine.apply(grant(lease));
        let operation = Operation::put_leased(format!("k{}", lease.0), "x", lease);
        machine.apply(transact(operation));
    }
    let gone = vec![LeaseId(1), LeaseId(9), LeaseId(2)];
    let applied = machine.apply(expire(&machine, gone).into());
    assert_eq!(applied.answer, Ok(Response::Expired(2)));
    assert_eq!(machine.revision(), applied.before.next().next());
}

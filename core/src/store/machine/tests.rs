//! Multi-step tests of the state machine.

use std::time::Duration;

use super::{
    Applied, Command, LeaseChange, Machine, Proposal, Refusal, Response, SessionId, Stamp,
};
use crate::store::{KeyRange, LeaseId, Limits, Operation, Read, Revision, Transaction};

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

fn value(machine: &Machine, key: &str) -> Option<String> {
    let reading = machine.read(&Read::new(KeyRange::key(key))).unwrap();
    let entry = reading.into_first()?;
    Some(String::from_utf8(entry.value.to_vec()).unwrap())
}

fn session(machine: &mut Machine) -> SessionId {
    match machine.apply(Command::OpenSession.into()).answer {
        Ok(Response::Opened(session)) => session,
        other => panic!("{other:?}"),
    }
}

fn stamped(session: SessionId, serial: u64, answered: u64, proposal: Proposal) -> Proposal {
    let stamp = Some(Stamp {
        session,
        serial,
        answered,
    });
    Proposal { stamp, ..proposal }
}

#[test]
fn retried_command_is_applied_once_and_returns_the_same_response() {
    let mut machine = machine();
    let session = session(&mut machine);
    let first = stamped(session, 1, 0, put("a", "1"));
    let response = machine.apply(first.clone()).answer;
    machine.apply(put("a", "2"));
    let again = machine.apply(first);
    assert_eq!(again.answer, response);
    assert_eq!(again.before, machine.revision(), "the retry was applied");
    assert_eq!(value(&machine, "a").as_deref(), Some("2"));
}

#[test]
fn rejection_is_cached_like_any_response() {
    let mut machine = machine();
    let session = session(&mut machine);
    let revoke = stamped(session, 1, 0, Command::Revoke(LeaseId(5)).into());
    let rejected = Err(Refusal::LeaseNotFound(LeaseId(5)));
    assert_eq!(machine.apply(revoke.clone()).answer, rejected);
    machine.apply(grant(LeaseId(5)));
    assert_eq!(machine.apply(revoke).answer, rejected);
    assert!(machine.lease_ttl(LeaseId(5)).is_some());
}

#[test]
fn commands_of_one_session_may_arrive_out_of_order() {
    let mut machine = machine();
    let session = session(&mut machine);
    for serial in [3, 1, 2] {
        let proposal = stamped(session, serial, 0, put("a", &serial.to_string()));
        assert!(machine.apply(proposal).answer.is_ok());
    }
    assert_eq!(value(&machine, "a").as_deref(), Some("2"));
}

#[test]
fn command_with_a_discarded_response_is_not_applied_again() {
    let mut machine = machine();
    let session = session(&mut machine);
    machine.apply(stamped(session, 1, 0, put("a", "1")));
    machine.apply(stamped(session, 2, 1, put("a", "2")));
    let late = machine.apply(stamped(session, 1, 0, put("a", "1")));
    assert_eq!(late.answer, Err(Refusal::SessionForgotten));
    let unknown = machine.apply(stamped(SessionId(99), 1, 0, put("a", "3")));
    assert_eq!(unknown.answer, Err(Refusal::SessionForgotten));
    assert_eq!(value(&machine, "a").as_deref(), Some("2"));
}

#[test]
fn cached_responses_and_sessions_are_bounded() {
    let limits = Limits {
        sessions_max: 2,
        session_answers_max: 3,
        ..Limits::default()
    };
    let mut machine = Machine::new(limits);
    let first = session(&mut machine);
    for serial in 1..=5 {
        machine.apply(stamped(first, serial, 0, put("a", "x")));
    }
    let forgotten = machine.apply(stamped(first, 2, 0, put("a", "x")));
    assert_eq!(forgotten.answer, Err(Refusal::SessionForgotten));
    let kept = machine.apply(stamped(first, 3, 0, put("a", "x")));
    assert!(kept.answer.is_ok());
    let second = session(&mut machine);
    // Used again, so that the second is the older one.
    machine.apply(stamped(first, 6, 0, put("a", "x")));
    session(&mut machine);
    let evicted = machine.apply(stamped(second, 1, 0, put("a", "x")));
    assert_eq!(evicted.answer, Err(Refusal::SessionForgotten));
    let kept = machine.apply(stamped(first, 7, 0, put("a", "x")));
    assert!(kept.answer.is_ok());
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
fn full_store_rejects_puts_and_accepts_deletes() {
    let mut machine = Machine::new(Limits::default().bytes_max(10));
    assert!(machine.apply(put("a", "123456")).answer.is_ok());
    let rejected = machine.apply(put("b", "1234")).answer;
    let full = Refusal::Full {
        bytes: 12,
        bytes_max: 10,
    };
    assert_eq!(rejected, Err(full));
    assert!(
        machine.apply(put("a", "12")).answer.is_ok(),
        "a put that frees space is accepted"
    );
    assert!(machine.apply(put("b", "1234")).answer.is_ok());
    assert!(
        machine
            .apply(transact(Operation::delete("a")))
            .answer
            .is_ok()
    );
    assert!(machine.apply(put("c", "12")).answer.is_ok());
}

#[test]
fn history_is_bounded_in_bytes() {
    let limits = Limits {
        history_bytes_max: 100,
        ..Limits::default()
    };
    let mut machine = Machine::new(limits);
    for _ in 0..50 {
        machine.apply(put("key", "a value of 20 bytes."));
    }
    assert!(
        machine.compacted() >= Revision(45),
        "{}",
        machine.compacted()
    );
    assert!(machine.compacted() < machine.revision());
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

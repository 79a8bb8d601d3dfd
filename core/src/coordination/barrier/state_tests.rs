//! Tests of the state derived from a double barrier's participants.

use super::*;
use crate::coordination::keyspace::Keyspace;
use crate::coordination::tests::samples::{deleted, put, reading, stored};
use crate::store::{Entry, LeaseId, Value};

/// The current generation in these tests.
const CURRENT: Revision = Revision(10);

fn keys() -> BarrierKeys {
    BarrierKeys::new(Keyspace::new("root", "double-barrier", &"x".into()))
}

fn id(session: u64) -> ParticipantId {
    let (session, attempt) = (LeaseId(session), 1);
    ParticipantId { session, attempt }
}

fn entry_key(generation: Revision, session: u64) -> Key {
    keys().participant(generation, id(session))
}

fn generation_entry(expected: u64, phase: Phase) -> Entry {
    let generation = Generation { expected, phase };
    stored(keys().generation(), generation.encode(), CURRENT.0)
}

fn participant_entry(generation: Revision, session: u64, leaving: bool) -> Entry {
    let created = generation.0 + session;
    let key = entry_key(generation, session);
    stored(key, BarrierKeys::participant_value(leaving), created)
}

fn state(entries: Vec<Entry>) -> BarrierState {
    BarrierState::from_reading(&keys(), &reading(100, entries)).unwrap()
}

/// Returns the entries of one generation's sessions, each with whether it is leaving.
fn participants(generation: Revision, sessions: &[(u64, bool)]) -> Vec<Entry> {
    let entry = |&(session, leaving)| participant_entry(generation, session, leaving);
    sessions.iter().map(entry).collect()
}

fn current(expected: u64, phase: Phase, sessions: &[(u64, bool)]) -> BarrierState {
    let generation = vec![generation_entry(expected, phase)];
    state([generation, participants(CURRENT, sessions)].concat())
}

fn gathering(expected: u64, sessions: &[u64]) -> BarrierState {
    let sessions = Vec::from_iter(sessions.iter().map(|session| (*session, false)));
    current(expected, Phase::Gathering, &sessions)
}

fn inside(expected: u64, sessions: &[(u64, bool)]) -> BarrierState {
    current(expected, Phase::Inside, sessions)
}

fn admission(state: &BarrierState, session: u64, expected: u64) -> Admission {
    state.admission(&keys(), id(session), expected)
}

fn conditions(state: &BarrierState, session: u64, expected: u64) -> EntryConditions {
    let admission = admission(state, session, expected);
    let Admission::Enter(conditions) = admission else {
        panic!("{admission:?}");
    };
    conditions
}

#[test]
fn only_the_last_participant_completes_the_generation() {
    let first = conditions(&gathering(3, &[]), 1, 3);
    assert_eq!(first.stored.phase, Phase::Gathering);
    let second = conditions(&gathering(3, &[1]), 2, 3);
    assert_eq!(second.stored.phase, Phase::Gathering);
    let last = conditions(&gathering(3, &[1, 2]), 3, 3);
    assert_eq!(last.stored.phase, Phase::Inside);
    let token = |session: u64| FencingToken(Revision(10 + session));
    let others = [1, 2].map(|session| (entry_key(CURRENT, session), token(session)));
    assert_eq!(last.others, others);
    let alone = conditions(&gathering(1, &[]), 1, 1);
    assert_eq!(alone.stored.phase, Phase::Inside);
}

#[test]
fn participant_passes_once_all_have_arrived() {
    let progress = |state: BarrierState| state.progress(CURRENT, &entry_key(CURRENT, 1));
    assert_eq!(progress(gathering(2, &[1])), Progress::Gathering);
    let all = inside(2, &[(1, false), (2, false)]);
    assert_eq!(progress(all), Progress::Passed);
    // One participant has crashed or is already leaving.
    assert_eq!(progress(inside(2, &[(1, false)])), Progress::Passed);
    assert_eq!(progress(gathering(2, &[2])), Progress::Missing);
}

#[test]
fn exit_is_blocked_until_all_are_leaving() {
    let one = inside(3, &[(1, true), (2, false), (3, true)]);
    assert_eq!(one.exit(CURRENT), Exit::Blocked(entry_key(CURRENT, 2)));
    let gone = inside(3, &[(1, true), (3, true)]);
    assert_eq!(gone.exit(CURRENT), Exit::Open);
}

#[test]
fn arrival_is_rejected_while_a_participant_is_inside() {
    let all = inside(2, &[(1, false), (2, false)]);
    assert_eq!(admission(&all, 3, 2), Admission::Full);
    let one = inside(2, &[(1, true), (2, false)]);
    assert_eq!(admission(&one, 3, 2), Admission::Full);
}

#[test]
fn different_count_is_rejected_until_the_others_are_gone() {
    let mismatch = Admission::Mismatch { found: 3 };
    assert_eq!(admission(&gathering(3, &[1]), 2, 2), mismatch);
    assert_eq!(admission(&inside(3, &[(1, false)]), 2, 2), mismatch);
    let conditions = conditions(&gathering(3, &[]), 2, 2);
    assert_eq!(conditions.stored.expected, 2);
    assert_eq!(conditions.changed, CURRENT);
}

#[test]
fn generation_ends_once_all_participants_are_leaving() {
    let over = inside(2, &[(1, true), (2, true)]);
    assert_eq!(admission(&over, 3, 2), Admission::End(CURRENT));
    assert_eq!(admission(&inside(2, &[]), 3, 2), Admission::End(CURRENT));
    let before = Revision(5);
    let stale = participants(before, &[(1, true), (2, false)]);
    assert_eq!(admission(&state(stale.clone()), 3, 2), Admission::Begin);
    let next = state([stale, vec![generation_entry(2, Phase::Gathering)]].concat());
    assert_eq!(conditions(&next, 3, 2).stored.phase, Phase::Gathering);
    assert_eq!(next.others(CURRENT, &entry_key(CURRENT, 3)), 0);
}

#[test]
fn participants_of_an_ended_generation_observe_a_reset() {
    let own = entry_key(CURRENT, 1);
    let ended = state(participants(CURRENT, &[(1, false), (2, false)]));
    assert_eq!(ended.progress(CURRENT, &own), Progress::Reset);
    assert_eq!(ended.exit(CURRENT), Exit::Reset);
    let token = FencingToken(Revision(11));
    assert_eq!(admission(&ended, 1, 2), Admission::Reset(CURRENT, token));
    let left = state(participants(CURRENT, &[(1, true), (2, true)]));
    assert_eq!(left.exit(CURRENT), Exit::Open);
}

#[test]
fn successful_attempt_is_not_repeated() {
    let token = FencingToken(Revision(11));
    let counted = Admission::Entered(CURRENT, token);
    assert_eq!(admission(&gathering(2, &[1]), 1, 2), counted);
    let all = inside(2, &[(1, false), (2, true)]);
    assert_eq!(admission(&all, 1, 2), counted);
}

#[test]
fn others_excludes_only_the_own_entry() {
    let all = gathering(3, &[1, 2]);
    assert_eq!(all.others(CURRENT, &entry_key(CURRENT, 1)), 1);
    assert_eq!(all.others(CURRENT, &entry_key(CURRENT, 3)), 2);
}

#[test]
fn unrelated_arrival_or_departure_ends_no_wait() {
    let keys = keys();
    let inside = entry_key(CURRENT, 2);
    let ends = |change| keys.may_end_gathering(&change);
    assert!(!ends(put(generation_entry(3, Phase::Gathering))));
    assert!(!ends(put(participant_entry(CURRENT, 2, false))));
    assert!(!ends(deleted(inside.clone())));
    assert!(ends(put(generation_entry(3, Phase::Inside))));
    assert!(ends(deleted(keys.generation())));
    let ends = |change| keys.may_end_leaving(&change, &inside);
    assert!(!ends(put(participant_entry(CURRENT, 3, true))));
    assert!(!ends(deleted(entry_key(CURRENT, 3))));
    assert!(ends(put(participant_entry(CURRENT, 2, true))));
    assert!(ends(deleted(inside.clone())));
    assert!(ends(deleted(keys.generation())));
}

#[test]
fn malformed_or_truncated_read_has_no_state() {
    let malformed = reading(100, vec![stored(keys().generation(), Value::from("?"), 1)]);
    assert_eq!(BarrierState::from_reading(&keys(), &malformed), None);
    let mut truncated = reading(100, vec![generation_entry(1, Phase::Inside)]);
    truncated.more = true;
    assert_eq!(BarrierState::from_reading(&keys(), &truncated), None);
}

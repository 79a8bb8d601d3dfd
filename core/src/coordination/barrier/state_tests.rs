//! Tests of the state derived from a double barrier's participants.

use super::*;
use crate::coordination::keyspace::Keyspace;
use crate::coordination::tests::samples::{deleted, put, reading, stored};
use crate::store::{Entry, LeaseId, Value};

/// The current generation in these tests.
const NOW: Revision = Revision(10);

fn keys() -> BarrierKeys {
    BarrierKeys::new(Keyspace::new("root", "double-barrier", &"x".into()))
}

fn who(session: u64) -> ParticipantId {
    ParticipantId {
        session: LeaseId(session),
        attempt: 1,
    }
}

fn place(generation: Revision, session: u64) -> Key {
    keys().place(generation, who(session))
}

fn goes_on(expected: u64, phase: Phase) -> Entry {
    let generation = Generation { expected, phase };
    stored(keys().generation(), generation.encode(), NOW.0)
}

fn has_place(generation: Revision, session: u64, leaving: bool) -> Entry {
    let created = generation.0 + session;
    let key = place(generation, session);
    stored(key, BarrierKeys::place_value(leaving), created)
}

fn state(entries: Vec<Entry>) -> BarrierState {
    BarrierState::of(&keys(), &reading(100, entries)).unwrap()
}

fn gathering(expected: u64, sessions: &[u64]) -> BarrierState {
    let places = sessions
        .iter()
        .map(|session| has_place(NOW, *session, false));
    let all = [goes_on(expected, Phase::Gathering)].into_iter();
    state(all.chain(places).collect())
}

fn inside(expected: u64, sessions: &[(u64, bool)]) -> BarrierState {
    let sessions = sessions.iter();
    let places = sessions.map(|(session, leaving)| has_place(NOW, *session, *leaving));
    let all = [goes_on(expected, Phase::Inside)].into_iter();
    state(all.chain(places).collect())
}

fn admission(state: &BarrierState, session: u64, expected: u64) -> Admission {
    state.admission(&keys(), who(session), expected)
}

fn opening(state: &BarrierState, session: u64, expected: u64) -> Opening {
    let admission = admission(state, session, expected);
    let Admission::Enter(opening) = admission else {
        panic!("{admission:?}");
    };
    opening
}

#[test]
fn g04_only_whoever_completes_the_number_says_that_all_are_there() {
    let first = opening(&gathering(3, &[]), 1, 3);
    assert_eq!(first.stored.phase, Phase::Gathering);
    let second = opening(&gathering(3, &[1]), 2, 3);
    assert_eq!(second.stored.phase, Phase::Gathering);
    let last = opening(&gathering(3, &[1, 2]), 3, 3);
    assert_eq!(last.stored.phase, Phase::Inside);
    let others = [1, 2].map(|session| (place(NOW, session), FencingToken(Revision(10 + session))));
    assert_eq!(last.others, others);
    let alone = opening(&gathering(1, &[]), 1, 1);
    assert_eq!(alone.stored.phase, Phase::Inside);
}

#[test]
fn g04_one_who_is_counted_passes_once_all_are_there() {
    let own = place(NOW, 1);
    let waiting = gathering(2, &[1]);
    assert_eq!(waiting.progress(NOW, &own), Progress::Gathering);
    let all = inside(2, &[(1, false), (2, false)]);
    assert_eq!(all.progress(NOW, &own), Progress::Passed);
    // One participant has crashed or is already leaving.
    assert_eq!(
        inside(2, &[(1, false)]).progress(NOW, &own),
        Progress::Passed
    );
    assert_eq!(gathering(2, &[2]).progress(NOW, &own), Progress::Missing);
}

#[test]
fn g04_nobody_leaves_as_long_as_one_wants_to_stay() {
    let one = inside(3, &[(1, true), (2, false), (3, true)]);
    assert_eq!(one.exit(NOW), Exit::Blocked(place(NOW, 2)));
    let gone = inside(3, &[(1, true), (3, true)]);
    assert_eq!(gone.exit(NOW), Exit::Open);
}

#[test]
fn g05_whoever_comes_while_one_is_inside_is_too_many() {
    let all = inside(2, &[(1, false), (2, false)]);
    assert_eq!(admission(&all, 3, 2), Admission::Full);
    let one = inside(2, &[(1, true), (2, false)]);
    assert_eq!(admission(&one, 3, 2), Admission::Full);
}

#[test]
fn those_who_expect_another_number_are_refused_until_the_others_are_gone() {
    let found = 3;
    assert_eq!(
        admission(&gathering(3, &[1]), 2, 2),
        Admission::Mismatch { found }
    );
    let all = inside(3, &[(1, false)]);
    assert_eq!(admission(&all, 2, 2), Admission::Mismatch { found });
    let opening = opening(&gathering(3, &[]), 2, 2);
    assert_eq!((opening.stored.expected, opening.changed), (2, NOW));
}

#[test]
fn g09_a_generation_of_which_all_are_leaving_is_over_and_counts_for_nothing() {
    let over = inside(2, &[(1, true), (2, true)]);
    assert_eq!(admission(&over, 3, 2), Admission::End(NOW));
    assert_eq!(admission(&inside(2, &[]), 3, 2), Admission::End(NOW));
    let before = Revision(5);
    let ghosts = vec![has_place(before, 1, true), has_place(before, 2, false)];
    assert_eq!(admission(&state(ghosts.clone()), 3, 2), Admission::Begin);
    let mut next = ghosts;
    next.push(goes_on(2, Phase::Gathering));
    let next = state(next);
    assert_eq!(opening(&next, 3, 2).stored.phase, Phase::Gathering);
    assert_eq!(next.others(NOW, &place(NOW, 3)), 0);
}

#[test]
fn g10_those_whose_generation_was_ended_are_told() {
    let own = place(NOW, 1);
    let ended = state(vec![has_place(NOW, 1, false), has_place(NOW, 2, false)]);
    assert_eq!(ended.progress(NOW, &own), Progress::Reset);
    assert_eq!(ended.exit(NOW), Exit::Reset);
    let token = FencingToken(Revision(11));
    assert_eq!(admission(&ended, 1, 2), Admission::Reset(NOW, token));
    let left = state(vec![has_place(NOW, 1, true), has_place(NOW, 2, true)]);
    assert_eq!(left.exit(NOW), Exit::Open);
}

#[test]
fn an_attempt_that_came_through_is_not_made_again() {
    let token = FencingToken(Revision(11));
    let counted = Admission::Entered(NOW, token);
    assert_eq!(admission(&gathering(2, &[1]), 1, 2), counted);
    assert_eq!(
        admission(&inside(2, &[(1, false), (2, true)]), 1, 2),
        counted
    );
}

#[test]
fn g12_only_those_who_have_a_place_are_counted() {
    let all = gathering(3, &[1, 2]);
    assert_eq!(all.others(NOW, &place(NOW, 1)), 1);
    assert_eq!(all.others(NOW, &place(NOW, 3)), 2);
}

#[test]
fn g07_that_somebody_came_or_went_ends_no_wait() {
    let (keys, inside) = (keys(), place(NOW, 2));
    let ends = |change| keys.may_end_gathering(&change);
    assert!(!ends(put(goes_on(3, Phase::Gathering))));
    assert!(!ends(put(has_place(NOW, 2, false))));
    assert!(!ends(deleted(inside.clone())));
    assert!(ends(put(goes_on(3, Phase::Inside))));
    assert!(ends(deleted(keys.generation())));
    let ends = |change| keys.may_end_leaving(&change, &inside);
    assert!(!ends(put(has_place(NOW, 3, true))));
    assert!(!ends(deleted(place(NOW, 3))));
    assert!(ends(put(has_place(NOW, 2, true))));
    assert!(ends(deleted(inside.clone())));
    assert!(ends(deleted(keys.generation())));
}

#[test]
fn what_nobody_has_written_or_not_all_was_read_of_is_no_state() {
    let broken = stored(keys().generation(), Value::from("?"), 1);
    assert_eq!(BarrierState::of(&keys(), &reading(100, vec![broken])), None);
    let mut cut = reading(100, vec![goes_on(1, Phase::Inside)]);
    cut.more = true;
    assert_eq!(BarrierState::of(&keys(), &cut), None);
}

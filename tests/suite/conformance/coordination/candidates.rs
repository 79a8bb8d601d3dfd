//! Leader election, as candidates see it.

use std::collections::{BTreeMap, BTreeSet};

use steadfast::coordination::{
    Coordinator, CoordinatorOptions, Election, ElectionError, FencingToken, ReleaseError, Session,
    SessionError, SessionOptions,
};
use steadfast::event::{CoordinationEvent, ElectionEvent};
use steadfast::store::LeaseId;

use super::engines::Engine;
use super::fixture::{Fixture, JoinHandle, LONG, TTL};
use super::{coordination_cases, coordination_events, elect};
use crate::conformance::harness::assert_matches;

coordination_cases! {
    next_candidate_is_elected_and_a_second_resign_has_no_effect,
    restarted_candidate_waits_for_its_old_lease_to_expire,
    candidate_is_elected_when_predecessors_close_concurrently,
    session_on_an_unavailable_store_fails_cleanly,
    election_events_never_show_two_leaders,
    terms_increase_across_store_restarts,
}

async fn next_candidate_is_elected_and_a_second_resign_has_no_effect(fixture: Fixture) {
    let [a, b, c] = fixture.sessions().await;
    let first = elect(&a, "a").await;
    let mut waiting = Vec::new();
    for session in [b, c] {
        let election = Election::new(&session, "x");
        waiting.push(fixture.spawn(async move { election.campaign("next", LONG).await }));
        fixture.settle().await;
    }
    first.resign().await.unwrap();
    fixture.settle().await;
    let second = waiting[0].take().unwrap().unwrap();
    assert!(!waiting[1].is_done());
    assert_eq!(first.resign().await, Err(ReleaseError::NotHeld));
    fixture.settle().await;
    assert!(second.is_leading() && !waiting[1].is_done());
}

async fn restarted_candidate_waits_for_its_old_lease_to_expire(fixture: Fixture) {
    let [before, after] = fixture.sessions().await;
    let first = elect(&before, "me").await;
    before.orphan();
    let election = Election::new(&after, "x");
    let early = election.campaign("me", TTL / 8).await;
    assert_matches!(early, Err(ElectionError::TimedOut { .. }));
    let second = election.campaign("me", TTL * 2).await;
    let second = second.expect("the old lease has expired");
    assert!(second.term() > first.term() && !first.is_leading());
}

/// Lets the candidates lead in turn for several rounds, and returns their results.
async fn take_turns(
    fixture: &Fixture,
    sessions: [Session; 3],
    rounds: usize,
) -> Vec<Vec<FencingToken>> {
    let mut candidates = Vec::new();
    for session in sessions {
        candidates.push(fixture.spawn(async move {
            let mut terms = Vec::new();
            for _ in 0..rounds {
                let leadership = elect(&session, "turn").await;
                terms.push(leadership.term());
                leadership.resign().await.unwrap();
            }
            terms
        }));
    }
    fixture.join_all(candidates).await
}

async fn candidate_is_elected_when_predecessors_close_concurrently(fixture: Fixture) {
    for _ in 0..3 {
        let [a, b, last] = fixture.sessions().await;
        let ahead = [&a, &b].map(|session| {
            let election = Election::new(session, "x");
            fixture.spawn(async move { election.campaign("ahead", LONG).await })
        });
        fixture.settle().await;
        // A candidate joins while the sessions ahead of it close.
        let election = Election::new(&last, "x");
        let waiting = fixture.spawn(async move { election.campaign("last", LONG).await });
        let closed =
            [a, b].map(|session| fixture.spawn(async move { session.close().await.is_ok() }));
        assert_eq!(fixture.join_all(closed).await, [true, true]);
        let leadership = fixture.within(TTL / 2, fixture.join_all([waiting])).await;
        let leadership = leadership.expect("the candidate was not woken").remove(0);
        leadership.unwrap().resign().await.unwrap();
        assert!(ahead.iter().all(JoinHandle::is_done));
    }
}

async fn session_on_an_unavailable_store_fails_cleanly(fixture: Fixture) {
    // A second store that is never started.
    let (_never_started, store) = Engine::Local.store(&fixture.bench);
    let node = fixture.bench.node();
    let options = CoordinatorOptions::default();
    let store = store.within(TTL);
    let alone = Coordinator::start(node, "alone", store, options).await;
    let none = alone.unwrap().session(SessionOptions::ttl(TTL)).await;
    assert_matches!(none, Err(SessionError::Lease(_)));
    // The bench checks for a graceful shutdown when it finishes.
}

async fn election_events_never_show_two_leaders(fixture: Fixture) {
    let sessions = fixture.sessions().await;
    let terms = take_turns(&fixture, sessions, 5).await;
    assert_eq!(BTreeSet::from_iter(terms.iter().flatten()).len(), 15);
    assert!(terms.iter().all(|terms| terms.is_sorted()));
    fixture.assert_no_keys().await;
    let [dying, next] = fixture.sessions().await;
    let lost = elect(&dying, "dying").await;
    dying.orphan();
    lost.lost().await;
    let next = elect(&next, "next").await;
    next.resign().await.unwrap();
    let mut leading = BTreeMap::<LeaseId, FencingToken>::new();
    let mut elected = 0;
    for event in coordination_events(&fixture) {
        let CoordinationEvent::Election(event) = event else {
            continue;
        };
        if let ElectionEvent::Elected { session, term, .. } = event {
            elected += 1;
            assert_eq!(leading.insert(session, term), None, "elected twice");
            assert_eq!(leading.len(), 1, "two leaders");
        } else if let ElectionEvent::Resigned { session, term, .. }
        | ElectionEvent::Lost { session, term, .. } = event
        {
            assert_eq!(leading.remove(&session), Some(term));
        }
    }
    assert_eq!((elected, leading.len()), (17, 0));
}

async fn terms_increase_across_store_restarts(fixture: Fixture) {
    let mut terms = Vec::new();
    for _ in 0..3 {
        let session = fixture.session().await;
        let leadership = elect(&session, "me").await;
        terms.push(leadership.term());
        leadership.resign().await.unwrap();
        fixture.supervisor.terminate_child("store").await.unwrap();
        fixture.supervisor.restart_child("store").await.unwrap();
        fixture.wait_until_available().await;
    }
    assert!(terms.is_sorted_by(|a, b| a < b), "{terms:?}");
}

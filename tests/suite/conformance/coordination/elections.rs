//! Leader election, as leaders and observers see it.

use steadfast::coordination::{
    Election, ElectionError, FencingToken, LossCause, ReleaseError, SessionEnd,
};

use super::fixture::{Fixture, JoinHandle, LONG, TTL};
use super::{coordination_cases, elect};
use crate::conformance::harness::assert_matches;

coordination_cases! {
    one_candidate_is_elected_and_all_sessions_agree,
    leader_that_campaigns_again_updates_its_value_in_the_same_term,
    recorded_leadership_resumes_under_another_session,
    observer_sees_the_current_leader_and_each_change_in_order,
    former_leader_cannot_proclaim,
    elections_with_a_common_name_prefix_are_independent,
    leader_detects_the_loss_of_its_session_before_a_successor_is_elected,
}

async fn one_candidate_is_elected_and_all_sessions_agree(fixture: Fixture) {
    let sessions = fixture.sessions::<3>().await;
    let mut campaigns = Vec::new();
    for (number, session) in sessions.iter().enumerate() {
        let election = Election::new(session, "x");
        campaigns
            .push(fixture.spawn(async move { election.campaign(number.to_string(), LONG).await }));
    }
    fixture.settle().await;
    let elected = Vec::from_iter(campaigns.iter().filter_map(JoinHandle::take));
    assert_eq!(elected.len(), 1);
    let leadership = elected.into_iter().next().unwrap().unwrap();
    for session in &sessions {
        let leader = Election::new(session, "x").leader().await.unwrap();
        assert_eq!(leader.term, leadership.term());
        assert_eq!(leader.session, Some(leadership.session().id()));
    }
}

async fn leader_that_campaigns_again_updates_its_value_in_the_same_term(fixture: Fixture) {
    let session = fixture.session().await;
    let election = Election::new(&session, "x");
    let first = election.campaign("a", LONG).await.unwrap();
    let again = fixture.within(TTL, election.campaign("b", LONG)).await;
    let again = again.expect("the leader waits for itself").unwrap();
    assert_eq!(again.term(), first.term());
    let leader = election.leader().await.unwrap();
    assert_eq!(leader.value, "b".into());
    // The leadership lasts until its last handle is dropped.
    drop(first);
    fixture.settle().await;
    assert!(again.is_leading());
    drop(again);
    fixture.assert_no_keys().await;
    let next = election.campaign("c", LONG).await;
    assert!(next.is_ok(), "{next:?}");
}

async fn recorded_leadership_resumes_under_another_session(fixture: Fixture) {
    let [a, b, c] = fixture.sessions().await;
    let first = elect(&a, "a").await;
    let record = first.record().unwrap();
    a.orphan();
    let resumed = Election::new(&b, "x").resume(&record, "b").await;
    let resumed = resumed.expect("the old lease has not expired");
    assert_eq!(resumed.term(), first.term());
    drop(first);
    fixture.sleep(TTL * 2).await;
    assert!(resumed.is_leading());
    let leader = Election::new(&c, "x").leader().await.unwrap();
    assert_eq!((leader.term, leader.session), (record.term(), Some(b.id())));
    resumed.resign().await.unwrap();
    let gone = Election::new(&c, "x").resume(&record, "c").await;
    assert_matches!(gone, Err(ElectionError::NotLeader { .. }));
    fixture.assert_no_keys().await;
}

async fn observer_sees_the_current_leader_and_each_change_in_order(fixture: Fixture) {
    let [a, b, c] = fixture.sessions().await;
    let mut early = Election::new(&c, "x").observe();
    assert_eq!(early.next().await.unwrap().leader, None);
    let first = elect(&a, "a").await;
    let mut late = Election::new(&c, "x").observe();
    let leader = late.next().await.unwrap().leader;
    assert_eq!(leader.map(|leader| leader.term), Some(first.term()));
    first.proclaim("still a").await.unwrap();
    first.resign().await.unwrap();
    let second = elect(&b, "b").await;
    let observation = |term: FencingToken, value: &str| (term, value.to_owned());
    let expected = [
        observation(first.term(), "a"),
        observation(first.term(), "still a"),
        observation(second.term(), "b"),
    ];
    for (mut observer, skipped) in [(early, 0), (late, 1)] {
        let mut seen = Vec::new();
        while seen.last() != expected.last() {
            let leader = observer.next().await.unwrap().leader;
            seen.extend(leader.map(|leader| (leader.term, leader.value.to_string())));
        }
        assert_eq!(seen, expected[skipped..]);
    }
}

async fn former_leader_cannot_proclaim(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let first = elect(&a, "a").await;
    first.resign().await.unwrap();
    let none = Election::new(&a, "x").leader().await;
    assert_matches!(none, Err(ElectionError::NoLeader { .. }));
    let second = elect(&b, "b").await;
    let late = first.proclaim("late").await;
    assert_matches!(late, Err(ElectionError::NotLeader { .. }));
    let leader = Election::new(&a, "x").leader().await.unwrap();
    assert_eq!((leader.term, leader.value), (second.term(), "b".into()));
}

async fn elections_with_a_common_name_prefix_are_independent(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let mut leaders = Vec::new();
    for (session, name) in [(&a, "x"), (&b, "x/"), (&b, "x/1"), (&a, "xy")] {
        let election = Election::new(session, name);
        let leadership = fixture.within(TTL, election.campaign(name, LONG)).await;
        let leadership = leadership.expect("another election blocks this one");
        leaders.push(leadership.unwrap());
        let leader = election.leader().await.unwrap();
        assert_eq!(leader.value, name.into());
    }
}

async fn leader_detects_the_loss_of_its_session_before_a_successor_is_elected(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let first = elect(&a, "a").await;
    let on_b = Election::new(&b, "x");
    let waiting = fixture.spawn(async move { on_b.campaign("b", LONG).await });
    fixture.settle().await;
    a.orphan();
    let cause = first.lost().await;
    assert_eq!(cause, LossCause::Session(SessionEnd::Orphaned));
    // The old leader detects the loss before the next one is elected.
    assert!(!waiting.is_done() && !first.is_leading());
    assert_eq!(first.resign().await, Err(ReleaseError::Lost { cause }));
    let second = fixture.join_all([waiting]).await.remove(0).unwrap();
    assert!(second.term() > first.term());
}

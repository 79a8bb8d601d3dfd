//! Double barriers, which a fixed number of participants enter and leave together.

use std::time::Duration;

use steadfast::coordination::{BarrierError, DoubleBarrier, DoubleBarrierGuard};

use super::fixture::{Fixture, JoinHandle, LONG, TTL};
use super::{assert_matches, coordination_cases};

coordination_cases! {
    enter_blocks_until_all_participants_arrive,
    leave_blocks_until_all_participants_leave,
    extra_participant_is_rejected_and_leaves_no_key,
    participant_that_crashes_while_waiting_is_not_counted,
    crashed_participant_blocks_peers_until_lease_expires,
    reused_barrier_starts_a_new_generation,
    reset_fails_all_waiters,
    timed_out_participant_is_not_counted,
    mismatched_or_invalid_participant_count_is_rejected,
}

type Entered = Result<DoubleBarrierGuard, BarrierError>;
type Left = Result<(), BarrierError>;

/// Starts a participant of a barrier of size `expected`.
async fn spawn_enter(fixture: &Fixture, expected: u64) -> JoinHandle<Entered> {
    let barrier = DoubleBarrier::new(&fixture.session().await, "x", expected);
    fixture.spawn(async move { barrier.enter(LONG).await })
}

async fn spawn_two_of_three(fixture: &Fixture) -> [JoinHandle<Entered>; 2] {
    [spawn_enter(fixture, 3).await, spawn_enter(fixture, 3).await]
}

/// Enters the barrier with `expected` participants.
async fn all_inside(fixture: &Fixture, expected: u64) -> Vec<DoubleBarrierGuard> {
    let mut all = Vec::new();
    for _ in 0..expected {
        all.push(spawn_enter(fixture, expected).await);
    }
    let all = fixture.join_all(all).await.into_iter();
    all.map(|one| one.unwrap()).collect()
}

/// Lets each participant leave in a process of its own.
fn spawn_leaves(fixture: &Fixture, inside: Vec<DoubleBarrierGuard>) -> Vec<JoinHandle<Left>> {
    let leave = |guard: DoubleBarrierGuard| fixture.spawn(async move { guard.leave(LONG).await });
    inside.into_iter().map(leave).collect()
}

async fn enter_blocks_until_all_participants_arrive(fixture: Fixture) {
    let waiting = spawn_two_of_three(&fixture).await;
    fixture.sleep(TTL * 2).await;
    assert!(!waiting.iter().any(JoinHandle::is_done));
    let last = spawn_enter(&fixture, 3).await;
    let all = fixture.join_all(waiting.into_iter().chain([last])).await;
    let all: Vec<_> = all.into_iter().map(|one| one.unwrap()).collect();
    assert!(all.iter().all(DoubleBarrierGuard::is_inside));
    let mut generations: Vec<_> = all.iter().map(DoubleBarrierGuard::generation).collect();
    generations.dedup();
    assert_eq!(generations.len(), 1);
}

async fn leave_blocks_until_all_participants_leave(fixture: Fixture) {
    let mut all = all_inside(&fixture, 3).await;
    let stays = all.pop().unwrap();
    let waiting = spawn_leaves(&fixture, all);
    fixture.sleep(TTL * 2).await;
    assert!(!waiting.iter().any(JoinHandle::is_done));
    assert_eq!(stays.leave(LONG).await, Ok(()));
    let left = fixture.join_all(waiting).await;
    assert_eq!(left, [Ok(()), Ok(())]);
    fixture.assert_no_keys().await;
}

async fn extra_participant_is_rejected_and_leaves_no_key(fixture: Fixture) {
    let inside = all_inside(&fixture, 2).await;
    let keys = fixture.keys().await;
    let extra = DoubleBarrier::new(&fixture.session().await, "x", 2);
    let rejected = extra.enter(LONG).await;
    let barrier = "x".into();
    let expected = 2;
    let too_many = BarrierError::TooMany { barrier, expected };
    assert_eq!(rejected.err(), Some(too_many));
    assert_eq!(fixture.keys().await, keys);
    drop(inside);
}

async fn participant_that_crashes_while_waiting_is_not_counted(fixture: Fixture) {
    let dying = fixture.session().await;
    let barrier = DoubleBarrier::new(&dying, "x", 3);
    let dead = fixture.spawn(async move { barrier.enter(LONG).await });
    let waiting = spawn_enter(&fixture, 3).await;
    fixture.settle().await;
    dying.orphan();
    fixture.sleep(TTL * 2).await;
    let ended = dead.take();
    assert_matches!(ended, Some(Err(BarrierError::SessionEnded { .. })));
    let third = spawn_enter(&fixture, 3).await;
    fixture.sleep(TTL).await;
    assert!(!waiting.is_done() && !third.is_done());
    let fourth = spawn_enter(&fixture, 3).await;
    let entered = fixture.join_all([waiting, third, fourth]).await;
    assert!(entered.iter().all(Result::is_ok));
}

async fn crashed_participant_blocks_peers_until_lease_expires(fixture: Fixture) {
    let mut all = all_inside(&fixture, 3).await;
    let dead = all.pop().unwrap();
    dead.session().orphan();
    let waiting = spawn_leaves(&fixture, all);
    fixture.settle().await;
    assert!(!waiting.iter().any(JoinHandle::is_done));
    fixture.sleep(TTL * 2).await;
    assert!(waiting.iter().all(|one| one.take() == Some(Ok(()))));
    let late = dead.leave(LONG).await;
    assert_matches!(late, Err(BarrierError::SessionEnded { .. }));
    fixture.assert_no_keys().await;
}

async fn reused_barrier_starts_a_new_generation(fixture: Fixture) {
    let mut clients = Vec::new();
    for session in fixture.sessions::<3>().await {
        let barrier = DoubleBarrier::new(&session, "x", 3);
        clients.push(fixture.spawn(async move {
            let mut generations = Vec::new();
            for _ in 0..3 {
                let inside = barrier.enter(LONG).await.unwrap();
                generations.push(inside.generation());
                inside.leave(LONG).await.unwrap();
            }
            generations
        }));
    }
    let all = fixture.join_all(clients).await;
    assert!(all.iter().all(|generations| *generations == all[0]));
    assert!(all[0].is_sorted_by(|a, b| a < b), "{:?}", all[0]);
    fixture.assert_no_keys().await;
}

async fn reset_fails_all_waiters(fixture: Fixture) {
    let operator = DoubleBarrier::new(&fixture.session().await, "x", 3);
    assert_eq!(operator.reset().await, Ok(None));
    let waiting = spawn_two_of_three(&fixture).await;
    fixture.settle().await;
    let ended = operator.reset().await.unwrap();
    assert!(ended.is_some());
    for result in fixture.join_all(waiting).await {
        let barrier = "x".into();
        assert_eq!(result.err(), Some(BarrierError::Reset { barrier }));
    }
    // The next generation counts from zero.
    let next = spawn_two_of_three(&fixture).await;
    fixture.settle().await;
    assert!(!next.iter().any(JoinHandle::is_done));
    let last = spawn_enter(&fixture, 3).await;
    let entered = fixture.join_all(next.into_iter().chain([last])).await;
    let mut inside: Vec<_> = entered.into_iter().map(Result::unwrap).collect();
    // A reset also fails the participants that wait to leave.
    let stays = inside.pop().unwrap();
    assert!(Some(stays.generation()) > ended);
    let leaving = spawn_leaves(&fixture, inside);
    fixture.settle().await;
    assert_eq!(operator.reset().await, Ok(Some(stays.generation())));
    for result in fixture.join_all(leaving).await {
        let barrier = "x".into();
        assert_eq!(result, Err(BarrierError::Reset { barrier }));
    }
    drop(stays);
    fixture.assert_no_keys().await;
}

async fn timed_out_participant_is_not_counted(fixture: Fixture) {
    let timing_out = DoubleBarrier::new(&fixture.session().await, "x", 3);
    let within = Duration::from_millis(100);
    let incomplete = |arrived| BarrierError::Incomplete {
        barrier: "x".into(),
        within,
        arrived,
        expected: 3,
    };
    // It does not count itself.
    assert_eq!(timing_out.enter(within).await.err(), Some(incomplete(0)));
    assert_eq!(fixture.keys().await, Vec::<String>::new());
    let waiting = spawn_enter(&fixture, 3).await;
    fixture.settle().await;
    let keys = fixture.keys().await;
    assert_eq!(timing_out.enter(within).await.err(), Some(incomplete(1)));
    // Its key is removed before `enter` returns.
    assert_eq!(fixture.keys().await, keys);
    let third = spawn_enter(&fixture, 3).await;
    fixture.sleep(TTL).await;
    assert!(!waiting.is_done() && !third.is_done());
    let again = fixture.spawn(async move { timing_out.enter(LONG).await });
    let entered = fixture.join_all([waiting, third, again]).await;
    assert!(entered.iter().all(Result::is_ok));
}

async fn mismatched_or_invalid_participant_count_is_rejected(fixture: Fixture) {
    let waiting = spawn_enter(&fixture, 3).await;
    fixture.settle().await;
    let keys = fixture.keys().await;
    let other = DoubleBarrier::new(&fixture.session().await, "x", 2);
    let rejected = other.enter(LONG).await;
    let mismatch = BarrierError::Mismatch {
        barrier: "x".into(),
        expected: 2,
        found: 3,
    };
    assert_eq!(rejected.err(), Some(mismatch));
    let session = fixture.session().await;
    for expected in [0, other.expected_max() + 1] {
        let barrier = DoubleBarrier::new(&session, "y", expected);
        let invalid = barrier.enter(LONG).await.err();
        assert_matches!(invalid, Some(BarrierError::Count { .. }));
        assert_eq!(fixture.keys().await, keys);
    }
    assert!(!waiting.is_done());
}

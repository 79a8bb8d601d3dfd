//! Tests of sessions whose lease is revoked directly in the store.

use super::fixture::{Fixture, LONG, TTL, story};
use super::participants::{QUIET, all_inside};
use crate::coordination::{
    Barrier, Coordinator, CoordinatorOptions, Election, Mutex, ReadWriteLock, Semaphore, Session,
    SessionEnd, SessionOptions,
};
use crate::runtime::Clock as _;
use crate::testing::TestRuntime;

/// Two sessions; the first one's lease can be revoked.
async fn two(fixture: &Fixture) -> (Session<TestRuntime>, Session<TestRuntime>) {
    (fixture.session().await, fixture.session().await)
}

#[test]
fn e13_a_lock_that_another_one_on_this_node_was_let_in_to_is_not_held() {
    story(async |fixture| {
        let (a, b) = two(&fixture).await;
        let mutex = Mutex::new(&a, "x").lock(LONG).await.unwrap();
        let writes = ReadWriteLock::new(&a, "x").write(LONG).await.unwrap();
        let two_of_three = Semaphore::new(&a, "x", 3).acquire(2, LONG).await.unwrap();
        let one_of_three = Semaphore::new(&b, "x", 3).acquire(1, LONG).await.unwrap();
        let waits = Mutex::new(&a, "y").lock(LONG).await.unwrap();
        fixture.store.revoke(a.id()).await.unwrap();
        let taken = Mutex::new(&b, "x").lock(LONG).await.unwrap();
        assert!(taken.is_held() && !mutex.is_held());
        let reads = ReadWriteLock::new(&b, "x").try_read().await.unwrap();
        assert!(reads.is_held() && !writes.is_held());
        let others = Semaphore::new(&b, "x", 3).acquire(2, LONG).await.unwrap();
        assert!(others.is_held() && one_of_three.is_held() && !two_of_three.is_held());
        let taken = Mutex::new(&b, "y").try_lock().await.unwrap();
        assert!(taken.is_held() && !waits.is_held());
        fixture.finish().await;
    });
}

#[test]
fn e13_a_leader_that_was_succeeded_on_this_node_does_not_lead() {
    story(async |fixture| {
        let (a, b) = two(&fixture).await;
        let first = Election::new(&a, "x").campaign("a", LONG).await.unwrap();
        fixture.store.revoke(a.id()).await.unwrap();
        let second = Election::new(&b, "x").campaign("b", LONG).await.unwrap();
        assert!(second.is_leading() && !first.is_leading());
        // A resumed session is transferred to the caller that resumes it.
        let c = fixture.session().await;
        let record = second.record().unwrap();
        let third = Election::new(&c, "x").resume(&record, "c").await.unwrap();
        assert!(third.is_leading() && !second.is_leading());
        fixture.finish().await;
    });
}

#[test]
fn e13_a_barrier_that_somebody_on_this_node_has_passed_is_not_held() {
    story(async |fixture| {
        let (a, b) = two(&fixture).await;
        let held = Barrier::new(&a, "x").hold().await.unwrap();
        let (id, store, clock) = (
            a.id(),
            fixture.store.clone(),
            fixture.node.runtime().clone(),
        );
        fixture.beside(async move {
            clock.sleep(TTL / 9).await;
            store.revoke(id).await.unwrap();
        });
        Barrier::new(&b, "x").wait(LONG).await.unwrap();
        assert!(!held.is_held());
        // A participant that the others have left behind is not inside either.
        let mut all = all_inside(&fixture, 2, QUIET).await;
        let leaves = all.pop().unwrap();
        let stays = all[0].session().id();
        fixture.store.revoke(stays).await.unwrap();
        leaves.leave(LONG).await.unwrap();
        assert!(!all[0].is_inside());
        fixture.finish().await;
    });
}

#[test]
fn e13_a_holder_on_another_node_is_told_by_the_store_and_not_only_by_its_next_renewal() {
    story(async |fixture| {
        // A separate coordinator, as on another node, that shares no sessions with the
        // first.
        let (store, options) = (fixture.store.clone(), CoordinatorOptions::default());
        let other = Coordinator::start(&fixture.node, "other", store, options);
        let other = other.await.unwrap();
        let a = fixture.session().await;
        let b = other.session(SessionOptions::ttl(TTL)).await.unwrap();
        let first = Mutex::new(&a, "x").lock(LONG).await.unwrap();
        fixture.store.revoke(a.id()).await.unwrap();
        let second = Mutex::new(&b, "x").lock(LONG).await.unwrap();
        fixture.quiet().await;
        assert!(second.is_held() && !first.is_held());
        assert_eq!(a.end(), Some(SessionEnd::Gone));
        fixture.finish().await;
    });
}

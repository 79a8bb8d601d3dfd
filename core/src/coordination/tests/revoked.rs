//! Tests of holders whose lease or key is removed directly in the store.

use super::fixture::{LONG, SECOND, TTL, for_all_seeds};
use super::participants::spawn_entrants;
use crate::coordination::{
    Barrier, Coordinator, CoordinatorOptions, Election, LossCause, MultiLock, Mutex, ReadWriteLock,
    Semaphore, SessionEnd, SessionOptions,
};
use crate::store::KeyRange;

#[test]
fn revoked_lock_is_lost_before_a_local_successor_holds_it() {
    for_all_seeds(async |fixture| {
        let [a, b] = fixture.two_sessions().await;
        let mutex = Mutex::new(&a, "x").lock(LONG).await.unwrap();
        let writes = ReadWriteLock::new(&a, "x").write(LONG).await.unwrap();
        let two_of_three = Semaphore::new(&a, "x", 3).acquire(2, LONG).await.unwrap();
        let one_of_three = Semaphore::new(&b, "x", 3).acquire(1, LONG).await.unwrap();
        let other = Mutex::new(&a, "y").lock(LONG).await.unwrap();
        fixture.store.revoke(a.id()).await.unwrap();
        let taken = Mutex::new(&b, "x").lock(LONG).await.unwrap();
        assert!(taken.is_held() && !mutex.is_held());
        let reads = ReadWriteLock::new(&b, "x").try_read().await.unwrap();
        assert!(reads.is_held() && !writes.is_held());
        let others = Semaphore::new(&b, "x", 3).acquire(2, LONG).await.unwrap();
        assert!(others.is_held() && one_of_three.is_held() && !two_of_three.is_held());
        let taken = Mutex::new(&b, "y").try_lock().await.unwrap();
        assert!(taken.is_held() && !other.is_held());
        fixture.finish().await;
    });
}

#[test]
fn revoked_leadership_is_lost_before_a_local_successor_leads() {
    for_all_seeds(async |fixture| {
        let [a, b] = fixture.two_sessions().await;
        let first = Election::new(&a, "x").campaign("a", LONG).await.unwrap();
        fixture.store.revoke(a.id()).await.unwrap();
        let second = Election::new(&b, "x").campaign("b", LONG).await.unwrap();
        assert!(second.is_leading() && !first.is_leading());
        // A resumed leadership moves to the session that resumes it.
        let c = fixture.session().await;
        let record = second.record().unwrap();
        let third = Election::new(&c, "x").resume(&record, "c").await.unwrap();
        assert!(third.is_leading() && !second.is_leading());
        assert_eq!(second.lost().await, LossCause::Removed);
        fixture.finish().await;
    });
}

#[test]
fn revoked_barrier_is_lost_before_a_local_waiter_passes() {
    for_all_seeds(async |fixture| {
        let [a, b] = fixture.two_sessions().await;
        let held = Barrier::new(&a, "x").hold().await.unwrap();
        let id = a.id();
        let store = fixture.store.clone();
        fixture.spawn_after(SECOND, async move {
            store.revoke(id).await.unwrap();
        });
        Barrier::new(&b, "x").wait(LONG).await.unwrap();
        assert!(!held.is_held());
        // A participant that the others have left behind is not inside either.
        let entrants = spawn_entrants(&fixture, 2, 2).await;
        fixture.settle().await;
        let [staying, leaving] = [0, 1].map(|index| entrants[index].take().unwrap().unwrap());
        fixture.store.revoke(staying.session().id()).await.unwrap();
        leaving.leave(LONG).await.unwrap();
        assert!(!staying.is_inside());
        fixture.finish().await;
    });
}

#[test]
fn remote_holder_detects_revocation_before_its_next_renewal() {
    for_all_seeds(async |fixture| {
        // A separate coordinator, as on another node, that shares no sessions with the
        // first.
        let store = fixture.store.clone();
        let options = CoordinatorOptions::default();
        let other = Coordinator::start(&fixture.node, "other", store, options);
        let other = other.await.unwrap();
        let a = fixture.session().await;
        let b = other.session(SessionOptions::ttl(TTL)).await.unwrap();
        let first = Mutex::new(&a, "x").lock(LONG).await.unwrap();
        fixture.store.revoke(a.id()).await.unwrap();
        let second = Mutex::new(&b, "x").lock(LONG).await.unwrap();
        fixture.settle().await;
        assert!(second.is_held() && !first.is_held());
        assert_eq!(a.end(), Some(SessionEnd::Gone));
        fixture.finish().await;
    });
}

#[test]
fn released_lock_with_a_deleted_entry_leaves_no_revocation_key_or_other_entry() {
    for (is_loss_detected, is_dropped) in [(false, true), (true, true), (true, false)] {
        for_all_seeds(async |fixture| {
            let session = fixture.session().await;
            let lock = MultiLock::new(&session, ["x", "y"]);
            let held = lock.lock(LONG).await.unwrap();
            let entry_of_x = KeyRange::key(fixture.keys().await.remove(0));
            assert_eq!(Mutex::new(&session, "x").request_revocation().await, Ok(1));
            fixture.store.delete(entry_of_x).await.unwrap();
            if is_loss_detected {
                assert_eq!(held.lost().await, LossCause::Removed);
            }
            let kept = (!is_dropped).then_some(held);
            if let Some(held) = &kept {
                held.release().await.unwrap_err();
            }
            fixture.settle().await;
            fixture.assert_no_keys().await;
            fixture.finish().await;
        });
    }
}

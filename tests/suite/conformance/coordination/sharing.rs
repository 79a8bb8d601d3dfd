//! Read-write locks, and acquiring several locks at once.

use std::time::Duration;

use steadfast::coordination::{LockError, MultiLock, Mutex, ReadWriteLock};

use super::fixture::{Fixture, LONG, TTL};
use super::{assert_matches, coordination_cases};

coordination_cases! {
    readers_share_and_a_writer_excludes,
    later_readers_do_not_overtake_a_waiting_writer,
    reader_cannot_upgrade,
    downgrade_admits_readers_but_not_writers,
    multi_lock_is_acquired_atomically,
}

/// Returns the lock `x` in three sessions.
async fn three_locks(fixture: &Fixture) -> [ReadWriteLock; 3] {
    let sessions = fixture.sessions().await;
    sessions.map(|session| ReadWriteLock::new(&session, "x"))
}

async fn readers_share_and_a_writer_excludes(fixture: Fixture) {
    let [a, b, c] = three_locks(&fixture).await;
    let first = a.read(LONG).await.unwrap();
    let second = b.read(LONG).await.unwrap();
    let rejected = c.try_write().await;
    assert_matches!(rejected, Err(LockError::Locked { .. }));
    first.release().await.unwrap();
    second.release().await.unwrap();
    let writing = c.write(LONG).await.unwrap();
    assert!(a.try_read().await.is_err() && b.try_write().await.is_err());
    writing.release().await.unwrap();
    fixture.assert_no_keys().await;
}

async fn later_readers_do_not_overtake_a_waiting_writer(fixture: Fixture) {
    let [a, b, c] = three_locks(&fixture).await;
    let reading = a.read(LONG).await.unwrap();
    let writes = fixture.spawn(async move { b.write(LONG).await });
    fixture.settle().await;
    assert!(c.try_read().await.is_err());
    let reads = fixture.spawn(async move { c.read(LONG).await });
    fixture.sleep(TTL).await;
    assert!(!writes.is_done() && !reads.is_done());
    reading.release().await.unwrap();
    let writing = fixture.join_all([writes]).await.remove(0).unwrap();
    fixture.settle().await;
    assert!(!reads.is_done());
    writing.release().await.unwrap();
    assert!(fixture.join_all([reads]).await.remove(0).is_ok());
}

async fn reader_cannot_upgrade(fixture: Fixture) {
    let lock = ReadWriteLock::new(&fixture.session().await, "x");
    let reading = lock.read(LONG).await.unwrap();
    for upgraded in [lock.write(LONG).await, lock.try_write().await] {
        assert_matches!(upgraded, Err(LockError::NoUpgrade { .. }));
    }
    assert!(reading.is_held());
}

async fn downgrade_admits_readers_but_not_writers(fixture: Fixture) {
    let [a, b, c] = three_locks(&fixture).await;
    let writing = a.write(LONG).await.unwrap();
    let reads = fixture.spawn(async move { b.read(LONG).await });
    fixture.settle().await;
    assert!(!reads.is_done());
    let reading = writing.downgrade().await.unwrap();
    let shared = fixture.join_all([reads]).await.remove(0).unwrap();
    assert!(reading.is_held() && shared.is_held());
    let rejected = c.try_write().await;
    assert_matches!(rejected, Err(LockError::Locked { .. }));
}

async fn multi_lock_is_acquired_atomically(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let held = Mutex::new(&a, "y").lock(LONG).await.unwrap();
    let all = MultiLock::new(&b, ["z", "y", "x"]);
    assert!(all.try_lock().await.is_err());
    let waited = all.lock(Duration::from_millis(100)).await;
    assert_matches!(waited, Err(LockError::TimedOut { .. }));
    fixture.settle().await;
    assert_eq!(fixture.keys().await.len(), 1);
    held.release().await.unwrap();
    let acquired = all.lock(LONG).await.unwrap();
    assert_eq!(fixture.keys().await.len(), 3);
    assert!(Mutex::new(&a, "x").try_lock().await.is_err());
    acquired.release().await.unwrap();
    fixture.assert_no_keys().await;
}

//! Semaphores.

use std::time::Duration;

use steadfast::coordination::{LockError, Semaphore};

use super::fixture::{Fixture, LONG, TTL};
use super::{assert_matches, coordination_cases};

coordination_cases! {
    permits_are_acquired_atomically,
    closed_or_expired_session_returns_its_permits,
}

async fn permits_are_acquired_atomically(fixture: Fixture) {
    let sessions = fixture.sessions().await;
    let [a, b] = sessions.map(|session| Semaphore::new(&session, "x", 3));
    let two = a.acquire(2, LONG).await.unwrap();
    let rejected = b.try_acquire(2).await;
    assert_matches!(rejected, Err(LockError::Locked { .. }));
    let one = b.try_acquire(1).await.unwrap();
    let waited = b.acquire(1, Duration::from_millis(100)).await;
    assert_matches!(waited, Err(LockError::TimedOut { .. }));
    let too_many = a.acquire(4, LONG).await;
    assert_matches!(too_many, Err(LockError::Permits { .. }));
    let session = fixture.session().await;
    let other = Semaphore::new(&session, "x", 4).acquire(1, LONG).await;
    assert_matches!(other, Err(LockError::Capacity { found: 3, .. }));
    two.release().await.unwrap();
    one.release().await.unwrap();
    // Only the key with the agreed permit count remains.
    fixture.settle().await;
    assert_eq!(fixture.keys().await.len(), 1);
    let all = a.try_acquire(3).await;
    assert!(all.is_ok(), "{all:?}");
    // Once the queue is empty, any session may set a different capacity.
    drop(all);
    fixture.settle().await;
    let more = Semaphore::new(&session, "x", 4).acquire(4, LONG).await;
    assert!(more.is_ok(), "{more:?}");
}

async fn closed_or_expired_session_returns_its_permits(fixture: Fixture) {
    let [a, b, c] = fixture.sessions().await;
    let closing = Semaphore::new(&a, "x", 3).acquire(2, LONG).await;
    let dying = Semaphore::new(&b, "x", 3).acquire(1, LONG).await;
    let closing = closing.unwrap();
    let dying = dying.unwrap();
    let all = Semaphore::new(&c, "x", 3);
    let waiting = fixture.spawn(async move { all.acquire(3, LONG).await });
    fixture.settle().await;
    a.close().await.unwrap();
    b.orphan();
    fixture.settle().await;
    assert!(!waiting.is_done() && !closing.is_held());
    fixture.sleep(TTL * 2).await;
    let all = fixture.join_all([waiting]).await.remove(0);
    assert!(all.unwrap().is_held() && !dying.is_held());
}

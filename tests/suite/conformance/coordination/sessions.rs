//! Sessions: renewal, expiry and release of their keys.

use steadfast::coordination::{Mutex, SessionEnd, SessionOptions};
use steadfast::event::{CoordinationEvent, SessionEvent};

use super::fixture::{Fixture, LONG, TTL};
use super::{coordination_cases, coordination_events};

coordination_cases! {
    close_releases_keys_immediately_and_orphan_at_expiry,
    lock_delay_blocks_successors_after_a_lost_session,
    session_closes_when_its_last_handle_is_dropped,
}

async fn close_releases_keys_immediately_and_orphan_at_expiry(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let held = (
        Mutex::new(&a, "a").lock(LONG).await.unwrap(),
        Mutex::new(&b, "b").lock(LONG).await.unwrap(),
    );
    a.close().await.unwrap();
    assert_eq!(a.close().await, Ok(()));
    assert_eq!(a.end(), Some(SessionEnd::Closed));
    assert_eq!(fixture.keys().await.len(), 1);
    b.orphan();
    assert_eq!(b.ended().await, SessionEnd::Orphaned);
    fixture.settle().await;
    assert_eq!(fixture.keys().await.len(), 1);
    fixture.sleep(TTL * 2).await;
    assert_eq!(fixture.keys().await.len(), 0);
    assert!(!held.0.is_held() && !held.1.is_held());
}

async fn lock_delay_blocks_successors_after_a_lost_session(fixture: Fixture) {
    let options = SessionOptions::ttl(TTL).delay(TTL);
    let a = fixture.coordinator.session(options).await.unwrap();
    let other = Mutex::new(&fixture.session().await, "x");
    let held = Mutex::new(&a, "x").lock(LONG).await.unwrap();
    // The session expires locally before the store notices.
    a.orphan();
    fixture.sleep(TTL).await;
    assert!(!held.is_held());
    let early = other.try_lock().await;
    assert!(early.is_err(), "{early:?}");
    let acquired = other.lock(TTL * 2).await;
    assert!(acquired.is_ok(), "{acquired:?}");
}

async fn session_closes_when_its_last_handle_is_dropped(fixture: Fixture) {
    let options = SessionOptions::ttl(LONG);
    let session = fixture.coordinator.session(options).await.unwrap();
    let held = Mutex::new(&session, "x").lock(LONG).await.unwrap();
    let id = session.id();
    drop(session);
    fixture.settle().await;
    assert!(held.is_held());
    drop(held);
    fixture.settle().await;
    assert_eq!(fixture.store.leases().await, Ok(Vec::new()));
    let removed = CoordinationEvent::Session(SessionEvent::Removed { session: id });
    assert!(coordination_events(&fixture).contains(&removed));
}

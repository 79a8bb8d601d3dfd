//! Barriers that a session holds.

use steadfast::coordination::{Barrier, BarrierError, SessionEnd};
use steadfast::store::{KeyRange, Operation, Transaction};

use super::coordination_cases;
use super::fixture::{Fixture, JoinHandle, LONG, TTL};

coordination_cases! {
    waiters_block_until_the_barrier_is_released,
    crashed_holder_blocks_waiters_until_lease_expires,
    held_barrier_cannot_be_held_again,
    unrelated_writes_do_not_release_waiters,
    one_of_two_concurrent_holds_succeeds,
}

/// Starts a waiter at the barrier.
async fn spawn_waiter(fixture: &Fixture) -> JoinHandle<Result<(), BarrierError>> {
    let barrier = Barrier::new(&fixture.session().await, "x");
    fixture.spawn(async move { barrier.wait(LONG).await })
}

async fn waiters_block_until_the_barrier_is_released(fixture: Fixture) {
    let holder = fixture.session().await;
    let held = Barrier::new(&holder, "x").hold().await.unwrap();
    let waiting = [
        spawn_waiter(&fixture).await,
        spawn_waiter(&fixture).await,
        spawn_waiter(&fixture).await,
    ];
    Barrier::new(&holder, "y").wait(LONG).await.unwrap();
    // A timeout, or the end of its session, fails only that waiter.
    let session = fixture.session().await;
    let failing = Barrier::new(&session, "x");
    let (barrier, within) = ("x".into(), TTL / 8);
    let waited = failing.wait(within).await;
    assert_eq!(waited, Err(BarrierError::TimedOut { barrier, within }));
    let failing = fixture.spawn(async move { failing.wait(LONG).await });
    fixture.settle().await;
    session.close().await.unwrap();
    let (barrier, end) = ("x".into(), SessionEnd::Closed);
    let ended = BarrierError::SessionEnded { barrier, end };
    assert_eq!(fixture.join_all([failing]).await, [Err(ended)]);
    fixture.sleep(TTL * 2).await;
    assert!(!waiting.iter().any(JoinHandle::is_done));
    held.release().await.unwrap();
    // Hold it again, possibly before every waiter has seen the release.
    let again = Barrier::new(&holder, "x").hold().await.unwrap();
    assert!(again.generation() > held.generation());
    let passed = fixture.join_all(waiting).await;
    assert!(passed.iter().all(Result::is_ok), "{passed:?}");
}

async fn crashed_holder_blocks_waiters_until_lease_expires(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let held = Barrier::new(&a, "x").hold().await.unwrap();
    a.orphan();
    let passed = Barrier::new(&b, "x").wait(TTL * 2).await;
    assert_eq!(passed, Ok(()));
    assert!(!held.is_held());
}

async fn held_barrier_cannot_be_held_again(fixture: Fixture) {
    let [a, b] = fixture.sessions().await;
    let held = Barrier::new(&a, "x").hold().await.unwrap();
    let barrier = "x".into();
    let already = Some(BarrierError::AlreadyHeld { barrier });
    assert_eq!(Barrier::new(&a, "x").hold().await.err(), already);
    assert_eq!(Barrier::new(&b, "x").hold().await.err(), already);
    assert_eq!(fixture.keys().await.len(), 1);
    held.release().await.unwrap();
    assert!(Barrier::new(&b, "x").hold().await.is_ok());
}

async fn unrelated_writes_do_not_release_waiters(fixture: Fixture) {
    let holder = fixture.session().await;
    let held = Barrier::new(&holder, "x").hold().await.unwrap();
    let waiting = spawn_waiter(&fixture).await;
    fixture.settle().await;
    let key = fixture.keys().await.remove(0);
    let entry = fixture.store.get(key.as_str()).await.unwrap().unwrap();
    for _ in 0..3 {
        // Rewrite the key with the same value, and create and delete neighbouring keys.
        let beside = format!("{key}-other");
        let put = [
            Operation::put_leased(key.as_str(), &entry.value, holder.id()),
            Operation::put(beside.as_str(), "1"),
        ];
        fixture.store.transact(Transaction::of(put)).await.unwrap();
        fixture.store.delete(KeyRange::key(beside)).await.unwrap();
        fixture.settle().await;
    }
    assert!(!waiting.is_done());
    held.release().await.unwrap();
    assert_eq!(fixture.join_all([waiting]).await, [Ok(())]);
}

async fn one_of_two_concurrent_holds_succeeds(fixture: Fixture) {
    let holders = fixture.sessions::<2>().await.map(|session| {
        let barrier = Barrier::new(&session, "x");
        fixture.spawn(async move { barrier.hold().await })
    });
    let held = fixture.join_all(holders).await;
    assert_eq!(held.iter().filter(|one| one.is_ok()).count(), 1);
    let waiting = spawn_waiter(&fixture).await;
    fixture.settle().await;
    assert!(!waiting.is_done());
    drop(held);
    assert_eq!(fixture.join_all([waiting]).await, [Ok(())]);
}

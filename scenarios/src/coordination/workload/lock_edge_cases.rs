//! Lock edge cases: invalid requests, revocation requests, and deleting a holder's queue
//! entry or lease directly in the store.

use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::{
    Coordinator, LockError, LockGuard, LossCause, MultiLock, Mutex, ReadWriteLock, Semaphore,
    Session, SessionError, SessionOptions,
};
use steadfast::runtime::{Elapsed, timeout};
use steadfast::store::{Consistency, KeyRange, Read};
use steadfast_sim::SimRuntime;

use crate::common::ensure;

/// Timeout for acquiring an uncontended lock.
const WITHIN: Duration = Duration::from_millis(900);

/// Maximum time for a holder to be notified of a change to its lock.
const LEARNS: Duration = Duration::from_secs(6);

/// A client that runs the edge cases with private lock names.
pub(super) struct RareRequests<'a> {
    pub(super) runtime: &'a SimRuntime,
    pub(super) coordinator: &'a Coordinator<SimRuntime>,
    pub(super) session: &'a Session<SimRuntime>,
    pub(super) number: u64,
}

type Guard = LockGuard<SimRuntime>;

impl RareRequests<'_> {
    /// Runs the edge case that `number` selects.
    pub(super) async fn make(&self) {
        match self.number % 5 {
            0 => self.deadlocks().await,
            1 => self.impossible().await,
            2 => self.asked_to_let_go().await,
            3 => self.place_deleted().await,
            _ => self.session_revoked().await,
        }
    }

    fn name(&self) -> Label {
        format!("own/{}/{}", self.session.id().0, self.number).into()
    }

    fn must(&self, holds: bool, invariant: &str, detail: impl std::fmt::Debug) {
        ensure(self.runtime, holds, invariant, detail);
    }

    /// Requests a lock that the session already holds.
    async fn deadlocks(&self) {
        let (session, name) = (self.session, self.name());
        let mutex = Mutex::new(session, &name);
        if let Ok(guard) = mutex.lock(WITHIN).await {
            for again in [mutex.lock(WITHIN).await, mutex.try_lock().await] {
                let refused = matches!(again, Err(LockError::WouldDeadlock { .. }));
                let lost = !guard.is_held();
                self.must(refused || lost, "nobody waits for itself", again);
            }
            // If the release fails, the lock is removed with the session.
            drop(guard.release().await);
            let again = mutex.try_lock().await;
            let refused = matches!(again, Err(LockError::WouldDeadlock { .. }));
            self.must(!refused, "what was let go of can be asked for", &again);
        }
        let book = ReadWriteLock::new(session, &name);
        if let Ok(reads) = book.read(WITHIN).await {
            let upgrade = book.try_write().await;
            let refused = matches!(upgrade, Err(LockError::NoUpgrade { .. }));
            let lost = !reads.is_held();
            self.must(
                refused || lost,
                "a reader does not become a writer",
                upgrade,
            );
        }
    }

    /// Makes requests that can never be granted.
    async fn impossible(&self) {
        let (session, name) = (self.session, self.name());
        let permits = Semaphore::new(session, &name, 2);
        for count in [0, 3] {
            let refused = permits.acquire(count, WITHIN).await;
            let fits = matches!(refused, Err(LockError::Permits { .. }));
            self.must(fits, "as many permits as there are", refused);
        }
        if let Ok(one) = permits.try_acquire(1).await {
            let other = Semaphore::new(session, &name, 3).try_acquire(1).await;
            let fits = other.is_err() || !one.is_held();
            self.must(fits, "all give a semaphore one capacity", other);
            let second = permits.try_acquire(2).await;
            let fits = second.is_err() || !one.is_held();
            self.must(fits, "as many permits as there are", second);
        }
        for count in [0, MultiLock::<SimRuntime>::LOCKS_MAX + 1] {
            let names = (0..count).map(|index| format!("{name}/{index}"));
            let refused = MultiLock::new(session, names).try_lock().await;
            let fits = matches!(refused, Err(LockError::Count { .. }));
            self.must(fits, "as many locks as may be", refused);
        }
        let options = SessionOptions::ttl(WITHIN).delay(WITHIN * 2);
        let refused = self.coordinator.session(options).await;
        let fits = matches!(refused, Err(SessionError::Options { .. }));
        self.must(fits, "a session with a delay that makes sense", refused);
    }

    async fn other(&self, ttl: Duration) -> Option<Session<SimRuntime>> {
        self.coordinator
            .session(SessionOptions::ttl(ttl))
            .await
            .ok()
    }

    /// Checks that a holder is notified when another session requests revocation.
    async fn asked_to_let_go(&self) {
        let name = self.name();
        let Some(other) = self.other(LEARNS * 2).await else {
            return;
        };
        let Ok(guard) = Mutex::new(self.session, &name).lock(WITHIN).await else {
            return;
        };
        let Ok(asked) = Mutex::new(&other, &name).request_revocation().await else {
            return;
        };
        let fits = asked == 1 || !guard.is_held();
        self.must(fits, "all holders are asked to let go", asked);
        let Some(told) = self.hears(|| guard.revocation_requested()).await else {
            return;
        };
        let fits = told.is_ok() || !guard.is_held() || !other.is_alive();
        self.must(fits, "a holder learns that it is to let go", &guard);
        drop(guard.release().await);
        drop(other.close().await);
    }

    /// Deletes the holder's queue entry from the store.
    async fn place_deleted(&self) {
        let Ok(guard) = Mutex::new(self.session, self.name()).lock(WITHIN).await else {
            return;
        };
        let store = self.coordinator.store();
        let Ok(all) = store.read(Read::new(KeyRange::all())).await else {
            return;
        };
        let place = all.entries.iter().find(|entry| {
            entry.create_revision == guard.token().0 && entry.lease == Some(self.session.id())
        });
        let deleted = match place {
            Some(place) => store.delete(KeyRange::key(&place.key)).await,
            None => return self.must(!guard.is_held(), "what is held is in the store", &guard),
        };
        if deleted.is_ok() {
            self.learns_of_its_loss(&guard).await;
        }
    }

    /// Revokes the lease of the holder's session.
    async fn session_revoked(&self) {
        let Some(other) = self.other(LEARNS).await else {
            return;
        };
        let Ok(guard) = Mutex::new(&other, self.name()).lock(WITHIN).await else {
            return;
        };
        if self.coordinator.store().revoke(other.id()).await.is_err() {
            return;
        }
        self.learns_of_its_loss(&guard).await;
        let ended = timeout(self.runtime, LEARNS, other.ended()).await;
        let fits = ended.is_ok() && ended.ok() == other.end() && !other.is_alive();
        self.must(fits, "a session that was revoked ends", &other);
    }

    /// Waits for a notification, with a timeout. Returns `None` if it could not have
    /// arrived: a watch lags with the local replica, which stalls while its disk does.
    async fn hears<F: Future>(&self, news: impl Fn() -> F) -> Option<Result<F::Output, Elapsed>> {
        let heard = timeout(self.runtime, LEARNS, news()).await;
        if heard.is_ok() {
            return Some(heard);
        }
        let (store, read) = (
            self.coordinator.store(),
            Read::new(KeyRange::all()).limit(0),
        );
        let newest = store.read(read.clone()).await.ok()?.revision;
        let own = store.read(read.consistency(Consistency::Local)).await;
        if own.ok()?.revision < newest {
            return None;
        }
        // The disk may have only just recovered.
        Some(timeout(self.runtime, WITHIN, news()).await)
    }

    async fn learns_of_its_loss(&self, guard: &Guard) {
        let Some(lost) = self.hears(|| guard.lost()).await else {
            return;
        };
        let fits = matches!(lost, Ok(LossCause::Removed | LossCause::Session(_)));
        self.must(
            fits && !guard.is_held(),
            "a holder learns of its loss",
            (lost, guard),
        );
        let released = guard.release().await;
        self.must(released.is_err(), "what is lost is not released", released);
    }
}

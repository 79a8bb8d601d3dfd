//! Hand-written locks over a store, with one planted bug each. They emit the same events as
//! the library's.

use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::{Coordinator, FencingToken, LockKind, Session, SessionOptions};
use steadfast::event::{CoordinationEvent, Event, LockEvent};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, Observer as _, Timestamp, timeout};
use steadfast::store::{
    Compare, KeyRange, Operation, Order, Read, Revision, Store, TransactError, Transaction,
};
use steadfast_sim::SimRuntime;

use super::LONG;
use crate::coordination::workload::{
    FINAL_TIMEOUT, FencedResources, millis, pause, probe_in_session,
};

const LOCKS: [&str; 2] = ["left", "right"];

/// A session TTL so short that a brief outage makes the session expire.
const SHORT: Duration = Duration::from_millis(600);

/// Polling interval of a request.
const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// A bug planted in a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum LockBug {
    /// Checks that the lock is free and then takes it, non-atomically.
    ChecksThenTakes,
    /// A release deletes the key regardless of its owner, and is repeated after a delay.
    ReleasesAnyHolder,
    /// Excludes requests for different locks instead of requests for the same lock.
    Inverted,
    /// A timed-out request stays in the queue.
    StaysQueued,
    /// Starts its watch after reading the queue, and misses changes in between.
    MissesWakeUps,
    /// Derives fencing tokens from the node's clock.
    CountsByClock,
    /// Does not check whether its session has expired.
    OutlivesItsSession,
}

impl LockBug {
    /// Returns whether requests queue, as opposed to retrying.
    const fn queues(self) -> bool {
        match self {
            Self::StaysQueued
            | Self::MissesWakeUps
            | Self::CountsByClock
            | Self::OutlivesItsSession => true,
            Self::ChecksThenTakes | Self::ReleasesAnyHolder | Self::Inverted => false,
        }
    }
}

/// All broken locks are mutexes.
const KIND: LockKind = LockKind::Mutex;

impl LockBug {
    /// Acquires locks until the workload is closed.
    ///
    /// Released capsules of `double_grant` depend on the number and order of the random draws.
    pub(super) async fn run(
        self,
        context: Context<SimRuntime>,
        name: &'static str,
        coordinator: Coordinator<SimRuntime>,
    ) {
        let runtime = context.runtime();
        let mut rng = runtime.stream(name);
        let expires = self == Self::OutlivesItsSession;
        let (ttl, hold_max) = if expires { (SHORT, 1_500) } else { (LONG, 250) };
        loop {
            pause(runtime, &mut rng, 200).await;
            let Ok(session) = coordinator.session(SessionOptions::ttl(ttl)).await else {
                continue;
            };
            for _ in 0..1 + rng.below(8) {
                if !session.is_alive() {
                    break;
                }
                if runtime.shared_state::<FencedResources>().is_closing() {
                    // Keep the session alive, so that any leaked entry stays in the queue.
                    std::future::pending::<()>().await;
                }
                let name = LOCKS[usize::from(rng.next_u64() % 9 == 2)];
                let [within, _, hold, _] = [2_000, 1, hold_max, 1].map(|max| millis(&mut rng, max));
                let request = self.request(&session, runtime, name);
                if let Some(guard) = request.acquire(within).await {
                    runtime.sleep(hold).await;
                    guard.release().await;
                }
                runtime.sleep(millis(&mut rng, 80)).await;
            }
            match rng.below(4) {
                // If this fails, the session expires.
                0 | 1 => drop(session.close().await),
                2 => session.orphan(),
                _ => drop(session),
            }
        }
    }

    /// Returns whether every lock can be acquired in turn.
    pub(super) async fn is_available(self, coordinator: Coordinator<SimRuntime>) -> bool {
        let runtime = coordinator.node().runtime();
        let probe = |session| async move {
            for name in LOCKS {
                let guard = self
                    .request(&session, runtime, name)
                    .acquire(FINAL_TIMEOUT)
                    .await;
                guard.ok_or("the lock is not available")?.release().await;
            }
            Ok(())
        };
        probe_in_session(&coordinator, probe).await
    }

    fn request(
        self,
        session: &Session<SimRuntime>,
        runtime: &SimRuntime,
        name: &'static str,
    ) -> Request {
        let suffix = if self.queues() {
            format!("{}-{}", session.id(), runtime.now().0)
        } else {
            "taken".to_owned()
        };
        Request {
            session: session.clone(),
            runtime: runtime.clone(),
            bug: self,
            name,
            key: format!("{}{suffix}", key_prefix(name)),
        }
    }
}

/// A request for a broken lock.
struct Request {
    session: Session<SimRuntime>,
    runtime: SimRuntime,
    bug: LockBug,
    name: &'static str,
    key: String,
}

fn key_prefix(name: &str) -> String {
    format!("homemade/{name}/")
}

impl Request {
    fn store(&self) -> &Store {
        self.session.store()
    }

    fn put(&self) -> Operation {
        Operation::put_leased(self.key.as_str(), "here", self.session.id())
    }

    fn emit(&self, event: LockEvent) {
        self.runtime
            .observe(&Event::Coordination(CoordinationEvent::Lock(event)));
    }

    /// Acquires the lock, waiting at most `within`.
    async fn acquire(self, within: Duration) -> Option<Guard> {
        let started_at = self.runtime.now();
        let deadline = started_at + within;
        let lock = Label::from(self.name);
        let kind = KIND;
        let session = self.session.id();
        self.emit(LockEvent::Requested {
            lock: lock.clone(),
            kind,
            session,
        });
        let created = if self.bug.queues() {
            self.wait_in_queue(deadline).await
        } else {
            self.take(deadline).await
        };
        let Some(created) = created else {
            let why = "it has given up".into();
            self.emit(LockEvent::Refused {
                lock,
                kind,
                session,
                why,
            });
            return None;
        };
        let token = if self.bug == LockBug::CountsByClock {
            self.runtime.unix_time().as_micros() as u64
        } else {
            created.0
        };
        let guard = Guard {
            lock: self,
            token: FencingToken(Revision(token)),
            created,
            since: started_at,
            released: false,
        };
        guard.emit_grant(guard.lock.runtime.now().since(started_at));
        Some(guard)
    }

    /// Polls until the lock's single key is free, and creates it.
    async fn take(&self, deadline: Timestamp) -> Option<Revision> {
        while self.runtime.now() < deadline {
            let condition = match self.bug {
                LockBug::Inverted => {
                    let others = LOCKS.into_iter().filter(|other| *other != self.name);
                    others
                        .map(|other| Compare::empty(KeyRange::prefix(key_prefix(other))))
                        .collect()
                }
                LockBug::ChecksThenTakes => {
                    let free = self.store().get(self.key.as_str()).await;
                    if free.is_ok_and(|found| found.is_none()) {
                        Vec::new()
                    } else {
                        self.runtime.sleep(POLL_INTERVAL).await;
                        continue;
                    }
                }
                LockBug::ReleasesAnyHolder
                | LockBug::StaysQueued
                | LockBug::MissesWakeUps
                | LockBug::CountsByClock
                | LockBug::OutlivesItsSession => vec![Compare::missing(self.key.as_str())],
            };
            let change = Transaction::when(condition).then([self.put()]);
            match self.store().transact(change).await {
                Ok(done) if done.succeeded => return Some(done.revision),
                // The write is indeterminate, so abandon the session.
                Err(TransactError::Unknown(_)) => {
                    self.session.orphan();
                    return None;
                }
                Ok(_) | Err(_) => self.runtime.sleep(POLL_INTERVAL).await,
            }
        }
        None
    }

    async fn wait_in_queue(&self, deadline: Timestamp) -> Option<Revision> {
        let entered = self.store().transact(Transaction::of([self.put()])).await;
        if entered.is_err() {
            self.session.orphan();
            return None;
        }
        loop {
            let range = KeyRange::prefix(key_prefix(self.name));
            let read = Read::new(range.clone()).order(Order::CreateRevision);
            let mut first = None;
            if let Ok(reading) = self.store().read(read).await {
                first = reading.entries.into_iter().next();
            }
            if let Some(first) = first
                && first.key.to_string() == self.key
            {
                return Some(first.create_revision);
            }
            let rest = deadline.since(self.runtime.now());
            if rest.is_zero() || !self.session.is_alive() {
                self.emit(LockEvent::Withdrawn {
                    lock: self.name.into(),
                    kind: KIND,
                    session: self.session.id(),
                    token: None,
                });
                if self.bug != LockBug::StaysQueued {
                    self.leave(None).await;
                }
                return None;
            }
            if self.bug != LockBug::MissesWakeUps {
                self.runtime.sleep(POLL_INTERVAL.min(rest)).await;
            } else if let Ok(mut watch) = self.store().watch(range).await {
                // The predecessor may already have released the lock.
                timeout(&self.runtime, rest * 100, watch.next()).await.ok();
            }
        }
    }

    async fn leave(&self, created: Option<Revision>) {
        let gone = Operation::delete(self.key.as_str());
        let condition = created.map(|at| Compare::create_revision(self.key.as_str(), at));
        let change = Transaction::when(condition).then([gone]);
        while let Err(TransactError::Unknown(_)) = self.store().transact(change.clone()).await {
            self.runtime.sleep(POLL_INTERVAL * 10).await;
        }
        self.emit(LockEvent::Removed {
            lock: self.name.into(),
            session: self.session.id(),
            token: None,
        });
    }
}

/// A guard for a held broken lock.
struct Guard {
    lock: Request,
    token: FencingToken,
    created: Revision,
    since: Timestamp,
    released: bool,
}

impl Drop for Guard {
    /// Emits the release event even if the holder is killed.
    fn drop(&mut self) {
        self.emit_release();
    }
}

impl Guard {
    fn emit_grant(&self, waited: Duration) {
        self.lock.emit(LockEvent::Granted {
            lock: Label::from(self.lock.name),
            kind: KIND,
            session: self.lock.session.id(),
            token: self.token,
            waited,
            queue: 1,
        });
    }

    fn emit_release(&mut self) {
        if std::mem::replace(&mut self.released, true) {
            return;
        }
        self.lock.emit(LockEvent::Released {
            lock: Label::from(self.lock.name),
            kind: KIND,
            session: self.lock.session.id(),
            token: self.token,
            held: self.lock.runtime.now().since(self.since),
        });
    }

    async fn release(mut self) {
        self.emit_release();
        let releases_any_holder = self.lock.bug == LockBug::ReleasesAnyHolder;
        let created = (!releases_any_holder).then_some(self.created);
        self.lock.leave(created).await;
        if releases_any_holder {
            self.lock.runtime.sleep(POLL_INTERVAL * 10).await;
            self.lock.leave(created).await;
        }
    }
}

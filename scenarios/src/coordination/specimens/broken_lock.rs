//! Hand-written locks over a store, with one planted bug each. They emit the same events as
//! the library's.

use std::time::Duration;

use steadfast::coordination::{Coordinator, LockKind};
use steadfast::event::CoordinationEvent::Lock;
use steadfast::event::LockEvent;
use steadfast::runtime::{Clock as _, EntropyStream, Timestamp, timeout};
use steadfast::store::{Compare, KeyRange, Order, Read, Revision, TransactError};
use steadfast_sim::Simulated as _;

use super::LONG;
use super::participant::{OnDrop, Participant};
use crate::coordination::workload::{FINAL_TIMEOUT, FencedResources, millis, probe_in_session};

const LOCKS: [&str; 2] = ["left", "right"];

/// All broken locks are mutexes.
const KIND: LockKind = LockKind::Mutex;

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

    /// Acquires locks until the workload is closed.
    ///
    /// Released capsules of `double_grant` depend on the number and order of the random draws.
    pub(super) async fn run(self, coordinator: Coordinator, mut rng: EntropyStream) {
        let runtime = coordinator.node().simulator();
        let expires = self == Self::OutlivesItsSession;
        let (ttl, hold_max) = if expires { (SHORT, 1_500) } else { (LONG, 250) };
        loop {
            let client = Participant::open(&coordinator, self, ttl, 200, &mut rng).await;
            for _ in 0..1 + rng.below(8) {
                if !client.session.is_alive() {
                    break;
                }
                if runtime.shared_state::<FencedResources>().is_closing() {
                    // Keep the session alive, so that any leaked entry stays in the queue.
                    std::future::pending::<()>().await;
                }
                let name = LOCKS[usize::from(rng.next_u64() % 9 == 2)];
                let [within, _, hold, _] = [2_000, 1, hold_max, 1].map(|max| millis(&mut rng, max));
                client.use_lock(name, within, hold).await;
                runtime.sleep(millis(&mut rng, 80)).await;
            }
            match rng.below(4) {
                // If this fails, the session expires.
                0 | 1 => drop(client.session.close().await),
                2 => client.session.orphan(),
                _ => drop(client),
            }
        }
    }

    /// Returns whether every lock can be acquired in turn.
    pub(super) async fn is_available(self, coordinator: Coordinator) -> bool {
        let runtime = coordinator.node().simulator().clone();
        let probe = |session| async move {
            let client = Participant {
                runtime,
                session,
                bug: self,
            };
            for name in LOCKS {
                let used = client.use_lock(name, FINAL_TIMEOUT, Duration::ZERO).await;
                used.ok_or("the lock is not available")?;
            }
            Ok(())
        };
        probe_in_session(&coordinator, probe).await
    }
}

fn key_prefix(name: &str) -> String {
    format!("homemade/{name}/")
}

impl Participant<LockBug> {
    /// Acquires a lock, holds it for a while and releases it. Returns `None` if it is not granted
    /// `within` the timeout.
    async fn use_lock(&self, name: &'static str, within: Duration, hold: Duration) -> Option<()> {
        let (session, started_at) = (self.session.id(), self.runtime.now());
        self.emit(Lock(LockEvent::Requested {
            lock: name.into(),
            kind: KIND,
            session,
        }));
        let mut key = key_prefix(name);
        let created = if self.bug.queues() {
            key += &format!("{session}-{}", started_at.0);
            self.wait_in_queue(name, &key, started_at + within).await
        } else {
            key += "taken";
            self.take(name, &key, started_at + within).await
        };
        let Some(created) = created else {
            self.emit(Lock(LockEvent::Refused {
                lock: name.into(),
                kind: KIND,
                session,
                why: "it has given up".into(),
            }));
            return None;
        };
        let token = self.token(created, self.bug == LockBug::CountsByClock);
        self.emit(Lock(LockEvent::Granted {
            lock: name.into(),
            kind: KIND,
            session,
            token,
            waited: self.runtime.now().since(started_at),
            queue: 1,
        }));
        let guard = OnDrop(|| {
            self.emit(Lock(LockEvent::Released {
                lock: name.into(),
                kind: KIND,
                session,
                token,
                held: self.runtime.now().since(started_at),
            }));
        });
        self.runtime.sleep(hold).await;
        drop(guard);
        let own = (self.bug != LockBug::ReleasesAnyHolder).then_some(created);
        self.remove(name, &key, own).await;
        if own.is_none() {
            self.runtime.sleep(POLL_INTERVAL * 10).await;
            self.remove(name, &key, None).await;
        }
        Some(())
    }

    /// Polls until the lock's single key is free, and creates it.
    async fn take(&self, name: &str, key: &str, deadline: Timestamp) -> Option<Revision> {
        while self.runtime.now() < deadline {
            let created = if self.bug == LockBug::Inverted {
                let other = LOCKS[usize::from(name == LOCKS[0])];
                let is_free = Compare::empty(KeyRange::prefix(key_prefix(other)));
                self.put_if(Some(is_free), key).await
            } else {
                self.create(key, self.bug == LockBug::ChecksThenTakes).await
            };
            match created {
                Ok(Some(revision)) => return Some(revision),
                // The write is indeterminate, so abandon the session.
                Err(TransactError::Unknown(_)) => {
                    self.session.orphan();
                    return None;
                }
                Ok(None) | Err(_) => self.runtime.sleep(POLL_INTERVAL).await,
            }
        }
        None
    }

    async fn wait_in_queue(&self, name: &str, key: &str, deadline: Timestamp) -> Option<Revision> {
        if self.put_if(None, key).await.is_err() {
            self.session.orphan();
            return None;
        }
        loop {
            let range = KeyRange::prefix(key_prefix(name));
            let read = Read::new(range.clone()).order(Order::CreateRevision);
            if let Ok(reading) = self.store().read(read).await
                && let Some(first) = reading.into_first()
                && first.key.to_string() == key
            {
                return Some(first.create_revision);
            }
            let rest = deadline.since(self.runtime.now());
            if rest.is_zero() || !self.session.is_alive() {
                self.emit(Lock(LockEvent::Withdrawn {
                    lock: name.into(),
                    kind: KIND,
                    session: self.session.id(),
                    token: None,
                }));
                if self.bug != LockBug::StaysQueued {
                    self.remove(name, key, None).await;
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

    async fn remove(&self, name: &str, key: &str, created: Option<Revision>) {
        while let Err(TransactError::Unknown(_)) = self.delete(key, created).await {
            self.runtime.sleep(POLL_INTERVAL * 10).await;
        }
        self.emit(Lock(LockEvent::Removed {
            lock: name.into(),
            session: self.session.id(),
            token: None,
        }));
    }
}

//! Hand-written elections over a store, with one planted bug each. They emit the same
//! events as the library's.

use std::time::Duration;

use steadfast::coordination::{Coordinator, FencingToken};
use steadfast::event::CoordinationEvent::Election;
use steadfast::event::ElectionEvent;
use steadfast::runtime::{Clock as _, EntropyStream, timeout};
use steadfast::store::{KeyRange, Read, Revision};

use super::LONG;
use super::participant::{OnDrop, Participant};
use crate::coordination::workload::millis;

/// The election's name, and its leader key.
const NAME: &str = "homemade";
const KEY: &str = "homemade/leader";

/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// Timeout of an observer's read.
const READ_TIMEOUT: Duration = Duration::from_millis(40);

/// A bug planted in an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ElectionBug {
    /// Checks that there is no leader and then becomes leader, non-atomically.
    ChecksThenLeads,
    /// Derives terms from the clock of the leader's node.
    CountsByClock,
    /// An observer whose read fails reports the first state that it saw.
    ReportsStaleLeader,
}

impl ElectionBug {
    /// Alternately observes the election and campaigns, until the workload is closed.
    pub(super) async fn run(self, coordinator: Coordinator, mut rng: EntropyStream) {
        loop {
            let participant = Participant::open(&coordinator, self, LONG, 200, &mut rng).await;
            for _ in 0..1 + rng.below(4) {
                // Observer IDs must be unique on this node.
                participant.watch(rng.next_u64(), &mut rng).await;
                participant.campaign(&mut rng).await;
            }
        }
    }
}

impl Participant<ElectionBug> {
    /// Observes the election for a while, using `observer` as the observer ID.
    async fn watch(&self, observer: u64, rng: &mut EntropyStream) {
        let mut first = None;
        let mut reported = None;
        for _ in 0..rng.below(16) {
            let result = timeout(&self.runtime, READ_TIMEOUT, self.read()).await;
            let past = first.filter(|_| self.bug == ElectionBug::ReportsStaleLeader);
            let seen = result.ok().flatten().or(past);
            first = first.or(seen);
            if let Some((term, revision)) = seen
                && reported != Some(term)
            {
                self.emit(Election(ElectionEvent::Observed {
                    election: NAME.into(),
                    observer,
                    term,
                    revision,
                }));
                reported = Some(term);
            }
            self.runtime.sleep(millis(rng, 60)).await;
        }
    }

    /// Reads the current term and the store revision.
    async fn read(&self) -> Option<(Option<FencingToken>, Revision)> {
        let read = Read::new(KeyRange::key(KEY));
        let found = self.store().read(read).await.ok()?;
        let revision = found.revision;
        let leader = found.into_first();
        let term = leader.map(|entry| FencingToken(entry.create_revision));
        Some((term, revision))
    }

    /// Campaigns for a limited time and, if elected, leads for a while.
    async fn campaign(&self, rng: &mut EntropyStream) {
        let started_at = self.runtime.now();
        let within = millis(rng, 2_000);
        let checks_first = self.bug == ElectionBug::ChecksThenLeads;
        let created = loop {
            if self.runtime.now().since(started_at) > within || !self.session.is_alive() {
                return;
            }
            match self.create(KEY, checks_first).await {
                Ok(Some(created)) => break created,
                Ok(None) | Err(_) => self.runtime.sleep(POLL_INTERVAL).await,
            }
        };
        let term = self.token(created, self.bug == ElectionBug::CountsByClock);
        let (session, elected_at) = (self.session.id(), self.runtime.now());
        self.emit(Election(ElectionEvent::Elected {
            election: NAME.into(),
            session,
            term,
            waited: elected_at.since(started_at),
        }));
        let leadership = OnDrop(|| {
            self.emit(Election(ElectionEvent::Resigned {
                election: NAME.into(),
                session,
                term,
                led: self.runtime.now().since(elected_at),
            }));
        });
        self.runtime.sleep(millis(rng, 200)).await;
        drop(leadership);
        // If the delete fails, the key is removed with the session.
        drop(self.delete(KEY, Some(created)).await);
    }
}

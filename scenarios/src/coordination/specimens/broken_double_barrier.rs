//! A hand-written double barrier over a store, with one planted bug. It emits the same
//! events as the library's.

use std::time::Duration;

use steadfast::coordination::Coordinator;
use steadfast::event::BarrierEvent;
use steadfast::event::CoordinationEvent::Barrier;
use steadfast::runtime::{Clock as _, EntropyStream};
use steadfast::store::{Compare, KeyRange, Operation, Read, Revision, Transaction};
use steadfast_sim::__private::notes::Leaving;

use super::participant::Participant;
use crate::coordination::workload::{TTL, millis};

/// Name of the barrier.
const ROUND: &str = "round";

/// Number of participants: two per node.
const EXPECTED: u64 = 6;

/// The key of the current generation, and the prefix of its participant keys.
const GENERATION: &str = "homemade/generation";
const PARTICIPANTS: &str = "homemade/place";

/// Polling interval of a waiter.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A bug planted in a double barrier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DoubleBarrierBug {
    /// A participant that times out leaves its key behind.
    CountsTimedOut,
    /// A reset does not notify the waiters.
    DropsWaiters,
}

impl DoubleBarrierBug {
    /// Enters and leaves or resets the barrier, with a new session each time, until the workload is
    /// closed.
    pub(super) async fn run(self, coordinator: Coordinator, mut rng: EntropyStream) {
        loop {
            let participant = Participant::open(&coordinator, self, TTL, 150, &mut rng).await;
            let within = match self {
                Self::CountsTimedOut => millis(&mut rng, 400),
                // In effect, wait until notified.
                Self::DropsWaiters => Duration::from_secs(60),
            };
            if self == Self::DropsWaiters && rng.below(6) == 0 {
                participant.reset().await;
            } else if let Some(generation) = participant.enter(within).await {
                participant.runtime.sleep(millis(&mut rng, 100)).await;
                participant.leave(generation).await;
            }
        }
    }
}

fn participants_prefix(generation: Revision) -> String {
    format!("{PARTICIPANTS}/{}/", generation.0)
}

impl Participant<DoubleBarrierBug> {
    /// Returns the number of participant keys in a generation.
    async fn count(&self, generation: Revision) -> u64 {
        let read = Read::new(KeyRange::prefix(participants_prefix(generation)));
        let found = self.store().read(read).await;
        found.map_or(0, |found| found.entries.len() as u64)
    }

    /// Returns the current generation, creating one if there is none.
    async fn current(&self) -> Option<Revision> {
        let begin = Transaction::when([Compare::missing(GENERATION)])
            .then([Operation::put(GENERATION, "")]);
        self.store().transact(begin).await.ok()?;
        let found = self.store().get(GENERATION).await.ok()??;
        Some(found.create_revision)
    }

    async fn enter(&self, within: Duration) -> Option<Revision> {
        let deadline = self.runtime.now() + within;
        let generation = self.current().await?;
        let session = self.session.id();
        let key = format!("{}{}", participants_prefix(generation), session.0);
        let same = Compare::create_revision(GENERATION, generation);
        self.put_if(Some(same), &key).await.ok()??;
        self.emit(Barrier(BarrierEvent::Arrived {
            barrier: ROUND.into(),
            session,
            generation,
            arrived: self.count(generation).await,
            expected: EXPECTED,
        }));
        while self.runtime.now() < deadline {
            if self.count(generation).await >= EXPECTED {
                self.emit(Barrier(BarrierEvent::Passed {
                    barrier: ROUND.into(),
                    session,
                    generation,
                }));
                return Some(generation);
            }
            self.runtime.sleep(POLL_INTERVAL).await;
        }
        self.emit(Barrier(BarrierEvent::Withdrawn {
            barrier: ROUND.into(),
            session,
            generation: Some(generation),
        }));
        self.emit(Barrier(BarrierEvent::Refused {
            barrier: ROUND.into(),
            session,
            why: "timed out".into(),
        }));
        // Keep the session, and with it the stale key, alive for a while.
        self.runtime.sleep(within).await;
        None
    }

    async fn leave(&self, generation: Revision) {
        let barrier = ROUND;
        let session = self.session.id();
        self.runtime.note(Leaving { barrier, session }.to_string());
        // If the delete fails, the key is removed with the session.
        let key = format!("{}{}", participants_prefix(generation), session.0);
        drop(self.delete(&key, None).await);
        for _ in 0..40 {
            if self.count(generation).await == 0 {
                self.emit(Barrier(BarrierEvent::Left {
                    barrier: barrier.into(),
                    session,
                    generation,
                }));
                break;
            }
            self.runtime.sleep(POLL_INTERVAL).await;
        }
        // If this fails, another participant ends the generation.
        drop(self.delete(GENERATION, Some(generation)).await);
    }

    async fn reset(&self) {
        let Ok(Some(found)) = self.store().get(GENERATION).await else {
            return;
        };
        let generation = found.create_revision;
        if self.delete(GENERATION, Some(generation)).await == Ok(true) {
            self.emit(Barrier(BarrierEvent::Reset {
                barrier: ROUND.into(),
                generation,
            }));
        }
    }
}

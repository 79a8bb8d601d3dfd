//! A hand-written double barrier over a store, with one planted bug. It emits the same
//! events as the library's.

use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::{Coordinator, Session, SessionOptions};
use steadfast::event::{BarrierEvent, CoordinationEvent, Event};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, Observer as _};
use steadfast::store::{Compare, KeyRange, Operation, Read, Revision, Transaction};
use steadfast_sim::__private::notes::Leaving;
use steadfast_sim::SimRuntime;

use crate::coordination::workload::{TTL, millis, pause};

/// Name of the barrier.
const ROUND: &str = "round";

/// Number of participants: one per node.
const EXPECTED: u64 = 3;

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

/// Uses the barrier, with a new session each time, until the workload is closed.
pub(super) async fn use_broken_double_barrier(
    context: Context<SimRuntime>,
    coordinator: Coordinator<SimRuntime>,
    bug: DoubleBarrierBug,
) {
    let runtime = context.runtime();
    let mut rng = runtime.stream("mustering");
    loop {
        pause(runtime, &mut rng, 150).await;
        if let Ok(session) = coordinator.session(SessionOptions::ttl(TTL)).await {
            let participant = BrokenDoubleBarrier {
                runtime,
                session: &session,
                bug,
            };
            participant.run(&mut rng).await;
        }
    }
}

/// A participant with one session.
struct BrokenDoubleBarrier<'a> {
    runtime: &'a SimRuntime,
    session: &'a Session<SimRuntime>,
    bug: DoubleBarrierBug,
}

fn participants_prefix(generation: Revision) -> String {
    format!("{PARTICIPANTS}/{}/", generation.0)
}

impl BrokenDoubleBarrier<'_> {
    fn emit(&self, event: BarrierEvent) {
        let event = Event::Coordination(CoordinationEvent::Barrier(event));
        self.runtime.observe(&event);
    }

    /// Enters and leaves the barrier once, or resets it.
    async fn run(&self, rng: &mut EntropyStream) {
        if self.bug == DoubleBarrierBug::DropsWaiters && rng.below(6) == 0 {
            self.reset().await;
            return;
        }
        let within = match self.bug {
            DoubleBarrierBug::CountsTimedOut => millis(rng, 400),
            // In effect, wait until notified.
            DoubleBarrierBug::DropsWaiters => Duration::from_secs(60),
        };
        if let Some(generation) = self.enter(within).await {
            self.runtime.sleep(millis(rng, 100)).await;
            self.leave(generation).await;
        }
    }

    /// Returns the number of participant keys in a generation.
    async fn count(&self, generation: Revision) -> u64 {
        let read = Read::new(KeyRange::prefix(participants_prefix(generation)));
        let found = self.session.store().read(read).await;
        found.map_or(0, |found| found.entries.len() as u64)
    }

    /// Returns the current generation, creating one if there is none.
    async fn current(&self) -> Option<Revision> {
        let begin = Transaction::when([Compare::missing(GENERATION)])
            .then([Operation::put(GENERATION, "")]);
        self.session.store().transact(begin).await.ok()?;
        let found = self.session.store().get(GENERATION).await.ok()??;
        Some(found.create_revision)
    }

    async fn enter(&self, within: Duration) -> Option<Revision> {
        let deadline = self.runtime.now() + within;
        let generation = self.current().await?;
        let barrier = Label::from(ROUND);
        let session = self.session.id();
        let key = format!("{}{}", participants_prefix(generation), session.0);
        let same = Compare::create_revision(GENERATION, generation);
        let arrive = Transaction::when([same]).then([Operation::put_leased(key, "", session)]);
        let arrived = self.session.store().transact(arrive).await.ok()?;
        if !arrived.succeeded {
            return None;
        }
        self.emit(BarrierEvent::Arrived {
            barrier: barrier.clone(),
            session,
            generation,
            arrived: self.count(generation).await,
            expected: EXPECTED,
        });
        while self.runtime.now() < deadline {
            if self.count(generation).await >= EXPECTED {
                self.emit(BarrierEvent::Passed {
                    barrier,
                    session,
                    generation,
                });
                return Some(generation);
            }
            self.runtime.sleep(POLL_INTERVAL).await;
        }
        self.emit(BarrierEvent::Withdrawn {
            barrier: barrier.clone(),
            session,
            generation: Some(generation),
        });
        self.emit(BarrierEvent::Refused {
            barrier,
            session,
            why: "timed out".into(),
        });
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
        drop(self.session.store().delete(KeyRange::key(key)).await);
        for _ in 0..40 {
            if self.count(generation).await == 0 {
                self.emit(BarrierEvent::Left {
                    barrier: barrier.into(),
                    session,
                    generation,
                });
                break;
            }
            self.runtime.sleep(POLL_INTERVAL).await;
        }
        self.end(generation).await;
    }

    /// Ends a generation if it is still current. Returns whether this call is known to have
    /// ended it.
    async fn end(&self, generation: Revision) -> bool {
        let same = Compare::create_revision(GENERATION, generation);
        let end = Transaction::when([same]).then([Operation::delete(GENERATION)]);
        let ended = self.session.store().transact(end).await;
        ended.is_ok_and(|ended| ended.succeeded)
    }

    async fn reset(&self) {
        let found = self.session.store().get(GENERATION).await;
        let Ok(Some(found)) = found else {
            return;
        };
        let generation = found.create_revision;
        if self.end(generation).await {
            self.emit(BarrierEvent::Reset {
                barrier: ROUND.into(),
                generation,
            });
        }
    }
}

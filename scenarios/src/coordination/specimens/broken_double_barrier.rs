//! A hand-written double barrier over a store, with one planted bug. It emits the same
//! events as the library's.

use std::time::Duration;

use steadfast::Label;
use steadfast::coordination::{Coordinator, Session, SessionOptions};
use steadfast::event::{BarrierEvent, CoordinationEvent, Event};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, Observer as _};
use steadfast::store::{Compare, KeyRange, Operation, Read, Revision, Transaction};
use steadfast_sim::SimRuntime;
use steadfast_sim::check::Leaving;

use crate::coordination::workload::{FencedResources, TTL, millis};

/// Name of the barrier.
const ROUND: &str = "round";

/// Number of participants: one per node.
const EXPECTED: u64 = 3;

/// The key of the current generation, and the prefix of its participant keys.
const GENERATION: &str = "homemade/generation";
const PLACES: &str = "homemade/place";

/// Polling interval of a waiter.
const PACE: Duration = Duration::from_millis(25);

/// A bug planted in a double barrier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DoubleBarrierBug {
    /// A participant that times out leaves its key behind.
    CountsGhosts,
    /// A reset does not notify the waiters.
    ForgetsWhoWaits,
}

/// Uses the barrier, with a new session each time, until the workload is closed.
pub(super) async fn use_broken_double_barrier(
    context: Context<SimRuntime>,
    coordinator: Coordinator<SimRuntime>,
    bug: DoubleBarrierBug,
) {
    let runtime = context.runtime();
    let mut draw = runtime.stream("mustering");
    let guards = runtime.shared_state::<FencedResources>();
    while !guards.is_closing() {
        runtime.sleep(millis(&mut draw, 150)).await;
        if let Ok(session) = coordinator.session(SessionOptions::ttl(TTL)).await {
            let use_broken_double_barrier = BrokenDoubleBarrier {
                runtime,
                session: &session,
                bug,
            };
            use_broken_double_barrier.play(&mut draw).await;
        }
    }
    std::future::pending::<()>().await;
}

/// A participant with one session.
struct BrokenDoubleBarrier<'a> {
    runtime: &'a SimRuntime,
    session: &'a Session<SimRuntime>,
    bug: DoubleBarrierBug,
}

fn places(generation: Revision) -> String {
    format!("{PLACES}/{}/", generation.0)
}

impl BrokenDoubleBarrier<'_> {
    fn announce(&self, event: BarrierEvent) {
        let event = Event::Coordination(CoordinationEvent::Barrier(event));
        self.runtime.observe(&event);
    }

    /// Enters and leaves the barrier once, or resets it.
    async fn play(&self, draw: &mut EntropyStream) {
        if self.bug == DoubleBarrierBug::ForgetsWhoWaits && draw.below(6) == 0 {
            self.reset().await;
            return;
        }
        let within = match self.bug {
            DoubleBarrierBug::CountsGhosts => millis(draw, 400),
            // In effect, wait until notified.
            DoubleBarrierBug::ForgetsWhoWaits => Duration::from_secs(60),
        };
        if let Some(generation) = self.enter(within).await {
            self.runtime.sleep(millis(draw, 100)).await;
            self.leave(generation).await;
        }
    }

    /// Returns the number of participant keys in a generation.
    async fn count(&self, generation: Revision) -> u64 {
        let read = Read::new(KeyRange::prefix(places(generation)));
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
        let (barrier, session) = (Label::from(ROUND), self.session.id());
        let place = format!("{}{}", places(generation), session.0);
        let same = Compare::create_revision(GENERATION, generation);
        let come = Transaction::when([same]).then([Operation::put_leased(place, "", session)]);
        let came = self.session.store().transact(come).await.ok()?;
        if !came.succeeded {
            return None;
        }
        self.announce(BarrierEvent::Arrived {
            barrier: barrier.clone(),
            session,
            generation,
            arrived: self.count(generation).await,
            expected: EXPECTED,
        });
        while self.runtime.now() < deadline {
            if self.count(generation).await >= EXPECTED {
                self.announce(BarrierEvent::Passed {
                    barrier,
                    session,
                    generation,
                });
                return Some(generation);
            }
            self.runtime.sleep(PACE).await;
        }
        self.announce(BarrierEvent::Withdrawn {
            barrier: barrier.clone(),
            session,
            generation: Some(generation),
        });
        self.announce(BarrierEvent::Refused {
            barrier,
            session,
            why: "too late".into(),
        });
        // Keep the session, and with it the stale key, alive for a while.
        self.runtime.sleep(within).await;
        None
    }

    async fn leave(&self, generation: Revision) {
        let (barrier, session) = (ROUND, self.session.id());
        self.runtime.note(Leaving { barrier, session }.to_string());
        // If the delete fails, the key is removed with the session.
        let place = format!("{}{}", places(generation), session.0);
        drop(self.session.store().delete(KeyRange::key(place)).await);
        for _ in 0..40 {
            if self.count(generation).await == 0 {
                self.announce(BarrierEvent::Left {
                    barrier: barrier.into(),
                    session,
                    generation,
                });
                break;
            }
            self.runtime.sleep(PACE).await;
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
            self.announce(BarrierEvent::Reset {
                barrier: ROUND.into(),
                generation,
            });
        }
    }
}

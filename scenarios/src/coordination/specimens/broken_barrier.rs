//! A hand-written barrier over a store, with one planted bug. It emits the same events as
//! the library's barrier.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Session, SessionOptions};
use steadfast::event::{BarrierEvent, CoordinationEvent, Event};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, Observer as _};
use steadfast::store::{Compare, KeyRange, Operation, Revision, Transaction};
use steadfast_sim::SimRuntime;

use crate::coordination::workload::{FencedResources, TTL, millis};

/// The barrier's name, and the key that exists while it is held.
const GATE: &str = "gate";
const KEY: &str = "homemade/gate";

/// Interval at which a waiter polls and the holder rewrites the key.
const PACE: Duration = Duration::from_millis(15);

/// Maximum number of polls per wait.
const LOOKS_MAX: u32 = 60;

/// A bug planted in a barrier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BarrierBug {
    /// Checks that the barrier is free and then takes it, non-atomically.
    LooksThenHolds,
    /// A waiter treats any change to the key as a release.
    TakesNewsForTheEnd,
}

/// Holds or waits at the barrier until the workload is closed.
pub(super) async fn use_broken_barrier(
    context: Context<SimRuntime>,
    coordinator: Coordinator<SimRuntime>,
    bug: BarrierBug,
) {
    let runtime = context.runtime();
    let mut draw = runtime.stream("guarding");
    let guards = runtime.shared_state::<FencedResources>();
    while !guards.is_closing() {
        runtime.sleep(millis(&mut draw, 50)).await;
        if let Ok(session) = coordinator.session(SessionOptions::ttl(TTL)).await {
            let use_broken_barrier = BrokenBarrier {
                runtime,
                session: &session,
                bug,
            };
            // A released waiter tries to hold the barrier next, racing with the others.
            if draw.below(3) > 0 {
                use_broken_barrier.waits().await;
            }
            use_broken_barrier.holds(&mut draw).await;
        }
    }
    std::future::pending::<()>().await;
}

/// A participant with one session.
struct BrokenBarrier<'a> {
    runtime: &'a SimRuntime,
    session: &'a Session<SimRuntime>,
    bug: BarrierBug,
}

impl BrokenBarrier<'_> {
    fn announce(&self, event: BarrierEvent) {
        let event = Event::Coordination(CoordinationEvent::Barrier(event));
        self.runtime.observe(&event);
    }

    /// Reads the current generation and the revision of its last change.
    async fn looks(&self) -> Option<Option<(Revision, Revision)>> {
        let found = self.session.store().get(KEY).await.ok()?;
        Some(found.map(|entry| (entry.create_revision, entry.mod_revision)))
    }

    async fn waits(&self) {
        let Some(Some((generation, news))) = self.looks().await else {
            return;
        };
        for _ in 0..LOOKS_MAX {
            self.runtime.sleep(PACE).await;
            let goes_on = match self.looks().await {
                Some(Some(now)) if self.bug == BarrierBug::TakesNewsForTheEnd => {
                    now == (generation, news)
                }
                Some(Some((now, _))) => now == generation,
                Some(None) => false,
                None => true,
            };
            if !goes_on {
                let (barrier, session) = (GATE.into(), self.session.id());
                self.announce(BarrierEvent::Passed {
                    barrier,
                    session,
                    generation,
                });
                return;
            }
        }
    }

    async fn holds(&self, draw: &mut EntropyStream) {
        let put = Operation::put_leased(KEY, "", self.session.id());
        let hold = match self.bug {
            BarrierBug::LooksThenHolds => match self.looks().await {
                Some(None) => Transaction::of([put]),
                Some(Some(_)) | None => return,
            },
            BarrierBug::TakesNewsForTheEnd => {
                Transaction::when([Compare::missing(KEY)]).then([put])
            }
        };
        let held = self.session.store().transact(hold).await;
        let Some(held) = held.ok().filter(|held| held.succeeded) else {
            return;
        };
        let (generation, session) = (held.revision, self.session.id());
        self.announce(BarrierEvent::Held {
            barrier: GATE.into(),
            session,
            generation,
        });
        let same = || Compare::create_revision(KEY, generation);
        for _ in 0..1 + draw.below(8) {
            self.runtime.sleep(PACE).await;
            let again = Operation::put_leased(KEY, "still", session);
            let again = Transaction::when([same()]).then([again]);
            // A failed write is superseded by the next one.
            drop(self.session.store().transact(again).await);
        }
        self.announce(BarrierEvent::Lifted {
            barrier: GATE.into(),
            generation,
        });
        // If the delete fails, the key is removed with the session.
        drop(self.session.store().delete(KeyRange::key(KEY)).await);
    }
}

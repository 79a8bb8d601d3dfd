//! A hand-written barrier over a store, with one planted bug. It emits the same events as
//! the library's barrier.

use std::time::Duration;

use steadfast::coordination::{Coordinator, Session, SessionOptions};
use steadfast::event::{BarrierEvent, CoordinationEvent, Event};
use steadfast::process::Context;
use steadfast::runtime::{Clock as _, Entropy as _, EntropyStream, Observer as _};
use steadfast::store::{Compare, KeyRange, Operation, ReadError, Revision, Transaction};
use steadfast_sim::SimRuntime;

use crate::coordination::workload::{TTL, pause};

/// The barrier's name, and the key that exists while it is held.
const GATE: &str = "gate";
const KEY: &str = "homemade/gate";

/// Interval at which a waiter polls and the holder rewrites the key.
const POLL_INTERVAL: Duration = Duration::from_millis(15);

/// Maximum number of polls per wait.
const POLLS_MAX: u32 = 60;

/// A bug planted in a barrier.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BarrierBug {
    /// Checks that the barrier is free and then takes it, non-atomically.
    ChecksThenHolds,
    /// A waiter treats any change to the key as a release.
    PassesOnAnyChange,
}

/// Holds or waits at the barrier until the workload is closed.
pub(super) async fn use_broken_barrier(
    context: Context<SimRuntime>,
    coordinator: Coordinator<SimRuntime>,
    bug: BarrierBug,
) {
    let runtime = context.runtime();
    let mut rng = runtime.stream("guarding");
    loop {
        pause(runtime, &mut rng, 50).await;
        if let Ok(session) = coordinator.session(SessionOptions::ttl(TTL)).await {
            let participant = BrokenBarrier {
                runtime,
                session: &session,
                bug,
            };
            // A released waiter tries to hold the barrier next, racing with the others.
            if rng.below(3) > 0 {
                participant.wait().await;
            }
            participant.hold(&mut rng).await;
        }
    }
}

/// The revisions of the key of a held barrier.
#[derive(PartialEq)]
struct Hold {
    generation: Revision,
    modified: Revision,
}

/// A participant with one session.
struct BrokenBarrier<'a> {
    runtime: &'a SimRuntime,
    session: &'a Session<SimRuntime>,
    bug: BarrierBug,
}

impl BrokenBarrier<'_> {
    fn emit(&self, event: BarrierEvent) {
        let event = Event::Coordination(CoordinationEvent::Barrier(event));
        self.runtime.observe(&event);
    }

    /// Returns the current hold, or `None` if the barrier is free.
    async fn read(&self) -> Result<Option<Hold>, ReadError> {
        let found = self.session.store().get(KEY).await?;
        Ok(found.map(|entry| Hold {
            generation: entry.create_revision,
            modified: entry.mod_revision,
        }))
    }

    async fn wait(&self) {
        let Ok(Some(initial)) = self.read().await else {
            return;
        };
        for _ in 0..POLLS_MAX {
            self.runtime.sleep(POLL_INTERVAL).await;
            let is_held = match self.read().await {
                Ok(Some(current)) if self.bug == BarrierBug::PassesOnAnyChange => {
                    current == initial
                }
                Ok(Some(current)) => current.generation == initial.generation,
                Ok(None) => false,
                Err(_) => true,
            };
            if !is_held {
                let barrier = GATE.into();
                let session = self.session.id();
                self.emit(BarrierEvent::Passed {
                    barrier,
                    session,
                    generation: initial.generation,
                });
                return;
            }
        }
    }

    async fn hold(&self, rng: &mut EntropyStream) {
        let put = Operation::put_leased(KEY, "", self.session.id());
        let hold = match self.bug {
            BarrierBug::ChecksThenHolds => match self.read().await {
                Ok(None) => Transaction::of([put]),
                Ok(Some(_)) | Err(_) => return,
            },
            BarrierBug::PassesOnAnyChange => Transaction::when([Compare::missing(KEY)]).then([put]),
        };
        let held = self.session.store().transact(hold).await;
        let Some(held) = held.ok().filter(|held| held.succeeded) else {
            return;
        };
        let generation = held.revision;
        let session = self.session.id();
        self.emit(BarrierEvent::Held {
            barrier: GATE.into(),
            session,
            generation,
        });
        let same = || Compare::create_revision(KEY, generation);
        for _ in 0..1 + rng.below(8) {
            self.runtime.sleep(POLL_INTERVAL).await;
            let again = Operation::put_leased(KEY, "still", session);
            let again = Transaction::when([same()]).then([again]);
            // A failed write is superseded by the next one.
            drop(self.session.store().transact(again).await);
        }
        self.emit(BarrierEvent::Lifted {
            barrier: GATE.into(),
            generation,
        });
        // If the delete fails, the key is removed with the session.
        drop(self.session.store().delete(KeyRange::key(KEY)).await);
    }
}

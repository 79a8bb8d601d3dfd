//! A hand-written barrier over a store, with one planted bug. It emits the same events as
//! the library's barrier.

use std::time::Duration;

use steadfast::coordination::Coordinator;
use steadfast::event::BarrierEvent;
use steadfast::event::CoordinationEvent::Barrier;
use steadfast::runtime::{Clock as _, EntropyStream};
use steadfast::store::Compare;

use super::participant::Participant;
use crate::coordination::workload::TTL;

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

impl BarrierBug {
    /// Holds or waits at the barrier until the workload is closed.
    pub(super) async fn run(self, coordinator: Coordinator, mut rng: EntropyStream) {
        loop {
            let participant = Participant::open(&coordinator, self, TTL, 50, &mut rng).await;
            // A released waiter tries to hold the barrier next, racing with the others.
            if rng.below(3) > 0 {
                participant.wait().await;
            }
            participant.hold(&mut rng).await;
        }
    }
}

impl Participant<BarrierBug> {
    async fn wait(&self) {
        let Ok(Some(initial)) = self.store().get(KEY).await else {
            return;
        };
        let generation = initial.create_revision;
        for _ in 0..POLLS_MAX {
            self.runtime.sleep(POLL_INTERVAL).await;
            let is_held = match self.store().get(KEY).await {
                Ok(Some(entry)) if self.bug == BarrierBug::PassesOnAnyChange => entry == initial,
                Ok(Some(entry)) => entry.create_revision == generation,
                Ok(None) => false,
                Err(_) => true,
            };
            if !is_held {
                return self.emit(Barrier(BarrierEvent::Passed {
                    barrier: GATE.into(),
                    session: self.session.id(),
                    generation,
                }));
            }
        }
    }

    async fn hold(&self, rng: &mut EntropyStream) {
        let checks_first = self.bug == BarrierBug::ChecksThenHolds;
        let Ok(Some(generation)) = self.create(KEY, checks_first).await else {
            return;
        };
        self.emit(Barrier(BarrierEvent::Held {
            barrier: GATE.into(),
            session: self.session.id(),
            generation,
        }));
        for _ in 0..1 + rng.below(8) {
            self.runtime.sleep(POLL_INTERVAL).await;
            let same = Compare::create_revision(KEY, generation);
            // A failed write is superseded by the next one.
            drop(self.put_if(Some(same), KEY).await);
        }
        self.emit(Barrier(BarrierEvent::Lifted {
            barrier: GATE.into(),
            generation,
        }));
        // If the delete fails, the key is removed with the session.
        drop(self.delete(KEY, None).await);
    }
}

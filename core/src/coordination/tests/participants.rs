//! Concurrent double barrier participants.

use std::sync::{Arc, Mutex};

use super::fixture::{Fixture, LONG};
use crate::coordination::{BarrierError, DoubleBarrier, DoubleBarrierGuard, Session};

/// The result of a call that runs concurrently.
pub(super) struct JoinHandle<T>(Arc<Mutex<Option<T>>>);

impl<T: Send + 'static> JoinHandle<T> {
    pub(super) fn spawn(fixture: &Fixture, work: impl Future<Output = T> + Send + 'static) -> Self {
        let slot = Arc::new(Mutex::new(None));
        let left = slot.clone();
        fixture.spawn(async move {
            let outcome = work.await;
            *left.lock().unwrap() = Some(outcome);
        });
        Self(slot)
    }

    pub(super) fn take(&self) -> Option<T> {
        self.0.lock().unwrap().take()
    }

    pub(super) fn is_done(&self) -> bool {
        self.0.lock().unwrap().is_some()
    }
}

pub(super) type Entered = Result<DoubleBarrierGuard, BarrierError>;

pub(super) fn spawn_enter_with(
    fixture: &Fixture,
    session: &Session,
    expected: u64,
) -> JoinHandle<Entered> {
    let barrier = DoubleBarrier::new(session, "x", expected);
    JoinHandle::spawn(fixture, async move { barrier.enter(LONG).await })
}

/// Spawns `count` participants, each with its own session.
pub(super) async fn spawn_entrants(
    fixture: &Fixture,
    count: u64,
    expected: u64,
) -> Vec<JoinHandle<Entered>> {
    let mut all = Vec::new();
    for _ in 0..count {
        let session = fixture.session().await;
        all.push(spawn_enter_with(fixture, &session, expected));
    }
    all
}

pub(super) async fn participant_keys(fixture: &Fixture) -> usize {
    let keys = fixture.keys().await.into_iter();
    keys.filter(|key| !key.ends_with("/generation")).count()
}

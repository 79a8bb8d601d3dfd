//! Concurrent double barrier participants and their assertions.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::fixture::{Fixture, LONG};
use crate::coordination::{BarrierError, DoubleBarrier, DoubleBarrierGuard, Session};
use crate::event::{BarrierEvent, CoordinationEvent};
use crate::runtime::{Clock as _, timeout};
use crate::store::Revision;
use crate::testing::TestRuntime;

/// Long enough for all non-blocking work to finish.
pub(super) const SETTLE: Duration = Duration::from_millis(1);

/// The result of a call that runs concurrently.
pub(super) struct JoinHandle<T>(Arc<Mutex<Option<T>>>);

impl<T: Send + 'static> JoinHandle<T> {
    pub(super) fn of(fixture: &Fixture, work: impl Future<Output = T> + Send + 'static) -> Self {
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

pub(super) type Entered = Result<DoubleBarrierGuard<TestRuntime>, BarrierError>;

pub(super) fn spawn_enter_with(
    fixture: &Fixture,
    session: &Session<TestRuntime>,
    expected: u64,
) -> JoinHandle<Entered> {
    let barrier = DoubleBarrier::new(session, "x", expected);
    JoinHandle::of(fixture, async move { barrier.enter(LONG).await })
}

pub(super) async fn spawn_enter(fixture: &Fixture, expected: u64) -> JoinHandle<Entered> {
    spawn_enter_with(fixture, &fixture.session().await, expected)
}

pub(super) fn spawn_leave(
    fixture: &Fixture,
    inside: DoubleBarrierGuard<TestRuntime>,
) -> JoinHandle<Result<(), BarrierError>> {
    JoinHandle::of(fixture, async move { inside.leave(LONG).await })
}

/// Enters the barrier with `expected` participants and returns their guards.
pub(super) async fn all_inside(
    fixture: &Fixture,
    expected: u64,
    settled: Duration,
) -> Vec<DoubleBarrierGuard<TestRuntime>> {
    let mut all = Vec::new();
    for _ in 0..expected {
        all.push(spawn_enter(fixture, expected).await);
    }
    fixture.sleep(settled).await;
    let all = all.iter().map(|one| one.take().expect("one still waits"));
    all.map(Result::unwrap).collect()
}

pub(super) async fn participant_keys(fixture: &Fixture) -> usize {
    let keys = fixture.keys().await.into_iter();
    keys.filter(|key| !key.ends_with("/generation")).count()
}

/// Checks that no generation has too many participants, and that no participant enters a
/// generation that another has left.
pub(super) fn check_events(fixture: &Fixture, expected: usize) {
    let mut passed = BTreeMap::<Revision, usize>::new();
    let mut left = BTreeMap::<Revision, usize>::new();
    for event in fixture.events() {
        let CoordinationEvent::Barrier(event) = event else {
            continue;
        };
        if let BarrierEvent::Passed { generation, .. } = event {
            *passed.entry(generation).or_default() += 1;
            assert_eq!(left.get(&generation), None, "{generation}");
        }
        if let BarrierEvent::Left { generation, .. } = event {
            *left.entry(generation).or_default() += 1;
            assert!(passed[&generation] <= expected, "{generation}");
        }
    }
    assert!(!left.is_empty());
}

/// Participant counts of one generation: inside, leaving or cancelled, and left.
#[derive(Default)]
pub(super) struct Known {
    pub(super) inside: usize,
    pub(super) leaving: usize,
    pub(super) left: usize,
}

/// Enters and leaves repeatedly with random timeouts, and checks the results.
pub(super) async fn participate(
    session: Session<TestRuntime>,
    clock: TestRuntime,
    number: u64,
    wait_limit: u32,
    all: Arc<Mutex<BTreeMap<Revision, Known>>>,
) {
    let barrier = DoubleBarrier::new(&session, "x", 3);
    for round in 0..20 {
        let chance = (number + 3) * 7_919 + round * 104_729;
        let limit = Duration::from_millis(chance % 5) * wait_limit;
        clock.sleep(Duration::from_millis(chance / 5 % 3)).await;
        let entering = timeout(
            &clock,
            limit * 2,
            barrier.enter(limit * (1 + round as u32 % 3)),
        );
        let Ok(Ok(inside)) = entering.await else {
            continue;
        };
        let generation = inside.generation();
        {
            let mut all = all.lock().unwrap();
            let known = all.entry(generation).or_default();
            known.inside += 1;
            assert!(known.inside <= 3 && known.left == 0);
        }
        clock.sleep(Duration::from_millis(chance / 15 % 2)).await;
        all.lock().unwrap().entry(generation).or_default().leaving += 1;
        if inside.leave(limit).await.is_ok() {
            let mut all = all.lock().unwrap();
            let known = all.entry(generation).or_default();
            known.left += 1;
            assert_eq!(known.leaving, known.inside);
        }
    }
}

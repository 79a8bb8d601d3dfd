//! Concurrent double barrier participants and their assertions.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::fixture::{Fixture, LONG};
use crate::collections::SortedMap;
use crate::coordination::{BarrierError, DoubleBarrier, DoubleBarrierGuard, Session};
use crate::event::BarrierEvent;
use crate::runtime::{Clock as _, timeout};
use crate::store::Revision;
use crate::testing::TestRuntime;

/// Long enough for all non-blocking work to finish.
pub(super) const SETTLE: Duration = Duration::from_millis(1);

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

pub(super) type Entered = Result<DoubleBarrierGuard<TestRuntime>, BarrierError>;

pub(super) fn spawn_enter_with(
    fixture: &Fixture,
    session: &Session<TestRuntime>,
    expected: u64,
) -> JoinHandle<Entered> {
    let barrier = DoubleBarrier::new(session, "x", expected);
    JoinHandle::spawn(fixture, async move { barrier.enter(LONG).await })
}

pub(super) async fn spawn_enter(fixture: &Fixture, expected: u64) -> JoinHandle<Entered> {
    spawn_enter_with(fixture, &fixture.session().await, expected)
}

/// Spawns `count` participants, each with its own session.
pub(super) async fn spawn_entrants(
    fixture: &Fixture,
    count: u64,
    expected: u64,
) -> Vec<JoinHandle<Entered>> {
    let mut all = Vec::new();
    for _ in 0..count {
        all.push(spawn_enter(fixture, expected).await);
    }
    all
}

pub(super) fn spawn_leave(
    fixture: &Fixture,
    guards: Vec<DoubleBarrierGuard<TestRuntime>>,
) -> Vec<JoinHandle<Result<(), BarrierError>>> {
    let leave = |guard: DoubleBarrierGuard<_>| JoinHandle::spawn(fixture, guard.leave(LONG));
    guards.into_iter().map(leave).collect()
}

/// Enters the barrier with `expected` participants and returns their guards.
pub(super) async fn all_inside(
    fixture: &Fixture,
    expected: u64,
    settled: Duration,
) -> Vec<DoubleBarrierGuard<TestRuntime>> {
    let all = spawn_entrants(fixture, expected, expected).await;
    fixture.sleep(settled).await;
    let all = all.iter().map(|one| one.take().expect("all have entered"));
    all.map(Result::unwrap).collect()
}

pub(super) async fn participant_keys(fixture: &Fixture) -> usize {
    let keys = fixture.keys().await.into_iter();
    keys.filter(|key| !key.ends_with("/generation")).count()
}

/// Checks that no generation has too many participants, and that no participant enters a
/// generation that another has left.
fn check_events(fixture: &Fixture, expected: usize) {
    let mut passed = SortedMap::<Revision, usize>::new();
    let mut left = SortedMap::<Revision, usize>::new();
    for event in events!(fixture, Barrier) {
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
struct Counts {
    inside: usize,
    leaving: usize,
    left: usize,
}

/// Enters and leaves repeatedly with random timeouts, and checks the results.
async fn participate(
    session: Session<TestRuntime>,
    clock: TestRuntime,
    number: u64,
    timeout_scale: u32,
    all: Arc<Mutex<SortedMap<Revision, Counts>>>,
) {
    let barrier = DoubleBarrier::new(&session, "x", 3);
    for round in 0..20 {
        let chance = (number + 3) * 7_919 + round * 104_729;
        let limit = Duration::from_millis(chance % 5) * timeout_scale;
        clock.sleep(Duration::from_millis(chance / 5 % 3)).await;
        let within = limit * (1 + round as u32 % 3);
        let entering = timeout(&clock, limit * 2, barrier.enter(within));
        let Ok(Ok(inside)) = entering.await else {
            continue;
        };
        let generation = inside.generation();
        {
            let mut all = all.lock().unwrap();
            let counts = all.entry(generation).or_default();
            counts.inside += 1;
            assert!(counts.inside <= 3 && counts.left == 0);
        }
        clock.sleep(Duration::from_millis(chance / 15 % 2)).await;
        all.lock().unwrap().entry(generation).or_default().leaving += 1;
        if inside.leave(limit).await.is_ok() {
            let mut all = all.lock().unwrap();
            let counts = all.entry(generation).or_default();
            counts.left += 1;
            assert_eq!(counts.leaving, counts.inside);
        }
    }
}

/// Runs five random participants for `duration`, and checks the barrier afterwards. Returns
/// the number of generations that a participant left successfully.
pub(super) async fn run_participants(
    fixture: Fixture,
    timeout_scale: u32,
    duration: Duration,
    settled: Duration,
) -> usize {
    let all = Arc::new(Mutex::new(SortedMap::new()));
    let mut clients = Vec::new();
    for number in 0..5 {
        let session = fixture.session().await;
        let clock = fixture.node.runtime().clone();
        let work = participate(session, clock, number, timeout_scale, all.clone());
        clients.push(JoinHandle::spawn(&fixture, work));
    }
    fixture.sleep(duration).await;
    assert!(clients.iter().all(JoinHandle::is_done));
    check_events(&fixture, 3);
    assert_eq!(participant_keys(&fixture).await, 0);
    drop(all_inside(&fixture, 3, settled).await);
    fixture.finish().await;
    let all = all.lock().unwrap();
    all.values().filter(|counts| counts.left > 0).count()
}

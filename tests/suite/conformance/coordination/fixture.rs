//! The fixture of coordination cases.

use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use steadfast::coordination::{Coordinator, CoordinatorOptions, Session, SessionOptions};
use steadfast::process::ProcessSpec;
use steadfast::runtime::{Elapsed, timeout};
use steadfast::store::{KeyRange, Read, Store};
use steadfast::supervision::{Strategy, Supervisor, SupervisorRef, SupervisorSpec};

// The core crate's tests against a real server supply their own versions.
use super::engines::{Bench, Engine};

/// The session TTL.
pub(super) const TTL: Duration = Duration::from_secs(2);

/// A timeout that no operation is expected to reach.
pub(super) const LONG: Duration = Duration::from_secs(60);

/// A bench with a store, whose engine is under test, and a coordinator over it. Cheap to
/// clone.
#[derive(Clone)]
pub(crate) struct Fixture {
    pub(super) bench: Bench,
    pub(super) store: Store,
    pub(super) coordinator: Coordinator,
    pub(super) supervisor: SupervisorRef,
}

impl Fixture {
    /// Creates a fixture and waits until its store is available.
    pub(crate) async fn open(bench: Bench, engine: Engine) -> Self {
        let (spec, store) = engine.store(&bench);
        let options = CoordinatorOptions::default();
        let coordinator = Coordinator::new(bench.node(), "coordination", store.clone(), options);
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .child(spec)
            .child(coordinator.child_spec());
        let supervisor = Supervisor::start(bench.node(), "fixture", spec).await;
        let supervisor = supervisor.unwrap();
        let fixture = Self {
            bench,
            store,
            coordinator,
            supervisor,
        };
        fixture.wait_until_available().await;
        fixture
    }

    /// Waits until the store is available. The engine may need to elect a leader first.
    pub(super) async fn wait_until_available(&self) {
        for _ in 0..100 {
            if self.store.get("any").await.is_ok() {
                return;
            }
            self.sleep(Duration::from_millis(100)).await;
        }
        panic!("the store is unavailable");
    }

    /// Opens a session.
    pub(super) async fn session(&self) -> Session {
        let session = self.coordinator.session(SessionOptions::ttl(TTL)).await;
        session.unwrap()
    }

    /// Opens `N` sessions.
    pub(super) async fn sessions<const N: usize>(&self) -> [Session; N] {
        let mut sessions = Vec::new();
        for _ in 0..N {
            sessions.push(self.session().await);
        }
        sessions
            .try_into()
            .unwrap_or_else(|_| unreachable!("the length is N"))
    }

    /// Lets time pass.
    pub(super) async fn sleep(&self, time: Duration) {
        self.bench.sleep(time).await;
    }

    /// Lets pending work settle: sleeps longer than a write takes on any engine, but much
    /// less than the TTL.
    pub(super) async fn settle(&self) {
        self.sleep(TTL / 8).await;
    }

    /// Awaits `work` with a timeout.
    pub(super) async fn within<F: Future>(
        &self,
        time: Duration,
        work: F,
    ) -> Result<F::Output, Elapsed> {
        timeout(self.bench.node().runtime(), time, work).await
    }

    /// Returns all coordination keys except those of sessions.
    pub(super) async fn keys(&self) -> Vec<String> {
        let read = Read::new(KeyRange::prefix("steadfast/"));
        let all = self.store.read(read).await.unwrap().entries.into_iter();
        let all = all.map(|entry| entry.key.to_string());
        all.filter(|key| !key.starts_with("steadfast/session/"))
            .collect()
    }

    /// Asserts that no queue entries remain.
    pub(super) async fn assert_no_keys(&self) {
        self.settle().await;
        assert_eq!(self.keys().await, Vec::<String>::new());
    }

    /// Runs `work` in a separate process.
    pub(super) fn spawn<T, F>(&self, work: F) -> JoinHandle<T>
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let handle = JoinHandle(Arc::new(Mutex::new(None)));
        let slot = handle.0.clone();
        self.bench
            .start(ProcessSpec::new("beside"), |_| async move {
                let outcome = work.await;
                *slot.lock().unwrap() = Some(outcome);
            });
        handle
    }

    /// Waits for all results and returns them.
    pub(super) async fn join_all<T>(
        &self,
        waiting: impl IntoIterator<Item = JoinHandle<T>>,
    ) -> Vec<T> {
        let mut outcomes = Vec::new();
        for one in waiting {
            let mut steps = 0;
            outcomes.push(loop {
                if let Some(outcome) = one.take() {
                    break outcome;
                }
                steps += 1;
                assert!(steps < 1_000, "a background task did not finish");
                self.sleep(Duration::from_millis(50)).await;
            });
        }
        outcomes
    }
}

/// The eventual result of background work.
pub(super) struct JoinHandle<T>(Arc<Mutex<Option<T>>>);

impl<T> JoinHandle<T> {
    pub(super) fn take(&self) -> Option<T> {
        self.0.lock().unwrap().take()
    }

    pub(super) fn is_done(&self) -> bool {
        self.0.lock().unwrap().is_some()
    }
}

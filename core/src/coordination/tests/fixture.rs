//! A node with a store and a coordinator.

use std::time::Duration;

use super::faulty_store::FaultyStore;
use crate::coordination::{Coordinator, CoordinatorOptions, Session, SessionOptions};
use crate::process::{Node, ProcessSpec};
use crate::runtime::Clock as _;
use crate::store::{KeyRange, LocalOptions, LocalStore, Read, Store};
use crate::supervision::{Strategy, Supervisor, SupervisorRef, SupervisorSpec};

pub(super) const TTL: Duration = Duration::from_secs(9);
pub(super) const SECOND: Duration = Duration::from_secs(1);
pub(super) const LONG: Duration = Duration::from_secs(3_600);

pub(super) struct Fixture {
    pub(super) node: Node,
    pub(super) supervisor: SupervisorRef,
    pub(super) store: Store,
    pub(super) coordinator: Coordinator,
}

impl Fixture {
    pub(super) async fn new(node: Node) -> Self {
        Self::over(node, CoordinatorOptions::default(), Store::clone).await
    }

    /// Creates a fixture with a wrapper around the coordinator's store.
    pub(super) async fn over(
        node: Node,
        options: CoordinatorOptions,
        wrap: impl FnOnce(&Store) -> Store,
    ) -> Self {
        let store = LocalStore::start(&node, "store", LocalOptions::default()).unwrap();
        let coordinator = Coordinator::new(&node, "coordination", wrap(&store), options);
        let spec = SupervisorSpec::new(Strategy::OneForOne).child(coordinator.child_spec());
        let supervisor = Supervisor::start(&node, "app", spec).await.unwrap();
        Self {
            node,
            supervisor,
            store,
            coordinator,
        }
    }

    pub(super) async fn session(&self) -> Session {
        let options = SessionOptions::ttl(TTL);
        // Behind a network several attempts may be lost.
        for _ in 0..10 {
            if let Ok(session) = self.coordinator.session(options).await {
                return session;
            }
        }
        self.coordinator.session(options).await.unwrap()
    }

    /// Opens two sessions, one after the other.
    pub(super) async fn two_sessions(&self) -> [Session; 2] {
        [self.session().await, self.session().await]
    }

    pub(super) async fn sleep(&self, time: Duration) {
        self.node.runtime().sleep(time).await;
    }

    /// Runs all work that is ready.
    pub(super) async fn settle(&self) {
        self.sleep(Duration::from_millis(1)).await;
    }

    /// Returns the keys below the root, excluding session keys.
    pub(super) async fn keys(&self) -> Vec<String> {
        let all = self.store.read(Read::new(KeyRange::prefix("steadfast/")));
        let all = all.await.unwrap().entries.into_iter();
        let all = all.map(|entry| entry.key.to_string());
        all.filter(|key| !key.starts_with("steadfast/session/"))
            .collect()
    }

    pub(super) async fn assert_no_keys(&self) {
        assert_eq!(self.keys().await, Vec::<String>::new());
    }

    /// Runs `work` in a separate process.
    pub(super) fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) {
        let started = self.node.start(ProcessSpec::new("concurrent"), |_| work);
        started.unwrap();
    }

    /// Runs `work` in a separate process after a delay.
    pub(super) fn spawn_after(
        &self,
        delay: Duration,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        let clock = self.node.runtime().clone();
        self.spawn(async move {
            clock.sleep(delay).await;
            work.await;
        });
    }

    /// Stops the node and checks that nothing leaked and no failure was dropped.
    pub(super) async fn finish(self) {
        let orderly = self.node.stop(Duration::from_secs(60)).await;
        assert!(orderly, "a process did not stop in time");
        self.node.test_runtime().assert_all_settled();
    }
}

/// Runs a test under several schedules.
pub(super) fn for_all_seeds<F: Future<Output = ()>>(body: impl Fn(Fixture) -> F) {
    for seed in 0..10 {
        crate::testing::run(seed, async |node| body(Fixture::new(node).await).await);
    }
}

/// As [`for_all_seeds`], with the store behind a network that loses, delays or drops the response
/// of `lost` percent of writes.
pub(super) fn for_all_seeds_remote<F: Future<Output = ()>>(lost: u64, body: impl Fn(Fixture) -> F) {
    for seed in 0..10 {
        crate::testing::run(seed, async |node| {
            let remote = |store: &Store| Store::new(FaultyStore::remote(&node, store, lost));
            let fixture = Fixture::over(node.clone(), CoordinatorOptions::default(), remote);
            body(fixture.await).await;
        });
    }
}

//! A host that leaves while its view of the store does not advance.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use crate::actor::{Actor, ActorContext, ActorResult, ClusterActor};
use crate::process::Node;
use crate::runtime::timeout;
use crate::store::interceptor::Interceptor;
use crate::store::{
    Changes, Compare, Engine, LocalOptions, LocalStore, Operation, Pending, Revision, Store,
    TransactError, Transacted, Transaction, Unavailable, Value, Watch, WatchError, WatchFrom,
    WatchSource,
};
use crate::system::System;
use crate::testing::run;

const SEEN: &str = "steadfast-cluster/children/brief/seen";
const UNSEEN: &str = "steadfast-cluster/children/brief/unseen";

/// An actor that stops when it receives `true`.
#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Brief;

impl Actor for Brief {
    type Message = bool;
    type Reply = ();

    async fn handle(&mut self, stops: bool, context: &mut ActorContext<Self>) -> ActorResult {
        if stops {
            context.stop();
        }
        Ok(())
    }
}

impl ClusterActor for Brief {
    const NAME: &str = "brief";
}

/// The active faults of a store.
#[derive(Debug, Default)]
pub(super) struct Faults {
    /// Whether its watches are frozen.
    is_frozen: AtomicBool,
    /// Whether the next watch is rejected.
    pub(super) rejects_watch: AtomicBool,
    /// Whether the host's writes of [`SEEN`] fail.
    is_full: AtomicBool,
    /// The number of further writes of [`UNSEEN`] that conflict.
    conflicts: AtomicU32,
}

#[derive(Debug)]
struct Faulty {
    inner: Arc<dyn Engine>,
    faults: Arc<Faults>,
}

pub(super) fn faulty(store: Store, faults: Arc<Faults>) -> Store {
    store.wrapped(|inner| Arc::new(Faulty { inner, faults }))
}

impl Interceptor for Faulty {
    fn inner(&self) -> &dyn Engine {
        &*self.inner
    }

    fn transact(
        &self,
        mut transaction: Transaction,
        limit: Duration,
    ) -> Pending<'_, Transacted, TransactError> {
        let reads_seen = transaction.failure.contains(&Operation::read(SEEN));
        if reads_seen && self.faults.is_full.load(Ordering::Relaxed) {
            let reason = "no space".to_owned();
            return Box::pin(async { Err(Unavailable::Failed { reason }.into()) });
        }
        let reads_unseen = transaction.failure.contains(&Operation::read(UNSEEN));
        if reads_unseen && self.faults.conflicts.load(Ordering::Relaxed) > 0 {
            self.faults.conflicts.fetch_sub(1, Ordering::Relaxed);
            let fails = Compare::missing(UNSEEN);
            transaction.compares.push(fails);
        }
        self.inner.transact(transaction, limit)
    }

    fn watch(&self, from: WatchFrom, limit: Duration) -> Pending<'_, Watch, WatchError> {
        if self.faults.rejects_watch.swap(false, Ordering::Relaxed) {
            let reason = "permission denied".to_owned();
            return Box::pin(async { Err(Unavailable::Failed { reason }.into()) });
        }
        Box::pin(async move {
            let watch = self.inner.watch(from, limit).await?;
            Ok(Watch::new(Freezable(watch, self.faults.clone())))
        })
    }
}

struct Freezable(Watch, Arc<Faults>);

impl WatchSource for Freezable {
    fn poll_next(&mut self, task: &mut Context<'_>) -> Poll<Result<Changes, WatchError>> {
        if self.1.is_frozen.load(Ordering::Relaxed) {
            return Poll::Pending;
        }
        std::pin::pin!(self.0.next()).poll(task)
    }

    fn position(&self) -> Revision {
        self.0.position()
    }
}

/// A system whose view can be frozen, and its store.
struct Fixture {
    system: System,
    store: Store,
    faults: Arc<Faults>,
}

impl Fixture {
    async fn start(node: &Node, conflicts: u32, is_frozen: bool) -> Self {
        // The store has a node of its own, so that it outlives the system.
        let other = Node::new(node.runtime().clone());
        let store = LocalStore::start(&other, "store", LocalOptions::default()).unwrap();
        let faults = Arc::new(Faults::default());
        faults.is_frozen.store(is_frozen, Ordering::Relaxed);
        faults.conflicts.store(conflicts, Ordering::Relaxed);
        let lagging = faulty(store.clone(), faults.clone());
        let builder = System::builder().store_from(move |_| lagging.clone());
        let system = builder.actors::<Brief>().start_on(node).await.unwrap();
        Self {
            system,
            store,
            faults,
        }
    }

    async fn call(&self, stops: bool) {
        let actor = self.system.actor::<Brief>("seen").unwrap();
        actor.call(stops).await.unwrap();
    }

    async fn record(&self, key: &str) -> Value {
        self.store.get(key).await.unwrap().unwrap().value
    }

    /// Assigns a child to the host behind its view, and returns the child's record.
    async fn assign_unseen(&self) -> Value {
        self.call(false).await;
        self.faults.is_frozen.store(true, Ordering::Relaxed);
        let assigned = self.record(SEEN).await;
        self.store.put(UNSEEN, assigned.clone()).await.unwrap();
        assigned
    }

    /// Stops the actor, and then assigns it to the host again behind its view.
    async fn assign_again(&self) -> Value {
        let assigned = self.assign_unseen().await;
        self.call(true).await;
        self.system.sleep(Duration::from_millis(100)).await;
        self.store.put(SEEN, assigned.clone()).await.unwrap();
        assigned
    }
}

#[test]
fn stopping_host_releases_a_child_that_its_view_does_not_show() {
    for conflicts in [0, 3] {
        run(0, async |node| {
            let fixture = Fixture::start(&node, conflicts, false).await;
            let assigned = fixture.assign_unseen().await;
            fixture.system.stop().await.unwrap();
            assert_ne!(fixture.record(UNSEEN).await, assigned, "{conflicts}");
        });
    }
}

#[test]
fn lagging_host_releases_a_child_that_its_view_does_not_show() {
    for conflicts in [0, 3] {
        run(0, async |node| {
            let fixture = Fixture::start(&node, conflicts, false).await;
            let assigned = fixture.assign_unseen().await;
            // The host detects the lag when its view does not show the exit of the actor.
            fixture.call(true).await;
            let system = &fixture.system;
            system.sleep(system.config().session_ttl * 2).await;
            assert_ne!(fixture.record(UNSEEN).await, assigned, "{conflicts}");
        });
    }
}

#[test]
fn stopping_host_releases_a_child_that_was_assigned_again_after_its_exit() {
    run(0, async |node| {
        let fixture = Fixture::start(&node, 0, false).await;
        let assigned = fixture.assign_again().await;
        fixture.system.stop().await.unwrap();
        assert_ne!(fixture.record(SEEN).await, assigned);
    });
}

#[test]
fn stop_is_bounded_if_a_release_keeps_failing() {
    run(0, async |node| {
        let fixture = Fixture::start(&node, 0, false).await;
        let assigned = fixture.assign_again().await;
        fixture.faults.is_full.store(true, Ordering::Relaxed);
        let limit = fixture.system.config().stop_limit * 2;
        let stopped = timeout(node.runtime(), limit, fixture.system.stop()).await;
        stopped.unwrap().unwrap();
        assert_eq!(fixture.record(SEEN).await, assigned);
    });
}

#[test]
fn stopping_host_releases_a_child_although_its_view_never_showed_the_host() {
    // The host has the same lease in both runs.
    let assigned = run(0, async |node| {
        let fixture = Fixture::start(&node, 0, false).await;
        fixture.assign_unseen().await
    });
    run(0, async |node| {
        let fixture = Fixture::start(&node, 0, true).await;
        fixture.system.sleep(Duration::from_millis(100)).await;
        fixture.store.put(UNSEEN, assigned.clone()).await.unwrap();
        fixture.system.stop().await.unwrap();
        assert_ne!(fixture.record(UNSEEN).await, assigned);
    });
}

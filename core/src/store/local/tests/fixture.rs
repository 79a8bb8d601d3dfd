//! A node with a supervised local store.

use std::sync::Arc;
use std::time::Duration;

use crate::process::{ExitReason, Node};
use crate::runtime::{Runtime, timeout};
use crate::store::contract::Harness;
use crate::store::{Engine, Limits, LocalOptions, LocalStore, Store};
use crate::supervision::{Strategy, Supervisor, SupervisorRef, SupervisorSpec};

pub(super) const TTL: Duration = Duration::from_millis(200);

pub(super) struct Fixture<R: Runtime> {
    pub(super) node: Node<R>,
    pub(super) supervisor: SupervisorRef<R>,
    pub(super) store: Store,
}

impl<R: Runtime> Fixture<R> {
    pub(super) async fn new(node: Node<R>) -> Self {
        Self::wrapped(node, |engine| engine).await
    }

    pub(super) async fn wrapped(
        node: Node<R>,
        wrap: impl FnOnce(Arc<dyn Engine>) -> Arc<dyn Engine>,
    ) -> Self {
        let limits = Limits::default().history_len_max(150);
        let options = LocalOptions::default().limits(limits);
        let (child, store) = LocalStore::child_spec(node.runtime(), "store", options);
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(100, Duration::from_secs(1))
            .child(child);
        let supervisor = Supervisor::start(&node, "stores", spec).await.unwrap();
        Self {
            node,
            supervisor,
            store: store.wrapped(wrap),
        }
    }
}

impl<R: Runtime> Harness for Fixture<R> {
    type Clock = R;

    async fn store(&self) -> Store {
        self.store.clone()
    }

    fn clock(&self) -> R {
        self.node.runtime().clone()
    }

    async fn depose(&self) {
        let child = self.supervisor.which_child("store").await.unwrap();
        let process = child.process.unwrap();
        self.node.kill(process);
        let ended = self.node.exited(process).await;
        // The process may have exited before it could be monitored.
        assert!(
            matches!(ended, ExitReason::Killed | ExitReason::NoProcess),
            "{ended}"
        );
    }

    fn ttl(&self) -> Duration {
        TTL
    }

    fn slack(&self) -> Duration {
        // Allows for a machine that is busy with other tests.
        Duration::from_millis(500)
    }
}

/// Waits until the store serves.
pub(super) async fn wait_until_serving<R: Runtime>(fixture: &Fixture<R>) {
    let clock = fixture.clock();
    let serving = async {
        while fixture.store.get("any").await.is_err() {
            clock.sleep(Duration::from_millis(1)).await;
        }
    };
    let limit = Duration::from_secs(20);
    timeout(&clock, limit, serving).await.unwrap();
}

//! A node with a supervised local store.

use std::sync::Arc;
use std::time::Duration;

use crate::process::{ExitReason, Node};
use crate::runtime::{AnyRuntime, Clock as _, timeout};
use crate::store::contract::Harness;
use crate::store::{Engine, Limits, LocalOptions, LocalStore, Store};
use crate::supervision::{Strategy, Supervisor, SupervisorRef, SupervisorSpec};

pub(super) const TTL: Duration = Duration::from_millis(200);

pub(super) struct Fixture {
    pub(super) node: Node,
    pub(super) supervisor: SupervisorRef,
    pub(super) store: Store,
}

impl Fixture {
    pub(super) async fn new(node: Node) -> Self {
        Self::wrapped(node, |engine| engine).await
    }

    pub(super) async fn wrapped(
        node: Node,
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

impl Harness for Fixture {
    type Clock = AnyRuntime;

    async fn store(&self) -> Store {
        self.store.clone()
    }

    fn clock(&self) -> AnyRuntime {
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
pub(super) async fn wait_until_serving(fixture: &Fixture) {
    let clock = fixture.clock();
    let serving = async {
        while fixture.store.get("any").await.is_err() {
            clock.sleep(Duration::from_millis(1)).await;
        }
    };
    let limit = Duration::from_secs(20);
    timeout(&clock, limit, serving).await.unwrap();
}

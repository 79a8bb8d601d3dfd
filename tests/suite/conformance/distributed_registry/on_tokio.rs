//! Fault-free cases of the distributed registry on tokio: two nodes on one executor with
//! paused time, started from configuration only.
//!
//! The other distributed cases run only in simulation.

use std::time::Duration;

use steadfast::membership::MembershipConfig;
use steadfast::process::{Node, ProcessId, ProcessSpec};
use steadfast::registry::replicated::ReplicatedConfig;
use steadfast::registry::{
    BackendConfig, Keys, Metadata, Notice, Query, Registration, Registry, RegistryChange,
    RegistryConfig, RegistryError,
};
use steadfast::runtime::tokio::{LocalNetwork, TokioRuntime};
use steadfast::runtime::{Clock as _, NodeId};

use super::fixture::NAMES;
use crate::conformance::harness::on_local_network;

const LIMIT: Duration = Duration::from_secs(60);

/// One of the nodes, with its registry.
struct TestNode {
    node: Node,
    registry: Registry,
}

impl TestNode {
    async fn start(network: &LocalNetwork, node: u32) -> Self {
        let runtime = TokioRuntime::builder(NodeId(node)).local_network(network);
        let runtime = runtime.build().unwrap();
        let node = Node::new(runtime);
        let membership = MembershipConfig::fast("pair").seeds([NodeId(1), NodeId(2)]);
        let backend = BackendConfig::replicated(membership, ReplicatedConfig::default());
        let config = RegistryConfig::new().backend(backend);
        let config = config.scope(NAMES, Keys::Unique);
        let registry = Registry::start(&node, "names", config).await.unwrap();
        Self { node, registry }
    }

    async fn register(&self, name: &str) -> Result<ProcessId, RegistryError> {
        let body = |_context| std::future::pending::<()>();
        let process = self.node.start(ProcessSpec::new("person"), body).unwrap();
        let metadata = Metadata::new().with("of", i64::from(process.node.0));
        let registration = Registration::new(NAMES, name, process).metadata(metadata);
        self.registry.register(registration).await.map(|_| process)
    }

    fn holder(&self, name: &str) -> Option<ProcessId> {
        self.registry.whereis(NAMES, name).unwrap()
    }

    /// Waits until a condition holds.
    async fn until(&self, description: &str, condition: impl Fn() -> bool) {
        let clock = self.node.runtime();
        let started_at = clock.now();
        while !condition() {
            let elapsed = clock.now().since(started_at);
            assert!(elapsed < LIMIT, "waited for {description}");
            clock.sleep(Duration::from_millis(10)).await;
        }
    }
}

async fn start_pair(network: &LocalNetwork) -> [TestNode; 2] {
    [
        TestNode::start(network, 1).await,
        TestNode::start(network, 2).await,
    ]
}

async fn finish(test_nodes: [TestNode; 2]) {
    for test_node in test_nodes {
        let problems = test_node.registry.audit();
        assert!(problems.is_empty(), "{problems:?}");
        let is_graceful = test_node.node.stop(LIMIT).await;
        assert!(is_graceful, "the node did not stop gracefully");
    }
}

#[test]
fn registration_is_replicated_once_with_its_metadata() {
    on_local_network(|network| async move {
        let [one, other] = start_pair(&network).await;
        let mut watch = other.registry.watch(NAMES, Query::all()).unwrap();
        assert!(matches!(watch.try_next(), Some(Notice::Snapshot(_))));
        let process = one.register("k").await.unwrap();
        let is_held = || other.holder("k").is_some();
        other.until("the name", is_held).await;
        let entry = other.registry.lookup(NAMES, "k").unwrap().unwrap();
        assert_eq!(entry.process, process);
        assert_eq!(entry.metadata, Metadata::new().with("of", 1_i64));
        let Some(Notice::Changes(changes)) = watch.try_next() else {
            panic!("nothing was delivered");
        };
        assert_eq!(changes, [RegistryChange::Registered(entry.clone())]);
        other.node.runtime().sleep(Duration::from_secs(5)).await;
        assert_eq!(watch.try_next(), None, "nothing is delivered twice");
        let key = entry.key.clone();
        let holder = process;
        let error = other.register("k").await.unwrap_err();
        assert_eq!(error, RegistryError::AlreadyRegistered { key, holder });
        one.node.kill(process);
        other.until("the removal", || !is_held()).await;
        finish([one, other]).await;
    });
}

#[test]
fn registrations_before_first_contact_converge_on_one_holder() {
    on_local_network(|network| async move {
        let [one, other] = start_pair(&network).await;
        let both = [one.register("k").await, other.register("k").await];
        let [Ok(first), Ok(second)] = both else {
            panic!("{both:?}: the nodes had not synchronized yet");
        };
        let agreed = || one.holder("k").is_some() && one.holder("k") == other.holder("k");
        // Each node sees its own holder until they synchronize; then one holder loses.
        one.until("one winner", agreed).await;
        let winner = one.holder("k").unwrap();
        let (loser, home) = match winner == first {
            true => (second, &other),
            false => (first, &one),
        };
        assert!([first, second].contains(&winner));
        home.node.exited(loser).await;
        assert_eq!(one.holder("k"), Some(winner), "the winner keeps the name");
        finish([one, other]).await;
    });
}

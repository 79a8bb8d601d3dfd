//! Tests of log output while a node is down.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use tempfile::TempDir;
use tracing::Level;

use crate::membership::MembershipConfig;
use crate::process::Node;
use crate::registry::replicated::ReplicatedConfig;
use crate::registry::{BackendConfig, Keys, Registry, RegistryConfig};
use crate::runtime::tokio::tests::on_current_thread;
use crate::runtime::tokio::{TcpNetwork, TokioRuntime};
use crate::runtime::{Clock as _, NodeId};
use crate::store::{RaftOptions, RaftStore, Store};
use crate::testing::Log;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const ANY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
const STOP: Duration = Duration::from_secs(10);

/// Runs a program on one thread, logging at this level; `take` returns the lines since its
/// last call.
fn logged(level: Level, program: impl AsyncFnOnce(&dyn Fn() -> Vec<String>)) {
    Log::capture(level, "", |log| {
        let take = || log.lines().drain(..).map(|line| line.to_string()).collect();
        on_current_thread(program(&take));
    });
}

/// A node with a replicated store and a replicated registry.
struct TestNode {
    node: Node,
    store: Store,
    registry: Registry,
}

impl TestNode {
    async fn start(files: &TempDir, node: NodeId, network: TcpNetwork) -> Self {
        let builder = TokioRuntime::builder(node).storage(files.path().join(node.to_string()));
        let node = Node::new(builder.tcp_network(network.without_tls()).build().unwrap());
        let store = RaftStore::start(&node, "store", RaftOptions::new(NODES)).unwrap();
        let membership = MembershipConfig::fast("trio").seeds(NODES);
        let backend = BackendConfig::replicated(membership, ReplicatedConfig::default());
        let config = RegistryConfig::new().backend(backend);
        let config = config.scope("services", Keys::Unique);
        let registry = Registry::start(&node, "names", config).await.unwrap();
        let store = store.store();
        Self {
            node,
            store,
            registry,
        }
    }

    /// Writes to the store, ignoring failures, and queries the registry for some rounds.
    async fn work(&self, rounds: u32) {
        for round in 0..rounds {
            drop(self.store.put("key", round.to_string()).await);
            assert!(self.registry.whereis("services", "one").is_ok());
            self.node.runtime().sleep(Duration::from_millis(100)).await;
        }
    }

    /// Stops the node without notifying its peers, as a crash does.
    async fn crash(self) {
        let runtime = self.node.runtime().downcast_ref::<TokioRuntime>();
        runtime.expect("the node runs on tokio").close().await;
        assert!(self.node.stop(STOP).await);
    }
}

/// Returns the lines of `node` that contain `what`.
fn lines_of<'a>(lines: &'a [String], node: &str, what: &str) -> Vec<&'a String> {
    let of = format!("node={node} ");
    let own = lines.iter().filter(|line| line.contains(&of));
    own.filter(|line| line.contains(what)).collect()
}

#[test]
fn dead_member_is_logged_once_per_node_until_it_returns() {
    logged(Level::INFO, async |take| {
        let files = tempfile::tempdir().unwrap();
        let mut networks = Vec::new();
        for _ in NODES {
            networks.push(TcpNetwork::bind(ANY).await.unwrap());
        }
        let addresses: Vec<_> = networks.iter().map(TcpNetwork::local_address).collect();
        let add_peers = |network: TcpNetwork| {
            let peers = NODES.into_iter().zip(&addresses);
            peers.fold(network, |network, (peer, address)| {
                network.peer(peer, *address)
            })
        };
        let mut members = Vec::new();
        for (node, network) in NODES.into_iter().zip(networks) {
            members.push(TestNode::start(&files, node, add_peers(network)).await);
        }
        members[0].work(10).await;
        let start = take();
        members.pop().unwrap().crash().await;
        members[0].work(30).await;
        let down = take();
        let network = TcpNetwork::bind(addresses[2]).await.unwrap();
        members.push(TestNode::start(&files, NODES[2], add_peers(network)).await);
        members[0].work(15).await;
        let back = take();
        for node in ["n1", "n2"] {
            let gone = lines_of(&down, node, "=n3");
            assert_eq!(gone.len(), 1, "{gone:#?}");
            assert!(gone[0].contains("member.down"), "{gone:#?}");
            let returned = lines_of(&back, node, "=n3");
            assert_eq!(returned.len(), 1, "{returned:#?}");
            let away = returned[0].contains("member.up") && returned[0].contains(" suppressed=");
            assert!(away, "{returned:#?}");
        }
        // Each node may also log a change of store leader.
        let others = down.iter().filter(|line| !line.contains("node=n3 "));
        assert!(others.count() <= 6, "{down:#?}");
        for lines in [&start, &down, &back] {
            let engine = lines.iter().find(|line| line.starts_with("openraft"));
            assert_eq!(engine, None);
        }
        for member in members {
            member.crash().await;
        }
    });
}

#[test]
fn consensus_engine_logs_when_enabled_at_debug() {
    logged(Level::DEBUG, async |take| {
        let files = tempfile::tempdir().unwrap();
        let network = TcpNetwork::bind(ANY).await.unwrap();
        let member = TestNode::start(&files, NODES[0], network).await;
        let clock = member.node.runtime();
        clock.sleep(Duration::from_millis(100)).await;
        let lines = take();
        assert!(lines.iter().any(|line| line.starts_with("openraft")));
        assert!(lines.iter().any(|line| line.starts_with("steadfast")));
        member.crash().await;
    });
}

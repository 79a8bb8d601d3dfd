//! The store contract in real time: three nodes over loopback, with real files.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use steadfast::process::Node;
use steadfast::runtime::tokio::{TcpNetwork, TokioRuntime};
use steadfast::runtime::{AnyRuntime, NodeId};
use steadfast::store::contract::{Case, Harness as _, cases};
use tempfile::TempDir;

use crate::fixture::{Cluster, NODES, Replica, Replicas, SLACK, another, options};

pub(crate) const ANY: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Number of concurrent clusters. Cases mostly wait.
const CONCURRENCY: usize = 16;

/// Timeout for stopping a node.
const STOP: Duration = Duration::from_secs(10);

/// The TTL of leases.
const TTL: Duration = Duration::from_millis(600);

/// The factor by which timeouts are extended, so that they hold on a busy machine.
const BUSY: u32 = 5;

/// Adds the three nodes, which have these addresses, to a network.
pub(crate) fn with_peers(network: TcpNetwork, addresses: &[SocketAddr]) -> TcpNetwork {
    let peers = NODES.into_iter().zip(addresses);
    peers.fold(network.without_tls(), |network, (peer, at)| {
        network.peer(peer, *at)
    })
}

struct Nodes {
    cluster: Arc<Cluster>,
    /// Holds the files until the nodes have stopped.
    files: TempDir,
}

impl Nodes {
    /// Starts three connected nodes.
    async fn start() -> Self {
        let mut options = options();
        options.heartbeat *= BUSY;
        options.election *= BUSY;
        let files = TempDir::new().expect("failed to create a directory");
        let mut networks = Vec::new();
        for _ in NODES {
            let network = TcpNetwork::bind(ANY).await;
            networks.push(network.expect("failed to bind a port"));
        }
        let addresses: Vec<_> = networks.iter().map(TcpNetwork::local_address).collect();
        let replicas = Arc::new(Replicas::default());
        let mut clock = None;
        for (network, node) in networks.into_iter().zip(NODES) {
            let runtime = TokioRuntime::builder(node)
                .storage(files.path().join(node.to_string()))
                .tcp_network(with_peers(network, &addresses))
                .build()
                .expect("failed to build the runtime");
            clock.get_or_insert_with(|| runtime.clone());
            let replica = Replica::start(Node::new(runtime), options.clone()).await;
            replicas.add(replica.expect("failed to start the store"));
        }
        let clock = clock.expect("no nodes");
        Self {
            cluster: Arc::new(Cluster::new(
                replicas,
                AnyRuntime::new(clock),
                TTL * BUSY,
                SLACK * BUSY,
            )),
            files,
        }
    }

    async fn stop(self) {
        for node in NODES {
            self.stop_node(node).await;
        }
        self.files.close().expect("failed to remove the files");
    }

    /// Stops a node and takes it off the network.
    async fn stop_node(&self, node: NodeId) {
        let replica = self.cluster.replicas.get(node);
        let replica = replica.expect("the node was not started");
        assert!(replica.node.stop(STOP).await, "{node} had to be killed");
        let runtime = replica.node.runtime().downcast_ref::<TokioRuntime>();
        runtime.expect("the node runs on tokio").close().await;
    }
}

/// Runs a case and returns its failure, if any.
async fn run(case: &Case<Cluster>) -> Option<String> {
    let nodes = Nodes::start().await;
    let verdict = case.run(nodes.cluster.clone()).await;
    nodes.stop().await;
    let broken = verdict.err()?;
    Some(format!("{}: {} But: {broken}", case.id(), case.claim()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn contract_holds_over_loopback() {
    let cases = cases::<Cluster>();
    assert!(cases.len() >= 30, "only {} cases", cases.len());
    let verdicts = stream::iter(&cases).map(run).buffer_unordered(CONCURRENCY);
    let broken: Vec<_> = verdicts.filter_map(std::future::ready).collect().await;
    assert!(broken.is_empty(), "\n{}\n", broken.join("\n"));
}

#[tokio::test]
async fn another_node_is_elected_after_the_leader_stops() {
    let nodes = Nodes::start().await;
    let first = nodes.cluster.store().await.put("a", "1").await;
    let first = first.expect("the request failed");
    let leader = nodes.cluster.replicas.leader().expect("no leader");
    nodes.stop_node(leader).await;
    let other = nodes.cluster.replicas.get(another(&[leader]));
    let store = other.expect("the node was not started").raft.store();
    // A request may fail while there is no leader. It takes effect at most once.
    let mut attempts = 0;
    let second = loop {
        match store.put("b", "1").await {
            Ok(revision) => break revision,
            Err(error) => {
                attempts += 1;
                assert!(attempts < 10, "no leader: {error}");
            }
        }
    };
    assert!(second > first);
    let found = store.get("a").await.expect("the request failed");
    assert_eq!(found.map(|entry| entry.mod_revision), Some(first));
    let (term, led) = latest(&nodes);
    let is_replaced = led.is_some_and(|led| led != leader);
    assert!(is_replaced, "{led:?} leads in {term}");
    nodes.stop().await;
}

/// Returns the highest term known to any node, and its leader.
fn latest(nodes: &Nodes) -> (u64, Option<NodeId>) {
    let statuses = nodes.cluster.replicas.statuses().into_iter();
    let known = statuses.map(|(_, status)| (status.term, status.leader));
    known.max().expect("no node is running")
}

//! Three nodes of the replicated store.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::tokio::{TcpNetwork, TokioRuntime};
use steadfast::runtime::{NodeId, TlsFiles};
use steadfast::store::{RaftOptions, RaftStore, Store};
use tempfile::TempDir;
use tokio::time::Instant;

use crate::certificates::Certificates;
use crate::load::{Figures, Load, drive, sleep};
use crate::{ELECTION, HEARTBEAT, Result, VALUE_LEN};

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const ANY: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);

/// Timeout for the first leader election.
const START_LIMIT: Duration = Duration::from_secs(20);

struct Member {
    node: Node,
    store: RaftStore,
}

/// Running nodes.
pub(crate) struct Cluster {
    members: Vec<Member>,
    _files: (TempDir, Certificates),
}

impl Cluster {
    /// Starts three nodes and waits for a leader.
    pub(crate) async fn start() -> Result<Self> {
        let files = TempDir::new()?;
        let certificates = Certificates::new()?;
        let mut networks = Vec::new();
        for _ in NODES {
            networks.push(TcpNetwork::bind(ANY).await?);
        }
        let addresses: Vec<_> = networks.iter().map(TcpNetwork::local_address).collect();
        let mut members = Vec::new();
        for (network, node) in networks.into_iter().zip(NODES) {
            let peers = NODES.into_iter().zip(&addresses);
            let network = peers.fold(network, |network, (peer, address)| {
                network.peer(peer, *address)
            });
            let name = format!("{node}.benchmark");
            let [certificate, key] = certificates.issue(&name, &[&name])?;
            let tls = TlsFiles::new(certificates.authority(), certificate, key);
            let network = network.cluster("benchmark").tls(tls);
            let runtime = TokioRuntime::builder(node)
                .storage(files.path().join(node.to_string()))
                .tcp_network(network)
                .build()?;
            let node = Node::new(runtime);
            let mut options = RaftOptions::new(NODES);
            options.heartbeat = HEARTBEAT;
            options.election = ELECTION;
            let store = RaftStore::start(&node, "store", options)?;
            members.push(Member { node, store });
        }
        let cluster = Self {
            members,
            _files: (files, certificates),
        };
        let limit = Instant::now() + START_LIMIT;
        while cluster.settled().await.is_none() {
            if Instant::now() > limit {
                return Err("the nodes elected no leader".into());
            }
            sleep(HEARTBEAT).await;
        }
        Ok(cluster)
    }

    /// Returns the index of the leader if it can commit a write.
    async fn settled(&self) -> Option<usize> {
        let leader = self.leader()?;
        let put = write(&self.store(leader), "first").await;
        put.is_ok().then_some(leader)
    }

    /// Returns the index of a member that considers itself the leader.
    pub(crate) fn leader(&self) -> Option<usize> {
        (0..self.members.len()).find(|member| {
            let status = self.members[*member].store.status();
            status.and_then(|status| status.leader) == Some(NODES[*member])
        })
    }

    pub(crate) fn node(&self, member: usize) -> &Node {
        &self.members[member].node
    }

    /// Returns the store handle of a member.
    pub(crate) fn store(&self, member: usize) -> Store {
        self.members[member].store.store()
    }

    /// Takes a member off the network and kills all of its processes.
    pub(crate) async fn kill(&self, member: usize) {
        let node = &self.members[member].node;
        let runtime = node.runtime().downcast_ref::<TokioRuntime>();
        runtime.expect("the node runs on tokio").close().await;
        let _is_clean = node.stop(Duration::ZERO).await;
    }

    /// Stops all members.
    pub(crate) async fn stop(self) {
        for member in 0..self.members.len() {
            self.kill(member).await;
        }
    }
}

/// Commits one write.
pub(crate) async fn write(store: &Store, key: &str) -> Result<()> {
    store.put(key, vec![7; VALUE_LEN]).await?;
    Ok(())
}

/// Measures writes at the leader and at a node that forwards to it.
pub(crate) async fn writes(load: Load) -> Result<[Figures; 2]> {
    let cluster = Cluster::start().await?;
    let leader = cluster.leader().ok_or("there is no leader")?;
    let mut figures = Vec::new();
    for member in [leader, (leader + 1) % NODES.len()] {
        let store = cluster.store(member);
        let writes = drive(load, |_| {
            let store = store.clone();
            move |key: String| {
                let store = store.clone();
                async move { write(&store, &key).await }
            }
        });
        figures.push(writes.await?);
    }
    cluster.stop().await;
    Ok([figures[0], figures[1]])
}

//! Runs the runtime contract suite on the production runtime, over both of its networks.

use std::collections::btree_map::{BTreeMap, Entry};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use tempfile::TempDir;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::Mutex;

use super::on_current_thread;
use crate::runtime::NodeId;
use crate::runtime::contract::{self, Harness, NODES};
#[cfg(feature = "tls")]
use crate::runtime::tokio::tcp;
use crate::runtime::tokio::{LocalNetwork, TcpNetwork, TokioRuntime};

/// The transport between the nodes of a test case.
#[expect(clippy::large_enum_variant, reason = "there is one of them in a test")]
enum NetworkConfig {
    Local(LocalNetwork),
    Tcp(BTreeMap<NodeId, SocketAddr>),
    /// TLS with certificates from this CA.
    #[cfg(feature = "tls")]
    Tls(BTreeMap<NodeId, SocketAddr>, tcp::Authority),
}

/// A running node. It has its own executor, standing in for an OS process, so that a crash
/// terminates all of its tasks.
struct RunningNode {
    executor: Runtime,
    runtime: TokioRuntime,
}

/// Runs nodes on tokio.
pub(super) struct TokioHarness {
    network: NetworkConfig,
    storage: TempDir,
    nodes: Mutex<BTreeMap<NodeId, RunningNode>>,
}

impl TokioHarness {
    fn new(network: NetworkConfig) -> Self {
        Self {
            network,
            storage: tempfile::tempdir().unwrap(),
            nodes: Mutex::default(),
        }
    }

    pub(super) fn local() -> Self {
        Self::new(NetworkConfig::Local(LocalNetwork::new()))
    }

    async fn tcp() -> Self {
        Self::new(NetworkConfig::Tcp(Self::addresses().await))
    }

    #[cfg(feature = "tls")]
    async fn tls() -> Self {
        let authority = tcp::Authority::new("contract");
        Self::new(NetworkConfig::Tls(Self::addresses().await, authority))
    }

    async fn addresses() -> BTreeMap<NodeId, SocketAddr> {
        let mut addresses = BTreeMap::new();
        for node in NODES {
            let any = SocketAddr::new(IpAddr::V4(own_loopback_address()), 0);
            let network = TcpNetwork::bind(any).await.unwrap();
            addresses.insert(node, network.local_address());
        }
        addresses
    }

    /// Deletes synced data too, which violates the contract.
    pub(super) fn wipe(&self, node: NodeId) {
        for entry in std::fs::read_dir(self.directory(node)).unwrap() {
            std::fs::remove_file(entry.unwrap().path()).unwrap();
        }
    }

    fn directory(&self, node: NodeId) -> std::path::PathBuf {
        self.storage.path().join(node.to_string())
    }

    async fn start(&self, node: NodeId) -> RunningNode {
        let executor = super::executor(1);
        let directory = self.directory(node);
        let builder = TokioRuntime::builder(node).storage(directory);
        let builder = match &self.network {
            NetworkConfig::Local(network) => builder.local_network(network),
            NetworkConfig::Tcp(addresses) => {
                builder.tcp_network(connect(&executor, addresses, node).await)
            }
            #[cfg(feature = "tls")]
            NetworkConfig::Tls(addresses, authority) => {
                let network = connect(&executor, addresses, node).await;
                let files = authority.files(self.storage.path(), node);
                builder.tcp_network(network.cluster("shop").tls(files))
            }
        };
        let runtime = {
            let _entered = executor.enter();
            builder.build().unwrap()
        };
        RunningNode { executor, runtime }
    }
}

/// Returns an address for one node. Its port is free before each start, and on a shared address, a
/// parallel test could take that for longer than a case may last. Only Linux has more than one.
fn own_loopback_address() -> Ipv4Addr {
    static NODES_STARTED: AtomicU16 = AtomicU16::new(1);
    if !cfg!(target_os = "linux") {
        return Ipv4Addr::LOCALHOST;
    }
    let [high, low] = NODES_STARTED.fetch_add(1, Ordering::Relaxed).to_be_bytes();
    // nextest runs each test in a process of its own.
    let process = u8::try_from(1 + std::process::id() % 254).unwrap();
    Ipv4Addr::new(127, process, high, low)
}

/// Listens on the node's own executor, so that the listener stops with it.
async fn connect(
    executor: &Runtime,
    addresses: &BTreeMap<NodeId, SocketAddr>,
    node: NodeId,
) -> TcpNetwork {
    let network = executor.spawn(bind_again(addresses[&node]));
    let peers = addresses.iter();
    peers.fold(network.await.unwrap(), |network, (peer, address)| {
        network.peer(*peer, *address)
    })
}

impl Harness for TokioHarness {
    type Runtime = TokioRuntime;

    async fn runtime(&self, node: NodeId) -> TokioRuntime {
        let mut nodes = self.nodes.lock().await;
        let up = match nodes.entry(node) {
            Entry::Occupied(up) => up.into_mut(),
            Entry::Vacant(entry) => entry.insert(self.start(node).await),
        };
        up.runtime.clone()
    }

    async fn crash_and_restart(&self, node: NodeId) -> TokioRuntime {
        let mut nodes = self.nodes.lock().await;
        if let Some(RunningNode { executor, runtime }) = nodes.remove(&node) {
            runtime.close().await;
            let limit = Duration::from_secs(10);
            let ended = Handle::current().spawn_blocking(move || executor.shutdown_timeout(limit));
            ended.await.unwrap();
        }
        let up = self.start(node).await;
        let runtime = up.runtime.clone();
        nodes.insert(node, up);
        runtime
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the harness keeps time beside the clock under test"
    )]
    fn pass(&self, duration: Duration) -> impl Future<Output = ()> + Send {
        tokio::time::sleep(duration)
    }
}

impl Drop for TokioHarness {
    fn drop(&mut self) {
        // Blocking on an executor's shutdown inside another executor is not allowed.
        for (_, up) in std::mem::take(self.nodes.get_mut()) {
            up.executor.shutdown_background();
        }
    }
}

/// Rebinds an address, retrying while another connection uses it as its local address.
pub(in crate::runtime::tokio) async fn bind_again(address: SocketAddr) -> TcpNetwork {
    loop {
        match TcpNetwork::bind(address).await {
            Ok(network) => return network.without_tls(),
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => {
                tokio::task::yield_now().await;
            }
            Err(error) => panic!("{address}: {error}"),
        }
    }
}

#[test]
fn contract_holds_over_the_local_network() {
    let report = on_current_thread(contract::run_all(async || TokioHarness::local()));
    assert_eq!(report.broken().count(), 0, "\n{report}");
}

#[test]
fn contract_holds_over_tcp() {
    let report = on_current_thread(contract::run_all(TokioHarness::tcp));
    assert_eq!(report.broken().count(), 0, "\n{report}");
}

#[cfg(feature = "tls")]
#[test]
fn contract_holds_over_tls() {
    let report = on_current_thread(contract::run_all(TokioHarness::tls));
    assert_eq!(report.broken().count(), 0, "\n{report}");
}

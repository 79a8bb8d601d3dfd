//! Nodes whose own tasks block every thread of their executor.

use std::collections::BTreeSet;
use std::sync::{Arc, Barrier};
use std::time::Duration;

use steadfast::coordination::{Coordinator, CoordinatorOptions, SessionOptions};
use steadfast::process::Node;
use steadfast::runtime::NodeId;
use steadfast::runtime::tokio::{TcpNetwork, TokioRuntime};
use steadfast::store::{RaftOptions, RaftStore};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

use crate::fixture::NODES;
use crate::on_tokio::{ANY, with_peers};

const THREADS: usize = 2;

/// Long enough for a loaded machine.
const ELECTION: Duration = Duration::from_millis(1500);
const SESSION: Duration = Duration::from_secs(3);

/// Longer than both.
const BLOCKED: Duration = Duration::from_secs(4);

struct Host {
    node: Node,
    raft: RaftStore,
    executor: Runtime,
}

impl Host {
    /// Returns the term and leader known to this node.
    fn led(&self) -> Option<(u64, NodeId)> {
        let status = self.raft.status()?;
        Some((status.term, status.leader?))
    }

    /// Blocks all threads of the executor at once.
    #[expect(clippy::disallowed_methods, reason = "this is how a thread is blocked")]
    fn block(&self) {
        let all = Arc::new(Barrier::new(THREADS));
        let tasks = [(); THREADS].map(|()| {
            let all = all.clone();
            self.executor.spawn(async move {
                all.wait();
                std::thread::sleep(BLOCKED);
            })
        });
        for task in tasks {
            let ended = self.executor.block_on(task);
            ended.expect("the task panicked");
        }
    }
}

fn start(files: &TempDir) -> Vec<Host> {
    let bound = NODES.map(|_| {
        let executor = Builder::new_multi_thread()
            .worker_threads(THREADS)
            .enable_all()
            .build()
            .expect("failed to build an executor");
        let network = executor.block_on(TcpNetwork::bind(ANY));
        (executor, network.expect("failed to bind a port"))
    });
    let addresses = bound.each_ref().map(|(_, network)| network.local_address());
    let hosts = NODES.into_iter().zip(bound);
    let hosts = hosts.map(|(id, (executor, network))| {
        let network = with_peers(network, &addresses);
        let builder = TokioRuntime::builder(id)
            .storage(files.path().join(id.to_string()))
            .tcp_network(network);
        let built = {
            let _entered = executor.enter();
            builder.build()
        };
        let node = Node::new(built.expect("failed to build the runtime"));
        let mut options = RaftOptions::new(NODES);
        options.election = ELECTION;
        let raft = RaftStore::start(&node, "store", options).expect("failed to start the store");
        Host {
            node,
            raft,
            executor,
        }
    });
    hosts.collect()
}

/// Waits until all nodes agree on the leader. A deposed leader may not have seen the new
/// term yet.
#[expect(clippy::disallowed_methods, reason = "there is no executor here")]
fn agreed(hosts: &[Host]) -> (u64, NodeId) {
    loop {
        let known: BTreeSet<_> = hosts.iter().map(Host::led).collect();
        if let (1, Some(Some(led))) = (known.len(), known.first()) {
            return *led;
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn leader_with_blocked_threads_keeps_leadership_and_sessions() {
    let files = TempDir::new().expect("failed to create a directory");
    let hosts = start(&files);
    let first = &hosts[0];
    let put = async { while first.raft.store().put("a", "1").await.is_err() {} };
    first.executor.block_on(put);
    let (term, led) = agreed(&hosts);
    let leader = &hosts[led.0 as usize - 1];
    let session = leader.executor.block_on(async {
        let store = leader.raft.store();
        let options = CoordinatorOptions::default();
        let coordinator = Coordinator::start(&leader.node, "coordination", store, options).await;
        let coordinator = coordinator.expect("failed to start the coordinator");
        coordinator.session(SessionOptions::ttl(SESSION)).await
    });
    let session = session.expect("failed to open a session");
    leader.block();
    assert!(session.is_alive(), "{:?}", session.end());
    assert_eq!(leader.led(), Some((term, led)));
    for host in &hosts {
        host.executor.block_on(host.node.stop(SESSION));
    }
}

//! A node with a dedicated thread on a current-thread executor, which by default has none.

use std::error::Error;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::tokio::{TcpNetwork, TokioRuntime};
use steadfast::runtime::{NodeId, Spawner, TaskEnd};
use steadfast::store::{RaftOptions, RaftStore};

#[tokio::test]
async fn system_task_runs_on_the_dedicated_thread_and_raft_commits() -> Result<(), Box<dyn Error>> {
    let files = tempfile::TempDir::new()?;
    let network = TcpNetwork::bind(([127, 0, 0, 1], 0).into()).await?;
    let runtime = TokioRuntime::builder(NodeId(1))
        .storage(files.path())
        .tcp_network(network.without_tls())
        .own_thread(true)
        .build()?;
    let node = Node::new(runtime);

    let executor = std::thread::current().id();
    let task = node.runtime().spawn_system("check".into(), async move {
        assert_ne!(std::thread::current().id(), executor);
    });
    assert_eq!(task.ended().await, TaskEnd::Returned);

    let store = RaftStore::start(&node, "store", RaftOptions::new([NodeId(1)]))?;
    store.store().put("a", "1").await?;
    assert!(node.stop(Duration::from_secs(10)).await);
    let runtime = node.runtime().downcast_ref::<TokioRuntime>();
    runtime.expect("the node runs on tokio").close().await;
    Ok(())
}

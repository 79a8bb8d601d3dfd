//! What is new in the library: tasks and processes that others must not hold up, panics
//! that nobody learns of, the identity of a cluster, options that are checked.

use std::time::Duration;

use steadfast::process::{Context, ExitReason, Node, ProcessId, ProcessSpec};
use steadfast::runtime::tokio::{TcpNetwork, TokioRuntime};
use steadfast::runtime::{Identity, NodeId, Observer, Runtime, Spawner, TaskEnd};
use steadfast::store::{ClusterId, RaftOptions, RaftStatus, RaftStore};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};

const LIMIT: Duration = Duration::from_secs(10);

/// An adapter hands both over to the one that it wraps.
async fn hand_over<R: Runtime>(runtime: &R) {
    let task = runtime.spawn_system("heartbeat".into(), async {});
    let seen = task.end_is_seen();
    assert_eq!(task.ended().await, TaskEnd::Returned);
    assert!(seen());
    let process = ProcessId {
        node: runtime.node(),
        incarnation: runtime.incarnation(),
        local: 1,
    };
    runtime.unseen_panic(process, "top", "a test");
}

#[tokio::test]
async fn a_node_keeps_its_place() -> Result<(), Box<dyn std::error::Error>> {
    let files = tempfile::TempDir::new()?;
    let network = TcpNetwork::bind(([127, 0, 0, 1], 0).into()).await?;
    let runtime = TokioRuntime::builder(NodeId(1))
        .storage(files.path())
        .tcp_network(network.without_tls().silence_limit(Duration::from_secs(30)))
        .own_thread(true)
        .build()?;
    let node = Node::new(runtime);
    hand_over(node.runtime()).await;

    let beats = |context: Context<TokioRuntime>| async move {
        Err::<(), ExitReason>(context.exit_requested().await)
    };
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .child(ChildSpec::worker("heartbeat", beats).system(true));
    Supervisor::start(&node, "top", spec).await?;
    node.start(ProcessSpec::new("second").system(true), beats)?;

    let options = RaftOptions::new([NodeId(1)]);
    options.check()?;
    let store = RaftStore::start(&node, "store", options)?;
    store.store().put("a", "1").await?;
    let ClusterId(number) = loop {
        match store.status() {
            Some(RaftStatus {
                cluster: Some(cluster),
                changing_to: None,
                ..
            }) => break cluster,
            _ => tokio::time::sleep(Duration::from_millis(5)).await,
        }
    };
    assert_ne!(number, 0);
    assert!(node.stop(LIMIT).await);
    node.runtime().close().await;
    Ok(())
}

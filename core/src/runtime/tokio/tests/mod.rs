//! Tests of the production runtime beyond the contract suite.

pub(super) mod contract;
mod flawed;
mod requests;

use std::sync::mpsc;
use std::time::Duration;

use tempfile::TempDir;
use tokio::runtime::Builder;

use super::{BuildError, LocalNetwork, TokioRuntime};
use crate::label::Label;
use crate::process::{Context, Node, ProcessSpec};
use crate::runtime::{
    Clock, FileName, Identity, Incarnation, Network, NodeId, Port, SendError, Spawner, Storage,
    StorageError, TaskEnd, Timestamp,
};

pub(crate) fn on_current_thread<T>(body: impl Future<Output = T>) -> T {
    let executor = Builder::new_current_thread().enable_all().build();
    executor.unwrap().block_on(body)
}

pub(crate) fn executor(threads: usize) -> tokio::runtime::Runtime {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(threads).enable_all();
    builder.build().unwrap()
}

fn runtime() -> TokioRuntime {
    TokioRuntime::builder(NodeId(1)).build().unwrap()
}

fn runtime_in(directory: &TempDir) -> Result<TokioRuntime, BuildError> {
    let builder = TokioRuntime::builder(NodeId(1));
    builder.storage(directory.path()).build()
}

fn file(name: &str) -> FileName {
    FileName::new(name).unwrap()
}

#[test]
fn build_outside_tokio_fails() {
    let built = TokioRuntime::builder(NodeId(1)).build();
    assert!(matches!(built, Err(BuildError::NoExecutor)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_id_on_a_local_network_is_exclusive_until_closed() {
    let network = LocalNetwork::new();
    let builder = || TokioRuntime::builder(NodeId(1));
    let build = || builder().local_network(&network).build();
    let first = build().unwrap();
    assert!(matches!(build(), Err(BuildError::NodeInUse { .. })));
    first.close().await;
    let second = build().unwrap();
    let starts = [first.incarnation(), second.incarnation()];
    drop(second);
    let third = build().unwrap().incarnation();
    assert_eq!([starts[0], starts[1], third], [1, 2, 3].map(Incarnation));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inbox_closes_when_its_runtime_is_dropped() {
    let runtime = runtime();
    let mut inbox = runtime.bind(Port(1), 4).unwrap();
    runtime.send(NodeId(1), Port(1), vec![7]).unwrap();
    drop(runtime);
    assert_eq!(inbox.receive().await.unwrap().payload, [7]);
    assert_eq!(inbox.receive().await, None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_messages_are_counted_by_cause() {
    let runtime = runtime();
    let inbox = runtime.bind(Port(1), 1).unwrap();
    for port in [1, 1, 2] {
        runtime.send(NodeId(1), Port(port), Vec::new()).unwrap();
    }
    let counts = runtime.network_counts();
    let by_cause = (counts.delivered, counts.inbox_full, counts.unbound);
    assert_eq!(by_cause, (1, 1, 1));
    drop(inbox);
    let unknown = runtime.send(NodeId(2), Port(1), Vec::new());
    assert_eq!(unknown, Err(SendError::Unreachable { peer: NodeId(2) }));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn file_names_that_are_prefixes_of_each_other_coexist() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = runtime_in(&directory).unwrap();
    for name in ["log", "log/1", "log/1/index"] {
        runtime.append(&file(name), name.as_bytes()).await.unwrap();
    }
    // A replacement interrupted by a crash.
    std::fs::write(directory.path().join("log~"), "half").unwrap();
    let listed = runtime.list("log").await.unwrap();
    assert_eq!(listed, ["log", "log/1", "log/1/index"].map(file));
    assert_eq!(runtime.read(&file("log")).await.unwrap(), b"log");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn directory_is_exclusive_until_its_node_stops() {
    let directory = tempfile::tempdir().unwrap();
    let build = || runtime_in(&directory);
    let log = file("log");
    let first = Node::new(build().unwrap());
    let idle = |_: Context| std::future::pending::<()>();
    first.start(ProcessSpec::new("idle"), idle).unwrap();
    let rejected = build().unwrap_err();
    let own = Some(std::process::id());
    assert!(
        matches!(&rejected, BuildError::DirectoryInUse { process, .. } if *process == own),
        "{rejected:?}"
    );
    let path = directory.path().canonicalize().unwrap();
    let path = path.to_str().unwrap();
    assert!(rejected.to_string().contains(path), "{rejected}");

    assert!(first.stop(Duration::from_secs(10)).await);
    // No other runtime has opened it yet.
    first.runtime().append(&log, b"first").await.unwrap();
    let second = build().unwrap();
    second.append(&log, b" second").await.unwrap();
    let late = first.runtime().append(&log, b" late").await.unwrap_err();
    assert!(late.to_string().contains("has released"), "{late}");
    second.close().await;
    let third = build().unwrap();
    assert_eq!(third.read(&log).await.unwrap(), b"first second");
    assert_eq!(third.list("").await.unwrap(), [log]);
    assert!(third.incarnation() > second.incarnation());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn system_processes_and_their_children_run_on_the_dedicated_thread() {
    let node = Node::new(runtime());
    let (here, there) = mpsc::sync_channel(8);
    let record = move |name: &'static str| {
        let thread = std::thread::current().name().map(str::to_owned);
        here.send((name, thread == Some("steadfast n1".to_owned())))
            .unwrap();
    };
    let body = move |context: Context| async move {
        record("parent");
        for (name, spec) in [
            ("child", ProcessSpec::new("child")),
            ("other", ProcessSpec::new("other").system(false)),
        ] {
            let record = record.clone();
            let body = move |_: Context| async move { record(name) };
            context.spawn_child(spec, body).unwrap();
            context.signal().await;
        }
    };
    let spec = ProcessSpec::new("parent").system(true);
    node.exited(node.start(spec, body).unwrap()).await;
    let expected = [("parent", true), ("child", true), ("other", false)];
    assert_eq!(Vec::from_iter(there.try_iter()), expected);
}

#[test]
fn system_tasks_are_aborted_when_the_executor_shuts_down() {
    let executor = executor(1);
    let (runtime, task) = executor.block_on(async {
        let runtime = runtime();
        let task = runtime.spawn_system(Label::from("idle"), std::future::pending());
        (runtime, task)
    });
    assert_eq!(task.end(), None);
    drop(executor);
    assert_eq!(on_current_thread(task.ended()), TaskEnd::Aborted);
    drop(runtime);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn system_task_outlives_the_runtime_handle() {
    let runtime = runtime();
    let clock = runtime.clone();
    let task = runtime.spawn_system(Label::from("sleeper"), async move {
        let sleep = clock.sleep(Duration::from_millis(20));
        drop(clock);
        sleep.await;
    });
    drop(runtime);
    assert_eq!(task.ended().await, TaskEnd::Returned);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cancelled_appends_are_complete_or_absent() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = runtime_in(&directory).unwrap();
    let log = file("log");
    for round in 0..200_u8 {
        let record = [round; 64];
        let append = runtime.append(&log, &record);
        // The caller cancels after zero to a few polls.
        let limit = Duration::from_micros(u64::from(round));
        drop(crate::runtime::timeout(&runtime, limit, append).await);
    }
    runtime.sync(&log).await.unwrap();
    let content = runtime.read(&log).await.unwrap();
    assert_eq!(content.len() % 64, 0);
    for record in content.chunks(64) {
        assert!(record.iter().all(|byte| *byte == record[0]));
    }
    assert!(content.is_sorted());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn storage_without_a_directory_fails_with_the_reason() {
    let runtime = runtime();
    let error = runtime.read(&file("log")).await.unwrap_err();
    assert!(matches!(&error, StorageError::Io { .. }));
    assert_eq!(
        error.to_string(),
        "cannot read log: the runtime was built without a storage directory"
    );
}

#[test]
fn tasks_are_aborted_when_their_executor_is_dropped() {
    let executor = Builder::new_current_thread().enable_all().build().unwrap();
    let handle = executor.block_on(async {
        let runtime = runtime();
        let clock = runtime.clone();
        runtime.spawn(Label::from("sleeper"), async move {
            clock.sleep_until(Timestamp::MAX).await;
        })
    });
    assert_eq!(handle.end(), None);
    drop(executor);
    assert_eq!(handle.end(), Some(TaskEnd::Aborted));
}

//! Nodes started on data directories of their own cluster, another cluster or an earlier
//! release.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use steadfast::coordination::{
    Coordinator, CoordinatorOptions, Counter, Mutex as Lock, SessionOptions,
};
use steadfast::event::{Event, FailureEvent};
use steadfast::process::Node;
use steadfast::runtime::tokio::{LocalNetwork, TokioRuntime};
use steadfast::runtime::{Clock as _, NodeId, timeout};
use steadfast::store::{
    Backup, ClusterId, Consistency, Entry, KeyRange, RaftOptions, RaftStore, Read, ReadError,
    Unavailable,
};
use tempfile::TempDir;
use xxhash_rust::xxh3::Xxh3;

use crate::fixture::{NODES, lock};

type Failure = Box<dyn std::error::Error>;

const LIMIT: Duration = Duration::from_secs(20);

/// A node that runs on a directory.
struct Started {
    node: Node,
    raft: RaftStore,
    incidents: Arc<Mutex<Vec<String>>>,
}

impl Started {
    /// Starts one of `voters` on its data directory.
    fn new(
        (id, directory): (NodeId, &Path),
        voters: &[NodeId],
        network: &LocalNetwork,
    ) -> Result<Self, Failure> {
        let incidents: Arc<Mutex<Vec<String>>> = Arc::default();
        let reported = incidents.clone();
        let runtime = TokioRuntime::builder(id)
            .storage(directory)
            .local_network(network)
            .observer(move |event| {
                if let Event::Failure(FailureEvent::Incident { what, .. }) = event {
                    lock(&reported).push(what.to_string());
                }
            });
        let node = Node::new(runtime.build()?);
        let options = RaftOptions::new(voters.iter().copied());
        let raft = RaftStore::start(&node, "store", options)?;
        Ok(Self {
            node,
            raft,
            incidents,
        })
    }

    /// Starts the first of `voters`, on a network without the others.
    fn alone(directory: &Path, voters: &[NodeId]) -> Result<Self, Failure> {
        Self::new((NodeId(1), directory), voters, &LocalNetwork::default())
    }

    fn cluster(&self) -> Option<ClusterId> {
        self.raft.status()?.cluster
    }

    /// Returns whether an incident containing all these words was reported.
    fn reported(&self, words: &[&str]) -> bool {
        let incidents = lock(&self.incidents);
        let matches = |what: &String| words.iter().all(|word| what.contains(word));
        incidents.iter().any(matches)
    }

    /// Waits until something holds.
    async fn until(&self, holds: impl Fn(&Self) -> bool) -> Result<(), Failure> {
        for _ in 0..2_000 {
            if holds(self) {
                return Ok(());
            }
            self.node.runtime().sleep(Duration::from_millis(10)).await;
        }
        let incidents = lock(&self.incidents);
        let status = self.raft.status();
        Err(format!("timed out: {status:?}, {incidents:?}").into())
    }

    async fn stop(self) {
        assert!(self.node.stop(LIMIT).await);
        let runtime = self.node.runtime().downcast_ref::<TokioRuntime>();
        runtime.expect("the node runs on tokio").close().await;
    }
}

/// Starts three nodes on these directories.
fn start(root: &Path, directories: [&str; 3]) -> Result<[Started; 3], Failure> {
    let network = LocalNetwork::default();
    let [a, b, c] = directories.map(|directory| root.join(directory));
    let start =
        |index: usize, directory: &Path| Started::new((NODES[index], directory), &NODES, &network);
    Ok([start(0, &a)?, start(1, &b)?, start(2, &c)?])
}

async fn stop(nodes: [Started; 3]) {
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test]
async fn lock_can_be_acquired_right_after_the_store_starts() -> Result<(), Failure> {
    async fn acquire(started: &Started) -> Result<(), Failure> {
        let node = &started.node;
        let store = started.raft.store();
        let options = CoordinatorOptions::default();
        let coordinator = Coordinator::start(node, "coordination", store, options).await?;
        let session = coordinator.session(SessionOptions::default()).await?;
        let held = Lock::new(&session, "archive").lock(LIMIT).await?;
        held.release().await?;
        Ok(session.close().await?)
    }
    let root = TempDir::new()?;
    let nodes = start(root.path(), ["1", "2", "3"])?;
    let (a, b, c) = tokio::join!(acquire(&nodes[0]), acquire(&nodes[1]), acquire(&nodes[2]));
    a.and(b).and(c)?;
    stop(nodes).await;
    Ok(())
}

#[tokio::test]
async fn stopped_store_fails_immediately() -> Result<(), Failure> {
    let root = TempDir::new()?;
    let started = Started::alone(root.path(), &[NodeId(1)])?;
    let store = started.raft.store().within(Duration::from_secs(3_600));
    store.put("a", "1").await?;
    started.stop().await;
    let clock = TokioRuntime::builder(NodeId(2)).build()?;
    let response = timeout(&clock, LIMIT, store.get("a")).await?;
    assert_eq!(response, Err(ReadError::from(Unavailable::NotRunning)));
    Ok(())
}

#[tokio::test]
async fn node_with_data_of_another_cluster_is_rejected_without_disruption() -> Result<(), Failure> {
    let root = TempDir::new()?;
    let mut clusters = Vec::new();
    for (name, writes) in [("first", 1), ("second", 50)] {
        let directories = [1, 2, 3].map(|node| format!("{name}{node}"));
        let nodes = start(root.path(), directories.each_ref().map(String::as_str))?;
        let store = nodes[0].raft.store();
        for _ in 0..writes {
            store.put("whose", name).await?;
        }
        for node in &nodes {
            node.until(|node| node.cluster().is_some()).await?;
            assert_eq!(node.cluster(), nodes[0].cluster());
        }
        clusters.push(nodes[0].cluster().ok_or("no cluster ID")?);
        stop(nodes).await;
    }
    let [first, second] = clusters[..] else {
        return Err("expected two clusters".into());
    };
    assert_ne!(first, second);

    // Two nodes of the first cluster, and one on a directory of the second.
    let nodes = start(root.path(), ["first1", "first2", "second3"])?;
    for node in &nodes[..2] {
        let found = node.raft.store().get("whose").await?;
        assert_eq!(found.map(|entry| entry.value), Some("first".into()));
    }
    nodes[0].raft.store().put("goes on", "1").await?;
    let first_id = first.to_string();
    let second_id = second.to_string();
    let foreign = &nodes[2];
    let reported_by_own =
        |node: &Started| node.reported(&["n3 has data of", &first_id, &second_id]);
    let reported_by_foreign = |node: &Started| {
        ["n1", "n2"].iter().any(|other| {
            let holds = format!("{other} has data of");
            node.reported(&[&holds, &first_id, &second_id])
        })
    };
    foreign.until(reported_by_foreign).await?;
    nodes[0]
        .until(|node| reported_by_own(node) || reported_by_own(&nodes[1]))
        .await?;
    let store = foreign.raft.store().within(Duration::from_millis(300));
    assert!(store.get("whose").await.is_err());
    stop(nodes).await;

    // Nothing of the second cluster was replaced.
    let nodes = start(root.path(), ["second1", "second2", "second3"])?;
    let found = nodes[2].raft.store().get("whose").await?;
    assert_eq!(found.map(|entry| entry.value), Some("second".into()));
    stop(nodes).await;
    Ok(())
}

/// The data directory of a store with one voter, written by the first release.
const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/released/raft");

/// A copy of the released files, which are only read.
fn released(directory: impl AsRef<Path>) -> Result<TempDir, Failure> {
    let copy = TempDir::new()?;
    for file in fs::read_dir(directory)? {
        let file = file?;
        fs::write(copy.path().join(file.file_name()), fs::read(file.path())?)?;
    }
    Ok(copy)
}

#[tokio::test]
async fn data_of_the_first_release_is_complete_and_gets_a_stable_id() -> Result<(), Failure> {
    let directory = released(RELEASED)?;
    let mut identities = Vec::new();
    let mut tokens = vec![30_011];
    for start in 1..=2 {
        let started = Started::alone(directory.path(), &[NodeId(1)])?;
        let store = started.raft.store();
        let reading = store.read(Read::new(KeyRange::prefix("k/"))).await?;
        assert_eq!(reading.entries.len(), 489, "start {start}");
        for entry in &reading.entries {
            let key = entry.key.to_string();
            let value = entry.value.to_string();
            let number: u64 = key.trim_start_matches("k/").parse()?;
            assert!(number < 500 && !key.starts_with("k/49"), "{key}");
            assert_eq!(value, (29_500 + number).to_string(), "{key}");
        }
        let options = CoordinatorOptions::default();
        let node = &started.node;
        let coordinator = Coordinator::start(node, "coordination", store, options).await?;
        let orders = Counter::new(&coordinator, "orders");
        assert_eq!(orders.load(LIMIT).await?, 21);
        let session = coordinator.session(SessionOptions::default()).await?;
        let held = Lock::new(&session, "archive").lock(LIMIT).await?;
        assert!(Some(&held.token().0.0) > tokens.last(), "{}", held.token());
        tokens.push(held.token().0.0);
        held.release().await?;
        session.close().await?;
        started.until(|started| started.cluster().is_some()).await?;
        identities.push(started.cluster());
        started.stop().await;
    }
    assert_eq!(identities[0], identities[1]);
    Ok(())
}

#[tokio::test]
async fn directory_and_backup_of_format_1_are_read_completely() -> Result<(), Failure> {
    read_release("fa4f1cb", &[("a/", 5_200), ("b/", 40)]).await?;
    Ok(())
}

#[tokio::test]
async fn directory_and_backup_of_format_2_are_read_completely() -> Result<(), Failure> {
    let entries = read_release("6771922a", &[("k/", 450), ("big/", 12)]).await?;
    for entry in entries {
        match entry.key.to_string().strip_prefix("k/") {
            Some(number) => {
                let expected = 3 * number.parse::<u64>()?;
                assert_eq!(entry.value.to_string(), expected.to_string());
            }
            None => assert_eq!(entry.value.len(), 200_000, "{}", entry.key),
        }
    }
    for (commit, states) in [
        ("b4793d89", 200),
        ("b29f9f03", 200),
        ("fe92937e", 200),
        ("38e21f36", 201),
    ] {
        read_release(commit, &[("steadfast-actors/", states)]).await?;
    }
    // Its backup is older than its directory, and has one state less.
    read_release("698daaa1", &[]).await?;
    Ok(())
}

/// Describes the entries that have no lease, with one line for each first part of their keys.
fn summarize(entries: &[Entry]) -> String {
    let mut parts: BTreeMap<String, (usize, Xxh3)> = BTreeMap::new();
    for entry in entries.iter().filter(|entry| entry.lease.is_none()) {
        let key = entry.key.to_string();
        let (first, _) = key.split_once('/').unwrap_or((&key, ""));
        let (count, hash) = parts.entry(first.to_owned()).or_default();
        *count += 1;
        let revisions = [entry.create_revision.0, entry.mod_revision.0, entry.version];
        let lens = [entry.key.len() as u64, entry.value.len() as u64];
        for number in revisions.into_iter().chain(lens) {
            hash.update(&number.to_le_bytes());
        }
        hash.update(&entry.key);
        hash.update(&entry.value);
    }
    let lines = parts.iter().map(|(first, (count, hash))| {
        format!("  {first}: {count} keys, hash {:016x}\n", hash.digest())
    });
    lines.collect()
}

/// Opens the directory and the backup of a release, and compares their contents with a snapshot.
/// Returns the entries of both that have one of the prefixes, whose numbers it checks.
async fn read_release(commit: &str, counts: &[(&str, usize)]) -> Result<Vec<Entry>, Failure> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("released/{commit}"));
    let backup = Backup::from_bytes(&fs::read(root.join("backup"))?)?;
    let member = released(root.join("n1"))?;
    let restored = TempDir::new()?;
    let runtime = TokioRuntime::builder(NodeId(1))
        .storage(restored.path())
        .build()?;
    RaftStore::restore(&runtime, &RaftOptions::new(NODES), &backup).await?;
    runtime.close().await;

    let mut selected = Vec::new();
    let mut read_all = async |directory: &TempDir| -> Result<String, Failure> {
        let started = Started::alone(directory.path(), &NODES)?;
        let store = started.raft.store().within(LIMIT);
        let read = |prefix| Read::new(KeyRange::prefix(prefix)).consistency(Consistency::Local);
        for &(prefix, count) in counts {
            let entries = store.read(read(prefix)).await?.entries;
            assert_eq!(entries.len(), count, "{commit}: {prefix}");
            selected.extend(entries);
        }
        let summary = summarize(&store.read(read("")).await?.entries);
        let problem = started.raft.status().and_then(|status| status.problem);
        assert_eq!(problem, None);
        started.stop().await;
        Ok(summary)
    };
    let of_directory = read_all(&member).await?;
    // The first start has converted the files.
    assert_eq!(read_all(&member).await?, of_directory, "{commit}");
    let of_backup = read_all(&restored).await?;
    let contents = format!("directory\n{of_directory}backup\n{of_backup}");
    insta::assert_snapshot!(commit, contents);
    Ok(selected)
}

#[tokio::test]
async fn upgraded_members_get_the_same_id_even_if_one_starts_late() -> Result<(), Failure> {
    let root = TempDir::new()?;
    let names = ["1", "2", "3"];
    let nodes = start(root.path(), names)?;
    nodes[0].raft.store().put("a", "1").await?;
    for node in &nodes {
        node.until(|node| node.cluster().is_some()).await?;
    }
    stop(nodes).await;
    // The first release did not write these files.
    for name in names {
        fs::remove_file(root.path().join(name).join("store+mark"))?;
        fs::remove_file(root.path().join(name).join("store+cluster"))?;
    }

    let network = LocalNetwork::default();
    let start = |index: usize| {
        let directory = root.path().join(names[index]);
        Started::new((NODES[index], &directory), &NODES, &network)
    };
    let one = start(0)?;
    let two = start(1)?;
    for number in 0..20 {
        one.raft.store().put("b", number.to_string()).await?;
    }
    // If they already had a cluster ID, the absent member would be treated as an
    // unknown peer.
    assert_eq!((one.cluster(), two.cluster()), (None, None));
    let nodes = [one, two, start(2)?];
    for node in &nodes {
        node.until(|node| node.cluster().is_some()).await?;
        assert_eq!(node.cluster(), nodes[0].cluster());
        let found = node.raft.store().get("b").await?;
        assert_eq!(found.map(|entry| entry.value), Some("19".into()));
    }
    stop(nodes).await;
    Ok(())
}

#[tokio::test]
async fn store_waits_after_losing_a_majority_of_disks_and_resumes_from_copies()
-> Result<(), Failure> {
    let root = TempDir::new()?;
    let names = ["1", "2", "3"];
    let nodes = start(root.path(), names)?;
    nodes[0].raft.store().put("a", "1").await?;
    assert!(nodes[2].raft.store().get("a").await?.is_some());
    nodes[2].until(|node| node.cluster().is_some()).await?;
    let cluster = nodes[2].cluster();
    stop(nodes).await;
    for name in &names[..2] {
        fs::remove_dir_all(root.path().join(name))?;
    }

    let nodes = start(root.path(), names)?;
    let id = cluster.ok_or("no cluster ID")?.to_string();
    let waits = |node: &Started| node.reported(&["n3 has data of cluster", &id]);
    nodes[0].until(waits).await?;
    for node in &nodes {
        let store = node.raft.store().within(Duration::from_millis(300));
        assert!(store.put("b", "1").await.is_err());
    }
    stop(nodes).await;

    for name in &names[..2] {
        for file in fs::read_dir(root.path().join("3"))? {
            let file = file?;
            if file.file_name().to_string_lossy().starts_with("store") {
                let copy = root.path().join(name).join(file.file_name());
                fs::copy(file.path(), copy)?;
            }
        }
    }
    let nodes = start(root.path(), names)?;
    for node in &nodes {
        assert!(node.raft.store().get("a").await?.is_some());
        assert_eq!(node.cluster(), cluster);
    }
    nodes[1].raft.store().put("b", "1").await?;
    stop(nodes).await;
    Ok(())
}

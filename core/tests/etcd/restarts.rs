//! A store recovers from etcd restarts, and its watches miss no events.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::{join_all, join3};
use steadfast::process::Node;
use steadfast::runtime::{Clock as _, timeout};
use steadfast::store::{KeyRange, Read, Revision, Store, TransactError, WatchError};

use super::server::{Server, connect, node, wait_until_serving, with_etcd, with_serving};

/// Number of concurrent writers, enough for every kill to hit in-flight requests.
const WRITERS: usize = 8;

/// Maximum number of keys per writer, so that one read returns all keys.
const KEYS_MAX: usize = 1_200;

/// The state that the writers share with the task that restarts servers.
#[derive(Default)]
struct Workload {
    acknowledged: AtomicUsize,
    is_over: AtomicBool,
}

/// Writes keys sequentially until the workload is over. Returns the acknowledged revisions.
async fn write(
    store: Store,
    writer: usize,
    workload: &Workload,
) -> Result<BTreeMap<String, Revision>, TransactError> {
    let mut put = BTreeMap::new();
    let mut number = 0;
    while !workload.is_over.load(Ordering::Relaxed) && number < KEYS_MAX {
        number += 1;
        let key = format!("w/{writer}/{number}");
        match store.put(key.as_str(), "").await {
            Ok(revision) => {
                put.insert(key, revision);
                workload.acknowledged.fetch_add(1, Ordering::Relaxed);
            }
            Err(TransactError::Unknown(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(put)
}

/// Runs all writers until the workload is over. Returns the acknowledged writes.
async fn write_all(store: &Store, workload: &Workload) -> BTreeMap<String, Revision> {
    let writers = (0..WRITERS).map(|writer| write(store.clone(), writer, workload));
    let written = join_all(writers).await.into_iter();
    written.flat_map(Result::unwrap).collect()
}

/// Collects the events of a single watch, without recreating it, up to the key `w/end`.
async fn follow(store: Store) -> Result<Vec<(String, Revision)>, WatchError> {
    let range = KeyRange::prefix("w/");
    let mut watch = store.watch_from(range, Revision(1)).await?;
    let mut events = Vec::new();
    loop {
        let changes = watch.next().await?;
        for change in &changes.changes {
            let key = change.key().to_string();
            if key == "w/end" {
                return Ok(events);
            }
            events.push((key, changes.revision));
        }
    }
}

/// Kills and restarts the servers in turn, then stops the writers.
async fn restart_servers(node: &Node, servers: &mut [Server], times: usize, workload: &Workload) {
    for round in 0..times {
        node.runtime().sleep(Duration::from_millis(700)).await;
        // A busy machine needs longer for the same number of writes.
        while workload.acknowledged.load(Ordering::Relaxed) <= 100 * (round + 1) {
            node.runtime().sleep(Duration::from_millis(20)).await;
        }
        let server = round % servers.len();
        servers[server].kill();
        node.runtime().sleep(Duration::from_millis(300)).await;
        servers[server].run();
    }
    node.runtime().sleep(Duration::from_millis(500)).await;
    workload.is_over.store(true, Ordering::Relaxed);
}

/// Writes, watches and restarts servers concurrently. Returns the acknowledged puts and the
/// watch events.
async fn run_workload(
    node: &Node,
    store: &Store,
    servers: &mut [Server],
    times: usize,
) -> (BTreeMap<String, Revision>, Vec<(String, Revision)>) {
    let workload = Workload::default();
    let written = async {
        let put = write_all(store, &workload).await;
        store.put("w/end", "").await.unwrap();
        put
    };
    let followed = async { follow(store.clone()).await.unwrap() };
    let restarted = restart_servers(node, servers, times, &workload);
    let all = Box::pin(join3(restarted, written, followed));
    let limit = Duration::from_secs(120);
    let ((), put, events) = timeout(node.runtime(), limit, all).await.unwrap();
    (put, events)
}

/// Compares the watch events with the acknowledged writes and the final contents.
async fn check_restarts(mut servers: Vec<Server>, times: usize) {
    let node = node();
    let store = connect(&node, &servers).within(Duration::from_secs(10));
    wait_until_serving(&node, &store).await;
    let (put, events) = run_workload(&node, &store, &mut servers, times).await;
    assert!(put.len() > 300, "only {} puts were acknowledged", put.len());
    let read = Read::new(KeyRange::between("w/0", "w/:"));
    let reading = store.read(read).await.unwrap();
    assert!(!reading.more, "too many to compare");
    let entries = reading.entries.iter();
    let mut present =
        Vec::from_iter(entries.map(|entry| (entry.key.to_string(), entry.mod_revision)));
    present.sort_unstable_by_key(|(_, revision)| *revision);
    let mut pairs = events.iter().zip(&present);
    let first = pairs.find(|(event, stored)| event != stored);
    assert_eq!(first, None, "the watch differs from the store");
    assert_eq!(events.len(), present.len(), "the counts differ");
    let present: BTreeMap<_, _> = present.into_iter().collect();
    for (key, revision) in put {
        assert_eq!(present.get(&key), Some(&revision), "{key}");
    }
}

#[test]
fn watch_misses_nothing_across_restarts() {
    with_etcd(async { check_restarts(vec![Server::start()], 3).await });
}

#[test]
fn store_fails_over_to_another_member() {
    with_etcd(async { check_restarts(Server::cluster(3, &[]), 4).await });
}

#[test]
fn store_without_a_server_reports_the_cause() {
    with_serving(async |mut server, _node, store| {
        server.kill();
        let store = store.within(Duration::from_millis(500));
        // The first request may be in flight when the connection breaks.
        store.get("a").await.unwrap_err();
        let error = store.put("a", "1").await.unwrap_err();
        // There was no connection, so the failure is definite and the error names the
        // cause.
        assert!(!matches!(error, TransactError::Unknown(_)), "{error}");
        assert!(error.to_string().contains("connect"), "{error}");
    });
}

#[test]
fn lease_is_renewed_while_the_first_executor_is_blocked() {
    with_etcd(async {
        let server = Server::start();
        let node = node();
        let ttl = Duration::from_secs(60);
        let store = connect(&node, [&server]);
        // The store is first used on an executor that then stops being driven.
        let using = || {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            let blocked = builder.enable_all().build().unwrap();
            let lease = blocked.block_on(async {
                wait_until_serving(&node, &store).await;
                store.grant(ttl).await.unwrap().lease
            });
            (lease, blocked)
        };
        let used = std::thread::scope(|scope| scope.spawn(using).join());
        let (lease, blocked) = used.unwrap();
        assert_eq!(store.keep_alive(lease).await, Ok(ttl));
        blocked.shutdown_background();
    });
}

//! Handling of requests that a real etcd rejects.

use std::time::Duration;

use etcd_client::{AlarmAction, AlarmOptions, AlarmType, CompactionOptions};
use futures_util::future::join_all;
use steadfast::coordination::{Coordinator, CoordinatorOptions, Mutex, Session, SessionOptions};
use steadfast::process::Node;
use steadfast::runtime::tokio::TokioRuntime;
use steadfast::runtime::{Clock as _, timeout};
use steadfast::store::etcd::{EtcdCluster, EtcdOptions, EtcdStore};
use steadfast::store::{KeyRange, Read, Store, TransactError, Unknown};

use super::server::{Server, node, over, serves, with_etcd};

const PATIENCE: Duration = Duration::from_secs(20);

/// Starts a server with a small storage quota.
fn small() -> Server {
    Server::with(["--quota-backend-bytes", "1000000"])
}

/// Writes concurrently until the store rejects a put. Returns the rejected keys.
async fn fill(store: &Store) -> Vec<String> {
    for round in 0..100 {
        let puts = (0..16).map(async |number| {
            let key = format!("fill/{round}/{number}");
            let put = store.put(key.as_str(), vec![0; 50_000]).await;
            (key, put)
        });
        let mut refused = Vec::new();
        for (key, put) in join_all(puts).await {
            match put {
                Ok(_) => {}
                Err(TransactError::Unknown(Unknown::Full { .. })) => refused.push(key),
                Err(error) => panic!("{key}: {error}"),
            }
        }
        if !refused.is_empty() {
            return refused;
        }
    }
    panic!("the store is never full")
}

/// Applies the remedy that the error message recommends.
async fn make_room(server: &Server, store: &Store) {
    store.delete(KeyRange::prefix("fill/")).await.unwrap();
    let mut client = server.client().await;
    let present = store.read(Read::new(KeyRange::key("any"))).await.unwrap();
    // Wait for compaction to finish: defragmentation frees only compacted data.
    let options = CompactionOptions::new().with_physical();
    let compacted = client.compact(present.revision.0 as i64, Some(options));
    compacted.await.unwrap();
    client.defragment().await.unwrap();
    let alarms = client.alarm(AlarmAction::Get, AlarmType::Nospace, None);
    for alarm in alarms.await.unwrap().alarms() {
        let mut member = AlarmOptions::new();
        member.with_member(alarm.member_id());
        let disarmed = client.alarm(AlarmAction::Deactivate, AlarmType::Nospace, Some(member));
        disarmed.await.unwrap();
    }
}

#[test]
fn a_full_store_says_what_makes_room_and_that_nobody_knows_what_was_done() {
    with_etcd(async {
        let (server, node) = (small(), node());
        let store = over(&node, [&server]);
        serves(&node, &store).await;
        let refused = fill(&store).await;
        let granted = store.grant(PATIENCE).await.unwrap_err().to_string();
        assert!(granted.contains("outcome is unknown"), "{granted}");
        // Deletes still succeed, but do not free space by themselves.
        for key in &refused {
            store.delete(KeyRange::key(key.as_str())).await.unwrap();
        }
        let error = store.put("a", "").await.unwrap_err().to_string();
        for advice in ["compacted", "defragmented", "NOSPACE disarmed"] {
            assert!(error.contains(advice), "{error}");
        }
        make_room(&server, &store).await;
        store.put("a", "").await.unwrap();
    });
}

async fn session(server: &Server, node: &Node<TokioRuntime>) -> Session<TokioRuntime> {
    let options = CoordinatorOptions::default();
    let coordinator = Coordinator::start(node, "coordination", over(node, [server]), options);
    let options = SessionOptions::ttl(Duration::from_secs(5));
    coordinator.await.unwrap().session(options).await.unwrap()
}

#[test]
fn a_lock_that_a_full_store_refused_is_free_once_there_is_room() {
    with_etcd(async {
        let (server, nodes) = (small(), [node(), node()]);
        let store = over(&nodes[0], [&server]);
        serves(&nodes[0], &store).await;
        let one = session(&server, &nodes[0]).await;
        let two = session(&server, &nodes[1]).await;
        let held = Mutex::new(&one, "held").lock(PATIENCE).await.unwrap();
        fill(&store).await;
        let lock = Mutex::new(&one, "refused");
        let refused = lock.lock(Duration::from_secs(1)).await;
        assert!(refused.is_err(), "{refused:?}");
        held.release().await.unwrap();
        make_room(&server, &store).await;
        for lock in ["held", "refused"] {
            let next = Mutex::new(&two, lock).lock(PATIENCE).await.unwrap();
            next.release().await.unwrap();
        }
        assert!(one.is_alive(), "the session of the refused one ended");
        for node in nodes {
            assert!(node.stop(PATIENCE).await, "killed");
        }
    });
}

#[test]
fn a_member_that_only_follows_is_passed_over() {
    with_etcd(async {
        let (server, node) = (Server::start(), node());
        serves(&node, &over(&node, [&server])).await;
        let learner = Server::learner_of(&server).await;
        // Until the learner is running, it is skipped for a different reason.
        let follows = timeout(node.runtime(), PATIENCE, async {
            let mut client = learner.client().await;
            while let Err(error) = client.get("a", None).await
                && !error.to_string().contains("learner")
            {
                node.runtime().sleep(Duration::from_millis(50)).await;
            }
        });
        Box::pin(follows).await.unwrap();
        // Each store tries the learner first.
        let store = || over(&node, [&learner, &server]);
        let first = store().put("a", "").await.unwrap();
        assert!(store().get("a").await.unwrap().is_some());
        assert_eq!(store().leases().await, Ok(Vec::new()));
        let mut watch = store().watch_from(KeyRange::all(), first).await.unwrap();
        assert_eq!(watch.next().await.unwrap().revision, first);
    });
}

#[test]
fn the_longest_times_there_are_end_no_connection() {
    with_etcd(async {
        let (server, node) = (Server::start(), node());
        serves(&node, &over(&node, [&server])).await;
        let cluster = EtcdCluster::new([server.address()])
            .connect_limit(Duration::MAX)
            .probe(Duration::MAX, Duration::MAX);
        let options = EtcdOptions::default()
            .attempt(Duration::MAX)
            .pause(Duration::MAX)
            .watch_timeout(Duration::MAX);
        let store = EtcdStore::connect(node.runtime().clone(), cluster, options);
        let store = store.within(Duration::MAX);
        // The store itself has no timeout here.
        let told = timeout(node.runtime(), PATIENCE, async {
            let mut watch = store.watch(KeyRange::all()).await.unwrap();
            let put = store.put("a", "").await.unwrap();
            assert_eq!(watch.next().await.unwrap().revision, put);
        });
        told.await.unwrap();
        let ttl = EtcdOptions::TTL_MAX;
        let mut limits = store.limits().clone();
        limits.lease_ttl_max = ttl;
        let options = EtcdOptions::default().limits(limits);
        let cluster = EtcdCluster::new([server.address()]);
        let store = EtcdStore::connect(node.runtime().clone(), cluster, options);
        let granted = store.grant(ttl).await.unwrap();
        assert_eq!(granted.ttl, ttl);
        assert_eq!(store.keep_alive(granted.lease).await, Ok(ttl));
    });
}

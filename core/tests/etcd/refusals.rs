//! Handling of requests that a real etcd rejects.

use std::time::Duration;

use etcd_client::{AlarmAction, AlarmOptions, AlarmType};
use futures_util::future::join_all;
use steadfast::System;
use steadfast::coordination::Mutex;
use steadfast::runtime::{Clock as _, timeout};
use steadfast::store::etcd::{EtcdOptions, EtcdStore};
use steadfast::store::{KeyRange, Read, Revision, Store, TransactError, Unknown};

use super::server::{
    Server, access, configured, connect, node, session, wait_until_serving, with_etcd, with_server,
    with_serving,
};
use super::sharing::Account;

const TIMEOUT: Duration = Duration::from_secs(20);

/// Starts a server with a small storage quota.
pub(crate) fn small() -> Server {
    Server::cluster(1, &["--quota-backend-bytes", "1000000"]).remove(0)
}

/// Writes concurrently until the store rejects a put. Returns the rejected keys.
pub(crate) async fn fill(store: &Store) -> Vec<String> {
    for member in 0..3 {
        store.put(format!("spare/{member}"), "").await.unwrap();
    }
    for round in 0..100 {
        let puts = (0..16).map(async |number| {
            let key = format!("fill/{round}/{number}");
            let put = store.put(key.as_str(), vec![0; 50_000]).await;
            (key, put)
        });
        let mut rejected = Vec::new();
        for (key, put) in join_all(puts).await {
            match put {
                Ok(_) => {}
                Err(TransactError::Unknown(Unknown::Full { .. })) => rejected.push(key),
                Err(error) => panic!("{key}: {error}"),
            }
        }
        if !rejected.is_empty() {
            return rejected;
        }
    }
    panic!("the store is never full")
}

/// Compacts the history through a member, and defragments that member.
async fn defragment(server: &Server, revision: Revision) {
    server.compact(revision).await;
    server.client().await.defragment().await.unwrap();
}

/// Applies the remedy that the error message recommends.
async fn free_space(servers: &[Server], store: &Store) {
    store.delete(KeyRange::prefix("fill/")).await.unwrap();
    for (member, server) in servers.iter().enumerate() {
        // Defragmentation frees only compacted data, and a compaction waits only for the member
        // that receives it. Each needs a new revision.
        let spare = KeyRange::key(format!("spare/{member}"));
        store.delete(spare).await.unwrap();
        let present = store.read(Read::new(KeyRange::key("any"))).await.unwrap();
        Box::pin(defragment(server, present.revision)).await;
    }
    let mut client = servers[0].client().await;
    let alarms = client.alarm(AlarmAction::Get, AlarmType::Nospace, None);
    for alarm in alarms.await.unwrap().alarms() {
        let mut member = AlarmOptions::new();
        member.with_member(alarm.member_id());
        let disarmed = client.alarm(AlarmAction::Deactivate, AlarmType::Nospace, Some(member));
        disarmed.await.unwrap();
    }
}

#[test]
fn full_store_reports_an_unknown_outcome_and_the_remedy() {
    with_server(small, async |server, _node, store| {
        let rejected = fill(&store).await;
        let granted = store.grant(TIMEOUT).await.unwrap_err().to_string();
        assert!(granted.contains("outcome is unknown"), "{granted}");
        // Deletes still succeed, but do not free space by themselves.
        for key in &rejected {
            store.delete(KeyRange::key(key.as_str())).await.unwrap();
        }
        let error = store.put("a", "").await.unwrap_err().to_string();
        for advice in ["compacted", "defragmented", "NOSPACE disarmed"] {
            assert!(error.contains(advice), "{error}");
        }
        free_space(std::slice::from_ref(&server), &store).await;
        store.put("a", "").await.unwrap();
    });
}

#[test]
fn node_stays_ready_and_warns_while_the_cluster_is_full() {
    with_etcd(async {
        let servers = Server::cluster(3, &["--quota-backend-bytes", "1000000"]);
        let node = node();
        let store = connect(&node, &servers);
        wait_until_serving(&node, &store).await;
        // The node itself writes nothing, and uses another member.
        let builder = configured([&servers[1]], "");
        let system = builder.start().await.unwrap();
        let revision = store.put("a", "").await.unwrap();
        assert!(system.ready().await.ok);
        assert_eq!(store.put("a", "").await, Ok(revision.next()));
        fill(&store).await;
        let status = system.status().await;
        let ready = status.ready;
        assert!(
            ready.ok && ready.reasons[0].contains("NOSPACE"),
            "{ready:?}"
        );
        assert!(status.store.unwrap().is_full);
        free_space(&servers, &store).await;
        let ready = system.ready().await;
        assert!(ready.ok && ready.reasons.is_empty(), "{ready:?}");
        let _ = system.stop().await;
    });
}

#[test]
fn full_store_admits_its_own_cluster_and_refuses_another() {
    with_etcd(async {
        let server = small();
        let shop = configured([&server], "cluster = 'shop'").actors::<Account>();
        let mail = configured([&server], "cluster = 'mail'").actors::<Account>();
        let _ = shop.clone().start().await.unwrap().stop().await;
        fill(&connect(&node(), [&server])).await;
        let _ = shop.start().await.unwrap().stop().await;
        let error = format!("{:?}", mail.start().await.unwrap_err());
        assert!(error.contains("of cluster `shop`"), "{error}");
    });
}

async fn count_usage_incidents(system: &System) -> usize {
    let incidents = system.status().await.incidents.into_iter();
    let usage = incidents.filter(|incident| incident.what.contains("--auto-compaction-retention"));
    usage.count()
}

#[test]
fn history_above_half_of_the_quota_is_reported_once_until_it_is_compacted() {
    with_etcd(async {
        // Current releases report their size only to `root`.
        let server = Server::open_cluster(1, &["--quota-backend-bytes", "10000000"]).remove(0);
        let builder = configured([&server], "quota_bytes = 10_000_000");
        let system = builder.start().await.unwrap();
        let store = system.store().unwrap();
        let two_checks = Duration::from_millis(2_500);
        for earlier in 0..2 {
            system.sleep(two_checks).await;
            assert_eq!(count_usage_incidents(&system).await, earlier);
            for _ in 0..53 {
                store.put("state", vec![0; 100_000]).await.unwrap();
            }
            system.sleep(two_checks).await;
            assert_eq!(count_usage_incidents(&system).await, earlier + 1);
            assert!(system.ready().await.ok);

            let revision = store.put("state", "").await.unwrap();
            defragment(&server, revision).await;
        }
        let _ = system.stop().await;
    });
}

#[test]
fn lock_rejected_by_a_full_store_is_free_once_there_is_space() {
    with_server(small, async |server, first_node, store| {
        let nodes = [first_node, node()];
        let one = session(&nodes[0], connect(&nodes[0], [&server]), TIMEOUT / 4).await;
        let two = session(&nodes[1], connect(&nodes[1], [&server]), TIMEOUT / 4).await;
        let held = Mutex::new(&one, "held").lock(TIMEOUT).await.unwrap();
        fill(&store).await;
        let lock = Mutex::new(&one, "refused");
        let rejected = lock.lock(Duration::from_secs(1)).await;
        assert!(rejected.is_err(), "{rejected:?}");
        held.release().await.unwrap();
        free_space(std::slice::from_ref(&server), &store).await;
        for lock in ["held", "refused"] {
            let next = Mutex::new(&two, lock).lock(TIMEOUT).await.unwrap();
            next.release().await.unwrap();
        }
        assert!(one.is_alive(), "the rejection ended the session");
        for node in nodes {
            assert!(node.stop(TIMEOUT).await, "killed");
        }
    });
}

#[test]
fn learner_endpoint_is_skipped() {
    with_server(Server::open, async |server, node, _| {
        let learner = Server::learner_of(&server).await;
        // Until the learner is running, it is skipped for a different reason.
        let follows = timeout(node.runtime(), TIMEOUT, async {
            let mut client = learner.client().await;
            while let Err(error) = client.get("a", None).await
                && !error.to_string().contains("learner")
            {
                node.runtime().sleep(Duration::from_millis(50)).await;
            }
        });
        Box::pin(follows).await.unwrap();
        // Each store tries the learner first.
        let store = || connect(&node, [&learner, &server]);
        let first = store().put("a", "").await.unwrap();
        assert!(store().get("a").await.unwrap().is_some());
        assert_eq!(store().leases().await, Ok(Vec::new()));
        let mut watch = store().watch_from(KeyRange::all(), first).await.unwrap();
        assert_eq!(watch.next().await.unwrap().revision, first);
    });
}

#[test]
fn maximal_timeouts_do_not_break_connections() {
    with_serving(async |server, node, _| {
        let (cluster, options) = access([&server]);
        let cluster = cluster
            .connect_limit(Duration::MAX)
            .probe(Duration::MAX, Duration::MAX);
        let options = options
            .attempt(Duration::MAX)
            .pause(Duration::MAX)
            .watch_timeout(Duration::MAX);
        let store = EtcdStore::connect(node.runtime().clone(), cluster, options);
        let store = store.within(Duration::MAX);
        // The store itself has no timeout here.
        let events = timeout(node.runtime(), TIMEOUT, async {
            let mut watch = store.watch(KeyRange::all()).await.unwrap();
            let put = store.put("a", "").await.unwrap();
            assert_eq!(watch.next().await.unwrap().revision, put);
        });
        events.await.unwrap();
        let ttl = EtcdOptions::TTL_MAX;
        let mut limits = store.limits().clone();
        limits.lease_ttl_max = ttl;
        let (cluster, options) = access([&server]);
        let store = EtcdStore::connect(node.runtime().clone(), cluster, options.limits(limits));
        let granted = store.grant(ttl).await.unwrap();
        assert_eq!(granted.ttl, ttl);
        assert_eq!(store.keep_alive(granted.lease).await, Ok(ttl));
    });
}

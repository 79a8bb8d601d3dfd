//! Nodes on a three-member cluster, while a member hangs or the cluster is restored from a
//! snapshot.

use std::sync::Arc;
use std::time::Duration;

use steadfast::cluster::Child;
use steadfast::coordination::{FencingToken, Mutex, SessionEnd};
use steadfast::process::{Context, ExitReason, Node};
use steadfast::runtime::{Clock as _, timeout};
use steadfast::store::{Compare, KeyRange, Transaction, Unavailable, WatchError};
use steadfast::{System, SystemBuilder};
use tokio::sync::{Notify, mpsc};

use super::server::{
    Server, assert_not_ready, configured, connect, node, wait_until_serving, with_etcd,
    with_etcdctl,
};

const TIMEOUT: Duration = Duration::from_secs(20);
const SESSION_TTL: Duration = Duration::from_secs(4);

/// Starts a client node and a cluster. The first member is a follower.
async fn cluster() -> (Node, Vec<Server>) {
    let node = node();
    let mut servers = Server::cluster(3, &[]);
    for server in &servers {
        wait_until_serving(&node, &connect(&node, [server])).await;
    }
    let status = servers[0].client().await.status().await.unwrap();
    if status.leader() == status.header().unwrap().member_id() {
        servers.swap(0, 1);
    }
    (node, servers)
}

fn builder(servers: &[Server], session_ttl: Duration) -> SystemBuilder {
    configured(
        servers,
        &format!("session_ttl_ms = {}", session_ttl.as_millis()),
    )
}

async fn in_time<T>(node: &Node, work: impl Future<Output = T>) -> T {
    let result = timeout(node.runtime(), TIMEOUT, Box::pin(work)).await;
    result.unwrap()
}

/// A singleton that reports the token of each instance, and fails on request.
struct Singleton {
    tokens: mpsc::Receiver<FencingToken>,
    fail: Arc<Notify>,
}

impl Singleton {
    fn add(builder: SystemBuilder, name: &'static str) -> (SystemBuilder, Self) {
        let (sender, tokens) = mpsc::channel(16);
        let fail = Arc::new(Notify::new());
        let failed = fail.clone();
        let builder = builder.singleton(name, move |_: Context, child: Child| {
            sender.try_send(child.token).unwrap();
            let failed = failed.clone();
            async move {
                failed.notified().await;
                Err::<(), _>(ExitReason::failed("requested"))
            }
        });
        (builder, Self { tokens, fail })
    }

    async fn next_token(&mut self, node: &Node) -> FencingToken {
        in_time(node, self.tokens.recv()).await.unwrap()
    }
}

#[test]
fn watch_leaves_a_hung_member_without_other_requests() {
    with_etcd(async {
        let (node, servers) = cluster().await;
        let watch = connect(&node, &servers).watch(KeyRange::key("a")).await;
        let mut watch = watch.unwrap();
        servers[0].hang();
        let hung_at = node.runtime().now();
        let revision = connect(&node, &servers[1..]).put("a", "").await.unwrap();
        let changes = in_time(&node, watch.next()).await.unwrap();
        assert_eq!(changes.revision, revision);
        let elapsed = node.runtime().now().since(hung_at);
        assert!(elapsed < Duration::from_secs(5), "{elapsed:?}");
    });
}

#[test]
fn hung_member_does_not_restart_healthy_children() {
    with_etcd(async {
        let (node, servers) = cluster().await;
        let (builder, mut healthy) = Singleton::add(builder(&servers, SESSION_TTL), "healthy");
        let (builder, mut failing) = Singleton::add(builder, "failing");
        let system = builder.start().await.unwrap();
        healthy.next_token(&node).await;
        failing.next_token(&node).await;
        let hosts = || async {
            let hosts = system.status().await.sessions.into_iter();
            hosts.map(|session| session.session).collect::<Vec<_>>()
        };
        let before = hosts().await;
        servers[0].hang();
        // The read fails over, so that the host's write succeeds immediately.
        system.store().unwrap().get("a").await.unwrap();
        failing.fail.notify_one();
        failing.next_token(&node).await;
        assert_eq!(hosts().await, before, "the host gave up its lease");
        assert!(healthy.tokens.is_empty());
        let _ = system.stop().await;
    });
}

/// Takes a snapshot, and then advances the revision beyond it.
async fn outdated_snapshot(system: &System, server: &Server) -> tempfile::TempDir {
    let snapshot = server.snapshot();
    for _ in 0..30 {
        system.store().unwrap().put("later", "").await.unwrap();
    }
    snapshot
}

/// Stops the cluster and restores every member.
fn restore(servers: &mut [Server], snapshot: &tempfile::TempDir) {
    servers.iter_mut().for_each(Server::kill);
    for server in servers {
        server.restore(snapshot);
    }
}

#[test]
fn restore_ends_watches_and_sessions_and_blocks_restarted_nodes() {
    with_etcdctl(async {
        let (node, mut servers) = cluster().await;
        // The session outlives the outage, and the snapshot contains its lease.
        let system = builder(&servers, TIMEOUT * 10).start().await.unwrap();
        let session = system.session().await.unwrap();
        let snapshot = outdated_snapshot(&system, &servers[0]).await;
        let guard = Mutex::new(&session, "a").lock(TIMEOUT).await.unwrap();
        let mut watch = session.store().watch(KeyRange::key("a")).await.unwrap();
        restore(&mut servers, &snapshot);
        servers.iter_mut().for_each(Server::run);
        let operator = connect(&node, &servers);
        wait_until_serving(&node, &operator).await;

        let error = in_time(&node, watch.next()).await.unwrap_err();
        let WatchError::Unavailable(Unavailable::Restored { seen, .. }) = error else {
            panic!("{error}");
        };
        assert_eq!(seen, guard.token().0);
        assert_eq!(in_time(&node, session.ended()).await, SessionEnd::Gone);
        assert!(!guard.is_held());
        assert_not_ready(&system, "went back").await;
        let _ = system.stop().await;

        let restarted = builder(&servers, SESSION_TTL).start().await.unwrap();
        assert_not_ready(&restarted, "went back").await;
        restarted.lock("a", TIMEOUT).await.unwrap_err();
        let _ = restarted.stop().await;

        // The operator accepts lower tokens.
        let records = KeyRange::prefix("steadfast/restored/");
        assert_eq!(operator.delete(records).await, Ok(1));
        let restarted = builder(&servers, SESSION_TTL).start().await.unwrap();
        let lower = restarted.lock("a", TIMEOUT).await.unwrap();
        assert!(lower.token() < guard.token());
        let _ = restarted.stop().await;
    });
}

/// Has the effect of `--bump-revision` and `--mark-compacted`, which old releases lack, on a
/// stopped cluster. Meanwhile the members listen on ports that no node knows.
async fn bump_revision(node: &Node, servers: &mut [Server], revisions: u64) {
    let ports: Vec<_> = servers.iter_mut().map(Server::change_port).collect();
    servers.iter_mut().for_each(Server::run);
    let store = connect(node, &*servers);
    wait_until_serving(node, &store).await;
    for _ in 0..revisions {
        store.put("bump", "").await.unwrap();
    }
    let revision = store.put("bump", "").await.unwrap();
    servers[0].compact(revision).await;
    for server in &*servers {
        wait_until_serving(node, &connect(node, [server])).await;
    }
    for (server, port) in servers.iter_mut().zip(ports) {
        server.kill();
        server.client_port = port;
    }
}

#[test]
fn running_node_continues_with_higher_tokens_after_a_safe_restore() {
    with_etcdctl(async {
        let (node, mut servers) = cluster().await;
        let (builder, mut child) = Singleton::add(builder(&servers, SESSION_TTL), "child");
        let system = builder.start().await.unwrap();
        child.next_token(&node).await;
        let snapshot = outdated_snapshot(&system, &servers[0]).await;
        child.fail.notify_one();
        let token = child.next_token(&node).await;
        let guard = system.lock("a", TIMEOUT).await.unwrap();
        restore(&mut servers, &snapshot);
        // etcd rounds a TTL up to whole seconds.
        let sessions_lapse = node.runtime().sleep(SESSION_TTL + Duration::from_secs(1));
        bump_revision(&node, &mut servers, 60).await;
        sessions_lapse.await;
        assert!(!guard.is_held());
        servers.iter_mut().for_each(Server::run);

        assert!(child.next_token(&node).await > token);
        assert!(system.lock("a", TIMEOUT).await.unwrap().token() > guard.token());
        let ready = system.ready().await;
        assert!(ready.ok, "{ready:?}");
        let _ = system.stop().await;
    });
}

#[test]
fn transaction_with_only_comparisons_needs_a_quorum() {
    with_etcd(async {
        let (node, servers) = cluster().await;
        let store = connect(&node, [&servers[0]]).within(SESSION_TTL / 2);
        let failed = store.transact(Transaction::when([Compare::exists("key")]));
        let failed = failed.await.unwrap();
        assert!(!failed.succeeded && failed.done.is_empty(), "{failed:?}");
        servers[1..].iter().for_each(Server::hang);
        let alone = store.transact(Transaction::when([Compare::missing("key")]));
        let alone = alone.await;
        assert!(alone.is_err(), "{alone:?}");
    });
}

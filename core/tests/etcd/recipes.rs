//! Locks, elections, counters and the lock example on a real etcd.

use std::time::Duration;

use steadfast::coordination::{
    Coordinator, CoordinatorOptions, Counter, Election, LockError, Mutex, Session, SessionOptions,
};
use steadfast::process::Node;
use steadfast::runtime::Clock as _;
use steadfast::runtime::tokio::TokioRuntime;

use super::server::{Server, connect, node, wait_until_serving, with_etcd};
use crate::etcd_lock::report;

const TIMEOUT: Duration = Duration::from_secs(20);

async fn coordinator(server: &Server, node: &Node<TokioRuntime>) -> Coordinator<TokioRuntime> {
    let store = connect(node, [server]);
    wait_until_serving(node, &store).await;
    let options = CoordinatorOptions::default();
    Coordinator::start(node, "coordination", store, options)
        .await
        .unwrap()
}

/// A session on a node of its own.
async fn session(
    server: &Server,
    node: &Node<TokioRuntime>,
    ttl: Duration,
) -> Session<TokioRuntime> {
    let options = SessionOptions::ttl(ttl);
    let coordinator = coordinator(server, node).await;
    coordinator.session(options).await.unwrap()
}

#[test]
fn lock_has_one_holder_and_increasing_tokens() {
    with_etcd(async {
        let server = Server::start();
        let nodes = [node(), node()];
        let one = session(&server, &nodes[0], TIMEOUT).await;
        let two = session(&server, &nodes[1], TIMEOUT).await;
        let first = Mutex::new(&one, "a");
        let second = Mutex::new(&two, "a");
        let held = first.lock(TIMEOUT).await.unwrap();
        let rejected = second.try_lock().await;
        assert!(rejected.is_err(), "{rejected:?}");
        held.release().await.unwrap();
        let next = second.lock(TIMEOUT).await.unwrap();
        assert!(next.token() > held.token());
        next.release().await.unwrap();
        for node in nodes {
            assert!(node.stop(TIMEOUT).await, "killed");
        }
    });
}

#[test]
fn lock_survives_a_server_restart() {
    with_etcd(async {
        let mut server = Server::start();
        let nodes = [node(), node()];
        let ttl = Duration::from_secs(2);
        let one = session(&server, &nodes[0], ttl).await;
        let two = session(&server, &nodes[1], ttl).await;
        let held = Mutex::new(&one, "a").lock(TIMEOUT).await.unwrap();
        server.kill();
        server.run();
        let wait = Mutex::new(&two, "a").lock(2 * ttl).await;
        assert!(matches!(wait, Err(LockError::TimedOut { .. })), "{wait:?}");
        assert!(held.is_held(), "the restart released the lock");
        // The holder stops renewing; the lock is released when its lease expires.
        one.orphan();
        let next = Mutex::new(&two, "a").lock(TIMEOUT).await.unwrap();
        assert!(next.token() > held.token());
        assert!(!held.is_held(), "the lock has two holders");
        for node in nodes {
            assert!(node.stop(TIMEOUT).await, "killed");
        }
    });
}

#[test]
fn election_and_counter_work() {
    with_etcd(async {
        let server = Server::start();
        let node = node();
        let coordinator = coordinator(&server, &node).await;
        let options = SessionOptions::ttl(TIMEOUT);
        let session = coordinator.session(options).await.unwrap();
        let election = Election::new(&session, "leader");
        let leadership = election.campaign("me", TIMEOUT).await.unwrap();
        let leader = election.leader().await.unwrap();
        assert_eq!(leader.term, leadership.term());
        leadership.resign().await.unwrap();
        let counter = Counter::new(&coordinator, "visits");
        assert_eq!(counter.add(2, TIMEOUT).await.unwrap(), 2);
        assert_eq!(counter.add(3, TIMEOUT).await.unwrap(), 5);
        assert!(node.stop(TIMEOUT).await, "killed");
    });
}

#[test]
fn second_instance_of_the_example_waits_for_the_lock() {
    with_etcd(async {
        let server = Server::start();
        let endpoint = server.address();
        let node = node();
        let started_at = node.runtime().now();
        let (one, other) = tokio::join!(report(endpoint.clone()), report(endpoint));
        one.and(other).unwrap();
        let elapsed = node.runtime().now().since(started_at);
        assert!(elapsed >= Duration::from_secs(4), "{elapsed:?}");
    });
}

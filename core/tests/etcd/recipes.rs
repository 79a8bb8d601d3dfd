//! Locks, elections, counters and the lock example on a real etcd.

use std::time::Duration;

use steadfast::coordination::{Counter, Election, LockError, Mutex, SessionOptions};
use steadfast::runtime::Clock as _;

use super::server::{
    Server, configured, connect, coordinator, node, session, with_etcd, with_serving,
};
use crate::etcd_lock::report;

const TIMEOUT: Duration = Duration::from_secs(20);

#[test]
fn lock_survives_a_server_restart() {
    with_serving(async |mut server, first_node, _| {
        let nodes = [first_node, node()];
        let ttl = Duration::from_secs(2);
        let one = session(&nodes[0], connect(&nodes[0], [&server]), ttl).await;
        let two = session(&nodes[1], connect(&nodes[1], [&server]), ttl).await;
        let held = Mutex::new(&one, "a").lock(TIMEOUT).await.unwrap();
        server.kill();
        server.run();
        Mutex::new(&two, "a").try_lock().await.unwrap_err();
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
    with_serving(async |_server, node, store| {
        let coordinator = coordinator(&node, store).await;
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
        let server = Server::open();
        let builder = configured([&server], "cluster = 'reports'");
        let node = node();
        let started_at = node.runtime().now();
        let (one, other) = tokio::join!(report(builder.clone()), report(builder));
        one.and(other).unwrap();
        let elapsed = node.runtime().now().since(started_at);
        assert!(elapsed >= Duration::from_secs(4), "{elapsed:?}");
    });
}

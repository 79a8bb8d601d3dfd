//! Tests that need more than a store handle.

use std::time::Duration;

use super::fixture::{Fixture, TTL, wait_until_serving};
use crate::process::{ExitReason, Node};
use crate::runtime::{Clock, Timestamp, timeout};
use crate::store::contract::Harness;
use crate::store::{
    KeepAlive, KeyRange, LeaseEnd, LeaseState, LocalOptions, LocalStore, ReadError, TransactError,
    Unavailable, WatchError,
};
use crate::sync::join;
use crate::testing::{self};

const SEEDS: u64 = 20;

fn for_each_seed<F: Future<Output = ()>>(body: impl Fn(Node) -> F) {
    testing::for_each_seed(SEEDS, Duration::from_secs(5), body);
}

#[test]
fn stopped_store_fails_every_operation_as_unavailable() {
    for_each_seed(|node| async move {
        let store = LocalStore::start(&node, "store", LocalOptions::default()).unwrap();
        store.put("a", "1").await.unwrap();
        let mut watch = store.watch(KeyRange::all()).await.unwrap();
        assert!(node.stop(Duration::from_secs(1)).await);
        let stopped = Unavailable::NotRunning;
        assert_eq!(store.get("a").await, Err(ReadError::from(stopped.clone())));
        let put = store.put("a", "2").await;
        assert_eq!(put, Err(TransactError::from(stopped.clone())));
        assert_eq!(watch.next().await, Err(WatchError::from(stopped)));
    });
}

#[test]
fn pending_watch_fails_when_the_store_stops() {
    for_each_seed(|node| async move {
        let store = LocalStore::start(&node, "store", LocalOptions::default()).unwrap();
        let mut watch = store.watch(KeyRange::all()).await.unwrap();
        let clock = node.runtime().clone();
        let stopping = async {
            clock.sleep(Duration::from_millis(10)).await;
            node.stop(Duration::from_secs(1)).await
        };
        let (next, _) = join(watch.next(), stopping).await;
        assert_eq!(next, Err(WatchError::from(Unavailable::NotRunning)));
    });
}

#[test]
fn lease_expires_exactly_at_its_deadline() {
    for_each_seed(|node| async move {
        let fixture = Fixture::new(node).await;
        let clock = fixture.clock();
        let granted = fixture.store.grant(TTL).await.unwrap();
        let deadline = clock.now() + granted.ttl;
        clock.sleep_until(Timestamp(deadline.0 - 1)).await;
        assert_eq!(fixture.store.leases().await.unwrap(), [granted.lease]);
        clock.sleep(Duration::from_nanos(2)).await;
        assert_eq!(fixture.store.leases().await.unwrap(), []);
    });
}

#[test]
fn restart_resets_leases_to_their_full_ttl() {
    for_each_seed(|node| async move {
        let fixture = Fixture::new(node).await;
        let clock = fixture.clock();
        let granted = fixture.store.grant(TTL).await.unwrap();
        clock.sleep(TTL - Duration::from_nanos(1)).await;
        fixture.depose().await;
        wait_until_serving(&fixture).await;
        let info = fixture.store.lease(granted.lease).await.unwrap();
        assert!(info.remaining > TTL / 2, "{:?} is left", info.remaining);
    });
}

#[test]
fn lease_lapses_at_its_deadline_when_renewals_fail() {
    for_each_seed(|node| async move {
        let fixture = Fixture::new(node.clone()).await;
        let clock = fixture.clock();
        let renewed = KeepAlive::grant(&fixture.store, clock.clone(), TTL)
            .await
            .unwrap();
        let handle = renewed.handle();
        let LeaseState::Valid { until } = handle.state() else {
            panic!("{handle:?}");
        };
        // Stopping the supervisor stops the store, so no request is served.
        node.exit(fixture.supervisor.id(), &ExitReason::SHUTDOWN);
        let end = timeout(&clock, TTL * 3, renewed.run()).await.unwrap();
        assert_eq!(end, LeaseEnd::Lapsed);
        assert_eq!(clock.now(), until);
        assert!(!handle.is_valid_at(clock.now()));
    });
}

#[test]
fn watches_are_limited_and_dropping_one_frees_its_slot() {
    for_each_seed(|node| async move {
        let options = LocalOptions::default().watches_max(2);
        let store = LocalStore::start(&node, "store", options).unwrap();
        let first = store.watch(KeyRange::all()).await.unwrap();
        let _second = store.watch(KeyRange::all()).await.unwrap();
        let rejected = store.watch(KeyRange::all()).await.unwrap_err();
        assert_eq!(rejected, WatchError::TooMany { limit: 2 });
        drop(first);
        store.watch(KeyRange::all()).await.unwrap();
    });
}

//! The replication protocol under reordering, loss, congestion and malformed messages.

use std::time::Duration;

use steadfast::registry::replicated::ReplicatedConfig;
use steadfast::registry::{
    Keys, Metadata, MetadataValue, Notice, Query, RegistryChange, RegistrySubscription, Update,
};
use steadfast::runtime::{Network as _, NodeId};
use steadfast_sim::fault::{Fault, Target};

use super::fixture::{Fixture, NAMES, Setup, cluster_cases, nodes};
use crate::conformance::harness::{SECOND, assert_matches};

cluster_cases! {
    one_way_partition_loses_no_entries: one_way(),
    changes_of_one_node_are_replicated_in_order: nodes(2).lossy(),
    changes_that_overtake_a_snapshot_converge: reordering(),
    closing_a_scope_removes_only_its_entries_on_peers: nodes(2),
    close_and_reopen_of_a_scope_are_replicated_in_order: nodes(2).lossy(),
    delayed_changes_do_not_refill_a_closed_scope: congested(),
    congested_link_does_not_block_local_callers: congested(),
    restarted_driver_sends_pending_changes: nodes(2),
    registry_values_and_their_deletion_are_replicated: nodes(3).lossy(),
    redundant_or_unreachable_joins_change_nothing: nodes(2),
    malformed_and_incompatible_messages_are_counted_and_ignored: nodes(2),
}

fn one_way() -> Setup {
    let cut = Fault::Cut { in_flight: false };
    let from = vec![NodeId(1)];
    let to = vec![NodeId(2), NodeId(3)];
    let target = Target::OneWay { from, to };
    nodes(3).on("cut", cut, target, 12)
}

fn reordering() -> Setup {
    let probability = 0.5;
    let window = Duration::from_millis(200);
    let fault = Fault::Reorder {
        probability,
        window,
    };
    nodes(2).crash(2, 5).at(0, fault, Target::All, 60_000)
}

fn congested() -> Setup {
    let from = NodeId(1);
    let to = NodeId(2);
    nodes(2).on("hold", Fault::Hold, Target::Link { from, to }, 5)
}

/// Subscribes to later changes of the name scope on a node.
fn watch(fixture: &Fixture, node: u32) -> RegistrySubscription {
    let mut subscription = fixture.registry(node).watch(NAMES, Query::all()).unwrap();
    let first = subscription.try_next();
    assert_matches!(first, Some(Notice::Snapshot(_)));
    subscription
}

/// Waits for `count` changes and returns them as strings.
async fn next_changes(
    fixture: &Fixture,
    subscription: &mut RegistrySubscription,
    count: usize,
) -> Vec<&'static str> {
    let mut words = Vec::new();
    let enough = fixture.world.until(Duration::from_secs(30), || {
        while let Some(notice) = subscription.try_next() {
            let Notice::Changes(changes) = notice else {
                panic!("{notice:?}");
            };
            words.extend(changes.iter().map(|change| match change {
                RegistryChange::Registered(_) => "registered",
                RegistryChange::Updated { .. } => "updated",
                RegistryChange::Unregistered { .. } => "unregistered",
            }));
        }
        words.len() >= count
    });
    assert!(enough.await, "{words:?}");
    words
}

async fn one_way_partition_loses_no_entries(fixture: Fixture) {
    let held = fixture.register_on_each().await;
    fixture.world.note("cut");
    fixture.sleep_secs(20).await;
    fixture.converge_on_all(held).await;
}

async fn changes_of_one_node_are_replicated_in_order(fixture: Fixture) {
    let mut subscription = watch(&fixture, 2);
    for _ in 0..10 {
        fixture.register(1, "k").await.unwrap();
        let metadata = Metadata::new().with("v", 1);
        let update = Update::replace(NAMES, "k", metadata);
        fixture.registry(1).update(update).await.unwrap();
        fixture.unregister(1, "k").await;
        let words = next_changes(&fixture, &mut subscription, 3).await;
        assert_eq!(words, ["registered", "updated", "unregistered"]);
    }
}

async fn changes_that_overtake_a_snapshot_converge(fixture: Fixture) {
    fixture.world.note("crash 2");
    for number in 0..200_u32 {
        let name = format!("k{number}");
        fixture.register(1, &name).await.unwrap();
    }
    // The other node restarts during this loop, and fetches a snapshot.
    for number in 0..200_u32 {
        fixture.unregister(1, &format!("k{number}")).await;
        let name = format!("n{number}");
        fixture.register(1, &name).await.unwrap();
        fixture.world.sleep(Duration::from_millis(40)).await;
    }
    for number in 0..200_u32 {
        fixture.converge_on(&format!("k{number}"), None).await;
        assert!(fixture.converged_holder(&format!("n{number}")).await.node == NodeId(1));
    }
}

async fn closing_a_scope_removes_only_its_entries_on_peers(fixture: Fixture) {
    let process = fixture.register(1, "k").await.unwrap();
    fixture.join(process).await;
    fixture.converge_on("k", Some(process)).await;
    let closed = fixture.registry(1).close_scope(NAMES).await;
    assert_eq!(closed, Ok(1));
    let gone = || fixture.holder(2, "k").is_none();
    assert!(fixture.world.until(SECOND * 10, gone).await);
    assert_eq!(fixture.group_size(2), 1);
}

async fn close_and_reopen_of_a_scope_are_replicated_in_order(fixture: Fixture) {
    fixture.replicate(1, "k").await;
    let mut subscription = watch(&fixture, 2);
    let registry = fixture.registry(1);
    assert_eq!(registry.close_scope(NAMES).await, Ok(1));
    assert_eq!(registry.open_scope(NAMES, Keys::Unique).await, Ok(()));
    let again = fixture.register(1, "k").await.unwrap();
    let words = next_changes(&fixture, &mut subscription, 2).await;
    assert_eq!(words, ["unregistered", "registered"]);
    fixture.converge_on("k", Some(again)).await;
}

async fn delayed_changes_do_not_refill_a_closed_scope(fixture: Fixture) {
    fixture.world.note("hold");
    fixture.register(1, "k").await.unwrap();
    fixture.sleep_secs(1).await;
    let closed = fixture.registry(1).close_scope(NAMES).await;
    assert_eq!(closed, Ok(1));
    fixture.sleep_secs(15).await;
    assert_eq!(fixture.holder(2, "k"), None);
    let stats = fixture.registry(2).stats();
    assert_eq!(stats.entries(), 0);
}

async fn congested_link_does_not_block_local_callers(fixture: Fixture) {
    fixture.world.note("hold");
    let before = fixture.world.time();
    let mut held = Vec::new();
    for number in 0..250_u32 {
        let name = format!("k{number}");
        held.push((fixture.register(1, &name).await.unwrap(), name));
    }
    let took = fixture.world.time().saturating_sub(before);
    assert!(took < Duration::from_secs(1), "{took:?}");
    fixture.sleep_secs(6).await;
    fixture.converge_on_all(held).await;
}

async fn restarted_driver_sends_pending_changes(fixture: Fixture) {
    let top = fixture.handles(1).top;
    for round in 0..5_u32 {
        let children = top.which_children().await.unwrap();
        let driver = children.iter().find(|child| &*child.id == "replication");
        let driver = driver.and_then(|child| child.process);
        let name = format!("k{round}");
        let process = fixture.register(1, &name).await.unwrap();
        fixture.node(1).kill(driver.unwrap());
        let late = format!("late{round}");
        let after = fixture.register(1, &late).await.unwrap();
        fixture.converge_on(&name, Some(process)).await;
        fixture.converge_on(&late, Some(after)).await;
    }
}

async fn registry_values_and_their_deletion_are_replicated(fixture: Fixture) {
    let all_see = async |value: Option<i64>| {
        let value = value.map(MetadataValue::Int);
        let seen = || (1..=3).all(|node| fixture.registry(node).meta("f") == value);
        assert!(fixture.world.until(SECOND * 20, seen).await);
    };
    let put = fixture.registry(1).put_meta("f", 1).await;
    assert_eq!(put, Ok(None));
    all_see(Some(1)).await;
    let put = fixture.registry(2).put_meta("f", 2).await;
    assert_eq!(put, Ok(Some(MetadataValue::Int(1))));
    all_see(Some(2)).await;
    let deleted = fixture.registry(3).delete_meta("f").await;
    assert_eq!(deleted, Ok(Some(MetadataValue::Int(2))));
    all_see(None).await;
}

async fn redundant_or_unreachable_joins_change_nothing(fixture: Fixture) {
    let process = fixture.replicate(1, "k").await;
    let mut subscription = watch(&fixture, 2);
    for node in [1, 1, 2, 9] {
        fixture.handles(2).membership.join(NodeId(node)).unwrap();
        fixture.sleep_secs(2).await;
    }
    fixture.converge_on("k", Some(process)).await;
    assert_eq!(subscription.try_next(), None);
}

async fn malformed_and_incompatible_messages_are_counted_and_ignored(fixture: Fixture) {
    let port = ReplicatedConfig::default().port;
    let node = fixture.node(1);
    let garbage = [vec![], vec![1; 5], vec![9; 100], vec![1; 4_000]];
    for payload in garbage.iter().cycle().take(40) {
        let sent = node.runtime().send(NodeId(2), port, payload.clone());
        assert!(sent.is_ok(), "{sent:?}");
    }
    fixture.replicate(1, "k").await;
    fixture.replicate(2, "other").await;
    // One in four has a different protocol version; the rest are garbage.
    let counts = fixture.handles(2).backend.counts();
    assert_eq!((counts.garbage, counts.other_version), (30, 10));
}

//! Tests of partitions, false failure detections, restarts and stale updates.

use std::time::Duration;

use super::network::Network;
use crate::registry::data::{Keys, Value};
use crate::registry::replicated::inspection::{export, import};
use crate::registry::replicated::replica::Replica;
use crate::runtime::NodeId;

#[test]
fn name_reused_during_a_false_failure_returns_to_the_earlier_claim() {
    let mut network = Network::with_nodes(3);
    let first = network.claim(1, "k");
    network.settle();
    network.report_down(2, 1);
    let second = network.claim(2, "k");
    network.push(2);
    network.report_up(2, 1);
    network.settle();
    network.assert_holder("k", Some(first));
    assert!(!network.is_alive(second));
}

#[test]
fn delayed_delta_does_not_restore_a_removed_name() {
    let mut network = Network::with_nodes(2);
    network.claim(1, "k");
    network.flush(1);
    let late = network.in_flight.clone();
    network.deliver_all();
    network.release(1, "k");
    network.settle();
    network.report_down(2, 1);
    network.in_flight.extend(late.clone());
    network.deliver_all();
    assert_eq!(network.node(2).seen.len(), 0, "the sender is not a member");
    network.report_up(2, 1);
    network.in_flight = late;
    network.deliver_all();
    assert_eq!(network.holder(2, "k"), None, "the delta is stale");
    network.settle();
}

#[test]
fn stale_snapshot_is_ignored() {
    let mut network = Network::with_nodes(2);
    network.claim(1, "k");
    // Keep a current snapshot in flight, not an earlier one.
    network.pass(Duration::from_secs(5));
    let now = network.now;
    let one = network.member(1);
    network.on(1, |replica| replica.serve_pull(NodeId(2), one, None, now));
    let late = network.in_flight.clone();
    assert!(!late.is_empty());
    network.release(1, "k");
    network.settle();
    network.report_down(2, 1);
    network.report_up(2, 1);
    network.in_flight = late;
    network.changes(2);
    network.deliver_all();
    let seen = network.changes(2);
    assert!(seen.is_empty(), "the stale snapshot was applied: {seen:?}");
    network.settle();
}

#[test]
fn restart_drops_old_entries_and_ignores_old_messages() {
    let mut network = Network::with_nodes(2);
    network.claim(1, "old");
    network.flush(1);
    let late = network.in_flight.clone();
    network.settle();
    network.crash(1);
    network.start(1);
    network.heal();
    let process = network.claim(1, "new");
    network.settle();
    assert_eq!(network.holder(2, "old"), None);
    network.in_flight.extend(late);
    network.deliver_all();
    assert_eq!(network.holder(2, "old"), None);
    assert_eq!(network.holder(2, "new"), Some(process));
    network.settle();
}

#[test]
fn membership_update_about_the_local_node_is_ignored() {
    let mut network = Network::with_nodes(2);
    network.report_up(1, 1);
    network.report_down(1, 1);
    network.claim(1, "k");
    network.settle();
    assert!(!network.replica(1).peers.contains_key(&NodeId(1)));
}

#[test]
fn scope_exists_while_any_member_has_it_open() {
    let mut network = Network::with_nodes(2);
    assert_eq!(network.open(1, "x", Keys::Unique), Ok(()));
    network.settle();
    let registered = network.register(2, "x", "k");
    let process = registered.expect("the scope was replicated");
    network.settle();
    // It is now open on both nodes, so losing the first changes nothing.
    network.report_down(2, 1);
    let mut entries = network.node(2).seen.values();
    assert!(entries.any(|entry| entry.process == process));
}

#[test]
fn value_deleted_during_a_partition_stays_deleted() {
    let mut network = Network::with_nodes(3);
    drop(network.write_meta(1, "f", Some(Value::Int(1))));
    network.settle();
    network.split(&[3]);
    drop(network.write_meta(1, "f", None));
    network.rounds(1_000);
    network.heal_and_settle();
    assert_eq!(network.replica(3).meta.get("f"), None);
}

#[test]
fn value_outlives_its_writer() {
    let mut network = Network::with_nodes(2);
    drop(network.write_meta(1, "f", Some(Value::Int(1))));
    network.settle();
    network.crash(1);
    network.report_down(2, 1);
    network.start(3);
    network.heal_and_settle();
    assert_eq!(network.replica(3).meta.get("f"), Some(&Value::Int(1)));
}

#[test]
fn import_preserves_the_stamp_of_a_claim() {
    let mut network = Network::with_nodes(2);
    let holder = network.claim(1, "k");
    network.settle();
    let snapshot = network.on(1, |replica| export(replica));
    network.try_on(1, Replica::end);
    network.deliver_all();
    network.claim(2, "k");
    network.replace(1);
    network.node(1).alive.insert(holder);
    assert_eq!(network.on(1, |replica| import(replica, snapshot)), Ok(()));
    network.introduce(1);
    network.settle();
    let held = network.node(2).seen.values().next();
    assert_eq!(held.map(|entry| entry.process), Some(holder));
}

#[test]
fn member_that_comes_up_later_is_notified_of_the_termination() {
    let mut network = Network::with_nodes(2);
    network.claim(1, "k");
    network.settle();
    network.report_down(1, 2);
    network.try_on(1, Replica::end);
    network.deliver_all();
    assert!(network.holder(2, "k").is_some());
    network.report_up(1, 2);
    network.deliver_all();
    assert_eq!(network.holder(2, "k"), None);
}

#[test]
fn anti_entropy_propagates_a_missed_termination() {
    let mut network = Network::with_nodes(3);
    network.claim(1, "k");
    network.settle();
    network.link(1, 3, false);
    network.try_on(1, Replica::end);
    network.deliver_all();
    assert!(network.holder(2, "k").is_none() && network.holder(3, "k").is_some());
    // The owner is gone; the other nodes propagate its removal.
    network.crash(1);
    network.rounds(12);
    assert_eq!(network.holder(3, "k"), None);
}

//! Tests of partitions, false failure detections, restarts and stale updates.

use std::time::Duration;

use super::network::{GROUPS, Network, SCOPE};
use crate::event::RegistryEvent;
use crate::registry::data::{Cause, Change, Keys, Metadata, RegistryError, Update, Value};
use crate::registry::replicated::MemberUpdate;
use crate::registry::replicated::inspection::{export, import};
use crate::registry::replicated::replica::Replica;
use crate::runtime::NodeId;

#[test]
fn others_see_a_name_with_one_change_each() {
    let mut network = Network::of(3);
    (1..=3).for_each(|node| drop(network.changes(node)));
    let process = network.claim(1, "k");
    network.push(1);
    for node in 2..=3 {
        assert_eq!(network.holder(node, "k"), Some(process));
        assert_eq!(network.changes(node).len(), 1);
    }
    network.settle();
    assert!(network.changes(2).is_empty(), "nothing is told twice");
}

#[test]
fn a_node_that_joins_late_receives_everything() {
    let mut network = Network::of(2);
    for number in 0..100 {
        network.claim(1 + number % 2, &format!("k{number}"));
        network.register(1, GROUPS, "g").expect("a group");
    }
    network.settle();
    network.start(3);
    network.heal_and_settle();
    assert_eq!(network.site(3).seen.len(), 200);
}

#[test]
fn changes_of_one_owner_are_seen_in_its_order() {
    let mut network = Network::of(2);
    network.changes(2);
    let process = network.claim(1, "k");
    let metadata = Metadata::new().with("v", 1);
    let update = Update::replace(SCOPE, "k", metadata);
    let updated = network.act(1, |replica| replica.update(update));
    assert!(updated.is_some_and(|it| it.is_ok()));
    network.unregister(1, SCOPE, "k").expect("its own");
    network.push(1);
    let changes = network.changes(2);
    let [
        Change::Registered(first),
        Change::Updated { entry, .. },
        Change::Unregistered { cause, .. },
    ] = &changes[..]
    else {
        panic!("{changes:?}");
    };
    assert_eq!((first.process, entry.process), (process, process));
    assert_eq!(*cause, Cause::Unregistered);
}

#[test]
fn the_dead_are_cleaned_away_together() {
    let mut network = Network::of(4);
    for node in 1..=4 {
        network.claim(node, &format!("k{node}"));
    }
    network.settle();
    for node in 2..=4 {
        network.crash(node);
        network.report_down(1, node);
    }
    assert_eq!(network.site(1).seen.len(), 1);
    let dropped = |fact: &&RegistryEvent| matches!(fact, RegistryEvent::PeerDropped { .. });
    assert_eq!(network.site(1).facts.iter().filter(dropped).count(), 3);
}

#[test]
fn a_node_that_was_taken_for_dead_gets_its_names_back() {
    let mut network = Network::of(3);
    let process = network.claim(1, "k");
    network.settle();
    network.report_down(2, 1);
    assert_eq!(network.holder(2, "k"), None);
    network.report_up(2, 1);
    network.settle();
    assert_eq!(network.holder(2, "k"), Some(process));
}

#[test]
fn a_name_that_found_a_new_holder_meanwhile_goes_to_one_of_the_two() {
    let mut network = Network::of(3);
    let first = network.claim(1, "k");
    network.settle();
    network.report_down(2, 1);
    let second = network.claim(2, "k");
    network.push(2);
    network.report_up(2, 1);
    network.settle();
    network.assert_holder("k", Some(first));
    assert!(!network.site(2).alive.contains(&second));
}

#[test]
fn what_was_queued_before_a_node_went_cannot_bring_its_names_back() {
    let mut network = Network::of(2);
    network.claim(1, "k");
    network.flush(1);
    let late = network.flights.clone();
    network.deliver_all();
    network.unregister(1, SCOPE, "k").expect("its own");
    network.settle();
    network.report_down(2, 1);
    network.flights.extend(late.clone());
    network.deliver_all();
    assert!(network.site(2).seen.is_empty(), "it is no member");
    network.report_up(2, 1);
    network.flights.clear();
    network.flights.extend(late);
    network.deliver_all();
    assert_eq!(network.holder(2, "k"), None, "it is old news");
    network.settle();
}

#[test]
fn a_snapshot_that_is_older_than_what_was_known_is_not_taken() {
    let mut network = Network::of(2);
    network.claim(1, "k");
    // Keep a current snapshot in flight, not an earlier one.
    network.pass(Duration::from_secs(5));
    let now = network.now;
    let one = network.member(1);
    network.act(1, |replica| {
        replica.serve_pull(NodeId(2), one, None, now);
    });
    let late = network.flights.clone();
    assert!(!late.is_empty());
    network.unregister(1, SCOPE, "k").expect("its own");
    network.settle();
    network.tell(2, MemberUpdate::Down(one));
    network.tell(2, MemberUpdate::Up(one));
    network.flights.clear();
    network.flights.extend(late);
    network.changes(2);
    network.deliver_all();
    let seen = network.changes(2);
    assert!(seen.is_empty(), "not even for a moment: {seen:?}");
    network.settle();
}

#[test]
fn a_restart_replaces_what_the_node_held_before_and_old_messages_count_no_more() {
    let mut network = Network::of(2);
    network.claim(1, "old");
    network.flush(1);
    let late = network.flights.clone();
    network.settle();
    network.crash(1);
    network.start(1);
    network.heal();
    let process = network.claim(1, "new");
    network.settle();
    assert_eq!(network.holder(2, "old"), None);
    network.flights.extend(late);
    network.deliver_all();
    assert_eq!(network.holder(2, "old"), None);
    assert_eq!(network.holder(2, "new"), Some(process));
    network.settle();
}

#[test]
fn flapping_a_hundred_times_empties_nothing() {
    let mut network = Network::of(3);
    for node in 1..=3 {
        for number in 0..5 {
            network.claim(node, &format!("k{node}.{number}"));
        }
    }
    network.settle();
    for time in 0..100 {
        let (at, of) = (1 + time % 3, 1 + (time + 1) % 3);
        network.report_down(at, of);
        for _ in 0..time % 4 {
            if !network.flights.is_empty() {
                network.deliver(0);
            }
        }
        network.report_up(at, of);
        network.flush(of);
    }
    network.settle();
    for node in 1..=3 {
        assert_eq!(network.site(node).seen.len(), 15);
    }
}

#[test]
fn a_node_that_is_told_of_itself_does_not_take_itself_for_a_peer() {
    let mut network = Network::of(2);
    let own = network.member(1);
    network.tell(1, MemberUpdate::Up(own));
    network.tell(1, MemberUpdate::Down(own));
    network.claim(1, "k");
    network.settle();
    let replica = network.replica(1);
    assert!(!replica.peers.contains_key(&own.node));
}

#[test]
fn what_was_removed_while_two_nodes_were_apart_stays_removed() {
    // Both 2 and 3 see 1 all the time, but not each other.
    let mut network = Network::of(3);
    network.claim(2, "k");
    network.settle();
    network.link(2, 3, false);
    network.report_down(2, 3);
    network.report_down(3, 2);
    network.unregister(2, SCOPE, "k").expect("its own");
    network.rounds(5);
    network.heal_and_settle();
    network.assert_holder("k", None);
}

#[test]
fn a_name_is_held_once_even_where_views_of_the_members_overlap() {
    // A ring of four in which each node reaches its neighbours only, and knows so.
    let mut network = Network::of(4);
    for (one, other) in [(1, 3), (2, 4)] {
        network.link(one, other, false);
        network.report_down(one, other);
        network.report_down(other, one);
    }
    network.claim(1, "k");
    network.claim(3, "k");
    network.rounds(8);
    network.heal_and_settle();
    let holders: Vec<_> = (1..=4).map(|node| network.holder(node, "k")).collect();
    assert!(holders[0].is_some() && holders.iter().all(|it| *it == holders[0]));
}

#[test]
fn a_scope_that_a_node_leaves_loses_its_rows_there_and_others_keep_theirs() {
    let mut network = Network::of(2);
    network.claim(1, "k");
    network.register(1, GROUPS, "g").expect("a group");
    network.settle();
    let closed = network.act(1, |replica| replica.close_scope(&SCOPE.into()));
    assert_eq!(closed, Some(Ok(1)));
    network.push(1);
    assert_eq!(network.site(2).seen.len(), 1);
    assert!(
        network.site(2).scopes.contains_key(SCOPE),
        "it has it open itself"
    );
}

#[test]
fn leaving_a_scope_and_joining_again_is_seen_in_that_order() {
    let mut network = Network::of(2);
    network.claim(1, "k");
    network.settle();
    network.changes(2);
    let keys = Keys::Unique;
    let closed = network.act(1, |replica| replica.close_scope(&SCOPE.into()));
    assert!(closed.is_some_and(|it| it.is_ok()));
    let opened = network.act(1, |replica| replica.open_scope(&SCOPE.into(), keys));
    assert_eq!(opened, Some(Ok(())));
    let again = network.claim(1, "k");
    network.settle();
    let changes = network.changes(2);
    let [
        Change::Unregistered { cause, .. },
        Change::Registered(entry),
    ] = &changes[..]
    else {
        panic!("{changes:?}");
    };
    assert_eq!((cause, entry.process), (&Cause::ScopeClosed, again));
}

#[test]
fn a_scope_is_known_wherever_a_member_has_it_open() {
    let mut network = Network::of(2);
    let keys = Keys::Unique;
    let opened = network.act(1, |replica| replica.open_scope(&"x".into(), keys));
    assert_eq!(opened, Some(Ok(())));
    network.settle();
    let process = network.register(2, "x", "k").expect("known from the other");
    network.settle();
    // It is now open on both nodes, so losing the first changes nothing.
    network.report_down(2, 1);
    let mut entries = network.site(2).seen.values();
    assert!(entries.any(|it| it.process == process));
}

#[test]
fn values_of_the_registry_are_seen_everywhere_and_so_is_their_end() {
    let mut network = Network::of(3);
    let put = |network: &mut Network, node, value| {
        let put = network.act(node, |replica| replica.write_meta("f".into(), value));
        put.expect("it is up").expect("there is room")
    };
    assert_eq!(put(&mut network, 1, Some(Value::Int(1))), None);
    network.settle();
    assert_eq!(
        put(&mut network, 2, Some(Value::Int(2))),
        Some(Value::Int(1))
    );
    network.settle();
    let seen = |network: &Network, node: u32| {
        let replica = network.replica(node);
        replica.meta.get("f").cloned()
    };
    assert_eq!(seen(&network, 3), Some(Value::Int(2)));
    assert_eq!(put(&mut network, 3, None), Some(Value::Int(2)));
    network.settle();
    assert_eq!(
        [1, 2, 3].map(|node| seen(&network, node)),
        [None, None, None]
    );
}

#[test]
fn a_value_that_was_deleted_while_a_node_was_away_does_not_come_back_with_it() {
    let mut network = Network::of(3);
    let value = Some(Value::Int(1));
    drop(network.act(1, |replica| replica.write_meta("f".into(), value)));
    network.settle();
    network.split(&[3]);
    drop(network.act(1, |replica| replica.write_meta("f".into(), None)));
    network.rounds(1_000);
    network.heal_and_settle();
    let replica = network.replica(3);
    assert_eq!(replica.meta.get("f"), None);
}

#[test]
fn a_value_outlives_the_node_that_wrote_it() {
    let mut network = Network::of(2);
    let value = Some(Value::Int(1));
    drop(network.act(1, |replica| replica.write_meta("f".into(), value)));
    network.settle();
    network.crash(1);
    network.report_down(2, 1);
    network.start(3);
    network.heal_and_settle();
    let replica = network.replica(3);
    assert_eq!(replica.meta.get("f"), Some(&Value::Int(1)));
}

#[test]
fn what_moves_to_another_replica_of_its_node_keeps_the_age_of_its_claim() {
    let mut network = Network::of(2);
    let holder = network.claim(1, "k");
    network.settle();
    let snapshot = network.act(1, |replica| export(replica));
    network.act(1, Replica::end);
    network.deliver_all();
    network.claim(2, "k");
    network.replace(1);
    network.site(1).alive.insert(holder);
    let imported = network.act(1, |replica| import(replica, snapshot.expect("it is up")));
    assert_eq!(imported, Some(Ok(())));
    network.introduce(1);
    network.settle();
    let held = network.site(2).seen.values().next();
    assert_eq!(held.map(|entry| entry.process), Some(holder));
}

#[test]
fn whoever_hands_over_holds_nothing_and_takes_nothing() {
    let mut network = Network::of(2);
    network.claim(1, "k");
    network.settle();
    assert_eq!(network.act(1, Replica::hand_over), Some(Ok(1)));
    network.push(1);
    network.claim(2, "k");
    let refused = network.register(1, SCOPE, "other");
    assert!(matches!(refused, Err(RegistryError::Unavailable { .. })));
    network.settle();
}

#[test]
fn who_comes_up_after_a_replica_has_ended_is_told_too() {
    let mut network = Network::of(2);
    network.claim(1, "k");
    network.settle();
    let other = network.member(2);
    network.tell(1, MemberUpdate::Down(other));
    network.act(1, Replica::end);
    network.deliver_all();
    assert!(network.holder(2, "k").is_some());
    network.tell(1, MemberUpdate::Up(other));
    network.deliver_all();
    assert_eq!(network.holder(2, "k"), None);
}

#[test]
fn a_life_that_ended_is_forgotten_even_by_those_who_missed_its_end() {
    let mut network = Network::of(3);
    network.claim(1, "k");
    network.settle();
    network.link(1, 3, false);
    network.act(1, Replica::end);
    network.deliver_all();
    assert!(network.holder(2, "k").is_none() && network.holder(3, "k").is_some());
    // The owner is gone; the other nodes propagate its removal.
    network.crash(1);
    network.rounds(12);
    assert_eq!(network.holder(3, "k"), None);
}

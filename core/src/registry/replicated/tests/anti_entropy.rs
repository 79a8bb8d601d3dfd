//! Tests of message loss, gaps, snapshots and their cost.

use std::time::Duration;

use super::network::{Flight, Network, SCOPE};
use crate::event::RegistryEvent;
use crate::registry::replicated::inspection::lagging_peers;
use crate::registry::replicated::wire::{Body, Codec};
use crate::registry::replicated::{MemberUpdate, ReplicatedConfig};
use crate::runtime::NodeId;

fn body(flight: &Flight) -> Body {
    let packet = Codec::of("names").decode(&flight.bytes);
    packet.expect("it was one of ours").body
}

fn snapshots(network: &mut Network, node: u32) -> usize {
    let facts = network.site(node).facts.iter();
    let synced = facts.filter(|fact| matches!(fact, RegistryEvent::PeerSynced { .. }));
    synced.count()
}

#[test]
fn changes_that_come_in_the_wrong_order_wait_for_those_before_them() {
    let mut network = Network::of(2);
    for name in ["a", "b", "c"] {
        network.claim(1, name);
        network.flush(1);
    }
    network.deliver(2);
    assert_eq!(network.site(2).seen.len(), 0, "two are missing");
    let asks = network.flights.iter().map(body);
    let asks: Vec<_> = asks
        .filter(|body| matches!(body, Body::Pull { .. }))
        .collect();
    assert_eq!(asks.len(), 1, "it asks at once");
    network.deliver_all();
    assert_eq!(network.site(2).seen.len(), 3);
}

#[test]
fn a_change_that_was_lost_is_found_out_by_comparing() {
    let mut network = Network::of(2);
    let process = network.claim(1, "k");
    network.flush(1);
    network.flights.clear();
    let synced = snapshots(&mut network, 2);
    network.round();
    assert_eq!(network.holder(2, "k"), Some(process));
    assert_eq!(
        snapshots(&mut network, 2),
        synced,
        "one change needs no snapshot"
    );
}

#[test]
fn whoever_missed_more_than_the_log_keeps_takes_a_snapshot() {
    let config = ReplicatedConfig::default().log(4, 1 << 20);
    let mut network = Network::new(2, config);
    let synced = snapshots(&mut network, 2);
    network.split(&[1]);
    network.claim_many(1, 20);
    network.heal_and_settle();
    assert!(snapshots(&mut network, 2) > synced);
    assert_eq!(network.site(2).seen.len(), 20);
}

#[test]
fn more_changes_at_once_than_the_log_keeps_are_still_heard_of() {
    let config = ReplicatedConfig::default().log(4, 1 << 20);
    let mut network = Network::new(2, config);
    network.claim_many(1, 20);
    network.push(1);
    assert_eq!(
        network.site(2).seen.len(),
        20,
        "without waiting for a comparison"
    );
}

#[test]
fn a_snapshot_is_seen_as_a_whole_or_not_at_all_and_lost_parts_are_asked_for() {
    let mut network = Network::of(1);
    network.room = 120;
    network.claim_many(1, 200);
    network.crash(1);
    network.start(1);
    network.claim_many(1, 200);
    network.start(2);
    network.introduce(1);
    network.introduce(2);
    let mut parts = 0;
    while !network.flights.is_empty() {
        let is_part = matches!(body(&network.flights[0]), Body::Part { .. });
        parts += usize::from(is_part);
        if is_part && parts % 7 == 3 {
            network.flights.swap_remove(0);
        } else {
            network.deliver(0);
        }
        let seen = network.site(2).seen.len();
        assert!(seen == 0 || seen == 200, "{seen} of 200");
        if network.flights.is_empty() {
            network.pass(Duration::from_secs(2));
            network.tick(2);
        }
        assert!(parts < 1_000, "it never completes");
        if seen == 200 {
            break;
        }
    }
    assert!(parts > 20, "{parts} parts");
    assert_eq!(network.site(2).seen.len(), 200);
}

#[test]
fn changes_that_overtake_a_snapshot_are_applied_after_it() {
    let mut network = Network::of(1);
    network.claim(1, "old");
    network.start(2);
    network.heal();
    // The request is delivered, and the response is in flight.
    let ask = network.flights.iter().position(|flight| flight.from == 2);
    network.deliver(ask.expect("it asks"));
    network.unregister(1, SCOPE, "old").expect("its own");
    let process = network.claim(1, "new");
    network.flush(1);
    let delta = network
        .flights
        .iter()
        .rposition(|flight| matches!(body(flight), Body::Delta { .. }));
    network.deliver(delta.expect("it was handed out"));
    assert_eq!(network.site(2).seen.len(), 0, "it waits");
    network.deliver_all();
    assert_eq!(network.holder(2, "old"), None);
    assert_eq!(network.holder(2, "new"), Some(process));
}

#[test]
fn what_an_unreachable_owner_has_comes_from_somebody_else() {
    // Nodes 2 and 3 cannot reach each other, but consider each other members.
    let mut network = Network::of(3);
    network.link(2, 3, false);
    let process = network.claim(2, "k");
    network.rounds(12);
    assert_eq!(network.holder(3, "k"), Some(process));
    network.unregister(2, SCOPE, "k").expect("its own");
    network.rounds(12);
    assert_eq!(network.holder(3, "k"), None);
}

#[test]
fn questions_to_a_peer_that_never_answers_stay_few_and_end_with_its_membership() {
    let mut network = Network::of(2);
    network.link(1, 2, false);
    network.claim(2, "k");
    let member = network.member(2);
    // It is known to have changed something.
    network.act(1, |replica| {
        if let Some(peer) = replica.peers.get_mut(&member.node) {
            peer.head += 1;
        }
    });
    network.sent = (0, 0);
    for _ in 0..20 {
        network.pass(Duration::from_millis(500));
        network.tick(1);
        network.deliver_all();
    }
    // One summary per interval, and one request per second.
    assert!(
        network.sent.0 <= 32,
        "{} messages in ten seconds",
        network.sent.0
    );
    network.tell(1, MemberUpdate::Down(member));
    network.sent = (0, 0);
    network.pass(Duration::from_secs(5));
    network.tick(1);
    assert_eq!(network.sent.0, 0);
}

#[test]
fn idle_nodes_send_a_bounded_number_of_short_messages_whatever_their_number() {
    let mut costs = Vec::new();
    for nodes in [3, 12, 40] {
        let mut network = Network::of(nodes);
        for node in 1..=nodes {
            network.claim(node, &format!("k{node}"));
        }
        network.settle();
        network.round();
        network.sent = (0, 0);
        network.rounds(10);
        let (messages, bytes) = network.sent;
        let rounds = 10 * usize::try_from(nodes).expect("few nodes");
        costs.push((messages / rounds, bytes / messages));
    }
    assert!(
        costs.iter().all(|(messages, _)| *messages <= 2),
        "{costs:?}"
    );
    assert!(costs.iter().all(|(_, bytes)| *bytes <= 40), "{costs:?}");
}

#[test]
fn a_flood_of_one_peer_is_cut_and_caught_up_with() {
    let config = ReplicatedConfig {
        pending_max: 3,
        ..ReplicatedConfig::default()
    };
    let mut network = Network::new(2, config);
    network.claim(1, "first");
    network.flush(1);
    let first = network.flights.pop().expect("it was handed out");
    for number in 0..10 {
        network.claim(1, &format!("k{number}"));
        network.flush(1);
    }
    while let Some(place) = network.flights.iter().position(|it| it.from == 1) {
        network.deliver(place);
    }
    let replica = network.replica(2);
    let peer = &replica.peers[&NodeId(1)];
    assert_eq!((peer.pending.len(), peer.overflowed), (3, true));
    assert_eq!(lagging_peers(replica, network.now).1, [NodeId(1)]);
    network.flights.push(first);
    network.settle();
    let replica = network.replica(2);
    assert!(!replica.peers[&NodeId(1)].overflowed);
}

#[test]
fn lagging_for_long_is_noticed() {
    let mut network = Network::of(2);
    network.claim(1, "lost");
    network.flush(1);
    network.flights.clear();
    network.claim(1, "k");
    network.flush(1);
    network.deliver(0);
    network.flights.clear();
    let late = |network: &Network| {
        let replica = network.replica(2);
        !lagging_peers(replica, network.now).0.is_empty()
    };
    assert!(!late(&network));
    network.pass(Duration::from_secs(11));
    assert!(late(&network));
    network.settle();
    assert!(!late(&network));
}

#[test]
fn a_claim_that_was_given_up_beats_nobody_who_begins_anew() {
    let mut network = Network::of(1);
    network.claim(1, "k");
    network.start(2);
    network.introduce(1);
    network.introduce(2);
    network.deliver_all();
    assert!(network.holder(2, "k").is_some(), "it has a snapshot");
    network.unregister(1, SCOPE, "k").expect("it is held");
    network.push(1);
    // At the same instant, so that a cached snapshot could be sent again.
    network.replace(2);
    let process = network.claim(2, "k");
    network.introduce(2);
    network.deliver_all();
    network.settle();
    assert_eq!(network.holder(2, "k"), Some(process));
    let facts = &network.site(2).facts;
    let lost = |fact: &RegistryEvent| matches!(fact, RegistryEvent::ConflictLost { .. });
    assert!(!facts.iter().any(lost), "{facts:?}");
}

#[test]
fn a_member_that_never_answers_keeps_no_other_waiting() {
    let config = ReplicatedConfig {
        pulls_max: 1,
        ..ReplicatedConfig::default()
    };
    let mut network = Network::strangers(3, config);
    // It is a member, and has no such registry.
    network.crash(3);
    for node in [1, 2] {
        network.tell(node, MemberUpdate::Up(network.member(3)));
    }
    let process = network.claim(1, "k");
    network.tell(1, MemberUpdate::Up(network.member(2)));
    network.tell(2, MemberUpdate::Up(network.member(1)));
    network.rounds(10);
    assert_eq!(network.holder(2, "k"), Some(process));
}

//! Tests of message loss, gaps, snapshots and their cost.

use std::time::Duration;

use super::network::{Message, Network, TrafficCount, configured};
use crate::event::RegistryEvent;
use crate::registry::replicated::inspection::lagging_peers;
use crate::registry::replicated::wire::{Body, Codec};
use crate::registry::replicated::{MemberUpdate, ReplicatedConfig};
use crate::runtime::NodeId;

fn body(message: &Message) -> Body {
    let packet = Codec::new("names").decode(&message.bytes);
    packet.expect("the packet is valid").body
}

fn snapshots(network: &mut Network, node: u32) -> usize {
    let events = network.node(node).events.iter();
    let synced = events.filter(|event| matches!(event, RegistryEvent::PeerSynced { .. }));
    synced.count()
}

#[test]
fn out_of_order_changes_are_buffered_and_the_gap_is_pulled() {
    let mut network = Network::with_nodes(2);
    for name in ["a", "b", "c"] {
        network.claim(1, name);
        network.flush(1);
    }
    network.deliver(2);
    assert_eq!(network.node(2).seen.len(), 0, "two are missing");
    let bodies = network.in_flight.iter().map(body);
    let pulls = bodies.filter(|body| matches!(body, Body::Pull { .. }));
    assert_eq!(pulls.count(), 1, "the gap is pulled immediately");
    network.deliver_all();
    assert_eq!(network.node(2).seen.len(), 3);
}

#[test]
fn lost_change_is_repaired_without_a_snapshot() {
    let mut network = Network::with_nodes(2);
    let process = network.claim(1, "k");
    network.flush(1);
    network.in_flight.clear();
    let synced = snapshots(&mut network, 2);
    network.round();
    assert_eq!(network.holder(2, "k"), Some(process));
    let later = snapshots(&mut network, 2);
    assert_eq!(later, synced, "one change needs no snapshot");
}

#[test]
fn peer_behind_the_log_fetches_a_snapshot() {
    let config = ReplicatedConfig::default().log(4, 1 << 20);
    let mut network = Network::new(2, config);
    let synced = snapshots(&mut network, 2);
    network.split(&[1]);
    network.claim_many(1, 20);
    network.heal_and_settle();
    assert!(snapshots(&mut network, 2) > synced);
    assert_eq!(network.node(2).seen.len(), 20);
}

#[test]
fn peer_behind_the_log_does_not_delay_another_and_catches_up() {
    let mut network = Network::new(3, ReplicatedConfig::default().log(4, 1 << 20));
    network.link(1, 3, false);
    network.link(2, 3, false);
    for number in 1..=20 {
        network.claim(1, &number.to_string());
        network.push(1);
        assert_eq!(network.node(2).seen.len(), number);
    }
    assert_eq!(network.node(3).seen.len(), 0);
    network.heal_and_settle();
    assert_eq!(network.node(3).seen.len(), 20);
}

#[test]
fn burst_larger_than_the_log_is_pulled_immediately_despite_a_lagging_peer() {
    let config = ReplicatedConfig::default().log(4, 1 << 20);
    let mut network = Network::new(3, config);
    network.link(1, 3, false);
    network.claim_many(1, 20);
    network.push(1);
    assert_eq!(network.node(2).seen.len(), 20, "without anti-entropy");
    assert_eq!(network.node(3).seen.len(), 0);
    network.heal_and_settle();
    assert_eq!(network.node(3).seen.len(), 20);
}

#[test]
fn snapshot_is_atomic_and_lost_parts_are_requested_again() {
    let mut network = Network::with_nodes(1);
    network.payload_max = 120;
    network.claim_many(1, 200);
    network.crash(1);
    network.start(1);
    network.claim_many(1, 200);
    network.start(2);
    network.heal();
    let mut parts = 0;
    while !network.in_flight.is_empty() {
        let is_part = matches!(body(&network.in_flight[0]), Body::Part { .. });
        parts += usize::from(is_part);
        if is_part && parts % 7 == 3 {
            network.in_flight.swap_remove(0);
        } else {
            network.deliver(0);
        }
        let seen = network.node(2).seen.len();
        assert!(seen == 0 || seen == 200, "{seen} of 200");
        if network.in_flight.is_empty() {
            network.pass(Duration::from_secs(2));
            network.tick(2);
        }
        assert!(parts < 1_000, "the snapshot never completes");
        if seen == 200 {
            break;
        }
    }
    assert!(parts > 20, "{parts} parts");
    assert_eq!(network.node(2).seen.len(), 200);
}

#[test]
fn changes_that_overtake_a_snapshot_are_applied_after_it() {
    let mut network = Network::with_nodes(1);
    network.claim(1, "old");
    network.start(2);
    network.heal();
    // The request is delivered, and the response is in flight.
    let has_pulled = network.deliver_first(|message| message.from == 2);
    assert!(has_pulled, "a pull was sent");
    network.release(1, "old");
    let process = network.claim(1, "new");
    network.flush(1);
    let is_delta = |message: &Message| matches!(body(message), Body::Delta { .. });
    let delta = network.in_flight.iter().rposition(is_delta);
    network.deliver(delta.expect("a delta was sent"));
    assert_eq!(network.node(2).seen.len(), 0, "the delta is buffered");
    network.deliver_all();
    assert_eq!(network.holder(2, "old"), None);
    assert_eq!(network.holder(2, "new"), Some(process));
}

#[test]
fn changes_of_an_unreachable_owner_are_relayed() {
    // Nodes 2 and 3 cannot reach each other, but consider each other members.
    let mut network = Network::with_nodes(3);
    network.link(2, 3, false);
    let process = network.claim(2, "k");
    network.rounds(12);
    assert_eq!(network.holder(3, "k"), Some(process));
    network.release(2, "k");
    network.rounds(12);
    assert_eq!(network.holder(3, "k"), None);
}

#[test]
fn pulls_from_an_unresponsive_peer_are_bounded_and_stop_when_it_is_down() {
    let mut network = Network::with_nodes(2);
    network.link(1, 2, false);
    network.claim(2, "k");
    let member = network.member(2);
    // The peer is known to have made a change.
    network.try_on(1, |replica| {
        if let Some(peer) = replica.peers.get_mut(&member.node) {
            peer.head += 1;
        }
    });
    network.sent = TrafficCount::default();
    for _ in 0..20 {
        network.pass(Duration::from_millis(500));
        network.tick(1);
        network.deliver_all();
    }
    // One summary per interval, and one request per second.
    let sent = network.sent.messages;
    assert!(sent <= 32, "{sent} messages in ten seconds");
    network.send_update(1, MemberUpdate::Down(member));
    network.sent = TrafficCount::default();
    network.pass(Duration::from_secs(5));
    network.tick(1);
    assert_eq!(network.sent.messages, 0);
}

#[test]
fn idle_traffic_is_independent_of_cluster_size() {
    let mut costs = Vec::new();
    for nodes in [3, 12, 40] {
        let mut network = Network::with_nodes(nodes);
        for node in 1..=nodes {
            network.claim(node, &format!("k{node}"));
        }
        network.settle();
        network.round();
        network.sent = TrafficCount::default();
        network.rounds(10);
        let TrafficCount { messages, bytes } = network.sent;
        let rounds = 10 * usize::try_from(nodes).expect("few nodes");
        costs.push((messages / rounds, bytes / messages));
    }
    let is_low = |&(messages, bytes): &(usize, usize)| messages <= 2 && bytes <= 40;
    assert!(costs.iter().all(is_low), "{costs:?}");
}

#[test]
fn buffer_overflow_is_reported_and_repaired() {
    let mut network = Network::new(2, configured(|config| config.pending_max = 3));
    network.claim(1, "first");
    network.flush(1);
    let first = network.in_flight.pop().expect("a delta was sent");
    for number in 0..10 {
        network.claim(1, &format!("k{number}"));
        network.flush(1);
    }
    while network.deliver_first(|message| message.from == 1) {}
    let replica = network.replica(2);
    let peer = &replica.peers[&NodeId(1)];
    assert_eq!((peer.pending.len(), peer.overflowed), (3, true));
    assert_eq!(lagging_peers(replica, network.now).1, [NodeId(1)]);
    network.in_flight.push(first);
    network.settle();
    assert!(!network.replica(2).peers[&NodeId(1)].overflowed);
}

#[test]
fn pull_that_overflows_the_buffer_is_repeated_without_a_timeout() {
    let mut network = Network::new(2, configured(|config| config.pending_max = 3));
    network.settle();
    network.claim_many(1, 20);
    let holder = network.claim(1, "last");
    network.push(1);
    network.assert_holder("last", Some(holder));
}

#[test]
fn lag_beyond_the_limit_is_reported() {
    let mut network = Network::with_nodes(2);
    network.claim(1, "lost");
    network.flush(1);
    network.in_flight.clear();
    network.claim(1, "k");
    network.flush(1);
    network.deliver(0);
    network.in_flight.clear();
    let late = |network: &Network| !lagging_peers(network.replica(2), network.now).0.is_empty();
    assert!(!late(&network));
    network.pass(Duration::from_secs(11));
    assert!(late(&network));
    network.settle();
    assert!(!late(&network));
}

#[test]
fn cached_snapshot_with_a_released_claim_is_not_reused() {
    let mut network = Network::with_nodes(1);
    network.claim(1, "k");
    network.start(2);
    network.heal();
    network.deliver_all();
    assert!(network.holder(2, "k").is_some(), "the snapshot was applied");
    network.release(1, "k");
    network.push(1);
    // At the same instant, so that a cached snapshot could be sent again.
    network.replace(2);
    let process = network.claim(2, "k");
    network.introduce(2);
    network.deliver_all();
    network.settle();
    assert_eq!(network.holder(2, "k"), Some(process));
    let events = &network.node(2).events;
    let lost = |event: &RegistryEvent| matches!(event, RegistryEvent::ConflictLost { .. });
    assert!(!events.iter().any(lost), "{events:?}");
}

#[test]
fn unresponsive_member_does_not_starve_pulls_from_others() {
    let mut network = Network::unconnected(3, configured(|config| config.pulls_max = 1));
    // Node 3 is a member, but does not run this registry.
    network.crash(3);
    network.report_up(1, 3);
    network.report_up(2, 3);
    let process = network.claim(1, "k");
    network.report_up(1, 2);
    network.report_up(2, 1);
    network.rounds(10);
    assert_eq!(network.holder(2, "k"), Some(process));
}

#[test]
fn member_that_sends_but_does_not_receive_does_not_starve_pulls_from_others() {
    let mut network = Network::unconnected(3, configured(|config| config.pulls_max = 1));
    let process = network.claim(2, "k");
    network.push(2);
    for node in [1, 2] {
        network.report_up(3, node);
        network.report_up(node, 3);
    }
    for _ in 0..10 {
        network.pass(Duration::from_millis(500));
        for node in 1..=3 {
            network.tick(node);
        }
        while let Some(message) = network.in_flight.first() {
            if message.to == 1 {
                network.in_flight.remove(0);
            } else {
                network.deliver(0);
            }
        }
    }
    assert_eq!(network.holder(3, "k"), Some(process));
}

//! Packet-level tests of the membership protocol.

use std::collections::BTreeSet;
use std::time::Duration;

use foca::{Message, State};

use super::swim::{Effects, Protocol};
use crate::membership::config::MembershipConfig;
use crate::membership::wire::{ENVELOPE_LEN, Identity, Packet};
use crate::runtime::{EntropyStream, Incarnation, NodeId, Timestamp};

const LEN_MAX: usize = 1_400;

fn identity(node: u32) -> Identity {
    Identity::new(NodeId(node), Incarnation(1), 0)
}

fn member(node: u32, state: State) -> foca::Member<Identity> {
    foca::Member::new(identity(node), 0, state)
}

fn alive_up_to(last: u32) -> Vec<foca::Member<Identity>> {
    (2..=last).map(|node| member(node, State::Alive)).collect()
}

/// A single node, `n1`, and its outgoing packets.
struct Fixture {
    protocol: Protocol,
    now: Timestamp,
    config: MembershipConfig,
}

impl Fixture {
    fn new(config: MembershipConfig, table: Vec<foca::Member<Identity>>) -> Self {
        let entropy = EntropyStream::from_seed([3; 32]);
        let mut protocol = Protocol::new(identity(1), &config, LEN_MAX, entropy);
        let now = Timestamp::ZERO;
        let started = protocol.start(table, now, &mut Effects::default());
        assert!(started.is_ok());
        Self {
            protocol,
            now,
            config,
        }
    }

    /// A node that knows the nodes up to `n`, all alive.
    fn among(n: u32) -> Self {
        Self::new(MembershipConfig::fast("test"), alive_up_to(n))
    }

    /// Returns the packets sent until `until`, with their timestamps.
    fn run_until(&mut self, until: Timestamp) -> Vec<(Timestamp, Packet)> {
        let mut sent = Vec::new();
        while let Some(due) = self.protocol.next_deadline().filter(|due| *due <= until) {
            let mut effects = Effects::default();
            let result = self.protocol.handle_timeout(due, &mut effects);
            assert!(result.is_ok(), "{result:?}");
            sent.extend(packets(&effects).into_iter().map(|packet| (due, packet)));
        }
        self.now = until;
        sent
    }

    fn receive(&mut self, packet: &Packet) -> (Vec<Packet>, Option<Identity>) {
        let bytes = packet.encode(LEN_MAX).unwrap();
        let from = packet.header.src.node;
        let mut effects = Effects::default();
        let received = self.protocol.receive(&bytes, from, self.now, &mut effects);
        assert!(received.is_ok(), "{received:?}");
        (packets(&effects), effects.renewed)
    }

    /// Runs the first probe period, and returns the time, target and number of its probe.
    fn first_probe(&mut self) -> (Timestamp, Identity, u8) {
        let sent = self.run_until(Timestamp::ZERO + self.config.probe_period);
        let probe = sent.iter().find_map(|(at, packet)| {
            let Message::Ping(number) = packet.header.message else {
                return None;
            };
            Some((*at, packet.header.dst, number))
        });
        probe.expect("a member is probed")
    }

    fn state_of(&self, node: u32) -> Option<State> {
        let mut table = self.protocol.table();
        let row = table.find(|member| member.id().node == NodeId(node));
        row.map(foca::Member::state)
    }

    fn own(&self) -> Identity {
        self.protocol.identity()
    }
}

fn packets(effects: &Effects) -> Vec<Packet> {
    let decode = |(to, bytes): &(NodeId, Vec<u8>)| {
        let packet = Packet::decode(bytes).expect("the protocol sends packets");
        assert_eq!(packet.header.dst.node, *to);
        packet
    };
    effects.sends.iter().map(decode).collect()
}

#[test]
fn indirect_probes_precede_suspicion() {
    let mut fixture = Fixture::among(8);
    let period = fixture.config.probe_period;
    let (probed_at, target, number) = fixture.first_probe();
    let timed_out_at = probed_at + fixture.config.probe_timeout;
    let sent = fixture.run_until(timed_out_at);
    let requests = sent.iter().filter_map(|(at, packet)| {
        let request = Message::PingReq {
            target,
            probe_number: number,
        };
        (packet.header.message == request).then_some((*at, packet.header.dst.node))
    });
    let (times, helpers): (BTreeSet<_>, BTreeSet<_>) = requests.unzip();
    assert_eq!(times, BTreeSet::from([timed_out_at]));
    assert_eq!(helpers.len(), usize::from(fixture.config.indirect_probes));
    assert!(!helpers.contains(&target.node));
    fixture.run_until(probed_at + period - Duration::from_nanos(1));
    assert_eq!(fixture.state_of(target.node.0), Some(State::Alive));
    fixture.run_until(probed_at + period);
    assert_eq!(fixture.state_of(target.node.0), Some(State::Suspect));
}

#[test]
fn indirect_ack_prevents_suspicion() {
    let mut fixture = Fixture::among(8);
    let period = fixture.config.probe_period;
    let (probed_at, target, probe_number) = fixture.first_probe();
    let sent = fixture.run_until(probed_at + fixture.config.probe_timeout);
    let helper = sent.iter().find_map(|(_, packet)| {
        matches!(packet.header.message, Message::PingReq { .. }).then_some(packet.header.dst)
    });
    let ack = Message::ForwardedAck {
        origin: target,
        probe_number,
    };
    let own = fixture.own();
    fixture.receive(&Packet::new(helper.unwrap(), own, ack));
    fixture.run_until(probed_at + period);
    assert_eq!(fixture.state_of(target.node.0), Some(State::Alive));
}

#[test]
fn each_suspicion_is_refuted_once() {
    let mut fixture = Fixture::among(4);
    let own = fixture.own();
    let suspected = |refutations| {
        let suspicion = foca::Member::new(own, refutations, State::Suspect);
        Packet::new(identity(2), own, Message::Ping(9)).with(suspicion)
    };
    let acked_refutations = |sent: Vec<Packet>| {
        let mut headers = sent.iter().map(|packet| &packet.header);
        let ack = headers.find(|header| header.message == Message::Ack(9));
        ack.map(|header| header.src_incarnation)
    };
    assert_eq!(acked_refutations(fixture.receive(&suspected(0)).0), Some(1));
    assert_eq!(acked_refutations(fixture.receive(&suspected(0)).0), Some(1));
    assert_eq!(acked_refutations(fixture.receive(&suspected(1)).0), Some(2));
}

#[test]
fn suspect_is_challenged_until_the_suspicion_expires() {
    let mut fixture = Fixture::among(3);
    let period = fixture.config.probe_period;
    let (probed_at, target, _) = fixture.first_probe();
    let suspected_at = probed_at + period;
    let sent = fixture.run_until(suspected_at + fixture.config.suspicion);
    let is_challenge = |(_, packet): &&(Timestamp, Packet)| {
        let suspicion = foca::Member::new(target, 0, State::Suspect);
        packet.header.dst == target
            && packet.members.contains(&suspicion)
            && matches!(packet.header.message, Message::Ping(0))
    };
    let times = Vec::from_iter(sent.iter().filter(is_challenge).map(|(at, _)| *at));
    let expected = (0..10).map(|step| suspected_at + fixture.config.probe_timeout * step);
    assert_eq!(times, Vec::from_iter(expected));
    assert_eq!(fixture.state_of(target.node.0), Some(State::Down));
}

#[test]
fn response_to_a_challenge_clears_the_suspicion() {
    let mut fixture = Fixture::among(3);
    let period = fixture.config.probe_period;
    let (probed_at, target, _) = fixture.first_probe();
    fixture.run_until(probed_at + period);
    assert_eq!(fixture.state_of(target.node.0), Some(State::Suspect));
    let mut ack = Packet::new(target, fixture.own(), Message::Ack(0));
    ack.header.src_incarnation = 1;
    fixture.receive(&ack);
    assert_eq!(fixture.state_of(target.node.0), Some(State::Alive));
}

#[test]
fn restored_suspects_are_reset_to_alive() {
    let table = vec![member(2, State::Suspect), member(3, State::Down)];
    let fixture = Fixture::new(MembershipConfig::fast("test"), table);
    assert_eq!(fixture.state_of(2), Some(State::Alive));
    assert_eq!(fixture.state_of(3), Some(State::Down));
}

#[test]
fn member_suspected_by_another_node_is_challenged() {
    let mut fixture = Fixture::among(3);
    let suspicion = member(3, State::Suspect);
    fixture.receive(&Packet::new(identity(2), fixture.own(), Message::Gossip).with(suspicion));
    assert_eq!(fixture.state_of(3), Some(State::Suspect));
    let sent = fixture.run_until(fixture.now + fixture.config.seek_period);
    let is_challenge = |(_, packet): &(Timestamp, Packet)| {
        packet.header.dst == identity(3) && packet.members.contains(&member(3, State::Suspect))
    };
    assert!(sent.iter().any(is_challenge), "{sent:#?}");
}

#[test]
fn node_declared_dead_rejoins_and_retracts_its_verdicts() {
    let mut table = vec![member(2, State::Alive), member(3, State::Down)];
    table.push(foca::Member::new(identity(4).departing(), 0, State::Down));
    let mut fixture = Fixture::new(MembershipConfig::fast("test"), table);
    let own = fixture.own();
    let (sent, renewed) = fixture.receive(&Packet::new(identity(3), own, Message::TurnUndead));
    assert_eq!(renewed, own.renewed());
    assert_eq!(fixture.own(), own.renewed().unwrap());
    assert_eq!(fixture.state_of(2), Some(State::Alive));
    assert_eq!((fixture.state_of(3), fixture.state_of(4)), (None, None));
    // The node announces itself directly only to the sender of the notice.
    let introduced = sent.iter().filter(|packet| {
        packet.header.src == fixture.own() && packet.header.message == Message::Announce
    });
    let introduced: Vec<_> = introduced.map(|packet| packet.header.dst.node).collect();
    assert_eq!(introduced, [NodeId(3)]);
    // No packet carries a member update.
    let has_update = sent.iter().any(|packet| !packet.members.is_empty());
    assert!(!has_update, "{sent:#?}");
    // Missing members are still probed; members that left are not.
    let sought = fixture.run_until(fixture.now + Duration::from_secs(60));
    let sought = sought.iter().filter_map(|(_, packet)| {
        (packet.header.message == Message::Announce).then_some(packet.header.dst.node)
    });
    let sought: BTreeSet<_> = sought.collect();
    assert!(sought.contains(&NodeId(3)), "{sought:?}");
    assert!(!sought.contains(&NodeId(4)), "{sought:?}");
}

#[test]
fn stale_update_does_not_affect_a_restarted_member() {
    let mut fixture = Fixture::among(3);
    let own = fixture.own();
    let new = Identity::new(NodeId(3), Incarnation(2), 0);
    fixture.receive(&Packet::new(new, own, Message::Gossip));
    let old = foca::Member::new(identity(3), 7, State::Down);
    fixture.receive(&Packet::new(identity(2), own, Message::Gossip).with(old));
    assert_eq!(fixture.state_of(3), Some(State::Alive));
}

#[test]
fn seeking_stays_within_its_fanout() {
    for missing in [1, 10, 100] {
        let alive = (2..=50).map(|node| member(node, State::Alive));
        let dead = (51..51 + missing).map(|node| member(node, State::Down));
        let config = MembershipConfig::fast("test");
        let fanout = usize::from(config.seek_fanout);
        let period = config.seek_period;
        let mut fixture = Fixture::new(config, alive.chain(dead).collect());
        // Run many periods of probing for missing members, without the rest of the
        // protocol.
        let mut sought = 0;
        for round in 0..1_000_u32 {
            fixture.now = Timestamp::ZERO + period * round;
            let mut effects = Effects::default();
            assert!(fixture.protocol.seek(fixture.now, &mut effects).is_ok());
            let packets = packets(&effects);
            let is_missing = |packet: &&Packet| packet.header.dst.node > NodeId(50);
            let found = packets.iter().filter(is_missing).count();
            // A new node also contacts one member.
            let besides = usize::from(round < 8);
            assert_eq!(packets.len(), found + besides);
            assert!(found <= fanout);
            sought += found;
        }
        // Expected number of probes for missing members: fan-out × missing ÷ nodes.
        let expected = (1_000.0 * fanout as f64 * f64::from(missing) / 50.0).min(2_000.0);
        let is_close = (0.6..1.3).contains(&(sought as f64 / expected));
        assert!(is_close, "{missing}: {sought} of {expected}");
    }
}

#[test]
fn nodes_beyond_the_member_limit_are_removed_from_a_packet() {
    let config = MembershipConfig::fast("test").members_max(3);
    let fixture = Fixture::new(config, alive_up_to(3));
    let mut packet = Packet::new(identity(2), fixture.own(), Message::Gossip);
    for node in [3, 4, 5, 1] {
        packet = packet.with(member(node, State::Alive));
    }
    assert_eq!(fixture.protocol.admit(&mut packet), Some(NodeId(5)));
    let left = Vec::from_iter(packet.members.iter().map(|member| member.id().node.0));
    assert_eq!(left, [3, 4, 1]);
    assert!(fixture.protocol.admits(NodeId(2)) && fixture.protocol.admits(NodeId(9)));
}

#[test]
fn packets_stay_within_the_size_limit() {
    let len_max = MembershipConfig::MESSAGE_LEN_MIN + 32;
    let packet_len_max = len_max - ENVELOPE_LEN;
    let config = MembershipConfig::fast("test").message_len_max(len_max);
    let mut fixture = Fixture::new(config, alive_up_to(60));
    let (sent, _) = fixture.receive(&Packet::new(identity(2), fixture.own(), Message::Announce));
    let [feed] = &sent[..] else {
        panic!("{sent:#?}");
    };
    // The packet is filled to its limit.
    assert!(feed.encode(packet_len_max).is_ok());
    assert!(feed.encode(packet_len_max - 16).is_err());
    // Every unresponsive member causes an update, more than fit in a packet.
    for (_, packet) in fixture.run_until(Timestamp::ZERO + Duration::from_secs(30)) {
        assert!(packet.encode(packet_len_max).is_ok());
    }
}

//! Tests of nodes that join and leave with many names, and of non-members.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use super::network::{Network, SCOPE};
use crate::membership::Member;
use crate::registry::backend::Backend as _;
use crate::registry::data::{Key, Keys, Query, Registration, RegistryError};
use crate::registry::replicated::effect::Effect;
use crate::registry::replicated::replica::Replica;
use crate::registry::replicated::wire::{Body, Codec, Packet};
use crate::registry::replicated::{MemberUpdate, Origin, Replicated, ReplicatedConfig};
use crate::registry::tests::mock_host::{host, process, process_on, ready};
use crate::runtime::Timestamp;
use crate::testing;

/// The number of names on the first node, and the batch size in which peers apply them.
const NAMES: usize = 100;
const BATCH: usize = 8;

/// Returns one node with many names and a second node that has just started.
fn joining() -> Network {
    let mut config = ReplicatedConfig::default().log(4, 1 << 20);
    config.apply_batch_max = BATCH;
    let mut network = Network::new(1, config);
    network.claim_many(1, NAMES);
    network.start(2);
    network
}

fn advance(network: &mut Network, node: u32) -> bool {
    let now = network.now;
    network.try_on(node, |replica| replica.advance(BATCH, now)) == Some(true)
}

#[test]
fn large_snapshot_is_applied_incrementally_and_revealed_atomically() {
    let mut network = joining();
    network.heal();
    let mut steps = 0;
    let mut own = Vec::new();
    while !network.in_flight.is_empty() {
        network.receive(0);
        while advance(&mut network, 2) {
            steps += 1;
            own.push(network.claim(2, &format!("own{steps}")));
            let seen = network.node(2).seen.len() - own.len();
            assert!(seen == 0 || seen == NAMES, "{seen} of {NAMES}");
        }
        while advance(&mut network, 1) {}
    }
    assert!(steps >= NAMES / BATCH, "{steps} steps");
    network.settle();
    assert_eq!(network.node(1).seen.len(), NAMES + own.len());
}

#[test]
fn name_registered_while_a_snapshot_is_applied_is_resolved_as_a_conflict() {
    let mut network = joining();
    let early = network.claim(2, "k3");
    network.heal();
    while !network.in_flight.is_empty() {
        network.receive(0);
        if advance(&mut network, 2) {
            break;
        }
        while advance(&mut network, 1) {}
    }
    // No name is visible yet, and the last one has not been processed.
    assert_eq!(network.holder(2, "k99"), None);
    let late = network.claim(2, "k99");
    // The first one has been processed, so a new claim on it would lose.
    let rejected = network.register(2, SCOPE, "k0");
    let holder = network.holder(1, "k0").expect("the name is held");
    let key = Key::new(SCOPE, "k0");
    let taken = RegistryError::AlreadyRegistered { key, holder };
    assert_eq!(rejected, Err(taken));
    assert_eq!(network.holder(2, "k3"), Some(early));
    network.settle();
    // The first node knew no peers when it registered its names.
    for node in 1..=2 {
        assert_eq!(network.holder(node, "k3"), Some(early));
        assert_eq!(network.holder(node, "k99"), Some(late));
    }
}

/// Returns a network whose second node has removed one batch of the crashed first node's names.
fn departing() -> Network {
    let mut network = joining();
    network.heal_and_settle();
    let down = MemberUpdate::Down(network.member(1));
    network.crash(1);
    let now = network.now;
    network.try_on(2, |replica| replica.update_members(down, now));
    assert!(advance(&mut network, 2));
    network
}

#[test]
fn names_of_a_departed_node_are_removed_incrementally_but_free_at_once() {
    let mut network = departing();
    assert_eq!(network.node(2).seen.len(), NAMES - BATCH);
    let process = network.claim(2, "k99");
    assert_eq!(network.holder(2, "k99"), Some(process));
    while advance(&mut network, 2) {}
    assert_eq!(network.node(2).seen.len(), 1);
    network.start(1);
    network.claim(1, "k1");
    network.heal_and_settle();
    assert_eq!(network.node(2).seen.len(), 2);
}

#[test]
fn node_that_restarts_during_the_removal_of_its_names_keeps_its_new_name() {
    let mut network = departing();
    network.start(1);
    let process = network.claim(1, "k99");
    let (up, now) = (MemberUpdate::Up(network.member(1)), network.now);
    network.on(2, |replica| replica.update_members(up, now));
    network.introduce(1);
    while !network.in_flight.is_empty() {
        network.receive(0);
        while advance(&mut network, 1) {}
    }
    assert!(network.replica(2).has_bulk_work());
    network.settle();
    network.assert_holder("k99", Some(process));
    assert_eq!(network.node(2).seen.len(), 1);
}

#[test]
fn no_data_is_exchanged_with_a_non_member() {
    let mut network = Network::unconnected(2, ReplicatedConfig::default());
    let first = network.claim(1, "a");
    let second = network.claim(2, "b");
    assert_eq!(network.write_meta(2, "field", Some(1.into())), Ok(None));
    // The second node knows the first, which does not know it.
    network.introduce(2);
    network.rounds(4);
    assert_eq!(network.holder(1, "b"), None);
    assert_eq!(network.holder(2, "a"), None);
    assert_eq!(network.replica(1).meta.present().count(), 0);
    // Once it does, no request has to be repeated.
    network.in_flight.clear();
    network.introduce(1);
    network.deliver_all();
    assert_eq!(network.holder(1, "b"), Some(second));
    assert_eq!(network.holder(2, "a"), Some(first));
    network.settle();
}

#[test]
fn earlier_incarnation_is_accepted_once_the_later_one_is_down() {
    let mut network = Network::with_nodes(2);
    let process = network.claim(2, "k");
    let early = network.member(2);
    let mut late = early;
    late.incarnation.0 += 9;
    network.send_update(1, MemberUpdate::Down(early));
    network.send_update(1, MemberUpdate::Up(late));
    network.round();
    assert_eq!(network.holder(1, "k"), None);
    // A stale update has no effect.
    network.send_update(1, MemberUpdate::Up(early));
    assert_eq!(network.holder(1, "k"), None);
    network.send_update(1, MemberUpdate::Down(late));
    network.send_update(1, MemberUpdate::Up(early));
    network.deliver_all();
    assert_eq!(network.holder(1, "k"), Some(process));
}

fn member(node: u32) -> Member {
    Origin::from_parts(node, 1, 1).member()
}

/// Returns a replica of node 2 with the given number of names.
fn owner(names: usize) -> Replica {
    let me = Origin::from_parts(2, 1, 1);
    let config = ReplicatedConfig::default().log(4, 1 << 20);
    let mut replica = Replica::new(me, "names".into(), Arc::new(config), 10_000);
    assert_eq!(replica.open_scope(&"s".into(), Keys::Unique), Ok(()));
    for number in 0..names {
        let process = process_on(2, number as u64);
        let request = Registration::new("s", format!("k{number}"), process);
        assert!(replica.register(request, &|_| true).is_ok());
    }
    replica.update_members(MemberUpdate::All(vec![member(1)]), Timestamp(1));
    replica.effects();
    replica
}

/// Exchanges messages until none remain, yielding to other threads in between.
fn exchange(backend: &Replicated, owner: &mut Replica) {
    let shared = &backend.shared;
    let codec = Codec::new("names");
    let now = Timestamp(1);
    loop {
        let sent = std::mem::take(&mut shared.lock().outbox.sends);
        if sent.is_empty() {
            return;
        }
        for (_, bytes) in sent {
            owner.receive(codec.decode(&bytes).expect("the packet is valid"), now);
        }
        while owner.advance(64, now) {}
        for effect in owner.effects() {
            let Effect::Send(_, body @ Body::Part { .. }) = effect else {
                continue;
            };
            let from = owner.me;
            let clock = owner.clock;
            let packet = Packet { from, clock, body };
            shared.step(|replica| replica.receive(packet, now));
            while shared.step(|replica| replica.advance(64, now)) {
                if shared.is_contended() {
                    std::thread::park_timeout(Duration::from_millis(1));
                }
            }
        }
    }
}

/// Stops the threads that poll the flag, even if the test fails.
struct StopOnDrop<'a>(&'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

#[test]
fn readers_see_all_names_of_a_node_or_none_while_local_callers_register() {
    const MANY: usize = 4_000;
    testing::run(1, async |node| {
        let config = ReplicatedConfig::default();
        let backend =
            Replicated::new(host().1, node.runtime(), config).expect("the configuration is valid");
        assert_eq!(ready(backend.open_scope(&"s".into(), Keys::Unique)), Ok(()));
        let mut owner = owner(MANY);
        let stop = AtomicBool::new(false);
        let registered = AtomicUsize::new(0);
        let last = format!("k{}", MANY - 1);
        std::thread::scope(|scope| {
            let _stop = StopOnDrop(&stop);
            scope.spawn(|| {
                let theirs = Query::all().prefix("k");
                while !stop.load(Ordering::Acquire) {
                    let first = backend.whereis("s", "k0").expect("the scope is open");
                    let others = [backend.whereis("s", &last), backend.whereis("s", "k77")];
                    let entry = backend.lookup("s", &last).expect("the scope is open");
                    let count = backend.count("s", &theirs).expect("the scope is open");
                    assert!(count == 0 || count == MANY, "{count} of {MANY}");
                    if first.is_some() {
                        assert!(others.iter().all(|lookup| matches!(lookup, Ok(Some(_)))));
                        assert!(entry.is_some() && count == MANY);
                    }
                }
            });
            scope.spawn(|| {
                while !stop.load(Ordering::Acquire) {
                    let number = registered.load(Ordering::Relaxed);
                    let request = Registration::new("s", format!("own{number}"), process(1));
                    let result = ready(backend.register(request)).expect("the name is free");
                    assert!(result.fresh);
                    let seen = backend.whereis("s", &format!("own{number}"));
                    assert_eq!(seen, Ok(Some(process(1))));
                    registered.store(number + 1, Ordering::Relaxed);
                }
            });
            let shared = &backend.shared;
            let all = MemberUpdate::All(vec![member(2)]);
            shared.step(|replica| replica.update_members(all, Timestamp(1)));
            let before = registered.load(Ordering::Relaxed);
            exchange(&backend, &mut owner);
            let during = registered.load(Ordering::Relaxed) - before;
            assert_eq!(backend.count("s", &Query::all().prefix("k")), Ok(MANY));
            assert!(during > 10, "{during} registrations in between");
        });
        assert_eq!(backend.audit(), Vec::<crate::label::Label>::new());
    });
}

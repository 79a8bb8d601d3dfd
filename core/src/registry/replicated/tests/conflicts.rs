//! Tests of names that were registered twice.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use super::network::{Message, Network, SCOPE};
use crate::event::RegistryEvent;
use crate::process::ProcessId;
use crate::registry::data::{Cause, Keys, Registration, RegistryChange, Rule};
use crate::registry::replicated::{OnConflict, ReplicatedConfig, Resolver};

fn lost(network: &mut Network, node: u32) -> Vec<(ProcessId, ProcessId, Rule)> {
    let events = network.node(node).events.iter();
    let lost = events.filter_map(|event| {
        let RegistryEvent::ConflictLost {
            winner,
            loser,
            rule,
            ..
        } = event
        else {
            return None;
        };
        Some((*winner, *loser, *rule))
    });
    lost.collect()
}

#[test]
fn earlier_claim_wins_after_a_partition_and_the_loser_exits() {
    let mut network = Network::with_nodes(3);
    network.split(&[1]);
    network.claim(1, "busy");
    let late = network.claim(1, "k");
    let early = network.claim(2, "k");
    network.changes(1);
    network.heal_and_settle();
    network.assert_holder("k", Some(early));
    assert_eq!(lost(&mut network, 1), [(early, late, Rule::Earlier)]);
    assert_eq!(lost(&mut network, 2), []);
    assert!(!network.is_alive(late), "the loser was stopped");
    let (winner, rule) = (early, Rule::Earlier);
    let conflict = Cause::Conflict { winner, rule };
    let delivered = network.changes(1).into_iter().any(|change| {
        change.entry().process == late
            && matches!(change, RegistryChange::Unregistered { cause, .. } if cause == conflict)
    });
    assert!(delivered);
}

#[test]
fn higher_initial_priority_wins_over_an_earlier_claim() {
    let mut network = Network::with_nodes(3);
    network.split(&[1]);
    let first = network.claim(1, "k");
    let second = network.process(2);
    let request = Registration::new(SCOPE, "k", second).priority(1);
    network.submit(2, request).expect("the name is free");
    // Registering again does not weaken the claim: others may have yielded already.
    let again = network.submit(2, Registration::new(SCOPE, "k", second));
    again.expect("the process holds the name");
    network.heal_and_settle();
    assert_eq!(network.holder(3, "k"), Some(second));
    assert_eq!(lost(&mut network, 1), [(second, first, Rule::Priority)]);
}

#[test]
fn winner_added_and_removed_in_one_batch_leaves_the_name_with_its_holder() {
    let mut network = Network::with_nodes(2);
    // The nodes exchange no messages until all of this has happened.
    for name in ["busy", "busier"] {
        network.claim(1, name);
    }
    let own = network.claim(1, "k");
    network.claim(2, "other");
    network.claim(2, "k");
    network.release(2, "k");
    network.changes(1);
    network.flush(1);
    network.push(2);
    network.settle();
    assert_eq!(network.holder(2, "k"), Some(own));
    assert_eq!(lost(&mut network, 1), []);
    assert!(network.is_alive(own), "the holder keeps running");
    let of_k = |change: &RegistryChange| {
        let entry = change.entry();
        let gone = matches!(change, RegistryChange::Unregistered { .. });
        (entry.key.name == *"k").then_some((entry.process == own, gone))
    };
    let delivered: Vec<_> = network.changes(1).iter().filter_map(of_k).collect();
    let lost = (true, true);
    let again = (true, false);
    assert_eq!(delivered, [lost, (false, false), (false, true), again]);
}

#[test]
fn third_node_sees_the_loser_until_its_release_arrives() {
    let config = ReplicatedConfig::default().on_conflict(OnConflict::Tell);
    let mut network = Network::new(3, config);
    network.split(&[1]);
    network.claim(1, "busy");
    let loser = network.claim(1, "k");
    let winner = network.claim(2, "k");
    network.heal();
    // Nodes 1 and 2 are not connected yet; node 3 is connected to both.
    let exchange = |network: &mut Network, other: u32| {
        for node in [3, other] {
            network.flush(node);
            network.tick(node);
        }
        let between =
            |message: &Message| [(3, other), (other, 3)].contains(&(message.from, message.to));
        while network.deliver_first(between) {}
    };
    for _ in 0..8 {
        exchange(&mut network, 1);
        exchange(&mut network, 2);
    }
    assert_eq!(network.holder(3, "k"), Some(winner));
    network.release(2, "k");
    exchange(&mut network, 2);
    assert_eq!(network.holder(3, "k"), Some(loser));
    network.heal_and_settle();
    assert_eq!(network.holder(3, "k"), network.holder(1, "k"));
}

#[test]
fn resolver_takes_precedence_over_the_default_rules() {
    let resolver = Resolver::new(|claim| u64::from(claim.process.node.0));
    let mut network = Network::new(3, ReplicatedConfig::default().resolver(resolver));
    network.split(&[1]);
    let first = network.claim(1, "k");
    let second = network.claim(3, "k");
    network.heal_and_settle();
    assert_eq!(network.holder(2, "k"), Some(second));
    assert_eq!(lost(&mut network, 1), [(second, first, Rule::Resolver)]);
}

#[test]
fn resolver_panic_is_reported_and_the_default_rules_apply() {
    let resolver = Resolver::new(|_| panic!("injected panic"));
    let mut network = Network::new(3, ReplicatedConfig::default().resolver(resolver));
    network.split(&[1]);
    let first = network.claim(1, "k");
    network.claim(2, "k");
    network.heal_and_settle();
    assert_eq!(network.holder(3, "k"), Some(first));
    let failed = |event: &RegistryEvent| {
        let expected = "injected panic";
        matches!(event, RegistryEvent::ResolverFailed { what, .. } if what == expected)
    };
    assert!(network.node(2).events.iter().any(failed));
    network.claim(1, "other");
}

#[test]
fn resolver_is_not_called_without_a_conflict() {
    let calls = Arc::new(AtomicU32::new(0));
    let counter = calls.clone();
    let resolver = Resolver::new(move |_| {
        counter.fetch_add(1, Ordering::Relaxed);
        0
    });
    let mut network = Network::new(3, ReplicatedConfig::default().resolver(resolver));
    network.claim(1, "k");
    network.settle();
    assert_eq!(calls.load(Ordering::Relaxed), 0);
}

#[test]
fn restarted_node_loses_to_existing_holders() {
    let mut network = Network::with_nodes(3);
    for number in 0..10 {
        network.claim(2, &format!("busy{number}"));
    }
    let holder = network.claim(2, "k");
    network.settle();
    network.crash(1);
    network.start(1);
    // It knows no peers yet, and its logical clock is reset.
    network.claim(1, "k");
    network.heal_and_settle();
    network.assert_holder("k", Some(holder));
}

#[test]
fn earliest_claim_decides_the_key_kind_of_a_scope() {
    let mut network = Network::unconnected(2, ReplicatedConfig::default());
    assert_eq!(network.open(1, "x", Keys::Unique), Ok(()));
    assert_eq!(network.open(2, "x", Keys::Duplicate), Ok(()));
    network.register(2, "x", "k").expect("the scope has groups");
    network.heal_and_settle();
    for node in 1..=2 {
        assert_eq!(network.node(node).scopes.get("x"), Some(&Keys::Unique));
    }
    let warnings = [1, 2].map(|node| network.node(node).warnings.len());
    assert_eq!(warnings, [1, 1], "one warning per node");
    network.register(2, "x", "k").expect("the name is free");
    network.settle();
    assert!(network.register(1, "x", "k").is_err());
}

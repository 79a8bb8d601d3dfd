//! Conflicting registrations of one name.

use steadfast::process::ExitReason;
use steadfast::registry::replicated::Resolver;
use steadfast::registry::{Registration, RegistryError};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};

use super::fixture::{Fixture, NAMES, Setup, cluster_cases, nodes};
use crate::conformance::harness::SECOND;

cluster_cases! {
    many_concurrent_registrations_converge_on_one_holder: nodes(5).lossy(),
    healed_partition_converges_on_one_holder: partitioned(3),
    restarted_loser_finds_the_name_taken: partitioned(3),
    exit_of_the_loser_does_not_affect_the_winner: partitioned(3).notify_losers(),
    panicking_resolver_falls_back_to_the_default_rule: partitioned(3).resolver(panicking_resolver()),
    winner_exit_during_a_merge_leaves_no_stale_entry: partitioned(3),
    three_way_partition_converges_on_one_holder: fully_partitioned(),
}

fn partitioned(count: u32) -> Setup {
    nodes(count).split(&[1], &[2, 3], 15)
}

fn fully_partitioned() -> Setup {
    let one = nodes(3).split(&[1], &[2, 3], 15);
    one.split(&[2], &[3], 18)
}

fn panicking_resolver() -> Resolver {
    Resolver::new(|_| panic!("no idea"))
}

/// Registers the same name on both sides of a partition.
async fn both_register(fixture: &Fixture) -> [steadfast::process::ProcessId; 2] {
    fixture.world.note("split");
    fixture.sleep_secs(8).await;
    let one = fixture.register(1, "k").await.unwrap();
    let other = fixture.register(2, "k").await.unwrap();
    [one, other]
}

async fn many_concurrent_registrations_converge_on_one_holder(fixture: Fixture) {
    let mut racers = Vec::new();
    for node in 1..=5 {
        racers.extend(fixture.register(node, "k").await);
    }
    let winner = fixture.converged_holder("k").await;
    assert!(racers.contains(&winner));
    fixture.sleep_secs(5).await;
    fixture.converge_on("k", Some(winner)).await;
}

async fn healed_partition_converges_on_one_holder(fixture: Fixture) {
    let both = both_register(&fixture).await;
    fixture.sleep_secs(10).await;
    let winner = fixture.converged_holder("k").await;
    assert!(both.contains(&winner));
    // A node that has reconnected is not its own peer.
    for node in fixture.up() {
        let peers = fixture.handles(node).backend.peers();
        let is_own_peer = peers.iter().any(|peer| peer.member.node.0 == node);
        assert!(!is_own_peer, "{peers:?}");
    }
    let loser = both.into_iter().find(|process| *process != winner).unwrap();
    let gone = fixture.node(loser.node.0).exited(loser).await;
    let has_lost = matches!(&gone, ExitReason::Shutdown(Some(why)) if why.contains("is held by"));
    assert!(has_lost || gone == ExitReason::NoProcess, "{gone:?}");
    // The removal of the loser has reached the third node, so its entry does not reappear.
    fixture.node(winner.node.0).kill(winner);
    fixture.converge_on("k", None).await;
    fixture.sleep_secs(5).await;
    fixture.converge_on("k", None).await;
}

async fn restarted_loser_finds_the_name_taken(fixture: Fixture) {
    fixture.world.note("split");
    fixture.sleep_secs(8).await;
    let first = fixture.register(1, "k").await.unwrap();
    let registry = fixture.registry(2);
    let child = ChildSpec::worker("singleton", move |context| {
        let registry = registry.clone();
        async move {
            let registration = Registration::new(NAMES, "k", context.id());
            match registry.register(registration).await {
                Ok(_) => {
                    context.ready();
                    std::future::pending::<ExitReason>().await
                }
                Err(RegistryError::AlreadyRegistered { .. }) => context.ignore(),
                Err(other) => ExitReason::error(&other),
            }
        }
    });
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(1, 60 * SECOND)
        .child(child.acknowledged(SECOND));
    let node = fixture.node(2);
    let top = Supervisor::start(&node, "loser", spec).await.unwrap();
    let registered = || fixture.holder(2, "k").is_some();
    assert!(fixture.world.until(SECOND, registered).await);
    fixture.sleep_secs(10).await;
    let winner = fixture.converged_holder("k").await;
    fixture.sleep_secs(10).await;
    fixture.converge_on("k", Some(winner)).await;
    assert!(node.is_alive(top.id()), "the loser restarts only once");
    assert!(winner == first || winner.node.0 == 2);
}

async fn exit_of_the_loser_does_not_affect_the_winner(fixture: Fixture) {
    let both = both_register(&fixture).await;
    fixture.sleep_secs(10).await;
    let winner = fixture.converged_holder("k").await;
    let loser = both.into_iter().find(|process| *process != winner).unwrap();
    let node = fixture.node(loser.node.0);
    assert!(node.is_alive(loser), "it was only notified");
    node.kill(loser);
    fixture.sleep_secs(3).await;
    fixture.converge_on("k", Some(winner)).await;
}

async fn panicking_resolver_falls_back_to_the_default_rule(fixture: Fixture) {
    let both = both_register(&fixture).await;
    fixture.sleep_secs(10).await;
    assert!(both.contains(&fixture.converged_holder("k").await));
    fixture.replicate(3, "other").await;
}

async fn winner_exit_during_a_merge_leaves_no_stale_entry(fixture: Fixture) {
    let both = both_register(&fixture).await;
    let is_replicated = || {
        both.iter()
            .any(|process| fixture.holder(3, "k") == Some(*process) && process.node.0 == 1)
    };
    let is_merging = || is_replicated() || fixture.common_holder("k").flatten().is_some();
    fixture.world.until(20 * SECOND, is_merging).await;
    let winner = both[0];
    fixture.node(1).kill(winner);
    let is_other_alive = || fixture.node(2).is_alive(both[1]);
    fixture.sleep_secs(10).await;
    let left = is_other_alive().then_some(both[1]);
    fixture.converge_on("k", left).await;
}

async fn three_way_partition_converges_on_one_holder(fixture: Fixture) {
    fixture.world.note("split");
    fixture.sleep_secs(8).await;
    let mut claims = Vec::new();
    for node in 1..=3 {
        claims.push(fixture.register(node, "k").await.unwrap());
    }
    fixture.sleep_secs(12).await;
    let winner = fixture.converged_holder("k").await;
    assert!(claims.contains(&winner));
    fixture.sleep_secs(5).await;
    fixture.converge_on("k", Some(winner)).await;
}

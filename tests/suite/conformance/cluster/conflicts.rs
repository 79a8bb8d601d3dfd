//! Conflicting registrations of one name.

use std::time::Duration;

use steadfast::process::ExitReason;
use steadfast::registry::replicated::Resolver;
use steadfast::registry::{Registration, RegistryError};
use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};

use super::fixture::{Fixture, NAMES, Setup, cluster_cases, nodes};

cluster_cases! {
    b05_of_two_who_register_at_the_same_instant_one_holds_the_name: nodes(3).lossy(),
    b06_of_many_racers_one_wins_and_never_none: nodes(5).lossy(),
    b07_after_a_split_the_same_winner_holds_the_name_everywhere: partitioned(3),
    b09_a_loser_that_is_restarted_finds_the_name_taken: partitioned(3),
    b10_the_end_of_a_loser_does_not_touch_the_winner: partitioned(3).notify_losers(),
    b11_a_resolver_that_crashes_gives_way_to_the_default_rule: partitioned(3).resolver(broken()),
    b12_the_removal_of_a_loser_reaches_third_nodes: partitioned(3),
    b16_a_winner_that_ends_while_the_sides_meet_leaves_no_stale_row: partitioned(3),
    b40_three_who_were_apart_from_each_other_agree: fully_partitioned(),
}

const SECOND: Duration = Duration::from_secs(1);

fn partitioned(nodes_: u32) -> Setup {
    nodes(nodes_).split(&[1], &[2, 3], 15)
}

fn fully_partitioned() -> Setup {
    let one = nodes(3).split(&[1], &[2, 3], 15);
    one.split(&[2], &[3], 18)
}

fn broken() -> Resolver {
    Resolver::new(|_| panic!("no idea"))
}

/// Registers the same name on both sides of a partition.
async fn both_register(fixture: &Fixture) -> [steadfast::process::ProcessId; 2] {
    fixture.world.note("split");
    fixture.sleep_secs(8).await;
    let one = fixture.register(1, "k").await.expect("free on this side");
    let other = fixture.register(2, "k").await.expect("free on that side");
    [one, other]
}

async fn b05_of_two_who_register_at_the_same_instant_one_holds_the_name(fixture: Fixture) {
    let one = fixture.register(1, "k").await;
    let other = fixture.register(2, "k").await;
    assert!(one.is_ok());
    let winner = fixture.converged_holder("k").await;
    assert!([one, other].contains(&Ok(winner)));
    fixture.sleep_secs(5).await;
    fixture.converge_on("k", Some(winner)).await;
}

async fn b06_of_many_racers_one_wins_and_never_none(fixture: Fixture) {
    let mut racers = Vec::new();
    for node in 1..=5 {
        racers.extend(fixture.register(node, "k").await);
    }
    let winner = fixture.converged_holder("k").await;
    assert!(racers.contains(&winner));
    fixture.sleep_secs(5).await;
    fixture.converge_on("k", Some(winner)).await;
}

async fn b07_after_a_split_the_same_winner_holds_the_name_everywhere(fixture: Fixture) {
    let both = both_register(&fixture).await;
    fixture.sleep_secs(10).await;
    let winner = fixture.converged_holder("k").await;
    assert!(both.contains(&winner));
    let loser = both.into_iter().find(|it| *it != winner).expect("two");
    let gone = fixture.node(loser.node.0).exited(loser).await;
    let received = matches!(&gone, ExitReason::Shutdown(Some(why)) if why.contains("is held by"));
    assert!(received || gone == ExitReason::NoProcess, "{gone:?}");
}

async fn b09_a_loser_that_is_restarted_finds_the_name_taken(fixture: Fixture) {
    fixture.world.note("split");
    fixture.sleep_secs(8).await;
    let first = fixture.register(1, "k").await.expect("free on this side");
    let registry = fixture.handles(2).registry;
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
    let top = Supervisor::start(&fixture.node(2), "loser", spec).await;
    let top = top.expect("it starts");
    let registered = || fixture.holder(2, "k").is_some();
    assert!(fixture.world.until(SECOND, registered).await);
    fixture.sleep_secs(10).await;
    let winner = fixture.converged_holder("k").await;
    fixture.sleep_secs(10).await;
    fixture.converge_on("k", Some(winner)).await;
    assert!(
        fixture.node(2).is_alive(top.id()),
        "one restart and no more"
    );
    assert!(winner == first || winner.node.0 == 2);
}

async fn b10_the_end_of_a_loser_does_not_touch_the_winner(fixture: Fixture) {
    let both = both_register(&fixture).await;
    fixture.sleep_secs(10).await;
    let winner = fixture.converged_holder("k").await;
    let loser = both.into_iter().find(|it| *it != winner).expect("two");
    assert!(
        fixture.node(loser.node.0).is_alive(loser),
        "it was only told"
    );
    fixture.node(loser.node.0).kill(loser);
    fixture.sleep_secs(3).await;
    fixture.converge_on("k", Some(winner)).await;
}

async fn b11_a_resolver_that_crashes_gives_way_to_the_default_rule(fixture: Fixture) {
    let both = both_register(&fixture).await;
    fixture.sleep_secs(10).await;
    assert!(both.contains(&fixture.converged_holder("k").await));
    let process = fixture.register(3, "other").await.expect("it goes on");
    fixture.converge_on("other", Some(process)).await;
}

async fn b12_the_removal_of_a_loser_reaches_third_nodes(fixture: Fixture) {
    both_register(&fixture).await;
    fixture.sleep_secs(10).await;
    let winner = fixture.converged_holder("k").await;
    fixture.node(winner.node.0).kill(winner);
    fixture.converge_on("k", None).await;
    fixture.sleep_secs(5).await;
    fixture.converge_on("k", None).await;
}

async fn b16_a_winner_that_ends_while_the_sides_meet_leaves_no_stale_row(fixture: Fixture) {
    let both = both_register(&fixture).await;
    let met = || {
        both.iter()
            .any(|it| fixture.holder(3, "k") == Some(*it) && it.node.0 == 1)
    };
    fixture
        .world
        .until(20 * SECOND, || {
            met() || fixture.common_holder("k").is_some_and(|it| it.is_some())
        })
        .await;
    let winner = both[0];
    fixture.node(1).kill(winner);
    let other_lives = || fixture.node(2).is_alive(both[1]);
    fixture.sleep_secs(10).await;
    let left = other_lives().then_some(both[1]);
    fixture.converge_on("k", left).await;
}

async fn b40_three_who_were_apart_from_each_other_agree(fixture: Fixture) {
    fixture.world.note("split");
    fixture.sleep_secs(8).await;
    let mut claims = Vec::new();
    for node in 1..=3 {
        claims.push(fixture.register(node, "k").await.expect("free here"));
    }
    fixture.sleep_secs(12).await;
    let winner = fixture.converged_holder("k").await;
    assert!(claims.contains(&winner));
    fixture.sleep_secs(5).await;
    fixture.converge_on("k", Some(winner)).await;
}

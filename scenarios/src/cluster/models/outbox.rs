//! Checks the casts that a node has queued for a cluster child that then exits. They reach its
//! successor, or else are reported and fail each stop that has waited for them.

use std::time::Duration;

use futures_util::future::try_join_all;
use steadfast::System;
use steadfast::cluster::ChildType;
use steadfast::runtime::NodeId;
use steadfast_sim::World;

use super::cell::{Command, cell, mix};
use crate::common::Rng;
use crate::common::model::{Checked, Host, expect_emitted, expect_eq, ms};

/// The stop of either voter ends the quorum.
const VOTERS: [NodeId; 2] = [NodeId(1), NodeId(2)];
const TYPE: &str = "sinks";
const NAME: &str = "sink";
const LIMIT: Duration = ms(10_000);
/// The time within which the store bootstraps and both hosts join.
const SETTLED: Duration = ms(4_000);
/// The time for which the child rejects messages before it exits.
const CLOSED: Duration = ms(500);
/// The time for which a cast stays queued after its last rejection, and its tolerance.
const CAST_WAIT: Duration = ms(15_000);
const MARGIN: Duration = ms(400);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// A successor starts just before the casts expire.
    Delivered,
    Expired,
    /// The nodes stop while the casts are queued.
    Stopped,
}

async fn start_voter(world: &World, id: NodeId) -> Checked<System> {
    let builder = System::builder().configure(|config| config.stop_limit = ms(2_000));
    let builder = builder.id(id.0).nodes(1..=2).store();
    let builder = builder.child_type(ChildType::new(TYPE, cell).rebalance(0));
    Ok(builder.start_on(&Host::new(world, id)?.node).await?)
}

/// Runs one case on a cluster of its own. No other system may be running.
pub(super) async fn check(world: &World, rng: &mut Rng) -> Checked {
    use Outcome::{Delivered, Expired, Stopped};
    let outcome = rng.one_of(&[Delivered, Expired, Stopped, Stopped, Stopped]);
    let count = rng.one_of(&[1, 2, 5]);
    let [sender, receiver, first] = [(); 3].map(|()| rng.one_of(&[0, 1]));
    let (from, to) = (VOTERS[sender], VOTERS[receiver]);
    world.note(format!("{count} casts from {from} to {to}: {outcome:?}"));
    let systems = try_join_all(VOTERS.map(|id| start_voter(world, id))).await?;
    world.sleep(SETTLED).await;
    let cluster = systems[sender].cluster()?;
    let start = || cluster.start_child(TYPE, NAME, LIMIT, 0_u64);
    start().await?;
    cluster.move_child(TYPE, NAME, to, LIMIT).await?;
    let address = cluster.address(TYPE, NAME);
    address
        .call(LIMIT, |reply| Command::Close(CLOSED, reply))
        .await?;
    let exits_at = world.time() + CLOSED;
    for number in 1..=count {
        address
            .cast(LIMIT, Command::Mix(number, Vec::new()))
            .await?;
    }
    let wait = if outcome == Stopped {
        MARGIN
    } else {
        CAST_WAIT - MARGIN
    };
    world.sleep_until(exits_at + wait).await;
    let report = format!("reported {count} cast messages to {to} failed, such as");
    expect_emitted(world, 0, &report);
    if outcome == Expired {
        world.sleep(MARGIN * 2).await;
        expect_emitted(world, 1, &report);
    }
    if outcome != Stopped {
        start().await?;
        let expected = (1..=count).filter(|_| outcome == Delivered).fold(0, mix);
        let received = address.call(LIMIT, Command::Read).await?;
        expect_eq!("queued casts arrive unless they expire", received, expected)?;
    }
    for index in [first, 1 - first] {
        // The voter that ends the quorum also accounts for the host that it suspends.
        let has_lost = outcome == Stopped && (index == first || index == sender);
        expect_eq!(
            "the result of a stop",
            systems[index].stop().await.is_ok(),
            !has_lost
        )?;
        let is_own = index == sender;
        expect_emitted(world, (has_lost && is_own).into(), &report);
        expect_emitted(world, (has_lost && !is_own).into(), "reported at least 1 ");
    }
    Ok(())
}

//! Leadership transfer, successful and failed.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::{TransferError, Unavailable};
use steadfast_sim::fault::Target;
use steadfast_sim::{TestError, World};

use crate::fixture::{NODES, SimParts, cut, ensure, leader, part, put, simulation};

const LIMIT: Duration = Duration::from_secs(2);

/// Returns a voter that is not in `than`.
fn another(than: &[NodeId]) -> NodeId {
    let other = NODES.into_iter().find(|node| !than.contains(node));
    other.expect("there are three")
}

async fn hand_around(world: World) -> Result<(), TestError> {
    let first = leader(&world).await?;
    let before = put(&world, first.node(), "a").await?;
    let heir = another(&[first.node()]);

    let refused = first.raft.transfer_lead(NodeId(9), LIMIT).await;
    let unknown = TransferError::NoVoter { node: NodeId(9) };
    ensure!(refused == Err(unknown), "to an unknown node: {refused:?}");
    let kept = first.raft.transfer_lead(first.node(), LIMIT).await;
    ensure!(kept.is_ok(), "to itself: {kept:?}");
    let follower = part(&world, heir)?.raft;
    let refused = follower.transfer_lead(heir, LIMIT).await;
    let elsewhere = matches!(
        refused,
        Err(TransferError::Unavailable(Unavailable::NotLeader { leader, .. }))
            if leader == Some(first.node())
    );
    ensure!(elsewhere, "at a node that does not lead: {refused:?}");

    let asked = world.time();
    let handed = first.raft.transfer_lead(heir, LIMIT).await;
    ensure!(handed.is_ok(), "to a node that has everything: {handed:?}");
    let status = follower.status().ok_or("it runs")?;
    ensure!(status.leader == Some(heir), "who leads: {status:?}");
    let taken = world.time() - asked;
    // The transfer did not wait for an election timeout.
    ensure!(
        taken < Duration::from_millis(150),
        "how long it took: {taken:?}"
    );
    let third = another(&[first.node(), heir]);
    let after = put(&world, third, "b").await?;
    ensure!(after > before, "revisions: {:?}", (before, after));
    Ok(())
}

#[test]
fn i09_the_lead_is_handed_to_a_voter_that_has_everything_and_to_nobody_else() {
    simulation("raft_transfer", 0..4).run(hand_around);
}

async fn hand_in_vain(world: World) -> Result<(), TestError> {
    world.sleep_until(Duration::from_secs(3)).await;
    let parts = world.shared_state::<SimParts>();
    let first = leader(&world).await?;
    ensure!(first.node() != NODES[2], "who leads: {:?}", first.node());
    put(&world, first.node(), "a").await?;
    let limit = Duration::from_millis(500);
    let late = first.raft.transfer_lead(NODES[2], limit).await;
    let node = NODES[2];
    let timed_out = late == Err(TransferError::TimedOut { node, limit });
    ensure!(timed_out, "to a node that cannot be reached: {late:?}");
    let asked = world.time();
    put(&world, first.node(), "b").await?;
    let taken = world.time() - asked;
    ensure!(
        taken < Duration::from_millis(200),
        "until it goes on: {taken:?}"
    );
    let status = first.raft.status().ok_or("it runs")?;
    ensure!(status.leader == Some(first.node()), "who leads: {status:?}");

    let pair = [first.node(), another(&[first.node(), NODES[2]])];
    let changed = first.raft.change_voters(pair, LIMIT).await;
    ensure!(changed.is_ok(), "the change: {changed:?}");
    let refused = first.raft.transfer_lead(NODES[2], limit).await;
    let removed = refused == Err(TransferError::NoVoter { node });
    ensure!(removed, "to a node that was removed: {refused:?}");
    ensure!(
        parts.leader() == Some(first.node()),
        "who leads: {:?}",
        parts.leader()
    );
    Ok(())
}

#[test]
fn i09_a_leader_whose_heir_does_not_follow_in_time_goes_on() {
    simulation("raft_transfer_in_vain", 0..3)
        .faults(|_| {
            let time = Duration::from_secs(1)..Duration::from_secs(10);
            vec![cut(Target::Node(NODES[2]), time)]
        })
        .run(hand_in_vain);
}

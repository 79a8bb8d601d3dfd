//! Leadership transfer, successful and failed.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::{TransferError, Unavailable};
use steadfast_sim::fault::Target;
use steadfast_sim::{TestError, World};

use crate::fixture::{
    CUT, NODES, Replicas, SECOND, another, ensure, leader, make_leader, on_note, put, replica_of,
    simulation, status,
};

const LIMIT: Duration = Duration::from_secs(2);

async fn transfer(world: World) -> Result<(), TestError> {
    let first = leader(&world).await?;
    let before = put(&world, first.node(), "a").await?;
    let target = another(&[first.node()]);

    let rejected = first.raft.transfer_lead(NodeId(9), LIMIT).await;
    let unknown = TransferError::NoVoter { node: NodeId(9) };
    ensure!(rejected == Err(unknown), "to an unknown node: {rejected:?}");
    let kept = first.raft.transfer_lead(first.node(), LIMIT).await;
    ensure!(kept.is_ok(), "to itself: {kept:?}");
    let follower = replica_of(&world, target)?.raft;
    let rejected = follower.transfer_lead(target, LIMIT).await;
    let elsewhere = matches!(
        rejected,
        Err(TransferError::Unavailable(Unavailable::NotLeader { leader, .. }))
            if leader == Some(first.node())
    );
    ensure!(elsewhere, "at a node that does not lead: {rejected:?}");

    let started_at = world.time();
    let transferred = first.raft.transfer_lead(target, LIMIT).await;
    ensure!(
        transferred.is_ok(),
        "to an up-to-date voter: {transferred:?}"
    );
    let status = follower.status().ok_or("the store is not running")?;
    ensure!(status.leader == Some(target), "the leader: {status:?}");
    let elapsed = world.time() - started_at;
    // The transfer did not wait for an election timeout.
    ensure!(
        elapsed < Duration::from_millis(150),
        "the duration of the transfer: {elapsed:?}"
    );
    let third = another(&[first.node(), target]);
    let after = put(&world, third, "b").await?;
    ensure!(after > before, "revisions: {:?}", (before, after));
    Ok(())
}

#[test]
fn leadership_is_transferred_only_to_an_up_to_date_voter() {
    simulation("raft_transfer", 0..4).run(transfer);
}

async fn transfer_to_unreachable(world: World) -> Result<(), TestError> {
    make_leader(&world, NODES[0]).await?;
    put(&world, NODES[0], "before").await?;
    world.note("cut");
    world.sleep(SECOND * 2).await;
    let replicas = world.shared_state::<Replicas>();
    let first = replica_of(&world, NODES[0])?;
    put(&world, first.node(), "a").await?;
    let limit = Duration::from_millis(500);
    let result = first.raft.transfer_lead(NODES[2], limit).await;
    let node = NODES[2];
    assert_eq!(result, Err(TransferError::TimedOut { node, limit }));
    let started_at = world.time();
    put(&world, first.node(), "b").await?;
    let elapsed = world.time() - started_at;
    let is_quick = elapsed < Duration::from_millis(200);
    ensure!(is_quick, "the delay of the next write: {elapsed:?}");
    assert_eq!(status(&world, first.node())?.leader, Some(first.node()));

    let pair = [NODES[0], NODES[1]];
    let changed = first.raft.change_voters(pair, LIMIT).await;
    ensure!(changed.is_ok(), "the change: {changed:?}");
    let rejected = first.raft.transfer_lead(NODES[2], limit).await;
    assert_eq!(rejected, Err(TransferError::NoVoter { node }));
    assert_eq!(replicas.leader(), Some(first.node()));
    Ok(())
}

#[test]
fn leader_resumes_after_a_transfer_times_out() {
    simulation("raft_transfer_in_vain", 0..3)
        .faults(|_| vec![on_note("cut", CUT, Target::Node(NODES[2]), SECOND * 10)])
        .run(transfer_to_unreachable);
}

/// The target has the whole log, but does not receive the request to start an election.
async fn write_during_lost_transfer(world: World) -> Result<(), TestError> {
    make_leader(&world, NODES[0]).await?;
    put(&world, NODES[0], "a").await?;
    world.sleep(Duration::from_millis(100)).await;
    world.note("cut");
    let raft = leader(&world).await?.raft;
    let write = async {
        world.sleep(Duration::from_millis(10)).await;
        raft.store().within(LIMIT / 3).put("b", "1").await
    };
    let (transferred, written) = tokio::join!(raft.transfer_lead(NODES[1], LIMIT), write);
    ensure!(transferred.is_err(), "the transfer has succeeded");
    written?;
    Ok(())
}

#[test]
fn writes_resume_before_a_failed_transfer_times_out() {
    let target = Target::Node(NODES[1]);
    simulation("raft_lost_transfer", 0..3)
        .faults(move |_| vec![on_note("cut", CUT, target.clone(), LIMIT * 2)])
        .run(write_during_lost_transfer);
}

#[test]
fn transfer_fails_if_its_target_was_elected_without_it() {
    let isolation = on_note("isolate", CUT, Target::Node(NODES[0]), LIMIT * 2);
    let test = simulation("raft_deposed_transfer", 0..2).end_early();
    test.faults(move |_| vec![isolation.clone()])
        .run(async |world| {
            make_leader(&world, NODES[0]).await?;
            let deposed = replica_of(&world, NODES[0])?.raft;
            world.note("isolate");
            // The transfer waits for its target to receive this entry.
            let write = deposed.store().within(LIMIT).put("key", "").await;
            ensure!(write.is_err(), "an isolated leader has written");
            let leader = status(&world, NODES[1])?.leader;
            assert_ne!(status(&world, NODES[0])?.leader, leader);
            let target = leader.ok_or("no leader")?;
            let result = deposed.transfer_lead(target, LIMIT * 2).await;
            let node = NODES[0];
            let expected = Unavailable::NotLeader { node, leader };
            ensure!(result == Err(expected.into()), "{result:?}");
            Ok(())
        });
}

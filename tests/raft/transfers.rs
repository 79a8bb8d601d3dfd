//! Leadership transfer, successful and failed.

use std::time::Duration;

use steadfast::store::Unavailable;
use steadfast_sim::fault::Target;
use steadfast_sim::{TestError, World};

use crate::fixture::{
    CUT, NODES, ensure, leader, make_leader, on_note, put, replica_of, simulation, status,
};

const LIMIT: Duration = Duration::from_secs(2);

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

//! A leadership transfer by a deposed leader.

use std::time::Duration;

use steadfast::store::Unavailable;
use steadfast_sim::fault::Target;

use crate::fixture::{CUT, NODES, ensure, make_leader, on_note, replica_of, simulation, status};

const LIMIT: Duration = Duration::from_secs(2);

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

//! Restarts of a leader after a crash or a disk error.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::RaftOptions;
use steadfast::supervision::{Strategy, SupervisorSpec};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Simulated as _, Test};

use crate::fixture::{
    CRASH, Replica, Replicas, SECOND, delay, ensure, leader, make_leader, on_note, put, simulation,
    status, store_of,
};
use crate::incidents::Incidents;

const BRIEF: Duration = Duration::from_millis(10);
const LEADER: NodeId = NodeId(1);

fn crash() -> Episode {
    on_note("crash", CRASH, Target::Node(LEADER), BRIEF)
}

/// Returns a test of a single voter, whose supervisor gives up after 20 restarts.
#[track_caller]
fn single_voter(name: &'static str, faults: Vec<Episode>) -> Test {
    let test = steadfast_sim::test(name)
        .no_faults()
        .seeds(0..2)
        .duration(SECOND * 60)
        .nodes(1)
        .end_early();
    test.faults(move |_| faults.clone()).boot(async |node| {
        let options = RaftOptions::new([LEADER]);
        let spec = SupervisorSpec::new(Strategy::OneForOne).intensity(20, SECOND * 60);
        let replicas = node.simulator().shared_state::<Replicas>();
        replicas.add(Replica::start_under(spec, node, options).await?);
        Ok(())
    })
}

#[test]
fn restarted_leader_does_not_resume_its_term_and_reads_its_acknowledged_write() {
    let test = simulation("raft_restarted_leader", 0..2).end_early();
    test.faults(|_| vec![crash()]).run(async |world| {
        make_leader(&world, LEADER).await?;
        put(&world, LEADER, "acknowledged").await?;
        let before = status(&world, LEADER)?.term;
        world.note("crash");
        world.sleep(BRIEF * 5).await;
        let store = store_of(&world, LEADER)?;
        ensure!(store.get("acknowledged").await?.is_some(), "stale read");
        let after = status(&world, LEADER)?.term;
        ensure!(after > before, "the leader has resumed term {after}");
        Ok(())
    });
}

#[test]
fn store_with_a_full_disk_restarts_with_backoff_and_recovers() {
    let full = on_note("full", Fault::DiskFull, Target::Node(LEADER), SECOND * 3);
    let test = single_voter("raft_full_backoff", vec![full]);
    // The error names no Rust type.
    let incidents = || Incidents::default().with("the disk is full");
    let test = test.checker(move || incidents().without("steadfast::"));
    test.run(async |world| {
        leader(&world).await?;
        put(&world, LEADER, "before").await?;
        world.note("full");
        let store = store_of(&world, LEADER)?.within(SECOND);
        ensure!(store.put("during", "1").await.is_err(), "the disk has room");
        world.sleep(SECOND * 4).await;
        put(&world, LEADER, "after").await?;
        Ok(())
    });
}

#[test]
fn writes_that_follow_a_failed_fsync_survive_a_crash() {
    let fault = Fault::DiskError { probability: 1.0 };
    let disk = Target::disk(LEADER);
    let slow = delay(BRIEF, BRIEF);
    let faults = vec![
        on_note("slow", slow, disk, BRIEF * 3),
        on_note("fail", fault, Target::Node(LEADER), BRIEF),
        crash(),
    ];
    let incidents = || Incidents::default().with("cannot sync store/log");
    let test = single_voter("raft_failed_fsync", faults);
    let test = test.checker(move || incidents().without("damaged"));
    test.run(async |world| {
        leader(&world).await?;
        put(&world, LEADER, "before").await?;
        world.sleep(SECOND).await;
        world.note("slow");
        // The fault begins between the append and its fsync.
        let fail = async {
            world.sleep(BRIEF * 3 / 2).await;
            world.note("fail");
        };
        drop(tokio::join!(put(&world, LEADER, "indeterminate"), fail));
        put(&world, LEADER, "after").await?;
        world.note("crash");
        world.sleep(SECOND).await;
        let store = store_of(&world, LEADER)?;
        for key in ["before", "after"] {
            ensure!(store.get(key).await?.is_some(), "the key {key} is lost");
        }
        Ok(())
    });
}

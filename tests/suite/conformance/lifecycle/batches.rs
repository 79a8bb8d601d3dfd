//! Many actors at once: the traffic for each, and the members of a batch that has a conflict.

use futures_util::future::try_join_all;
use steadfast::System;
use steadfast::actor::ClusterActor as _;
use steadfast::runtime::NodeId;
use steadfast_sim::TestError;
use steadfast_tests::Traffic;

use super::{Counter, Job, Start, counter_on, counters_once, script_starts};
use crate::conformance::cluster_moves::{LIMIT, TestExt as _, leader_of};
use crate::conformance::harness::SECOND;

const ACTORS: u32 = 600;

/// Calls all counters concurrently. Each must then have this count.
async fn call_all(system: &System, job: fn() -> Job, count: u32) -> Result<(), TestError> {
    let call = |key: u32| async move {
        let counter = system.actor::<Counter>(key.to_string())?;
        assert_eq!(counter.call(job()).await?.count, count);
        Ok::<_, TestError>(())
    };
    try_join_all((0..ACTORS).map(call)).await.map(drop)
}

#[test]
fn concurrent_activations_and_moves_share_their_messages() {
    let test = counters_once("actor_traffic", 3);
    test.checker(|| Traffic).run_systems(async |_, all| {
        Traffic::take();
        call_all(&all[0], || Job::Checkpoint, 1).await?;
        let [messages, bytes] = Traffic::take();
        // A linearizable read for each start would add about five messages per actor.
        assert!(messages < ACTORS, "{messages} messages");
        assert!(bytes < ACTORS * 800, "{bytes} bytes");
        call_all(&all[0], || Job::Add, 2).await?;
        // A new leader may resend old entries, which are no cost of the moves.
        let leader = leader_of(&all[0]);
        let follower = if leader == Some(NodeId(3)) { 1 } else { 2 };
        Traffic::take();
        all[follower].stop().await.expect("the stop loses nothing");
        call_all(&all[0], || Job::Read, 2).await?;
        let [messages, bytes] = Traffic::take();
        assert!(messages < ACTORS / 2, "{messages} messages");
        assert!(bytes < ACTORS * 480, "{bytes} bytes");
        Ok(())
    });
}

/// The record of each actor that a drain has moved changes after its start, so a third of the next
/// checkpoints have an outdated fence.
#[test]
fn large_batches_with_outdated_members_store_every_checkpoint() {
    counters_once("conflicting_batches", 3).run_systems(async |_, all| {
        call_all(&all[0], || Job::Add, 1).await?;
        all[0].cluster()?.drain(NodeId(3), LIMIT).await?;
        call_all(&all[0], || Job::Checkpoint, 2).await?;
        all[1].stop().await.expect("the stop loses nothing");
        call_all(&all[0], || Job::Read, 2).await
    });
}

/// Each of these failed starts needs a transaction of its own, which stores its send.
#[test]
fn failed_starts_that_take_all_transactions_of_a_host_do_not_block_a_stop() {
    counters_once("host_transactions", 3).run_first(async |world, system| {
        counter_on(&system, "bystander", 1).await?;
        script_starts(&world, &[1, 2, 3], Start::FailsAfter(SECOND));
        let fails_at = world.time() + SECOND;
        let send = async |key: u32| {
            let counter = system.actor::<Counter>(key.to_string())?;
            Ok::<_, TestError>(counter.send(Job::Bytes(vec![0; 2_000])).await?)
        };
        try_join_all((0..150).map(send)).await?;
        world.sleep_until(fails_at + SECOND / 50).await;
        let cluster = system.cluster()?;
        Ok(cluster
            .stop_child(Counter::NAME, "bystander", SECOND)
            .await?)
    });
}

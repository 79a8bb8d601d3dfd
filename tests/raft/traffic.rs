//! The number of messages and incidents that the store produces.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{Plan, Test, TestError, World};
use steadfast_tests::Traffic;

use crate::fixture::{
    CRASH, CUT, NODES, SLACK, another, ensure, leader, make_leader, on_note, options, put,
    simulation,
};
use crate::incidents::Incidents;

/// A request to each follower, and its response.
const ROUND: u32 = 4;

fn counted(name: &'static str) -> Test {
    simulation(name, 0..2).checker(|| Traffic).end_early()
}

/// Returns the number of rounds during `work`, in a cluster that has completed its start.
async fn rounds(
    world: &World,
    work: impl Future<Output = Result<(), TestError>>,
) -> Result<u32, TestError> {
    put(world, leader(world).await?.node(), "key").await?;
    world.sleep(SLACK).await;
    Traffic::take();
    work.await?;
    let [messages, _] = Traffic::take();
    Ok(messages / ROUND)
}

#[test]
fn entries_replace_heartbeats() {
    counted("raft_busy_heartbeats").run(async |world| {
        let node = leader(&world).await?.node();
        let writes = async {
            for _ in 0..50 {
                put(&world, node, "key").await?;
                world.sleep(Duration::from_millis(40)).await;
            }
            Ok(())
        };
        // One round replicates an entry, and one announces its commit.
        let rounds = rounds(&world, writes).await?;
        ensure!((100..=101).contains(&rounds), "{rounds} rounds");
        Ok(())
    });
}

/// openraft alone would send the second half of the log to each follower.
#[test]
fn new_leader_does_not_resend_the_entries_that_its_followers_have() {
    const VALUE_LEN: u32 = 200_000;
    const VALUES: u32 = 50;
    let name = "raft_inherited_entries";
    let mut stored = serde_json::to_value(Plan::new(name, 0, 3)).unwrap();
    stored["reaches"] = vec!["steadfast.store.inherited_entries_are_skipped"].into();
    counted(name)
        .replay(&stored.to_string())
        .run(async |world| {
            let first = leader(&world).await?;
            let store = first.raft.store();
            for _ in 0..VALUES {
                store.put("large", vec![0; VALUE_LEN as usize]).await?;
            }
            world.sleep(SLACK).await;
            Traffic::take();
            let next = another(&[first.node()]);
            make_leader(&world, next).await?;
            put(&world, next, "key").await?;
            world.sleep(SLACK).await;
            let [_, bytes] = Traffic::take();
            ensure!(bytes < VALUES * VALUE_LEN / 4, "{bytes} bytes");
            Ok(())
        });
}

#[test]
fn concurrent_reads_share_their_rounds() {
    counted("raft_shared_reads").run(async |world| {
        let store = leader(&world).await?.raft.store();
        let reads = async {
            try_join_all(Vec::from_iter((0..200).map(|_| store.get("key")))).await?;
            Ok(())
        };
        let rounds = rounds(&world, reads).await?;
        ensure!((1..=7).contains(&rounds), "{rounds} rounds");
        Ok(())
    });
}

#[test]
fn retried_reads_send_nothing_while_the_leader_has_no_quorum() {
    // Two of the cycles in which such a leader sends and is silent.
    let period = options().election * 12;
    let isolate = move |node| on_note("isolate", CUT, Target::Node(node), period * 4);
    let test = counted("raft_reads_without_quorum");
    test.faults(move |_| NODES.map(isolate).into())
        .run(move |world| async move {
            make_leader(&world, NODES[0]).await?;
            let store = leader(&world).await?.raft.store();
            world.note("isolate");
            world.sleep(period).await;
            Traffic::take();
            world.sleep(period).await;
            let [idle, _] = Traffic::take();
            let read = async |number: u32| {
                world.sleep(SLACK / 100 * number).await;
                store.within(period).get("key").await
            };
            let results = join_all(Vec::from_iter((0..10).map(read))).await;
            ensure!(results.iter().all(Result::is_err), "{results:?}");
            let [sent, _] = Traffic::take();
            let limit = idle * 5 / 4;
            ensure!(sent < limit, "{sent} messages, and {idle} without reads");
            store.get("key").await?;
            Ok(())
        });
}

#[test]
fn reads_do_not_repeat_the_incident_of_an_unreachable_follower() {
    const CRASH_AT: Duration = Duration::from_secs(2);
    let crash = Episode::during(CRASH, Target::Node(NODES[2]), CRASH_AT..CRASH_AT * 2);
    simulation("raft_unreachable_follower", 0..2)
        .faults(move |_| vec![crash.clone()])
        .checker(|| Incidents::default().once("no connection to n3"))
        .end_early()
        .run(async |world| {
            make_leader(&world, NODES[0]).await?;
            let store = leader(&world).await?.raft.store();
            while world.time() < CRASH_AT * 2 + SLACK {
                store.get("key").await?;
                world.sleep(Duration::from_millis(100)).await;
            }
            Ok(())
        });
}

//! Voters without data bootstrap a cluster only if none can exist.

use std::time::Duration;

use futures_util::future::{join, try_join};
use steadfast::runtime::NodeId;
use steadfast::store::{RaftOptions, RaftStore};
use steadfast::{StoreSettings, System, SystemBuilder};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Test, TestError, World};

use crate::fixture::{
    CRASH, NODES, SECOND, WIPE, delay, ensure, put, simulation, simulation_without_boot, status,
    store_of, until_joined, until_problem,
};
use crate::incidents::Incidents;

fn during(fault: Fault, node: u32, from: u32, to: u32) -> Episode {
    Episode::during(
        fault,
        Target::Node(NodeId(node)),
        SECOND * from..SECOND * to,
    )
}

/// Returns a test whose nodes are started by its body.
#[track_caller]
fn unstarted(name: &'static str) -> Test {
    simulation_without_boot(name, 0..2).end_early()
}

async fn start(world: &World, id: u32, builder: SystemBuilder) -> Result<System, TestError> {
    let id = NodeId(id);
    world.until(SECOND, || world.node(id).is_some()).await;
    let node = world.node(id).ok_or("the node is down")?;
    let started = builder.id(id.0).start_on(&node).await;
    // The debug format includes the causes.
    started.map_err(|error| format!("{error:?}").into())
}

fn three_nodes() -> SystemBuilder {
    let builder = System::builder().nodes(1..=3).raft();
    builder.configure(|config| config.start_limit = SECOND * 8)
}

#[test]
fn majority_with_lost_disks_waits_for_the_voter_that_is_down() {
    let faults = |_| {
        vec![
            during(CRASH, 1, 3, 12),
            during(WIPE, 2, 3, 4),
            during(WIPE, 3, 3, 4),
        ]
    };
    simulation("raft_empty_majority", 0..3)
        .end_early()
        .faults(faults)
        .checker(|| Incidents::default().with("no response from n1"))
        .run(|world| async move {
            put(&world, NODES[0], "order").await?;
            world.sleep_until(SECOND * 6).await;
            let read = store_of(&world, NODES[1])?.get("order").await;
            ensure!(read.is_err(), "an empty store has served {read:?}");
            until_problem(&world, NODES[2], "no response from n1").await?;

            world.sleep_until(SECOND * 14).await;
            for node in &NODES[1..] {
                let last_index = status(&world, *node)?.last_index;
                ensure!(last_index.is_none(), "{node} has a log");
            }
            Ok(())
        });
}

#[test]
fn voters_that_know_of_a_cluster_do_not_replace_it_once_all_disks_are_lost() {
    // The first node remains long enough for the others to record that it has data.
    let faults = |_| {
        vec![
            during(WIPE, 2, 3, 4),
            during(WIPE, 3, 3, 4),
            during(WIPE, 1, 6, 7),
        ]
    };
    simulation("raft_known_cluster", 0..2)
        .end_early()
        .faults(faults)
        .run(|world| async move {
            put(&world, NODES[0], "order").await?;
            world.sleep_until(SECOND * 12).await;
            for node in NODES {
                until_problem(&world, node, "restore a backup").await?;
            }
            Ok(())
        });
}

#[test]
fn error_of_a_start_names_the_missing_voter_and_a_remedy_that_works() {
    unstarted("raft_missing_voter").run(|world| async move {
        let first = start(&world, 1, three_nodes());
        for started in <[_; 2]>::from(join(first, start(&world, 2, three_nodes())).await) {
            let error = started.err().ok_or("the node has started")?.to_string();
            for part in ["no response from n3", "steadfastctl bootstrap", "\"join\""] {
                ensure!(error.contains(part), "{error}");
            }
        }

        let node = world.node(NODES[0]).ok_or("the node is down")?;
        RaftStore::bootstrap(node.runtime(), &RaftOptions::new(NODES)).await?;
        let joining = |id| start(&world, id, three_nodes().join());
        let (_first, second) = try_join(joining(1), joining(2)).await?;
        second.store()?.put("order", "paid").await?;

        let late = joining(3).await?;
        ensure!(late.store()?.get("order").await?.is_some(), "no order");
        let status = || late.raft().ok()?.status();
        let all_vote = || status().is_some_and(|status| status.voters.len() == NODES.len());
        ensure!(world.until(SECOND * 10, all_vote).await, "{:?}", status());
        Ok(())
    });
}

#[test]
fn only_voter_without_data_does_not_replace_the_cluster_of_its_learners() {
    let one_voter = || {
        three_nodes().configure(|config| {
            if let Some(StoreSettings::Raft { voters, .. }) = &mut config.store {
                voters.insert(NODES[0]);
            }
        })
    };
    unstarted("raft_learner_with_data")
        .faults(|_| vec![during(WIPE, 1, 5, 6)])
        .run(move |world| async move {
            let voter = start(&world, 1, one_voter());
            let (voter, _learner) = try_join(voter, start(&world, 2, one_voter())).await?;
            voter.store()?.put("order", "paid").await?;
            drop(voter);
            world.sleep_until(SECOND * 7).await;
            let started = start(&world, 1, one_voter()).await;
            let error = started.err().ok_or("the voter has started")?.to_string();
            ensure!(error.contains("n2 has data"), "{error}");
            Ok(())
        });
}

#[test]
fn voter_behind_a_slow_link_does_not_prevent_the_bootstrap() {
    let latency = Duration::from_millis(70);
    let slow = during(delay(latency, latency), 3, 0, 60);
    simulation("raft_slow_voter", 0..2)
        .end_early()
        .faults(move |_| vec![slow.clone()])
        .run(|world| async move { until_joined(&world, NODES[0]).await });
}

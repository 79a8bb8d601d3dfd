//! Nodes with the setting `learner`, which stay out of the quorum.

use std::time::Duration;

use steadfast::System;
use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId, timeout};
use steadfast::store::{KeyRange, RaftOptions, RaftStatus, RaftStore};
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{Simulated as _, Test, TestError, World};

use crate::fixture::{
    CRASH, SECOND, Systems, ensure, lock, nodes, on_note, simulation_without_boot,
};
use crate::incidents::Incidents;

const LIMIT: Duration = Duration::from_secs(15);

/// The way in which the servers 1 to 3 and the gateways 4 and 5 are configured.
#[derive(Clone, Copy, PartialEq)]
enum Setup {
    /// The first node bootstraps the cluster, and all nodes join it.
    Joining,
    /// The servers found the cluster, and list only each other.
    Founding,
    /// The servers found the cluster, and list the gateways too.
    FoundingWithGateways,
    /// All nodes found the cluster, and the gateways get the setting at their first restart.
    Reconfigured,
}

async fn boot(node: Node, setup: Setup) -> Result<(), TestError> {
    let runtime = node.simulator();
    let id = runtime.node();
    let is_first_start = runtime.incarnation().0 == 1;
    let mut builder = System::builder().nodes(1..=5).store();
    if id.0 > 3 {
        if setup != Setup::Reconfigured || !is_first_start {
            builder = builder.learner();
        }
    } else if setup == Setup::Founding {
        builder = builder.nodes(1..=3);
    } else if setup == Setup::Joining {
        if id.0 == 1 && is_first_start {
            RaftStore::bootstrap(runtime, &RaftOptions::new([id])).await?;
        }
        builder = builder.join();
    }
    let system = builder.start_on(&node).await?;
    lock(&runtime.shared_state::<Systems>().0).insert(id, system);
    Ok(())
}

fn systems(name: &'static str, setup: Setup) -> Test {
    simulation_without_boot(name, 0..2)
        .nodes(5)
        .boot(move |node| boot(node, setup))
        .checker(|| Incidents::default().without("n4 was removed"))
}

fn system(world: &World, node: u32) -> Result<System, TestError> {
    let systems = world.shared_state::<Systems>();
    let system = lock(&systems.0).get(&NodeId(node)).cloned();
    Ok(system.ok_or("the node has not started")?)
}

fn status(world: &World, node: u32) -> Option<RaftStatus> {
    system(world, node).ok()?.raft().ok()?.status()
}

/// Waits until all members have these roles in their logs.
async fn expect_roles(world: &World, voters: &[u32], learners: &[u32]) -> Result<(), TestError> {
    let has_roles = |node: &u32| {
        status(world, *node).is_some_and(|status| {
            status.voters == nodes(voters)
                && status.learners == nodes(learners)
                && status.changing_to.is_none()
        })
    };
    let all_have_roles = || voters.iter().chain(learners).all(has_roles);
    let is_reached = world.until(LIMIT, all_have_roles).await;
    ensure!(is_reached, "other roles: {:?}", status(world, 1));
    Ok(())
}

/// Returns episodes that restart the gateways, and that stop a majority of all nodes.
fn outages() -> Vec<Episode> {
    let crash = |note, node, time| on_note(note, CRASH, Target::Node(NodeId(node)), time);
    let restarts = [4, 5].map(|node| crash("restart", node, SECOND));
    let stops = [1, 4, 5].map(|node| crash("stop", node, 3 * SECOND));
    restarts.into_iter().chain(stops).collect()
}

async fn stay_learners(world: World) -> Result<(), TestError> {
    expect_roles(&world, &[1, 2, 3], &[4, 5]).await?;
    world.note("stop");
    world.sleep(SECOND / 10).await;
    let store = system(&world, 2)?.store()?.within(2 * SECOND);
    store.put("without a majority of the nodes", "").await?;
    // The restarted gateways have time to request a promotion.
    world.sleep(8 * SECOND).await;
    expect_roles(&world, &[1, 2, 3], &[4, 5]).await?;

    // A learner replaces no voter, and still receives changes.
    let gateway = system(&world, 4)?;
    gateway.raft()?.remove_node(NodeId(3), LIMIT).await?;
    world.sleep(3 * SECOND).await;
    expect_roles(&world, &[1, 2], &[4, 5]).await?;
    let mut changes = gateway.store()?.watch(KeyRange::key("last")).await?;
    gateway.store()?.put("last", "").await?;
    timeout(gateway.node().runtime(), SECOND, changes.next()).await??;
    Ok(())
}

#[test]
fn learners_stay_out_of_the_quorum_of_a_joined_or_founded_cluster() {
    for (name, setup) in [
        ("learners_joining", Setup::Joining),
        ("learners_founding", Setup::Founding),
        ("learners_listed", Setup::FoundingWithGateways),
    ] {
        let test = systems(name, setup).faults(|_seed| outages());
        test.run(stay_learners);
    }
}

/// Waits until all nodes vote, and restarts the gateways as learners.
async fn reconfigure(world: &World) -> Result<(), TestError> {
    expect_roles(world, &[1, 2, 3, 4, 5], &[]).await?;
    world.note("restart");
    expect_roles(world, &[1, 2, 3], &[4, 5]).await
}

#[test]
fn voters_become_learners_despite_a_crash_during_the_change() {
    let faults = |seed: u64| {
        // The gateways restart at 2 s, and the crash follows within their changes.
        let at = Duration::from_millis(2_020 + seed / 4 * 400);
        let victim = Target::Node(NodeId(2 + (seed % 4) as u32));
        let restarts = [4, 5].map(|node| Target::Node(NodeId(node)));
        let restarts = restarts.map(|node| Episode::during(CRASH, node, SECOND..2 * SECOND));
        let crash = Episode::during(CRASH, victim, at..at + SECOND);
        restarts.into_iter().chain([crash]).collect()
    };
    systems("learners_reconfigured", Setup::Reconfigured)
        .seeds(steadfast_tests::seeds(0..12))
        .faults(faults)
        .run(|world| async move { reconfigure(&world).await });
}

#[test]
fn learner_that_is_made_the_leader_gives_up_its_vote() {
    systems("learners_promoted", Setup::Founding).run(|world| async move {
        expect_roles(&world, &[1, 2, 3], &[4, 5]).await?;
        let leader = status(&world, 1).and_then(|status| status.leader);
        let leader = system(&world, leader.ok_or("no leader")?.0)?;
        leader.raft()?.change_voters(nodes(&[4]), LIMIT).await?;
        // The only voter must keep its vote.
        world.sleep(3 * SECOND).await;
        expect_roles(&world, &[4], &[5]).await?;
        let gateway = system(&world, 4)?;
        let incidents = gateway.status().await.incidents;
        let mut texts = incidents.iter().map(|incident| &incident.what);
        let has_warned = texts.any(|text| text.contains("remains a voter"));
        ensure!(has_warned, "{incidents:?}");

        // The former voter has a higher term by now, so adding it causes an election.
        drop(gateway.raft()?.add_learner(NodeId(1), LIMIT).await);
        world.sleep(SECOND).await;
        gateway.raft()?.change_voters(nodes(&[1, 4]), LIMIT).await?;
        expect_roles(&world, &[1], &[4, 5]).await
    });
}

#[test]
fn removal_of_a_former_voter_is_final() {
    systems("learners_removed", Setup::Reconfigured)
        .faults(|_seed| outages())
        .run(|world| async move {
            reconfigure(&world).await?;
            world.sleep(6 * SECOND).await;
            let server = system(&world, 1)?;
            server.raft()?.remove_node(NodeId(5), LIMIT).await?;
            world.sleep(6 * SECOND).await;
            expect_roles(&world, &[1, 2, 3], &[4]).await
        });
}

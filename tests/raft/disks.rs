//! Disk loss, and bootstrap while some nodes are unavailable.

use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::{ClusterId, Revision};
use steadfast_sim::check::standard;
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Key, TestError, World};

use crate::crashes::run_clients;
use crate::fixture::{
    CRASH, CUT, NODES, Replicas, SECOND, WIPE, bare_simulation, cut, default_boot, ensure, leader,
    put, simulation, store_of,
};

/// Waits until all nodes belong to one cluster and returns its ID.
async fn cluster(world: &World) -> Result<ClusterId, TestError> {
    let replicas = world.shared_state::<Replicas>();
    let common = || {
        let known = replicas.statuses();
        let first = known.first()?.1.cluster;
        let same = known.iter().all(|(_, status)| status.cluster == first);
        first.filter(|_| same && known.len() == NODES.len())
    };
    world.until(SECOND * 10, || common().is_some()).await;
    common().ok_or_else(|| format!("no common cluster: {:?}", replicas.statuses()).into())
}

/// Retries a put at one node until it is acknowledged.
async fn put_with_retries(world: &World, node: NodeId, key: &str) -> Result<Revision, TestError> {
    let started_at = world.time();
    loop {
        match put(world, node, key).await {
            Ok(revision) => return Ok(revision),
            Err(error) if world.time() - started_at > SECOND * 10 => return Err(error),
            Err(_) => world.sleep(SECOND / 20).await,
        }
    }
}

/// Node 3 is isolated while the others write. Then node 2 loses its disk, and node 1, the only one
/// with all writes, is down.
async fn wipe_one_while_another_lags(world: World) -> Result<(), TestError> {
    let first = cluster(&world).await?;
    world.sleep_until(SECOND * 2 + SECOND / 10).await;
    let mut last = Revision::NONE;
    for number in 0..20 {
        last = put_with_retries(&world, NODES[0], &format!("k{number}")).await?;
    }
    world.sleep_until(SECOND * 7).await;
    for node in [NODES[1], NODES[2]] {
        let store = store_of(&world, node)?.within(SECOND * 2);
        if let Ok(revision) = store.put("forgotten", "1").await {
            return Err(format!("{node} acknowledged {revision} after {last}").into());
        }
    }
    world.sleep_until(SECOND * 15).await;
    for node in NODES {
        let next = put_with_retries(&world, node, "next").await?;
        ensure!(next > last, "{next} at {node} after {last}");
        let store = store_of(&world, node)?;
        for number in 0..20 {
            let found = store.get(format!("k{number}")).await?;
            ensure!(found.is_some(), "k{number} is lost at {node}");
        }
    }
    assert_eq!(cluster(&world).await?, first);
    Ok(())
}

#[test]
fn wiped_node_commits_nothing_while_the_node_with_the_data_is_down() {
    simulation("raft_disk_lost_others_behind", 0..6)
        .faults(|_| {
            vec![
                cut(Target::Node(NODES[2]), SECOND * 2..SECOND * 5),
                Episode::during(CRASH, Target::Node(NODES[0]), SECOND * 4..SECOND * 14),
                Episode::during(WIPE, Target::Node(NODES[1]), SECOND * 4..SECOND * 9 / 2),
            ]
        })
        .run(wipe_one_while_another_lags);
}

#[test]
fn acknowledged_writes_survive_successive_disk_losses() {
    simulation("raft_disks_lost_in_turn", 0..6)
        .faults(|seed| {
            let key = Key::new(seed, "disks");
            let lost = (0..3_u64).map(|round| {
                let node = NODES[((seed + round) % 3) as usize];
                let begin = SECOND * (2 + 2 * round as u32);
                let length = Duration::from_millis(10 + key.with(round).below(900));
                Episode::during(WIPE, Target::Node(node), begin..begin + length)
            });
            lost.collect()
        })
        .run(|world| async move { run_clients(&world).await });
}

async fn bootstrap_again(world: World) -> Result<(), TestError> {
    let first = cluster(&world).await?;
    put_with_retries(&world, NODES[0], "a").await?;
    world.sleep_until(SECOND * 5).await;
    put_with_retries(&world, NODES[1], "b").await?;
    let second = cluster(&world).await?;
    let store = leader(&world).await?.raft.store();
    let a = store.get("a").await?;
    let b = store.get("b").await?;
    if first == second || a.is_some() || b.is_none() {
        return Err(format!("{first} had {a:?}, {second} has {b:?}").into());
    }
    Ok(())
}

#[test]
fn losing_all_disks_bootstraps_a_new_cluster() {
    bare_simulation("raft_all_disks_lost", 0..4)
        .boot(default_boot)
        .faults(|_| vec![Episode::during(WIPE, Target::All, SECOND * 3..SECOND * 4)])
        .plan(|plan| plan.limits.safety = SECOND * 30)
        .checkers(|| {
            let mut checkers = standard();
            // The logs of two stores differ.
            checkers.retain(|checker| checker.name() != "raft_logs");
            checkers
        })
        .run(bootstrap_again);
}

/// Generates partitions, message loss and crashes during bootstrap.
fn bootstrap_faults(seed: u64) -> Vec<Episode> {
    let key = Key::new(seed, "beginning");
    let episodes = (0..4_u64).map(|number| {
        let draw = |what: &str, bound: u64| key.with_text(what).with(number).below(bound);
        let fault = match draw("fault", 5) {
            0 => WIPE,
            1 => CRASH,
            2 => Fault::Drop { probability: 0.5 },
            3 => Fault::Pause,
            _ => CUT,
        };
        let target = Target::Node(NODES[draw("node", 3) as usize]);
        let begin = Duration::from_millis(draw("at", 1_200) * draw("soon", 2));
        let length = Duration::from_millis(20 + draw("for", 2_500));
        Episode::during(fault, target, begin..begin + length)
    });
    episodes.collect()
}

#[test]
fn cluster_bootstrapped_under_faults_converges() {
    simulation("raft_founded_under_faults", 0..30)
        .faults(bootstrap_faults)
        .run(|world| async move {
            world.sleep_until(SECOND * 5).await;
            let mut last = Revision::NONE;
            for node in NODES {
                let next = put_with_retries(&world, node, "a").await?;
                ensure!(next > last, "{next} at {node} after {last}");
                last = next;
            }
            cluster(&world).await.map(drop)
        });
}

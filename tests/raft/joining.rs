//! A cluster bootstrapped on one node: joins during a removal and after a restore.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::store::{Backup, ClusterId, FoundError, Limits, RaftOptions, RaftStatus, RaftStore};
use steadfast_sim::fault::{Episode, Target};
use steadfast_sim::{SimRuntime, TestError, World};

use crate::fixture::{
    CUT, WIPE, boot_with, ensure, leader, lock, make_leader, nodes, on_note, replica_of,
    simulation_without_boot, status, until_status,
};

const LIMIT: Duration = Duration::from_secs(5);

/// The node that bootstraps the cluster.
const FIRST: NodeId = NodeId(1);

/// State kept outside the nodes.
#[derive(Default)]
struct SharedState {
    /// The clusters bootstrapped so far.
    clusters: Mutex<Vec<ClusterId>>,
    /// The backup to restore the next cluster from.
    backup: Mutex<Option<Vec<u8>>>,
    /// The file label of the current cluster, which checkers use to distinguish stores.
    files: Mutex<Option<Label>>,
}

/// Bootstraps a cluster on the first node if there is none or a backup is to be restored.
/// Every node then joins.
async fn boot(node: Node<SimRuntime>) -> Result<(), TestError> {
    boot_among(node, 5).await
}

async fn boot_among(node: Node<SimRuntime>, seeds: u32) -> Result<(), TestError> {
    let runtime = node.runtime();
    let shared = runtime.shared_state::<SharedState>();
    let mut options = RaftOptions::join((1..=seeds).map(NodeId))
        .limits(Limits::default().history_len_max(150))
        .snapshot_after(60, 20);
    if let Some(files) = &*lock(&shared.files) {
        options.files = files.clone();
    }
    if runtime.node() == FIRST {
        let backup = lock(&shared.backup).take();
        let is_first = lock(&shared.clusters).is_empty();
        let bootstrapped = match backup {
            Some(backup) => {
                let backup = Backup::from_bytes(&backup)?;
                Some(RaftStore::restore(runtime, &options, &backup).await?)
            }
            None if is_first => Some(RaftStore::bootstrap(runtime, &options).await?),
            None => None,
        };
        if let Some(cluster) = bootstrapped {
            let again = RaftStore::bootstrap(runtime, &options).await;
            let rejected = FoundError::Exists { cluster };
            ensure!(again == Err(rejected), "bootstrapped twice: {again:?}");
            lock(&shared.clusters).push(cluster);
        }
    }
    boot_with(node, options).await
}

pub(crate) fn votes(voters: &BTreeSet<NodeId>) -> impl Fn(&RaftStatus) -> bool {
    move |status| status.voters == *voters && status.changing_to.is_none()
}

/// Returns an episode that wipes and restarts a node when the test emits `note`.
fn replaced(target: Target, note: &'static str) -> Episode {
    on_note(note, WIPE, target, Duration::from_millis(500))
}

/// The time at which the fifth node starts.
const LATE: Duration = Duration::from_secs(4);

/// Removes the leader while the fifth node joins. The transfer of leadership fails, which
/// leaves time for a promotion in the middle of the removal.
async fn remove_during_a_join(world: World) -> Result<(), TestError> {
    let has_three = |status: &RaftStatus| status.voters.len() == 3 && status.changing_to.is_none();
    until_status(&world, FIRST, "three voters", has_three).await?;
    make_leader(&world, FIRST).await?;
    world.sleep_until(LATE).await;
    let has_joined = || status(&world, FIRST).is_ok_and(|status| status.learners.len() == 2);
    ensure!(world.until(LIMIT, has_joined).await, "n5 did not join");
    // Some seeds start the removal shortly before its request for promotion.
    let pause = Duration::from_millis(world.plan().seed * 200);
    world.sleep(pause).await;
    let last = status(&world, FIRST)?.voters.pop_last();
    world.note(format!("cut {}", last.ok_or("no voter")?));
    let first = replica_of(&world, FIRST)?;
    first.raft.remove_node(FIRST, LIMIT).await?;
    until_status(&world, NodeId(2), "all other nodes as members", |status| {
        &status.voters | &status.learners == nodes(&[2, 3, 4, 5]) && status.changing_to.is_none()
    })
    .await
}

#[test]
fn removal_keeps_a_node_that_joins_at_the_same_time() {
    simulation_without_boot("raft_removal_and_join", 0..5)
        .nodes(5)
        .boot(boot)
        .faults(|_| {
            let late = Episode::during(WIPE, Target::Node(NodeId(5)), Duration::ZERO..LATE);
            let link = |to| Target::Link {
                from: FIRST,
                to: NodeId(to),
            };
            let cuts = [("cut n3", 3), ("cut n4", 4)];
            let cuts = cuts.map(|(note, to)| on_note(note, CUT, link(to), LIMIT / 10));
            [late].into_iter().chain(cuts).collect()
        })
        .run(remove_during_a_join);
}

#[test]
fn node_of_the_old_cluster_does_not_block_a_join_after_a_restore() {
    let lost = |node| replaced(Target::Node(NodeId(node)), "lose two");
    simulation_without_boot("raft_stale_peer", 0..3)
        .boot(|node| boot_among(node, 3))
        .faults(move |_| vec![lost(1), lost(2)])
        .run(|world| async move {
            until_status(&world, FIRST, "three voters", votes(&nodes(&[1, 2, 3]))).await?;
            let first = leader(&world).await?.raft;
            // The third node will keep naming the joining one as its leader.
            first.transfer_lead(NodeId(2), LIMIT).await?;
            let backup = first.backup(LIMIT).await?;
            let shared = world.shared_state::<SharedState>();
            *lock(&shared.backup) = Some(backup.to_bytes());
            *lock(&shared.files) = Some("restored".into());
            world.note("lose two");
            until_status(&world, NodeId(2), "data of the new cluster", |status| {
                status.cluster.is_some() && status.cluster != backup.cluster()
            })
            .await
        });
}

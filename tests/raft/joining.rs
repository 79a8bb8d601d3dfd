//! A cluster bootstrapped on one node: automatic joins, replacement and removal of nodes,
//! and restore from a backup.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::time::Duration;

use steadfast::Label;
use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId, timeout};
use steadfast::store::{
    Backup, ChangeMembersError, ClusterId, FoundError, KeyRange, Limits, RaftOptions, RaftStatus,
    RaftStore,
};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{SimRuntime, TestError, World, test};

use crate::fixture::{
    Part, SimParts, WATCHDOG, ensure, leader, lock, on_note, part, put, simulation, status,
    until_status,
};

const LIMIT: Duration = Duration::from_secs(5);

/// The node that bootstraps the cluster.
const FIRST: NodeId = NodeId(1);

/// State kept outside the nodes.
#[derive(Default)]
struct Outside {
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
    let (runtime, parts) = (node.runtime(), node.runtime().shared_state::<SimParts>());
    let outside = runtime.shared_state::<Outside>();
    let mut options = RaftOptions::join((1..=seeds).map(NodeId))
        .limits(Limits::default().history_len_max(150))
        .snapshot_after(60, 20);
    if let Some(files) = &*lock(&outside.files) {
        options.files = files.clone();
    }
    if runtime.node() == FIRST {
        let backup = lock(&outside.backup).take();
        let is_first = lock(&outside.clusters).is_empty();
        let founded = match backup {
            Some(backup) => {
                let backup = Backup::from_bytes(&backup)?;
                Some(RaftStore::restore(runtime, &options, &backup).await?)
            }
            None if is_first => Some(RaftStore::bootstrap(runtime, &options).await?),
            None => None,
        };
        if let Some(founded) = founded {
            let again = RaftStore::bootstrap(runtime, &options).await;
            let refused = FoundError::Exists { cluster: founded };
            ensure!(again == Err(refused), "founded twice: {again:?}");
            lock(&outside.clusters).push(founded);
        }
    }
    parts.add(Part::start(node, options).await?);
    Ok(())
}

fn nodes(nodes: impl IntoIterator<Item = u32>) -> BTreeSet<NodeId> {
    nodes.into_iter().map(NodeId).collect()
}

/// Waits until a node's status satisfies a condition.
async fn until(
    world: &World,
    node: u32,
    what: &str,
    holds: impl Fn(&RaftStatus) -> bool,
) -> Result<(), TestError> {
    until_status(world, NodeId(node), what, holds).await
}

fn votes(voters: &BTreeSet<NodeId>) -> impl Fn(&RaftStatus) -> bool {
    move |status| status.voters == *voters && status.changing_to.is_none()
}

/// Returns an episode that wipes and restarts a node when the test emits `note`.
fn replaced(target: Target, note: &'static str) -> Episode {
    let wipe = Fault::Crash { wipe_disk: true };
    on_note(note, wipe, target, Duration::from_millis(500))
}

async fn come_and_go(world: World) -> Result<(), TestError> {
    let all = nodes(1..=5);
    until(&world, 5, "five voters", votes(&all)).await?;
    put(&world, NodeId(5), "a").await?;

    // Replace a voter: same node ID, new disk.
    world.note("replace");
    let down = || !world.is_up(NodeId(2));
    ensure!(world.until(LIMIT, down).await, "n2 never fell");
    ensure!(world.until(LIMIT, || !down()).await, "n2 never came back");
    let founded = lock(&world.shared_state::<Outside>().clusters).clone();
    until(&world, 2, "a copy", |status| {
        status.cluster == founded.first().copied() && status.voters == all
    })
    .await?;

    // Remove the leader through a follower.
    let removed = leader(&world).await?.node();
    let other = all
        .iter()
        .find(|node| **node != removed && **node != NodeId(2));
    let other = part(&world, *other.ok_or("there are five")?)?;
    let leaving = part(&world, removed)?;
    let mut changes = leaving.raft.store().watch(KeyRange::prefix("x")).await?;
    other.raft.remove_node(removed, LIMIT).await?;
    other.raft.remove_node(removed, LIMIT).await?;
    let mut rest = all.clone();
    rest.remove(&removed);
    until(&world, other.node().0, "four voters", votes(&rest)).await?;
    put(&world, removed, "b").await?;
    // It checks only after it has had no contact with a leader for a while.
    let ended = timeout(leaving.node.runtime(), LIMIT * 4, changes.next()).await;
    ensure!(
        matches!(ended, Ok(Err(_))),
        "{removed} was removed, and its watch: {ended:?}"
    );
    // It does not rejoin automatically.
    world.sleep(Duration::from_secs(4)).await;
    until(&world, other.node().0, "four voters still", votes(&rest)).await?;
    let learners = status(&world, other.node())?.learners;
    ensure!(learners.is_empty(), "{learners:?} learn");

    // With an empty disk, it does.
    if removed == FIRST {
        world.note("again");
        until(&world, other.node().0, "five voters again", votes(&all)).await?;
    }
    Ok(())
}

#[test]
fn nodes_join_by_themselves_are_replaced_and_removed_also_the_leader() {
    simulation("raft_joining", 0..5)
        .nodes(5)
        .boot(boot)
        .faults(|_| {
            vec![
                replaced(Target::Node(NodeId(2)), "replace"),
                replaced(Target::Node(FIRST), "again"),
            ]
        })
        .run(come_and_go);
}

async fn lose_everything(world: World) -> Result<(), TestError> {
    let outside = world.shared_state::<Outside>();
    until(&world, 3, "three voters", votes(&nodes(1..=3))).await?;
    put(&world, NodeId(1), "kept").await?;
    let part = part(&world, NodeId(3))?;
    let backup = part.raft.backup(LIMIT).await?;
    let last = put(&world, NodeId(2), "lost").await?;
    ensure!(backup.revision() < last, "{backup:?}, {last}");
    *lock(&outside.backup) = Some(backup.to_bytes());
    *lock(&outside.files) = Some("restored".into());
    world.note("lose all");
    let founded = || lock(&outside.clusters).len() == 2;
    ensure!(world.until(LIMIT, founded).await, "nothing was restored");

    let clusters = lock(&outside.clusters).clone();
    ensure!(
        backup.cluster() == Some(clusters[0]) && clusters[0] != clusters[1],
        "{clusters:?} from {backup:?}"
    );
    let restored = nodes(1..=3);
    until(&world, 2, "three voters of the new cluster", |status| {
        status.cluster == Some(clusters[1]) && votes(&restored)(status)
    })
    .await?;
    let part = part(&world, NodeId(2))?;
    let store = part.raft.store();
    let (kept, lost) = (store.get("kept").await?, store.get("lost").await?);
    ensure!(kept.is_some() && lost.is_none(), "{kept:?}, {lost:?}");
    let next = put(&world, NodeId(2), "next").await?;
    ensure!(next > last, "{next} was given again after {last}");
    Ok(())
}

#[test]
fn a_backup_makes_a_new_cluster_whose_tokens_go_on_above_the_old_ones() {
    simulation("raft_restored", 0..5)
        .nodes(3)
        .boot(boot)
        .faults(|_| vec![replaced(Target::All, "lose all")])
        .run(lose_everything);
}

#[test]
fn node_of_the_old_cluster_does_not_block_a_join_after_a_restore() {
    simulation("raft_stale_peer", 0..3)
        .boot(|node| boot_among(node, 3))
        .faults(|_| {
            [1, 2]
                .map(|it| replaced(Target::Node(NodeId(it)), "lose two"))
                .into()
        })
        .run(|world| async move {
            until(&world, 1, "three voters", votes(&nodes(1..=3))).await?;
            let first = leader(&world).await?.raft;
            // The third node will keep naming the joining one as its leader.
            first.transfer_lead(NodeId(2), LIMIT).await?;
            let backup = first.backup(LIMIT).await?;
            let outside = world.shared_state::<Outside>();
            *lock(&outside.backup) = Some(backup.to_bytes());
            *lock(&outside.files) = Some("restored".into());
            world.note("lose two");
            until(&world, 2, "data of the new cluster", |status| {
                status.cluster.is_some() && status.cluster != backup.cluster()
            })
            .await
        });
}

async fn remove_the_last(world: World) -> Result<(), TestError> {
    let first = leader(&world).await?;
    let refused = first.raft.remove_node(FIRST, LIMIT).await;
    ensure!(
        matches!(refused, Err(ChangeMembersError::Refused { .. })),
        "the only voter was removed: {refused:?}"
    );
    put(&world, FIRST, "a").await?;
    Ok(())
}

#[test]
fn the_only_voter_is_not_removed() {
    test("raft_only_voter")
        .nodes(1)
        .seeds(0..2)
        .watchdog(WATCHDOG)
        .boot(boot)
        .run(remove_the_last);
}

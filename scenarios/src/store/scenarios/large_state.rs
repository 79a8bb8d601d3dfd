//! A store that is large for its disks and links. Sizes and rates are scaled down together:
//! 2 MiB at 200 kB/s take as long as 1 GiB at 100 MB/s.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{Identity as _, NodeId, Storage as _};
use steadfast::store::{Limits, RaftOptions};
use steadfast_sim::fault::{Episode, Fault, Target};
use steadfast_sim::{Plan, Scenario, TestError, World};

use super::slow_link::ten_megabits;
use crate::common::Rng;
use crate::store::workload::{
    CRASH, Cue, Load, Replicas, SAFETY, VOTERS, WIPE, boot_replica, frequent_snapshots, scripted,
};

/// The size of a large value, in bytes.
const VALUE_LEN: usize = 64 << 10;

/// The number of large values in the store.
const VALUES: usize = 32;

/// The number of times that one key is overwritten with a large value.
const OVERWRITES: usize = 160;

/// The disk space that a node may use after that, in bytes.
const DISK_MAX: usize = OVERWRITES * VALUE_LEN * 2 / 5;

/// The leader, and the follower that is replaced or restarted.
const LEADER: NodeId = VOTERS[0];
const FOLLOWER: NodeId = VOTERS[2];

/// The operation that a seed tests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Case {
    /// A node with an empty disk needs 7 to 14 seconds to store the data.
    Join,
    /// A node needs more than 10 seconds to read its data.
    Open,
    /// Few log entries hold far more bytes than the store.
    Overwrite,
    /// Every node needs seconds for each snapshot, and takes a backup meanwhile.
    Snapshot,
}

impl Case {
    fn generate(plan: &Plan) -> Self {
        [Self::Join, Self::Open, Self::Overwrite, Self::Snapshot][(plan.seed % 4) as usize]
    }
}

/// The cue at which the data is in place and the disks become slow.
fn loaded(plan: &Plan) -> Cue {
    Cue::new(plan, "the store is loaded")
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    scripted(
        "store_large_state",
        "joins, restarts, snapshots and backups outlast every timeout without an election; the \
         log is bounded in bytes",
        plan,
    )
    .boot(|node, plan| {
        let options = options(&node, &plan);
        boot_replica(node, options, Load::LIGHT)
    })
    .drive(drive)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "large");
    let cue = loaded(plan);
    let mut slow_disk = |target, low, high| {
        let bytes_per_second = rng.between(low, high);
        let fault = Fault::DiskThroughput { bytes_per_second };
        cue.starts_on(fault, target, SAFETY)
    };
    let follower = Target::Node(FOLLOWER);
    let down_time = Duration::from_millis(100);
    plan.episodes = match Case::generate(plan) {
        Case::Join => {
            let mut slow_network = ten_megabits(plan);
            slow_network.start = cue.start();
            let wipe = cue.starts(WIPE, FOLLOWER, down_time);
            vec![slow_network, slow_disk(follower, 300_000, 600_000), wipe]
        }
        Case::Open => {
            let crash = cue.starts(CRASH, FOLLOWER, down_time);
            vec![slow_disk(follower, 160_000, 200_000), crash]
        }
        Case::Overwrite => Vec::new(),
        Case::Snapshot => vec![slow_disk(Target::All, 1_000_000, 2_000_000)],
    };
}

fn options(node: &Node, plan: &Plan) -> RaftOptions {
    let is_replaced = node.runtime().incarnation().0 > 1;
    let joins = is_replaced && Rng::new(plan.seed, "join").chance(0.5);
    match Case::generate(plan) {
        Case::Join if joins => RaftOptions::join(VOTERS),
        Case::Join | Case::Open => RaftOptions::new(VOTERS),
        Case::Overwrite => RaftOptions::new(VOTERS)
            .limits(Limits::default().history_len_max(4))
            .snapshot_bytes(512 << 10),
        Case::Snapshot => frequent_snapshots(),
    }
}

async fn drive(world: World) -> Result<(), TestError> {
    let replicas = Replicas(&world);
    let case = Case::generate(world.plan());
    replicas.converge().await?;
    replicas.lead(LEADER).await?;
    let before = replicas.converge().await?;
    if case != Case::Overwrite {
        for _ in 0..VALUES {
            replicas.write(VALUE_LEN).await?;
        }
    }
    match case {
        Case::Join | Case::Open => {
            replicas.converge().await?;
            loaded(world.plan()).fire(&world);
            world.sleep(Duration::from_millis(10)).await;
            if case == Case::Join {
                expect_progress(&replicas).await?;
            }
        }
        Case::Overwrite => overwrite(&replicas).await?,
        Case::Snapshot => take_snapshots(&replicas).await?,
    }
    replicas.converge().await?;
    replicas.check_no_election(before)?;
    replicas.check_data().await
}

/// Waits until the follower reports the progress of its snapshot. The state has at least two
/// pieces, so the report lasts for over a second on the slow disk.
async fn expect_progress(replicas: &Replicas<'_>) -> Result<(), TestError> {
    // With faults that shrinking has changed, there may be no slow transfer.
    let actual = replicas.0.plan();
    if actual.episodes != generated_episodes(actual) {
        return Ok(());
    }
    let is_receiving = || async {
        let problem = replicas.status(FOLLOWER)?.problem;
        let progress = problem.filter(|problem| problem.contains("is receiving a snapshot"));
        progress.ok_or_else(|| format!("{FOLLOWER} has reported no progress of a snapshot"))
    };
    replicas.eventually(is_receiving).await.map(drop)
}

/// Returns the episodes that the seed of a plan generates.
fn generated_episodes(actual: &Plan) -> Vec<Episode> {
    let mut generated = actual.clone();
    plan(&mut generated);
    generated.episodes
}

async fn overwrite(replicas: &Replicas<'_>) -> Result<(), TestError> {
    let store = replicas.replica(LEADER)?.store();
    for _ in 0..OVERWRITES {
        store.put("overwritten", vec![1_u8; VALUE_LEN]).await?;
    }
    replicas.converge().await?;
    for id in VOTERS {
        let node = replicas.0.node(id).ok_or("a node is down")?;
        let mut used = 0;
        for file in node.runtime().list("").await? {
            // The store may have removed the file since it was listed.
            let content = node.runtime().read(&file).await;
            used += content.map_or(0, |bytes| bytes.len());
        }
        if used > DISK_MAX {
            return Err(format!("{id} uses {used} bytes for a value of {VALUE_LEN}").into());
        }
    }
    Ok(())
}

/// Writes enough entries for a snapshot on slow disks, and takes backups while it is saved.
async fn take_snapshots(replicas: &Replicas<'_>) -> Result<(), TestError> {
    let entries = frequent_snapshots().snapshot_after;
    // The large values leave the log first, because their size is not scaled down.
    for _ in 0..entries * 3 / 2 {
        replicas.write(1).await?;
    }
    replicas.converge().await?;
    loaded(replicas.0.plan()).fire(replicas.0);
    let snapshot = replicas.status(LEADER)?.snapshot_index;
    for _ in 0..entries {
        replicas.write(1).await?;
    }
    for node in VOTERS {
        replicas.replica(node)?.backup(SAFETY / 10).await?;
    }
    let is_saved = || async {
        let is_saved = replicas.status(LEADER)?.snapshot_index > snapshot;
        let saved = is_saved.then_some(());
        saved.ok_or_else(|| "the leader has saved no snapshot".to_owned())
    };
    replicas.eventually(is_saved).await
}

//! A follower misses so many writes that it needs a snapshot. It takes a backup meanwhile,
//! and crashes while its slow disk saves the snapshot.

use std::sync::Arc;
use std::time::Duration;

use steadfast::runtime::NodeId;
use steadfast::store::RaftOptions;
use steadfast_sim::fault::Fault;
use steadfast_sim::{Plan, Scenario, TestError, World};

use crate::common::Rng;
use crate::common::fault_profiles::with_points;
use crate::store::workload::{
    Acknowledged, CRASH, CUT, Cue, Load, Replicas, SAFETY, VOTERS, boot_replica, scripted,
};

const LEADER: NodeId = VOTERS[0];
const LAGGING: NodeId = VOTERS[2];

/// The time for which the follower is isolated.
const LAG: Duration = Duration::from_millis(600);

/// The number of entries between snapshots, and the number kept after one.
const SNAPSHOT_AFTER: u64 = 20;
const KEPT: u64 = 2;

/// The cues at which the follower is isolated and crashes.
fn cues(plan: &Plan) -> [Cue; 2] {
    ["a follower lags", "the follower crashes"].map(|name| Cue::new(plan, name))
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    scripted(
        "store_lagging_node",
        "a lagging node takes a backup and crashes while it installs a snapshot; no write is \
         missing",
        plan,
    )
    .boot(|node, _plan| {
        let options = RaftOptions::new(VOTERS).snapshot_after(SNAPSHOT_AFTER, KEPT);
        boot_replica(node, options, Load::LIGHT)
    })
    .drive(drive)
    .build()
}

fn plan(plan: &mut Plan) {
    let [lag, crash] = cues(plan);
    let bytes_per_second = Rng::new(plan.seed, "disk").between(100_000, 1_000_000);
    let slow = Fault::DiskThroughput { bytes_per_second };
    let episodes = vec![
        lag.starts(CUT, LAGGING, LAG),
        lag.starts(slow, LAGGING, SAFETY),
        crash.starts(CRASH, LAGGING, Duration::from_millis(50)),
    ];
    plan.episodes = with_points(episodes, plan);
}

async fn drive(world: World) -> Result<(), TestError> {
    let replicas = Replicas(&world);
    let [lag, crash] = cues(world.plan());
    let mut rng = Rng::new(world.plan().seed, "lagging");
    replicas.converge().await?;
    replicas.lead(LEADER).await?;
    replicas.converge().await?;
    lag.fire(&world);
    let healed_at = world.time() + LAG;
    for _ in 0..SNAPSHOT_AFTER * 2 {
        replicas.write(500).await?;
    }
    if rng.chance(0.5) {
        // The backup may outlast the partition.
        check_backup(&replicas, rng.time(LAG / 10, LAG * 2)).await?;
    }
    world.sleep_until(healed_at).await;
    // The log may be purged in memory before the snapshot that replaces it is durable.
    let installs = || {
        let status = replicas.status(LAGGING);
        status.is_ok_and(|status| status.purged_index > status.snapshot_index)
    };
    world.until(rng.time(LAG / 10, LAG * 3), installs).await;
    world.sleep(rng.time(Duration::ZERO, LAG / 20)).await;
    crash.fire(&world);
    world.sleep(Duration::from_millis(10)).await;
    replicas.converge().await?;
    if !check_backup(&replicas, LAG * 10).await? {
        return Err(format!("{LAGGING} has caught up but cannot take a backup").into());
    }
    replicas.check_data().await
}

/// Takes a backup on the lagging node and checks that it has all earlier writes. Returns
/// `false` if the backup times out.
async fn check_backup(replicas: &Replicas<'_>, limit: Duration) -> Result<bool, TestError> {
    let acknowledged = replicas.0.shared_state::<Acknowledged>().revision();
    let Ok(backup) = replicas.replica(LAGGING)?.backup(limit).await else {
        return Ok(false);
    };
    match acknowledged.filter(|revision| *revision > backup.revision()) {
        Some(revision) => Err(format!("a backup lacks the acknowledged {revision}").into()),
        None => Ok(true),
    }
}

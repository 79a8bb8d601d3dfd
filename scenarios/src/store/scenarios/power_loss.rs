//! All nodes lose power at once in the middle of appends, whose pages reach the disks in any
//! order.

use std::sync::Arc;
use std::time::Duration;

use steadfast_sim::fault::{Delay, Episode, Fault, Swarm, Target, Trigger};
use steadfast_sim::{Plan, Scenario, TestError, World};

use crate::common::fault_profiles::with_points;
use crate::common::{Rng, on_event};
use crate::store::workload::{
    CRASH, Load, Replicas, SAFETY, boot_replica, frequent_snapshots, scripted, shuffled_voters,
};

/// The number of power failures.
const OUTAGES: u32 = 4;

/// The time for which clients write.
const LENGTH: Duration = Duration::from_millis(2_500);

/// The longest delay of a disk operation on each node, in milliseconds. A synced append is two
/// operations, so a vote can outlast the election timeout. After a torn write, every vote is needed.
const DISK_DELAYS: [[u64; 3]; 6] = [
    [2, 5, 40],
    [2, 5, 40],
    [2, 5, 40],
    [2, 5, 80],
    [2, 5, 250],
    [2, 80, 80],
];

/// The duration of the fault points if every quorum has a slow disk. They can limit the store to one
/// write at a time, so that each of the four writers waits for longer than its timeout.
const SLOW_QUORUM_POINTS: Duration = Duration::from_secs(30);

/// Most appends span several pages.
const LOAD: Load = Load {
    pause_max: 80,
    len_max: 9_000,
    lease: None,
};

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    scripted(
        "store_power_loss",
        "all nodes crash at once with torn appends; they recover alone and no write is lost",
        plan,
    )
    .boot(|node, _plan| boot_replica(node, frequent_snapshots().snapshot_bytes(64 << 10), LOAD))
    .drive(drive)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "power");
    let throughout = |fault, target| Episode::during(fault, target, Duration::ZERO..SAFETY);
    plan.episodes = with_points(vec![throughout(Fault::TornTail, Target::All)], plan);
    // Slow syncs leave unsynced data on several nodes at the same time. The slowest node
    // falls behind, and appends several entries at once.
    let delays = Rng::new(plan.seed, "disks").one_of(&DISK_DELAYS);
    let has_slow_quorum = delays[1] >= 80;
    if let Some(points) = plan.episodes.get_mut(1).filter(|_| has_slow_quorum) {
        points.duration = Some(SLOW_QUORUM_POINTS);
    }
    for (node, millis) in shuffled_voters(&mut rng).into_iter().zip(delays) {
        let max = Duration::from_millis(millis);
        let slow = Fault::Delay(Delay::Uniform { min: max / 2, max });
        plan.episodes.push(throughout(slow, Target::disk(node)));
    }
    let stalls = Swarm::of(&[])
        .slow_disks(0.5)
        .between(Duration::ZERO, LENGTH);
    let stalls = stalls.lengths(LENGTH / 100, LENGTH / 10);
    plan.episodes.extend(stalls.draw(plan.seed, &plan.topology));
    let mut count = 0;
    for _ in 0..OUTAGES {
        count += rng.between(20, 50) as u32;
        let event = Trigger::event("disk.append store/");
        let duration = Duration::from_millis(rng.between(10, 100));
        let outage = on_event(event, count, CRASH, Target::All, duration);
        plan.episodes.push(outage);
    }
}

async fn drive(world: World) -> Result<(), TestError> {
    world.sleep(LENGTH).await;
    let replicas = Replicas(&world);
    replicas.converge().await?;
    replicas.check_data().await
}

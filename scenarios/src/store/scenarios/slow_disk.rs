//! All disks are as slow as the default election timeout allows.

use std::sync::Arc;
use std::time::Duration;

use steadfast::store::RaftOptions;
use steadfast_sim::fault::{Delay, Episode, Fault, Target};
use steadfast_sim::{Plan, Scenario, TestError, World};

use crate::common::Rng;
use crate::store::workload::{CRASH, Cue, Load, Replicas, SAFETY, VOTERS, boot_replica, scripted};

/// The time in which the store must accept a write again after a crash.
const RECOVERY_MAX: Duration = Duration::from_secs(5);

/// The time for which a crashed node is down.
const DOWN_TIME: Duration = Duration::from_millis(100);

/// So few writes that the log is not busy, and each one needs two fsyncs.
const LOAD: Load = Load {
    pause_max: 20_000,
    ..Load::LIGHT
};

/// The nodes that crash, in this order.
const OUTAGES: [(&str, Target); 2] = [("power failure", Target::All), ("crash", Target::Leader)];

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    scripted(
        "store_slow_disk",
        "every fsync takes up to a quarter of the election timeout; a leader is elected and \
         every node accepts writes",
        plan,
    )
    .boot(|node, _plan| boot_replica(node, RaftOptions::new(VOTERS), LOAD))
    .drive(drive)
    .build()
}

fn plan(plan: &mut Plan) {
    let mut rng = Rng::new(plan.seed, "latency");
    let mut delay = |target, low, high| {
        let max = Duration::from_millis(rng.between(low, high));
        let min = max * 9 / 10;
        let fault = Fault::Delay(Delay::Uniform { min, max });
        Episode::during(fault, target, Duration::ZERO..SAFETY)
    };
    plan.episodes = vec![delay(Target::All, 1, 10)];
    // A synced append is two operations.
    let disks = VOTERS.map(|node| delay(Target::disk(node), 20, 24));
    plan.episodes.extend(disks);
    let outages =
        OUTAGES.map(|(name, target)| Cue::new(plan, name).starts_on(CRASH, target, DOWN_TIME));
    plan.episodes.extend(outages);
}

async fn drive(world: World) -> Result<(), TestError> {
    let replicas = Replicas(&world);
    replicas.converge().await?;
    for (name, _) in OUTAGES {
        let start = world.time();
        Cue::new(world.plan(), name).fire(&world);
        world.sleep(DOWN_TIME).await;
        replicas.write(1).await?;
        let time = world.time() - start;
        if time > RECOVERY_MAX {
            return Err(format!("the first write after the {name} took {time:?}").into());
        }
        replicas.converge().await?;
        for node in VOTERS {
            let store = replicas.replica(node)?.store();
            let written = store.put("slow", node.to_string()).await;
            written.map_err(|error| format!("a write on {node} failed: {error}"))?;
        }
    }
    replicas.check_data().await
}

//! The leader changes more often than the TTL of a lease that is not renewed.

use std::sync::Arc;
use std::time::Duration;

use steadfast::store::{LeaseError, LeaseId, RaftOptions};
use steadfast_sim::fault::Target;
use steadfast_sim::{Plan, Scenario, TestError, World};

use crate::common::Rng;
use crate::common::fault_profiles::with_points;
use crate::store::workload::{CRASH, Cue, Load, Replicas, VOTERS, boot_replica, scripted};

/// The TTL of the abandoned lease.
const TTL: Duration = Duration::from_secs(6);

/// The number of leader changes, 3.6 to 4.8 seconds apart, by which it must have expired.
const CHANGES: u32 = 6;

/// Every node also holds a lease that must survive the changes.
const LOAD: Load = Load {
    pause_max: 2_000,
    lease: Some(Duration::from_secs(4)),
    ..Load::LIGHT
};

/// Returns the cue of a leader change, and whether the leader crashes instead of
/// transferring leadership.
fn change(plan: &Plan, number: u32) -> (Cue, bool) {
    let name = format!("leader change {number}");
    (
        Cue::new(plan, &name),
        Rng::new(plan.seed, &name).chance(0.3),
    )
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    scripted(
        "store_lease_churn",
        "the leader changes more often than a TTL; an abandoned lease expires and renewed ones \
         do not",
        plan,
    )
    .boot(|node, _plan| boot_replica(node, RaftOptions::new(VOTERS), LOAD))
    .drive(drive)
    .build()
}

fn plan(plan: &mut Plan) {
    let changes = (1..=CHANGES).map(|number| change(plan, number));
    let crashes = changes.filter(|(_, crashes)| *crashes);
    let down_time = Duration::from_millis(600);
    let episodes = crashes.map(|(cue, _)| cue.starts_on(CRASH, Target::Leader, down_time));
    plan.episodes = with_points(episodes.collect(), plan);
}

async fn drive(world: World) -> Result<(), TestError> {
    let replicas = Replicas(&world);
    let leader = replicas.converge().await?.leader;
    let granted_at = world.time();
    let lease = replicas.replica(leader)?.store().grant(TTL).await?.lease;
    let mut rng = Rng::new(world.plan().seed, "churn");
    let mut has_expired = false;
    for number in 1..=CHANGES {
        world.sleep(rng.time(TTL * 3 / 5, TTL * 4 / 5)).await;
        has_expired = !exists(&replicas, lease).await?;
        let age = world.time() - granted_at;
        if has_expired && age < TTL {
            return Err(format!("{lease} expired after {age:?}").into());
        }
        let (cue, crashes) = change(world.plan(), number);
        if crashes {
            cue.fire(&world);
        } else {
            let leader = replicas.write(1).await?.leader;
            replicas
                .lead(VOTERS[leader.0 as usize % VOTERS.len()])
                .await?;
        }
    }
    if has_expired {
        return replicas.check_data().await;
    }
    let age = world.time() - granted_at;
    Err(format!("{lease} with a TTL of {TTL:?} still exists after {age:?}").into())
}

async fn exists(replicas: &Replicas<'_>, lease: LeaseId) -> Result<bool, TestError> {
    let look_up = || async {
        match replicas.replica(VOTERS[0])?.store().lease(lease).await {
            Ok(_) => Ok(true),
            Err(LeaseError::NotFound { .. }) => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    };
    replicas.eventually(look_up).await
}

//! An isolated leader.

use std::time::Duration;

use steadfast_sim::fault::Target;
use steadfast_sim::{TestError, World};

use crate::fixture::{cut, ensure, leader, put, simulation};

const CUT: Duration = Duration::from_secs(3);
const HEALED: Duration = Duration::from_secs(63);

/// Keeps submitting requests while a lease is continuously due to expire.
async fn ask_in_vain(world: World) -> Result<(), TestError> {
    let first = leader(&world).await?;
    let store = first.raft.store();
    store.grant(Duration::from_secs(4)).await?;
    world.sleep_until(CUT).await;
    while world.time() < HEALED - Duration::from_secs(1) {
        let short = store.within(Duration::from_millis(50));
        if let Ok(revision) = short.put("a", "1").await {
            return Err(format!("{revision} was decided by one of three").into());
        }
    }
    let status = first.raft.status().ok_or("it runs")?;
    let waiting = status.last_index.unwrap_or(0) - status.applied_index.unwrap_or(0);
    ensure!(
        (10..100).contains(&waiting),
        "{waiting} entries wait to be decided"
    );
    world.sleep_until(HEALED + Duration::from_secs(10)).await;
    let (node, leases) = (leader(&world).await?.node(), store.leases().await?);
    put(&world, node, "b").await?;
    ensure!(leases.is_empty(), "{leases:?} outlived their time");
    Ok(())
}

#[test]
fn i15_the_log_of_a_leader_whom_nobody_hears_does_not_grow_without_end() {
    simulation("raft_isolated_leader", 0..3)
        .faults(|_| vec![cut(Target::All, CUT..HEALED)])
        .plan(|plan| plan.limits.safety = Duration::from_secs(90))
        .run(ask_in_vain);
}

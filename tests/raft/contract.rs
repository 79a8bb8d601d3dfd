//! The store contract, on three simulated nodes.

use std::sync::Arc;
use std::time::Duration;

use steadfast::store::contract::cases;

use crate::fixture::{Cluster, SimCluster, bare_simulation, default_boot};

#[test]
fn contract_holds_in_simulation() {
    let count = cases::<SimCluster>().len() as u64;
    bare_simulation("raft_contract", 0..count)
        .boot(default_boot)
        // The seed selects the case, so none can be omitted.
        .seeds(0..count)
        .end_early()
        .plan(|plan| plan.limits.safety = Duration::from_secs(180))
        .run(|world| async move {
            let cases = cases::<SimCluster>();
            let case = &cases[(world.plan().seed % cases.len() as u64) as usize];
            let verdict = case.run(Arc::new(Cluster::from_world(&world).await)).await;
            verdict
                .map_err(|broken| format!("{}: {} But: {broken}", case.id(), case.claim()).into())
        });
}

//! Register and lock workloads run together under typical production faults: crashes,
//! pauses, partitions and full disks.

use std::sync::Arc;
use std::time::Duration;

use steadfast::coordination::Coordinator;
use steadfast::supervision::ChildSpec;
use steadfast_sim::Scenario;
use steadfast_sim::check::linearizability::{Linearizable, Register};

use crate::common::{await_safety_end, fault_profiles, generate_latency, panics, retry_start};
use crate::coordination::calls::Preset;
use crate::coordination::workload::{Primitive, close_and_probe, start_node};
use crate::store::workload::{ClientBehavior, HISTORY, Recoverable, register_client};

/// Delay before a failed node start is retried.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "outages",
        "register and lock workloads under node, network and disk faults; no acknowledged write \
         is lost",
    )
    .plan(|plan| {
        generate_latency(plan);
        plan.episodes = fault_profiles::outages(plan);
    })
    .checker(Recoverable::default)
    .boot(|node, plan| async move {
        retry_start(&node, RETRY_DELAY, || {
            start_node(node.clone(), &plan, clients)
        })
        .await
    })
    .drive(await_safety_end)
    .settle(|world| close_and_probe(world, accepts_writes))
    .checker(|| Linearizable::new(HISTORY, Register))
    .build()
}

fn clients(coordinator: &Coordinator) -> Vec<ChildSpec> {
    vec![
        Primitive::Locks.client(Preset::FENCED, "player", coordinator),
        register_client("client", coordinator.store(), ClientBehavior::Correct),
    ]
}

async fn accepts_writes(coordinator: Coordinator) -> bool {
    coordinator.store().put("settled", "1").await.is_ok()
}

//! Register and lock workloads run together under typical production faults: crashes,
//! pauses, partitions and full disks.

use std::sync::Arc;
use std::time::Duration;

use steadfast::coordination::Coordinator;
use steadfast::process::Node;
use steadfast::supervision::ChildSpec;
use steadfast_sim::check::linearizability::{Linearizable, Register};
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError};

use crate::common::{await_safety_end, fault_profiles, generate_latency, panics, retry_start};
use crate::coordination::calls::Preset;
use crate::coordination::workload::{Fixture, Primitive};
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
    .takes_any_nodes()
    .checker(Recoverable::default)
    .boot(|node, plan| async move {
        retry_start(&node, RETRY_DELAY, || start(node.clone(), &plan)).await
    })
    .drive(await_safety_end)
    .settle(|world| async move { Fixture::settle(&world, accepts_writes).await })
    .checker(|| Linearizable::new(HISTORY, Register))
    .build()
}

async fn start(node: Node<SimRuntime>, plan: &Plan) -> Result<(), TestError> {
    let fixture = Fixture::new(node, plan);
    let locks = fixture.coordinator.clone();
    let store = fixture.coordinator.store();
    let clients = vec![
        ChildSpec::worker("player", move |context| {
            Primitive::Locks.run(Preset::FENCED, context, "player", locks.clone())
        }),
        register_client("client", store, ClientBehavior::Correct),
    ];
    fixture.run(clients).await
}

async fn accepts_writes(coordinator: Coordinator<SimRuntime>) -> bool {
    coordinator.store().put("settled", "1").await.is_ok()
}

//! Register and lock workloads run together under typical production faults: crashes,
//! pauses, partitions and full disks.

use std::sync::Arc;
use std::time::Duration;

use steadfast::coordination::Coordinator;
use steadfast::process::Node;
use steadfast::runtime::Clock as _;
use steadfast::store::Store;
use steadfast::supervision::ChildSpec;
use steadfast_sim::check::linearizability::{Linearizable, Register};
use steadfast_sim::{Plan, Scenario, SimRuntime, TestError};

use crate::common::{fault_profiles, network, panics, safety_ends};
use crate::coordination::workload::{Fixture, LockClient, LockImpl, TTL};
use crate::store::workload::{ClientBehavior, HISTORY, Registers, client};

/// Delay before a failed node start is retried.
const AGAIN: Duration = Duration::from_millis(100);

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "outages",
        "register and lock workloads under node, network and disk faults; no acknowledged write \
         is lost",
    )
    .plan(|plan| {
        network(plan);
        plan.episodes = fault_profiles::of_outages(plan);
    })
    .takes_any_nodes()
    .boot(|node, plan| async move { boot(node, &plan).await })
    .drive(safety_ends)
    .settle(|world| async move { Fixture::settles(&world, takes_writes).await })
    .checker(|| Linearizable::new(HISTORY, Register))
    .build()
}

async fn boot(node: Node<SimRuntime>, plan: &Plan) -> Result<(), TestError> {
    // Retry if a disk fault makes the start fail.
    while let Err(error) = start(node.clone(), plan).await {
        node.runtime().note(error.to_string());
        node.runtime().sleep(AGAIN).await;
    }
    Ok(())
}

async fn start(node: Node<SimRuntime>, plan: &Plan) -> Result<(), TestError> {
    let locker = LockClient {
        implementation: LockImpl::Library,
        ttl: TTL,
        hold_max: 250,
        looks: true,
        // A paused holder may not notice that it has lost its lock.
        strict: false,
    };
    let fixture = Fixture::new(node, plan);
    let (locks, writes) = (fixture.coordinator.clone(), fixture.coordinator.clone());
    let clients = vec![
        ChildSpec::worker("player", move |context| {
            locker.run(context, "player", locks.clone())
        }),
        ChildSpec::worker("client", move |context| {
            let store: Store = writes.store().clone();
            client(
                context,
                "client".to_owned(),
                Registers::new(store, ClientBehavior::Correct),
            )
        }),
    ];
    fixture.run(clients).await
}

async fn takes_writes(coordinator: Coordinator<SimRuntime>) -> bool {
    coordinator.store().put("settled", "1").await.is_ok()
}

//! The store engine contract, one case per seed, for the in-memory, Raft and etcd engines.

use std::sync::Arc;
use std::time::Duration;

use steadfast::process::{ExitReason, Node};
use steadfast::runtime::NodeId;
use steadfast::store::contract::{Harness, cases, quota_cases};
use steadfast::store::etcd::EtcdOptions;
use steadfast::store::{Limits, LocalOptions, LocalStore, RaftOptions, RaftStore, Store};
use steadfast::supervision::{Strategy, Supervisor, SupervisorRef, SupervisorSpec};
use steadfast_sim::etcd::Member;
use steadfast_sim::{Scenario, SimRuntime, Simulated as _, TestError, World};

use crate::common::panics;
use crate::store::workload::{MEMBER, RESPONSES, connect_etcd};

const NODE: NodeId = NodeId(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Engine {
    Local,
    Etcd,
    Raft,
}

const ENGINES: [Engine; 3] = [Engine::Local, Engine::Etcd, Engine::Raft];

/// A node with a supervised store.
struct StoreHarness {
    engine: Engine,
    node: Node,
    supervisor: SupervisorRef,
    store: Store,
}

impl StoreHarness {
    async fn start(node: Node, engine: Engine, quota: usize) -> Result<Self, TestError> {
        let runtime = node.runtime();
        let limits = || Limits::default().history_len_max(150).bytes_max(quota);
        let (child, mut store) = if engine == Engine::Raft {
            let options = RaftOptions::new([NODE])
                .limits(limits())
                .snapshot_after(60, 20);
            let (child, raft) = RaftStore::child_spec(runtime, "store", options);
            (child, raft.store())
        } else {
            LocalStore::child_spec(runtime, "store", LocalOptions::default().limits(limits()))
        };
        let mut spec = SupervisorSpec::new(Strategy::RestForOne)
            .intensity(100, Duration::from_secs(1))
            .child(child);
        if engine == Engine::Etcd {
            spec = spec.child(Member::child_spec(runtime, "etcd", store, MEMBER));
            let options = EtcdOptions::default().limits(limits());
            store = connect_etcd(runtime, &[NODE], RESPONSES, options)?;
        }
        let supervisor = Supervisor::start(&node, "stores", spec).await?;
        Ok(Self {
            engine,
            node,
            supervisor,
            store,
        })
    }
}

impl Harness for StoreHarness {
    type Clock = SimRuntime;

    async fn store(&self) -> Store {
        self.store.clone()
    }

    fn clock(&self) -> SimRuntime {
        self.node.simulator().clone()
    }

    async fn depose(&self) {
        let child = self.supervisor.which_child("store").await;
        let process = child.expect("the supervisor runs").process;
        let process = process.expect("the store runs");
        self.node.kill(process);
        assert_ne!(self.node.exited(process).await, ExitReason::Normal);
    }

    fn ttl(&self) -> Duration {
        Duration::from_millis(match self.engine {
            Engine::Local => 200,
            Engine::Etcd => 1_000,
            Engine::Raft => 2_000,
        })
    }

    fn slack(&self) -> Duration {
        Duration::from_millis(match self.engine {
            Engine::Local => 10,
            Engine::Etcd => 200,
            Engine::Raft => 500,
        })
    }
}

/// Builds the scenario.
pub(crate) fn scenario() -> Arc<dyn Scenario> {
    panics::builder(
        "store_contract",
        "conformance of the in-memory, Raft and etcd engines to the store contract",
    )
    .plan(|plan| {
        plan.topology.nodes = 1;
        plan.limits.safety = Duration::from_secs(120);
    })
    .drive(drive)
    .ends_with_drive(true)
    .drive_must_end(true)
    .build()
}

async fn drive(world: World) -> Result<(), TestError> {
    let default = Limits::default().bytes_max;
    let mut cases = Vec::from_iter(cases().into_iter().map(|case| (case, default)));
    cases.extend(quota_cases().into_iter().map(|case| (case, 1 << 20)));
    let seed = world.plan().seed as usize;
    let engine = ENGINES[seed % ENGINES.len()];
    let (case, quota) = &cases[seed / ENGINES.len() % cases.len()];
    let harness =
        StoreHarness::start(world.node(NODE).ok_or("n1 is down")?, engine, *quota).await?;
    let result = case.run(Arc::new(harness)).await;
    result.map_err(|broken| {
        format!("{engine:?}, {}: {} But: {broken}", case.id(), case.claim()).into()
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::common::assert_passes;

    /// Number of schedules per case.
    const SCHEDULES: usize = 5;

    #[test]
    fn local_store_satisfies_the_contract_in_simulation() {
        let runs = 0..cases::<StoreHarness>().len() * SCHEDULES;
        assert_passes(&*scenario(), runs.map(|run| (run * ENGINES.len()) as u64));
    }

    #[test]
    fn etcd_engine_satisfies_the_contract_in_simulation() {
        let runs = 0..cases::<StoreHarness>().len();
        let seeds = runs.map(|run| (run * ENGINES.len() + 1) as u64);
        assert_passes(&*scenario(), seeds);
    }

    #[test]
    fn every_engine_satisfies_the_contract_of_a_full_store() {
        let first = cases::<StoreHarness>().len() * ENGINES.len();
        let runs = quota_cases::<StoreHarness>().len() * ENGINES.len();
        assert_passes(&*scenario(), (first..first + runs).map(|seed| seed as u64));
    }
}

//! The registry backed by a replicated store: errors in a minority.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use steadfast::process::{Node, ProcessId, ProcessSpec};
use steadfast::registry::consistent::{Consistent, ConsistentConfig};
use steadfast::registry::{Keys, Registration, Registry, RegistryError};
use steadfast::runtime::{Identity as _, NodeId};
use steadfast::store::{RaftOptions, RaftStore};
use steadfast::supervision::{Strategy, Supervisor, SupervisorSpec};
use steadfast_sim::fault::{Episode, Fault, Start, Target};
use steadfast_sim::{SimRuntime, TestError, World};

use crate::conformance::harness::{SECOND, assert_matches};

/// Timeout for a change.
const LIMIT: Duration = Duration::from_secs(3);
const NODES: u32 = 3;

/// The registry of each node.
type Registries = Mutex<BTreeMap<NodeId, Registry<SimRuntime>>>;

async fn boot(node: Node<SimRuntime>) -> Result<(), TestError> {
    let runtime = node.runtime();
    let options = RaftOptions::new((1..=NODES).map(NodeId));
    let (child, raft) = RaftStore::child_spec(runtime, "store", options);
    let mut config = ConsistentConfig::default();
    config.answer_limit = SECOND;
    let mut made = None;
    let registry = Registry::with_backend(&node, "names", |host| {
        let backend = Consistent::new(host, runtime, config).unwrap();
        made.insert(backend).clone()
    });
    let registry = registry.with_limit(LIMIT);
    registry.open_scope("services", Keys::Unique).await?;
    let session = made.ok_or("it was made")?;
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .child(child)
        .child(session.child_spec("session", raft.store()));
    Supervisor::start(&node, "top", spec).await?;
    let all = runtime.shared_state::<Registries>();
    let mut all = all.lock().unwrap_or_else(PoisonError::into_inner);
    all.insert(runtime.node(), registry);
    Ok(())
}

/// Registers a fresh process of a node.
async fn register(world: &World, node: u32, name: &str) -> Result<ProcessId, RegistryError> {
    let node = NodeId(node);
    let all = world.shared_state::<Registries>();
    let registry = {
        let all = all.lock().unwrap_or_else(PoisonError::into_inner);
        all[&node].clone()
    };
    let idle = |_context| std::future::pending::<()>();
    let process = registry
        .node()
        .start(ProcessSpec::new("holder"), idle)
        .unwrap();
    let registration = Registration::new("services", name, process);
    registry.register(registration).await.map(|_| process)
}

#[test]
fn minority_times_out_while_the_majority_stays_available() {
    let cut = Episode {
        fault: Fault::Cut { in_flight: true },
        target: Target::Between {
            left: vec![NodeId(1), NodeId(2)],
            right: vec![NodeId(3)],
        },
        start: Start::At(SECOND * 3),
        duration: Some(SECOND * 5),
    };
    steadfast_sim::test("b35")
        .nodes(NODES)
        .seeds(0..2)
        .plan(|plan| plan.limits.safety = SECOND * 20)
        .faults(move |_| vec![cut.clone()])
        .boot(boot)
        .run(|world| async move {
            let before = register(&world, 3, "before").await?;
            world.sleep_until(SECOND * 4).await;
            let start = world.time();
            let rejected = register(&world, 3, "k").await;
            assert_matches!(rejected, Err(RegistryError::Unavailable { .. }));
            assert!(world.time() <= start + LIMIT);
            // A leader in the minority has to be replaced first.
            let mut holder = register(&world, 1, "k").await;
            while holder.is_err() && world.time() < SECOND * 7 {
                holder = register(&world, 1, "k").await;
            }
            let holder = holder?;
            let key = steadfast::registry::RegistryKey::new("services", "k");
            let taken = RegistryError::AlreadyRegistered { key, holder };
            assert_eq!(register(&world, 2, "k").await, Err(taken.clone()));
            world.sleep_until(SECOND * 12).await;
            assert_eq!(register(&world, 3, "k").await, Err(taken));
            // The minority keeps its registrations.
            let key = steadfast::registry::RegistryKey::new("services", "before");
            let taken = RegistryError::AlreadyRegistered {
                key,
                holder: before,
            };
            assert_eq!(register(&world, 1, "before").await, Err(taken));
            Ok(())
        });
}

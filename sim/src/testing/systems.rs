//! Complete systems in a simulated test, configured as in production.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use steadfast::process::Node;
use steadfast::runtime::{Clock as _, Identity as _, Incarnation, NodeId};
use steadfast::{System, SystemBuilder, SystemError};

use crate::plan::Plan;
use crate::runtime::SimRuntime;
use crate::scenario::TestError;
use crate::world::World;

/// The delay before a failed start is retried.
const RESTART_DELAY: Duration = Duration::from_secs(1);

pub(super) type Service = dyn Fn(SystemBuilder) -> SystemBuilder + Send + Sync;

/// The most recently started system of each node in a run.
#[derive(Default)]
struct Systems(Mutex<BTreeMap<NodeId, (Incarnation, System)>>);

/// Starts a node's system as described in [`Test::system`](super::Test::system).
pub(super) async fn start(
    node: Node<SimRuntime>,
    plan: Arc<Plan>,
    service: Arc<Service>,
) -> Result<(), TestError> {
    let runtime = node.runtime();
    let nodes = plan.topology.nodes;
    loop {
        let mut builder = System::builder().id(runtime.node().0);
        if nodes > 1 {
            builder = builder.nodes(1..=nodes);
        }
        match service(builder).start_on(&node).await {
            Ok(system) => {
                let systems = runtime.shared_state::<Systems>();
                let mut systems = systems.0.lock().unwrap_or_else(PoisonError::into_inner);
                systems.insert(runtime.node(), (runtime.incarnation(), system));
                return Ok(());
            }
            Err(error @ SystemError::Start { .. }) if !plan.episodes.is_empty() => {
                runtime.note(format!("{} is started again: {error}", runtime.node()));
                runtime.sleep(RESTART_DELAY).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

impl World {
    /// Waits until the node is up and its system has started, and returns the system.
    /// Requires [`Test::system`](crate::Test::system).
    ///
    /// The node may crash at any time, after which calls to its system may never return.
    /// Wrap them in [`within`](Self::within).
    ///
    /// # Cancel safety
    ///
    /// Dropping the future has no effect.
    pub async fn system(&self, node: NodeId) -> System {
        let systems = self.shared_state::<Systems>();
        loop {
            let started = {
                let systems = systems.0.lock().unwrap_or_else(PoisonError::into_inner);
                systems.get(&node).cloned()
            };
            if let Some((incarnation, system)) = started
                && self.is_up(node)
                && self.incarnation(node) == Some(incarnation)
            {
                return system;
            }
            self.sleep(Self::POLL_INTERVAL).await;
        }
    }
}

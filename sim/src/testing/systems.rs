//! Complete systems in a simulated test, configured as in production.

use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use steadfast::collections::SortedMap;
use steadfast::process::Node;
use steadfast::runtime::{Clock as _, Identity as _, Incarnation, NodeId};
use steadfast::{System, SystemBuilder, SystemError};

use crate::plan::Plan;
use crate::run::runtime::{Recovered, SimRuntime};
use crate::run::{TestError, World};

/// The delay before a failed start is retried.
const RESTART_DELAY: Duration = Duration::from_secs(1);

pub(super) type Configure = dyn Fn(NodeId, SystemBuilder) -> SystemBuilder + Send + Sync;

/// The most recently started system of each node in a run.
#[derive(Default)]
struct Systems(Mutex<SortedMap<NodeId, (Incarnation, System)>>);

impl Systems {
    fn insert(&self, runtime: &SimRuntime, system: System) {
        let mut systems = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        systems.insert(runtime.node(), (runtime.incarnation(), system));
    }

    fn get(&self, node: NodeId) -> Option<(Incarnation, System)> {
        let systems = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        systems.get(&node).cloned()
    }
}

/// Starts a node's system as described in [`Test::system`](super::Test::system).
pub(super) async fn start(
    node: Node<SimRuntime>,
    plan: Arc<Plan>,
    service: Arc<Configure>,
) -> Result<(), TestError> {
    let runtime = node.runtime();
    let nodes = plan.topology.nodes;
    loop {
        let mut builder = System::builder().id(runtime.node().0);
        if nodes > 1 {
            builder = builder.nodes(1..=nodes);
        }
        match service(runtime.node(), builder).start_on(&node).await {
            Ok(system) => {
                let systems = runtime.shared_state::<Systems>();
                systems.insert(runtime, system);
                if !plan.episodes.is_empty() {
                    install_probe(runtime, &systems);
                }
                return Ok(());
            }
            Err(error @ SystemError::Start { .. }) if !plan.episodes.is_empty() => {
                runtime.note(format!("{} is started again: {error}", runtime.node()));
                // The debug format includes the causes.
                let error = Some(format!("{error:?}"));
                runtime
                    .0
                    .shared
                    .lock()
                    .node_mut(runtime.node())
                    .program
                    .last_error = error;
                runtime.sleep(RESTART_DELAY).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// Lets the recovery check detect that the node's system has given up.
fn install_probe(runtime: &SimRuntime, systems: &Arc<Systems>) {
    let (node, systems) = (runtime.node(), Arc::downgrade(systems));
    let probe = move || {
        let (_, system) = systems.upgrade()?.get(node)?;
        let ended = pin!(system.ended()).poll(&mut Context::from_waker(Waker::noop()));
        match ended {
            Poll::Ready(Err(error)) => Some(format!("{error:?}")),
            Poll::Ready(Ok(())) | Poll::Pending => None,
        }
    };
    let now = runtime.0.shared.now();
    let mut state = runtime.0.shared.lock();
    let program = &mut state.node_mut(node).program;
    let service = program.service.as_ref();
    if service.is_some_and(|it| !it.may_fail && it.recovered == Recovered::BootedAndRunning) {
        program.undisturbed_since = now;
        program.probe = Some(Arc::new(probe));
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
            if let Some((incarnation, system)) = systems.get(node)
                && self.is_up(node)
                && self.incarnation(node) == Some(incarnation)
            {
                return system;
            }
            self.sleep(Self::POLL_INTERVAL).await;
        }
    }
}

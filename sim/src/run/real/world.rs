//! A node process's part of the world, for code written against the simulator.
//!
//! Scenarios use a [`SimRuntime`] and a [`World`](crate::World), which contain madsim
//! handles. Here the handles are created but never run, and a [`RealNode`] performs their
//! work.

use std::sync::Arc;
use std::thread;

use madsim::Config;
use madsim::runtime::{Handle, Runtime};
use madsim::time::TimeHandle;
use steadfast::process::Node;
use steadfast::runtime::NodeId;

use super::protocol::NodeConfig;
use crate::plan::Plan;
use crate::run::runtime::{
    Backend, ForwardingChecker, Journal, NodeInstance, RealNode, Reporter, Shared, SimRuntime,
    State,
};
use crate::trace::Capture;

/// A world in which only this process's node is up.
pub(super) struct RealWorld {
    pub(super) real: Arc<RealNode>,
    pub(super) shared: Arc<Shared>,
    pub(super) instance: Arc<NodeInstance>,
    pub(super) processes: Node<SimRuntime>,
}

impl RealWorld {
    /// Creates the world of a node that is starting.
    pub(super) fn new(
        config: &NodeConfig,
        real: Arc<RealNode>,
        reporter: Arc<Reporter>,
    ) -> Option<Self> {
        // The node sees only its own remaining operations.
        let plan = Plan {
            operations: config.operations.clone(),
            ..config.plan.clone()
        };
        let (shared, handle) = idle_simulation(plan, real.clone(), reporter, config.node)?;
        let now = shared.now();
        let instance = {
            let mut state = shared.lock();
            state.node_mut(config.node).incarnation = config.incarnation.0.saturating_sub(1);
            let incarnation = state.begin_incarnation(now, config.node);
            NodeInstance::new(config.node, incarnation, shared.clone(), handle)
        };
        let instance = Arc::new(instance);
        let processes = Node::new(SimRuntime(instance.clone()));
        shared.lock().install(now, &instance, processes.clone());
        // Use the machine's clock.
        instance.set_clock_offset(None);
        Some(Self {
            real,
            shared,
            instance,
            processes,
        })
    }
}

/// Creates the world of a simulation that never runs, and the madsim handle of one node.
fn idle_simulation(
    plan: Plan,
    real: Arc<RealNode>,
    reporter: Arc<Reporter>,
    node: NodeId,
) -> Option<(Arc<Shared>, madsim::runtime::NodeHandle)> {
    let journal = Journal::new(
        Capture::Nothing,
        u64::MAX,
        vec![Box::new(ForwardingChecker(reporter))],
    );
    // Use a separate thread, because madsim intercepts time and randomness on its thread.
    let thread = thread::Builder::new().spawn(move || {
        let runtime = Runtime::with_seed_and_config(0, Config::default());
        let hosts = 0..=plan.topology.nodes;
        let ids: Vec<_> = hosts.map(|_| runtime.create_node().build().id()).collect();
        let made = runtime.block_on(async {
            let time = TimeHandle::current();
            let state = State::new(
                &plan,
                crate::SimulationModel::default().into(),
                journal,
                &time,
                &ids,
            );
            let shared = Arc::new(Shared::new(Arc::new(plan), Backend::Real(real), state));
            let id = *ids.get((node.0 as usize).checked_sub(1)?)?;
            Some((shared, Handle::current().get_node(id)?))
        });
        // The handles refer to the runtime for the lifetime of the process.
        std::mem::forget(runtime);
        made
    });
    thread.ok()?.join().ok()?
}

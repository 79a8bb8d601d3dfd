//! The supervision tree of a registry: the backend's driver, the health monitor and the agent that
//! follows the cluster.

use std::sync::Arc;
use std::time::Duration;

use super::registry::Registry;
use super::{cluster, monitor};
use crate::event::{HealthStatus, SupervisionEvent};
use crate::process::{Context, ExitReason, Node};
use crate::supervision::{
    ChildSpec, Listener, RestartGroupError, StartChildError, Strategy, SupervisorRef,
    SupervisorSpec,
};
use crate::sync::Mutex;

/// The IDs of the driver supervisors. One supervises the active backend's driver. The other
/// is created when a new backend needs its driver before activation; from then on the two
/// alternate.
const GROUPS: [&str; 2] = ["driver", "second driver"];

struct State {
    /// The driver of the active backend.
    driver: Option<ChildSpec>,
    /// The index in [`GROUPS`] of the active driver's supervisor.
    group: usize,
    /// The driver of a backend that is about to become active.
    next: Option<ChildSpec>,
    /// The currently running top supervisor.
    top: Option<SupervisorRef>,
    /// The driver supervisors, by group.
    driver_supervisors: [Option<SupervisorRef>; 2],
}

/// The child specs and supervisors of a registry.
pub(super) struct SupervisionTree {
    state: Mutex<State>,
    /// The kind of the backend at the monitor's last check, and its status. Without them, a
    /// restarted monitor would not report a recovery.
    pub(super) health: Mutex<Option<(&'static str, HealthStatus)>>,
}

impl SupervisionTree {
    pub(super) fn new(driver: Option<ChildSpec>) -> Arc<Self> {
        let state = Mutex::new(State {
            driver,
            group: 0,
            next: None,
            top: None,
            driver_supervisors: [None, None],
        });
        Arc::new(Self {
            state,
            health: Mutex::default(),
        })
    }

    /// Returns `true` if the top supervisor is running.
    pub(super) fn is_running(&self, node: &Node) -> bool {
        let state = self.state.lock();
        let top = state.top.as_ref();
        top.is_some_and(|top| node.is_alive(top.id()))
    }

    /// Sets the driver for the next start. Returns `true` if a restart is needed to apply
    /// it.
    pub(super) fn set_driver(&self, driver: Option<ChildSpec>) -> bool {
        let mut state = self.state.lock();
        let needed = driver.is_some() || state.driver.is_some();
        state.driver = driver;
        needed
    }

    /// Stops the previous driver, if any, and starts the configured one.
    pub(super) async fn restart_driver(&self, limit: Duration) -> Result<(), RestartGroupError> {
        let (top, group) = {
            let state = self.state.lock();
            (state.top.clone(), GROUPS[state.group])
        };
        match top {
            Some(top) => top.with_limit(limit).restart_group(group).await,
            None => Ok(()),
        }
    }

    /// Like [`restart_driver`](Self::restart_driver), but does not wait: sends an exit
    /// signal to the driver's supervisor, which is then restarted.
    pub(super) fn request_driver_restart(&self, node: &Node) {
        let supervisor = {
            let state = self.state.lock();
            state.driver_supervisors[state.group].clone()
        };
        if let Some(supervisor) = supervisor {
            node.exit(supervisor.id(), &ExitReason::SHUTDOWN);
        }
    }

    /// Records that the backend whose driver was started alongside the previous one is
    /// active.
    pub(super) fn promote_next_driver(&self) {
        let mut state = self.state.lock();
        state.driver = state.next.take();
        state.group = 1 - state.group;
    }

    /// Stops the inactive backend's driver, if any. On timeout, the next switch finishes
    /// the job; the backend is retired, so its driver is idle until then.
    ///
    /// # Cancel safety
    ///
    /// Cancellation has the same effect as a timeout.
    pub(super) async fn stop_other_driver(&self, limit: Duration) {
        let (top, other) = {
            let mut state = self.state.lock();
            state.next = None;
            (state.top.clone(), GROUPS[1 - state.group])
        };
        if let Some(top) = top.map(|top| top.with_limit(limit))
            && top.terminate_child(other).await.is_ok()
        {
            // The child is not restarted even if the deletion fails.
            drop(top.delete_child(other).await);
        }
    }
}

impl State {
    /// Returns the driver that runs in a group.
    fn driver_of(&self, group: usize) -> Option<ChildSpec> {
        if group == self.group {
            self.driver.clone()
        } else {
            self.next.clone()
        }
    }
}

/// See [`Registry::child_spec`].
pub(super) fn child_spec(registry: Registry) -> ChildSpec {
    let name = registry.name().clone();
    ChildSpec::supervisor_with(name, move || supervisor_spec(&registry).into())
}

/// Returns the spec of the top supervisor with its current children.
pub(super) fn supervisor_spec(registry: &Registry) -> SupervisorSpec {
    let spec = SupervisorSpec::new(Strategy::OneForOne)
        .intensity(5, Duration::from_secs(10))
        .listener(Arc::new(TopListener(registry.tree.clone())))
        .child(driver_supervisor_spec(registry, 0));
    let monitor = registry.config.monitor.clone();
    let monitor = monitor.map(|monitor| {
        let registry = registry.clone();
        ChildSpec::worker("monitor", move |context| {
            monitor::run(context, registry.clone(), monitor.clone())
        })
    });
    let peers = registry.shared.peers.get().cloned();
    let agent = peers.map(|peers| cluster::child_spec(registry.clone(), peers));
    monitor
        .into_iter()
        .chain(agent)
        .fold(spec, SupervisorSpec::child)
}

/// Returns the spec of a driver's supervisor.
fn driver_supervisor_spec(registry: &Registry, group: usize) -> ChildSpec {
    // This clone keeps the registry alive after all other handles are dropped.
    let registry = registry.clone();
    ChildSpec::supervisor_with(GROUPS[group], move || {
        // Capture the whole registry, not just the field in use.
        let registry = &registry;
        let driver = registry.tree.state.lock().driver_of(group);
        // A driver may need the store, for which a system waits longer than a registry alone.
        let peers = registry.shared.peers.get();
        let start_limit = peers.map_or(Duration::ZERO, |peers| peers.start_limit);
        let driver = driver.map(|driver| driver.acknowledged_at_least(start_limit));
        let spec = SupervisorSpec::new(Strategy::OneForOne)
            .intensity(5, Duration::from_secs(10))
            .listener(Arc::new(DriverListener {
                tree: registry.tree.clone(),
                group,
            }));
        driver.into_iter().fold(spec, SupervisorSpec::child).into()
    })
}

/// Starts the driver of a backend that is about to become active, alongside the active
/// driver.
///
/// # Cancel safety
///
/// Dropping the future may leave it running until the next
/// [`stop_other_driver`](SupervisionTree::stop_other_driver).
pub(super) async fn start_next_driver(
    registry: &Registry,
    driver: ChildSpec,
    limit: Duration,
) -> Result<(), StartChildError> {
    let tree = &registry.tree;
    tree.stop_other_driver(limit).await;
    let (top, other) = {
        let mut state = tree.state.lock();
        state.next = Some(driver);
        (state.top.clone(), 1 - state.group)
    };
    match top.map(|top| top.with_limit(limit)) {
        Some(top) => {
            let started = top
                .start_child(driver_supervisor_spec(registry, other))
                .await;
            started.map(drop)
        }
        None => Ok(()),
    }
}

/// A listener that records the handle of the top supervisor.
struct TopListener(Arc<SupervisionTree>);

impl Listener for TopListener {
    fn on_start(&self, _context: &Context, supervisor: &SupervisorRef) {
        let mut state = self.0.state.lock();
        state.top = Some(supervisor.clone());
        // It starts with one group, which runs the active backend's driver.
        state.group = 0;
        state.next = None;
    }

    fn on_event(&self, _context: &Context, _event: &SupervisionEvent) {}
}

/// A listener that records the handle of a driver's supervisor.
struct DriverListener {
    tree: Arc<SupervisionTree>,
    group: usize,
}

impl Listener for DriverListener {
    fn on_start(&self, _context: &Context, supervisor: &SupervisorRef) {
        self.tree.state.lock().driver_supervisors[self.group] = Some(supervisor.clone());
    }

    fn on_event(&self, _context: &Context, _event: &SupervisionEvent) {}
}

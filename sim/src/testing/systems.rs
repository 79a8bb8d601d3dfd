//! Complete systems in a simulated test, configured as in production.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use steadfast::__private::system::{stop_within, with_own_disk};
use steadfast::process::Node;
use steadfast::runtime::{Clock as _, Identity as _, Incarnation, NodeId};
use steadfast::{System, SystemBuilder, SystemConfig, SystemError};
use steadfast_base::__private::Mutex;
use xxhash_rust::xxh3::xxh3_128;

use crate::Simulated as _;
use crate::run::isolation::{Ending, RelayError, Separation, isolate, relay_with_digest};
use crate::run::runtime::ownership::{Observation, observe_in_rehearsal};
use crate::run::runtime::{ManagedSystem, Recovered, SimRuntime, SystemStop};
use crate::run::{BoxFuture, Quiet, TestError, World, catch, error_chain};

/// The delay before a failed start is retried.
const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The time limit for reading the configurations of all nodes.
const CONFIGURATION_LIMIT: Duration = Duration::from_secs(60);

pub(super) type Configure = dyn Fn(NodeId, SystemBuilder) -> SystemBuilder + Send + Sync;

/// The most recently started system of each node in a run.
#[derive(Default)]
struct Systems(Mutex<BTreeMap<NodeId, (Incarnation, System)>>);

impl Systems {
    fn insert(&self, runtime: &SimRuntime, system: System) {
        let mut systems = self.0.lock();
        systems.insert(runtime.node(), (runtime.incarnation(), system));
    }

    fn get(&self, node: NodeId) -> Option<(Incarnation, System)> {
        let systems = self.0.lock();
        systems.get(&node).cloned()
    }
}

fn configure(service: &Configure, node: NodeId, nodes: u32) -> SystemBuilder {
    let mut builder = with_own_disk(System::builder()).id(node.0);
    if nodes > 1 {
        builder = builder.nodes(1..=nodes);
    }
    service(node, builder)
}

/// Returns the longest session TTL of the nodes that have a store, or the default if the service can
/// be configured only in a simulation.
pub(super) fn session_ttl(name: &str, service: &Configure, nodes: u32) -> Option<Duration> {
    let default = Some(SystemConfig::default().session_ttl);
    let of_node = |node| {
        let mut ttl = None;
        drop(configure(service, NodeId(node), nodes).configure(|config| {
            ttl = config.store.is_some().then_some(config.session_ttl);
        }));
        ttl
    };
    let longest = || {
        let _quiet = Quiet::new();
        catch(|| (1..=nodes).filter_map(of_node).max()).unwrap_or(default)
    };
    // The runs must not inherit the function's changes to statics. On threads, they share them anyway.
    let ttl = relay_with_digest(xxh3_128(name.as_bytes()), |separation| match separation {
        Separation::Process => match isolate(CONFIGURATION_LIMIT, longest) {
            Ok(Ending::Returned(ttl)) => ttl,
            Ok(_) | Err(_) => default,
        },
        Separation::Thread => longest(),
    });
    match ttl {
        Ok(ttl) => ttl,
        Err(error @ RelayError::OtherCase { .. }) => panic!("{error}"),
        Err(error) => panic!("the configuration could not be read: {error}"),
    }
}

/// Starts a node's system as described in [`Test::system`](super::Test::system), unless
/// the node belongs to a host.
pub(super) async fn start(node: Node, service: Arc<Configure>) -> Result<(), TestError> {
    let runtime = node.simulator();
    let nodes = runtime.0.shared.cluster_size();
    if runtime.node().0 > nodes {
        return Ok(());
    }
    let has_faults = || runtime.0.shared.lock().injector.has_episodes();
    loop {
        let builder = configure(&*service, runtime.node(), nodes);
        match builder.start_on(&node).await {
            Ok(system) => {
                let systems = runtime.shared_state::<Systems>();
                let managed = Managed {
                    systems: Arc::downgrade(&systems),
                    node: runtime.node(),
                    stop_limit: system.config().stop_limit,
                };
                systems.insert(runtime, system);
                manage(runtime, managed);
                return Ok(());
            }
            Err(error @ SystemError::Start { .. }) if has_faults() => {
                runtime.note(format!("{} is started again: {error}", runtime.node()));
                // The debug format includes the causes.
                let error = Some(format!("{error:?}"));
                let shared = &runtime.0.shared;
                shared.lock().node_mut(runtime.node()).program.last_error = error;
                runtime.sleep(RESTART_DELAY).await;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// A reference to a node's system. It is weak, because the world's lock is held when it is dropped.
struct Managed {
    systems: Weak<Systems>,
    node: NodeId,
    stop_limit: Duration,
}

impl Managed {
    fn system(&self) -> Option<System> {
        let (_, system) = self.systems.upgrade()?.get(self.node)?;
        Some(system)
    }
}

impl ManagedSystem for Managed {
    fn end(&self) -> Option<Result<(), String>> {
        let system = self.system()?;
        match pin!(system.ended()).poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => Some(result.map_err(|error| error_chain(&error))),
            Poll::Pending => None,
        }
    }

    fn stop_limit(&self) -> Duration {
        self.stop_limit
    }

    fn stop(&self, limit: Duration) -> BoxFuture<'static, SystemStop> {
        let system = self.system();
        Box::pin(async move {
            let Some(system) = system else {
                return SystemStop {
                    is_in_time: true,
                    result: Ok(()),
                };
            };
            let (is_in_time, result) = stop_within(&system, limit).await;
            let result = result.map_err(|error| error_chain(&error));
            SystemStop { is_in_time, result }
        })
    }
}

/// Hands a system that has started to the simulator.
fn manage(runtime: &SimRuntime, system: Managed) {
    let now = runtime.0.shared.now();
    let mut state = runtime.0.shared.lock();
    state.progress.must_check_systems = true;
    let program = &mut state.node_mut(runtime.node()).program;
    let service = program.service.as_ref();
    if service.is_some_and(|service| service.recovered == Recovered::BootedAndRunning) {
        program.undisturbed_since = now;
    }
    program.system = Some(Arc::new(system));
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
        observe_in_rehearsal(&self.shared(), Observation::NodeUsed(node));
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

//! The service manager of a test's nodes: it restarts programs that fail, and detects the
//! ones that do not recover after the faults have healed.
//!
//! This recovery check ends a test: it heals all faults, and fails if a program stays down with
//! an error. A permanent fault is never healed earlier for a waiting client, because that would
//! hide a lack of fault tolerance.

use std::sync::Arc;
use std::time::Duration;

use steadfast_base::label::Label;
use steadfast_base::runtime::{BoxFuture, NodeId};

use crate::run::injector::NodeFaults;
use crate::run::runtime::state::NodeState;
use crate::run::runtime::{QueuedEvent, SimRuntime, State, nanoseconds};

/// The time that a restarted program must run without faults to count as recovered.
const PROBATION: Duration = Duration::from_secs(2);

/// The time allowed for all programs to recover. It exceeds the default start timeout of a
/// system, so that a failed start reports its own error.
pub(crate) const RECOVERY_MAX: Duration = Duration::from_secs(90);

/// The maximum number of restarts between two crashes of a node, and the delay before each.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RestartPolicy {
    pub(crate) limit: u32,
    pub(crate) delay: Duration,
    /// Whether the test has not set it, so that it applies only to failures that a fault explains.
    pub(crate) is_default: bool,
}

/// The condition under which a restarted node counts as recovered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Recovered {
    /// At once: the run does not wait for the node.
    Immediately,
    /// Its boot has completed or has lasted for the probation. A boot may run forever.
    Booted,
    /// It has run for the probation.
    Running,
    /// Its boot has completed, and it has then run for the probation.
    BootedAndRunning,
}

/// The settings of the service manager for one node.
#[derive(Debug, Clone)]
pub(crate) struct Service {
    pub(crate) name: Label,
    /// Whether the test allows the program to stay down with an error.
    pub(crate) may_fail: bool,
    /// Whether an error before the first fault fails the run at once.
    pub(crate) fails_early: bool,
    pub(crate) restart: Option<RestartPolicy>,
    pub(crate) recovered: Recovered,
}

impl Service {
    /// Returns `true` if the test has said what is to happen when the program fails.
    pub(crate) fn expects_failures(&self) -> bool {
        self.may_fail || self.restart.is_some_and(|policy| !policy.is_default)
    }

    /// Returns `true` if its system runs for a snapshot. Only that does not wait for a system to recover.
    pub(crate) fn is_of_snapshot(&self) -> bool {
        self.recovered == Recovered::Immediately
    }
}

/// A node's system, which the simulator runs as `SystemBuilder::run` would. Its methods must be
/// called outside the world's lock.
pub(crate) trait ManagedSystem: Send + Sync {
    /// Returns the result of its supervision trees, if one has ended.
    fn end(&self) -> Option<Result<(), String>>;

    /// Returns its configured `stop_limit`.
    fn stop_limit(&self) -> Duration;

    /// Stops it, with the timeout `limit`.
    fn stop(&self, limit: Duration) -> BoxFuture<'static, SystemStop>;
}

/// The result of [`ManagedSystem::stop`].
pub(crate) struct SystemStop {
    pub(crate) is_in_time: bool,
    /// The result that `SystemBuilder::run` would return.
    pub(crate) result: Result<(), String>,
}

/// A scenario's own way to stop a node.
struct StopFunction(Box<dyn Fn(Duration) -> BoxFuture<'static, bool> + Send + Sync>);

impl ManagedSystem for StopFunction {
    fn end(&self) -> Option<Result<(), String>> {
        None
    }

    fn stop_limit(&self) -> Duration {
        Duration::MAX
    }

    fn stop(&self, limit: Duration) -> BoxFuture<'static, SystemStop> {
        let stopping = self.0(limit);
        Box::pin(async move {
            SystemStop {
                is_in_time: stopping.await,
                result: Ok(()),
            }
        })
    }
}

impl SimRuntime {
    /// Makes a graceful stop of this incarnation call `stop` with its timeout, instead of
    /// `Node::stop`. The future returns whether it was in time. `stop` is dropped under the world's
    /// lock, so it must own nothing of the node.
    pub(crate) fn stop_with(
        &self,
        stop: impl Fn(Duration) -> BoxFuture<'static, bool> + Send + Sync + 'static,
    ) {
        let mut state = self.0.shared.lock();
        let program = &mut state.node_mut(self.0.node).program;
        program.system = Some(Arc::new(StopFunction(Box::new(stop))));
    }
}

/// Applies the restart policy to a program that has exited with an error. Returns whether
/// the program stays down although the test does not allow that.
pub(super) fn restart_or_fail(state: &mut State, now: u64, node: NodeId, error: &str) -> bool {
    let NodeState { program, disk, .. } = state.node_mut(node);
    program.last_error = Some(error.to_owned());
    // An exit is a correct reaction, and the crash that ends the fault starts the program again.
    if disk.has_failed {
        return false;
    }
    let service = program.service.as_ref();
    let policy = service.and_then(|service| service.restart);
    let Some(policy) = policy.filter(|policy| program.restarts < policy.limit) else {
        program.has_failed = service.is_none_or(|service| !service.may_fail);
        return program.has_failed;
    };
    let due = now.saturating_add(nanoseconds(policy.delay));
    program.restarts += 1;
    program.restart_at = Some(due);
    state.event_queue.push(now, due, QueuedEvent::PollPhases);
    false
}

/// Returns the nodes whose programs have yet to recover from a crash or an error.
pub(crate) fn recovering(state: &State, now: u64) -> impl Iterator<Item = NodeId> {
    state
        .ids()
        .filter(move |id| is_recovering(state.node(*id), now))
}

fn is_recovering(node: &NodeState, now: u64) -> bool {
    let program = &node.program;
    let Some(service) = program.service.as_ref().filter(|service| !service.may_fail) else {
        return false;
    };
    let will_start = !node.faults.crash.is_empty()
        || node.disk.has_failed
        || program.restart_at.is_some()
        || program.has_given_up && node.instance.is_some();
    let was_restarted =
        node.instance.is_some() && (node.incarnation > 1 || program.last_error.is_some());
    let on_probation = node.faults != NodeFaults::default()
        || now < program.undisturbed_since + nanoseconds(PROBATION);
    let is_unproven = match service.recovered {
        Recovered::Immediately => return false,
        Recovered::Booted => node.booting && on_probation,
        Recovered::Running => on_probation,
        Recovered::BootedAndRunning => node.booting || on_probation,
    };
    will_start || was_restarted && is_unproven
}

/// Returns the first node whose program is down with an error and will not start again.
pub(crate) fn failed(state: &State) -> Option<NodeId> {
    state.ids().find(|id| {
        let node = state.node(*id);
        node.program.has_failed && node.faults.crash.is_empty()
    })
}

/// Describes why a node that [`failed`] or is still [`recovering`] is unavailable.
pub(crate) fn describe_outage(state: &State, node: NodeId) -> String {
    let program = &state.node(node).program;
    let name = program
        .service
        .as_ref()
        .map_or("the program", |service| &service.name);
    let outage = match (program.has_failed, program.restarts) {
        (true, 0) => "exited with an error and stayed down".to_owned(),
        (true, restarts) => format!("exited with an error and used up its restarts ({restarts})"),
        (false, _) => format!("had not recovered {RECOVERY_MAX:?} after all faults healed"),
    };
    let error = program
        .last_error
        .as_deref()
        .unwrap_or("its start did not complete");
    format!("{name} on {node} {outage}: {error}")
}

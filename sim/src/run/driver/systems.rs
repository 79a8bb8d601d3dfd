//! Stops the nodes' systems, and handles those that give up, as `SystemBuilder::run` does.

use std::sync::Arc;
use std::time::Duration;

use steadfast_base::runtime::NodeId;

use crate::fault::Fault;
use crate::run::injector::AFTERMATH;
use crate::run::runtime::ownership::{Problem, Site, report};
use crate::run::runtime::{
    FailsRun, ManagedSystem, NodeInstance, Processes, Recovered, Service, Shared, State,
    SystemStop, begin_stop, program_failed, stop_in_time,
};

/// Returns the timeout of a node's stop: that of the plan, or its system's if that is shorter.
pub(super) fn stop_limit(instance: &NodeInstance) -> Duration {
    let limit = instance.shared.plan.limits.stop;
    let state = instance.shared.lock();
    let program = &state.node(instance.node).program;
    // A snapshot must not depend on the system's limit.
    let is_snapshot = (program.service.as_ref()).is_some_and(Service::is_of_snapshot);
    match &program.system {
        Some(system) if !is_snapshot => limit.min(system.stop_limit()),
        Some(_) | None => limit,
    }
}

/// Stops a node's processes, through its system if it has one. Returns whether they stopped in time.
pub(super) async fn stop_processes(
    instance: &NodeInstance,
    processes: &Processes,
    limit: Duration,
) -> bool {
    let shared = &instance.shared;
    let system = shared.lock().node(instance.node).program.system.clone();
    // If the test has stopped the system itself, it has received the result.
    let Some(system) = system.filter(|system| system.end().is_none()) else {
        return stop_in_time(processes, limit).await;
    };
    let since = shared.now().saturating_sub(AFTERMATH);
    let SystemStop { is_in_time, result } = system.stop(limit).await;
    // A tree that has given up may have been waiting for its other children to stop.
    let result = system.end().unwrap_or(Ok(())).and(result);
    let mut state = shared.lock();
    // Overlapping stops can take the quorum away.
    let faults: Vec<_> = state.injector.faults_since(since).collect();
    if let Err(error) = result
        && (faults.is_empty() || faults == [Fault::Stop])
    {
        report_error(&mut state, instance.node, &error);
    }
    is_in_time
}

fn report_error(state: &mut State, node: NodeId, error: &str) {
    report(
        state,
        Problem::SystemError,
        &Site::named("system"),
        node,
        error,
    );
}

/// If a node's system has given up, returns a task that stops it and ends its program.
pub(super) fn handle_failure(
    shared: &Shared,
    node: NodeId,
) -> Option<impl Future<Output = ()> + Send + use<>> {
    let (instance, system) = watched_system(&shared.lock(), node)?;
    let error = system.end()?.err()?;
    let now = shared.now();
    let mut state = shared.lock();
    let has_fault = state.injector.faults_since(now).next().is_some();
    let had_fault = state.injector.faults_since(0).next().is_some();
    let program = &mut state.node_mut(node).program;
    let service = program.service.as_mut()?;
    let is_expected = service.restart.is_some_and(|policy| !policy.is_default);
    // A snapshot shows no stop or restart of a system, but fails like any other run.
    if service.is_of_snapshot() && (had_fault || is_expected) {
        return None;
    }
    program.has_given_up = true;
    if !had_fault && !is_expected {
        service.restart = None;
        let error = format!(
            "{error}\nif this is expected, add `.restart_on_failure(…)` or `.allow_failure(…)`"
        );
        program_failed(&mut state, now, node, error, FailsRun::Immediately);
        return None;
    }
    if has_fault {
        // A long fault must not use up the restarts.
        program.restarts = 0;
    } else if !is_expected && !state.injector.explains_error(now) {
        report_error(&mut state, node, &error);
    }
    begin_stop(&mut state, now, node);
    let fails = if had_fault {
        FailsRun::AtRecovery
    } else {
        FailsRun::Immediately
    };
    Some(async move {
        // Like `run`, report the error of the tree instead of that of the stop.
        drop(system.stop(stop_limit(&instance)).await);
        if instance.is_alive() {
            let now = instance.shared.now();
            program_failed(&mut instance.shared.lock(), now, node, error, fails);
        }
    })
}

/// Returns a node's running system, unless the test tolerates its failure.
fn watched_system(
    state: &State,
    node: NodeId,
) -> Option<(Arc<NodeInstance>, Arc<dyn ManagedSystem>)> {
    let program = &state.node(node).program;
    let service = program.service.as_ref()?;
    let is_watched = matches!(
        service.recovered,
        Recovered::BootedAndRunning | Recovered::Immediately
    );
    if !is_watched || service.may_fail || program.has_given_up || program.is_stopping {
        return None;
    }
    let instance = state.node(node).instance.clone()?;
    Some((instance, program.system.clone()?))
}

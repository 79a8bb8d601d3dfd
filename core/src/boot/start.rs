//! Starting the services of a node.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use super::checker;
use super::error::{BootError, BootSpecError};
use super::handle::BootRef;
use super::health::{HealthCheck, Thresholds};
use super::service_table::{ServiceOptions, ServiceTable};
use super::shared_state::{ServicesListener, SharedState, TopListener};
use super::spec::{BootSpec, ServiceSpec};
use crate::label::Label;
use crate::process::{ExitReason, Node};
use crate::runtime::BoxFuture;
use crate::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions};
use crate::supervision::{
    ChildSpec, Restart, RestartLimit, StartError, Strategy, Supervisor, SupervisorSpec,
};

/// Starts the services of a node in order, restarts those that fail, and stops them in
/// reverse.
///
/// The processes of a boot:
///
/// ```text
/// boot
/// ├─ services   the services, in start order, restarted with what they depend on
/// ├─ checks     the runs of health checks, as tasks
/// └─ health     one process for each service that has a check
/// ```
#[derive(Debug)]
pub enum Boot {}

impl Boot {
    /// Starts a top-level boot, and returns once all services have started in order.
    ///
    /// # Errors
    ///
    /// See [`BootError`]. On error, no process is left running.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future stops the services already started, in reverse order.
    pub async fn start(
        node: &Node,
        name: impl Into<Label>,
        spec: BootSpec,
    ) -> Result<BootRef, BootError> {
        let shared = start(node.clone(), name.into(), spec).await?;
        Ok(BootRef::new(shared))
    }

    /// Returns the child spec and the handle of a boot nested under another supervisor. The
    /// child's start completes once all services have started, and fails if any of them
    /// fails.
    ///
    /// # Errors
    ///
    /// See [`BootSpecError`].
    pub fn child_spec(
        id: impl Into<Label>,
        spec: BootSpec,
    ) -> Result<(ChildSpec, BootRef), BootSpecError> {
        let (spec, shared) = build_tree(spec)?;
        let child = ChildSpec::supervisor(id, spec);
        Ok((child, BootRef::new(shared)))
    }
}

fn start(
    node: Node,
    name: Label,
    spec: BootSpec,
) -> BoxFuture<'static, Result<Arc<SharedState>, BootError>> {
    Box::pin(async move {
        let (spec, shared) = build_tree(spec)?;
        let started = Supervisor::start(&node, name, spec).await;
        let failed = shared.with_table(|table| table.failed().cloned());
        match (started, failed) {
            (Ok(_), _) => Ok(shared),
            (Err(StartError::Invalid(error)), _) => Err(BootSpecError::from(error).into()),
            (Err(StartError::Spawn(error)), _) => Err(error.into()),
            (Err(StartError::ChildFailed { .. } | StartError::Exited(_)), Some(failed)) => {
                let (service, reason) = failed;
                Err(BootError::ServiceFailed { service, reason })
            }
            (Err(StartError::ChildFailed { reason, .. } | StartError::Exited(reason)), None) => {
                Err(BootError::Ended(reason))
            }
            // Not expected: the supervisor has no init function that could decline.
            (Err(error @ StartError::Ignored), _) => {
                Err(BootError::Ended(ExitReason::error(&error)))
            }
        }
    })
}

/// Builds the supervision tree of a boot.
fn build_tree(spec: BootSpec) -> Result<(SupervisorSpec, Arc<SharedState>), BootSpecError> {
    let plan = spec.check()?;
    let declared = spec.services.into_iter();
    let mut declared: BTreeMap<_, _> = declared
        .map(|service| (service.name().clone(), service))
        .collect();
    let ordered = plan.services().iter();
    let ordered: Vec<_> = ordered
        .filter_map(|planned| declared.remove(&planned.name))
        .collect();
    let options = ordered.iter().map(options).collect();
    let shared = SharedState::new(ServiceTable::new(plan, options));

    let mut services = SupervisorSpec::new(Strategy::DependentsForOne)
        .listener(Arc::new(ServicesListener(shared.clone())));
    // An explicit limit would also count the restarts for a lost name.
    if spec.limit != RestartLimit::default() {
        services = services.intensity(spec.limit.intensity, spec.limit.period);
    }
    if let Some(backoff) = spec.backoff {
        services = services.backoff(backoff);
    }
    let (tasks_spec, tasks) =
        TaskSupervisor::child_spec("checks", TaskSupervisorOptions::default());
    let mut health = SupervisorSpec::new(Strategy::OneForOne);
    let mut checked = false;
    for service in ordered {
        let name = service.name().clone();
        services = services.child(service.child.depends_on(service.dependencies));
        if let Some(check) = service.check {
            checked = true;
            let shared = shared.clone();
            let tasks = tasks.clone();
            health = health.child(ChildSpec::worker(name.clone(), move |context| {
                let shared = shared.clone();
                let tasks = tasks.clone();
                checker::run(context, shared, tasks, name.clone(), check.clone())
            }));
        }
    }
    services.validate()?;

    // Any exit stops the boot: it is useless without its services, and the health check
    // processes are not expected to fail.
    let mut top = SupervisorSpec::new(Strategy::OneForAll)
        .intensity(0, Duration::from_secs(1))
        .listener(Arc::new(TopListener(shared.clone())))
        .child(ChildSpec::supervisor("services", services));
    if checked {
        top = top
            .child(tasks_spec)
            .child(ChildSpec::supervisor("health", health));
    }
    Ok((top, shared))
}

fn options(service: &ServiceSpec) -> ServiceOptions {
    let unchecked = Thresholds {
        failures_to_unhealthy: 1,
        successes_to_healthy: 1,
    };
    let check = service.check.as_ref();
    ServiceOptions {
        transient: service.child.restart_policy() == Restart::Transient,
        thresholds: check.map_or(unchecked, |check: &HealthCheck| check.thresholds),
    }
}

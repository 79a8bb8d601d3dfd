//! The process that runs the health check of one service.

use std::sync::Arc;

use super::health::{Health, HealthCheck, Observation};
use super::shared_state::SharedState;
use crate::label::Label;
use crate::process::{Context, ProcessId};
use crate::runtime::{Clock, timeout};
use crate::supervision::ShutdownPolicy;
use crate::supervision::tasks::{TaskError, TaskSpec, TaskSupervisorRef};

/// Runs the check of the service `name` periodically, each time as a task of `runs`.
pub(super) async fn run(
    context: Context,
    shared: Arc<SharedState>,
    runs: TaskSupervisorRef,
    name: Label,
    check: HealthCheck,
) {
    loop {
        let process = shared.with_table(|table| table.process(&name));
        if let Some(process) = process {
            let observation = observe(&context, &runs, &name, &check, process).await;
            shared.record(&context, &name, process, observation);
        }
        context.runtime().sleep(check.interval).await;
    }
}

/// Runs the check once.
async fn observe(
    context: &Context,
    runs: &TaskSupervisorRef,
    name: &Label,
    check: &HealthCheck,
    process: ProcessId,
) -> Observation {
    let body = check.body.clone();
    let spec = TaskSpec::new(name).shutdown(ShutdownPolicy::Brutal);
    let started = runs.spawn_async_nolink(context, spec, move |own| body(own, process));
    let mut task = match started {
        Ok(task) => task,
        Err(refused) => return Observation::Failed(format!("not checked: {refused}").into()),
    };
    let _owner = task.owner("health check");
    let answer = match task.poll_for(check.limit).await {
        Some(answer) => answer,
        // If the node was paused, the check may have finished in time with its result still
        // undelivered.
        None => match timeout(context.runtime(), check.limit, task.kill()).await {
            Ok(Ok(Some(answer))) => Ok(answer),
            Ok(Err(failed)) => Err(failed),
            Ok(Ok(None)) | Err(_) => {
                let limit = check.limit;
                return Observation::Failed(format!("check timed out after {limit:?}").into());
            }
        },
    };
    match answer {
        Ok(Ok(Health::Good)) => Observation::Good,
        Ok(Ok(Health::Degraded(how))) => Observation::Degraded(how),
        Ok(Err(reason)) => Observation::Failed(format!("check failed: {reason}").into()),
        Err(TaskError::Exited { reason, .. }) => {
            Observation::Failed(format!("check failed: {reason}").into())
        }
        Err(
            error @ (TaskError::SupervisorEnded { .. }
            | TaskError::TimedOut { .. }
            | TaskError::AnswerTaken { .. }
            | TaskError::NotStarted(_)),
        ) => Observation::Failed(format!("not checked: {error}").into()),
    }
}

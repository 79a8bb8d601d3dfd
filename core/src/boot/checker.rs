//! The process that runs the health check of one service.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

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
        if let Some(process) = process
            && let Some(observation) = observe(&context, &runs, &name, &check, process).await
        {
            shared.change(&context, |table| table.record(&name, process, observation));
        }
        context.runtime().sleep(check.interval).await;
    }
}

/// Runs the check once. Returns `None` if the timeout passed before the check began, as it
/// can while the node is paused: that is no evidence about the service.
async fn observe(
    context: &Context,
    runs: &TaskSupervisorRef,
    name: &Label,
    check: &HealthCheck,
    process: ProcessId,
) -> Option<Observation> {
    let body = check.body.clone();
    let spec = TaskSpec::new(name).shutdown(ShutdownPolicy::Brutal);
    let began = Arc::new(AtomicBool::new(false));
    let begin = Arc::clone(&began);
    let started = runs.spawn_async_nolink(context, spec, move |own| async move {
        begin.store(true, Ordering::Release);
        body(own, process).await
    });
    let mut task = match started {
        Ok(task) => task,
        Err(error) => return Some(Observation::Failed(format!("not checked: {error}").into())),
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
                let reason = format!("check timed out after {:?}", check.limit);
                let began = began.load(Ordering::Acquire);
                return began.then(|| Observation::Failed(reason.into()));
            }
        },
    };
    Some(match answer {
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
    })
}

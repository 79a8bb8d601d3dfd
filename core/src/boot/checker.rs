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

/// Runs the check of the service `name` periodically, each time as a task of `tasks`.
pub(super) async fn run(
    context: Context,
    shared: Arc<SharedState>,
    tasks: TaskSupervisorRef,
    name: Label,
    check: HealthCheck,
) {
    loop {
        let process = shared.with_table(|table| table.process(&name));
        if let Some(process) = process
            && let Some(observation) = observe(&context, &tasks, &name, &check, process).await
        {
            shared.update(&context, |table| table.record(&name, process, observation));
        }
        context.runtime().sleep(check.interval).await;
    }
}

/// Runs the check once. Returns `None` if the timeout passed before the check began, as it
/// can while the node is paused: that is no evidence about the service.
async fn observe(
    context: &Context,
    tasks: &TaskSupervisorRef,
    name: &Label,
    check: &HealthCheck,
    process: ProcessId,
) -> Option<Observation> {
    let body = check.body.clone();
    let spec = TaskSpec::new(name).shutdown(ShutdownPolicy::Brutal);
    let has_started = Arc::new(AtomicBool::new(false));
    let flag = Arc::clone(&has_started);
    let started = tasks.spawn_async_nolink(context, spec, move |context| async move {
        flag.store(true, Ordering::Release);
        body(context, process).await
    });
    let mut task = match started {
        Ok(task) => task,
        Err(error) => return Some(Observation::Failed(format!("not checked: {error}").into())),
    };
    let _owner = task.owner("health check");
    let result = match task.poll_for(check.limit).await {
        Some(result) => result,
        // If the node was paused, the check may have finished in time with its result still
        // undelivered.
        None => match timeout(context.runtime(), check.limit, task.kill()).await {
            Ok(Ok(Some(result))) => Ok(result),
            Ok(Err(failed)) => Err(failed),
            Ok(Ok(None)) | Err(_) => {
                let reason = format!("check timed out after {:?}", check.limit);
                let has_started = has_started.load(Ordering::Acquire);
                if !has_started {
                    context
                        .runtime()
                        .reached("steadfast.boot.unstarted_check_is_ignored");
                }
                return has_started.then(|| Observation::Failed(reason.into()));
            }
        },
    };
    Some(match result {
        Ok(Ok(Health::Good)) => Observation::Good,
        Ok(Ok(Health::Degraded(detail))) => Observation::Degraded(detail),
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

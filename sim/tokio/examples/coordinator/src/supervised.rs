//! The same leader with a task supervisor.

use steadfast::supervision::tasks::{StartTaskError, TaskSupervisor, TaskSupervisorRef};
use steadfast::{Context, SystemBuilder};
use tracing::{info, warn};

use crate::{INTERVAL, LIMIT, TERMS, announce, propose};

pub fn service(system: SystemBuilder) -> SystemBuilder {
    let (supervisor, tasks) = TaskSupervisor::child_spec("tasks", Default::default());
    system
        .child(supervisor)
        .worker("leader", move |context| leader(context, tasks.clone()))
}

async fn leader(context: Context, tasks: TaskSupervisorRef) -> Result<(), StartTaskError> {
    for term in 1..=TERMS {
        context.sleep(INTERVAL).await;

        // The supervisor reports an error as an incident.
        tasks.start_child(&context, "announce", move |_task| announce(term))?;

        // The timeout stops the task.
        let proposal = tasks.spawn_async_nolink(&context, "propose", move |_task| propose(term))?;
        match proposal.wait(LIMIT).await {
            Ok(Ok(())) => info!(term, "committed"),
            Ok(Err(error)) => warn!(term, %error, "not committed"),
            Err(error) => warn!(term, %error, "not committed"),
        }
    }
    std::future::pending().await
}

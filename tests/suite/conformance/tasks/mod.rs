//! Supervised tasks: their ownership, waiting for them, and streams of them.

mod ownership;
mod streams;
mod waits;

use steadfast::process::Context;
use steadfast::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions, TaskSupervisorRef};

use super::harness::Bench;

/// Starts a task supervisor at the top of the node.
pub(super) fn task_supervisor(bench: &Bench) -> TaskSupervisorRef {
    let options = TaskSupervisorOptions::default();
    let started = TaskSupervisor::start(bench.node(), "tasks", options);
    started.unwrap()
}

async fn forever() {
    std::future::pending::<()>().await;
}

/// Starts a task supervisor, and runs `body` as a process that must exit normally.
async fn run_caller<F>(bench: &Bench, body: impl FnOnce(Context, TaskSupervisorRef, Bench) -> F)
where
    F: Future<Output = ()> + Send + 'static,
{
    let tasks = task_supervisor(bench);
    bench
        .run_process(|context| body(context, tasks, bench.clone()))
        .await;
}

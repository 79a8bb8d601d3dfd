//! Supervised tasks: their ownership, waiting for them, and streams of them.

mod ownership;
mod streams;
mod waits;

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

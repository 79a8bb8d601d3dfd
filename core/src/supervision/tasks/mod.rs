//! Supervised tasks: short-lived work with a result, a concurrency limit and a timeout.
//!
//! A [`TaskSupervisor`] is a process whose children are tasks. Tasks are temporary, so they
//! are never restarted. The API follows Elixir's `Task` and `Task.Supervisor`:
//!
//! | Steadfast | Elixir |
//! |---|---|
//! | [`TaskSupervisorRef::start_child`] | `Task.Supervisor.start_child` |
//! | [`TaskSupervisorRef::spawn_async`] | `Task.Supervisor.async` |
//! | [`TaskSupervisorRef::spawn_async_nolink`] | `Task.Supervisor.async_nolink` |
//! | [`TaskSupervisorRef::stream`], [`stream_nolink`](TaskSupervisorRef::stream_nolink) | `Task.Supervisor.async_stream`, `async_stream_nolink` |
//! | [`Task::wait`] | `Task.await` |
//! | [`Task::poll_for`], [`wait_many`] | `Task.yield`, `Task.yield_many` |
//! | [`Task::shutdown`], [`Task::ignore`] | `Task.shutdown`, `Task.ignore` |
//! | [`Context::callers`](crate::process::Context::callers) | `$callers` |
//!
//! There are three differences from Elixir: dropping a [`Task`] stops it; a timeout is an
//! error value, not an exit; and when a linked task exits normally, its owner receives the
//! value through the handle, which then removes the exit signal unless the owner has read it.
//!
//! ```
//! use std::time::Duration;
//! # use steadfast::process::{ExitReason, Node, ProcessSpec};
//! # use steadfast::runtime::{NodeId, tokio::TokioRuntime};
//! use steadfast::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions};
//!
//! # let executor = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
//! # executor.block_on(async {
//! # let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
//! let tasks = TaskSupervisor::start(&node, "tasks", TaskSupervisorOptions::default())?;
//! let body = async move |context| {
//!     let sum = tasks.spawn_async(&context, "sum", |_| async { (1..=10).sum::<u32>() })?;
//!     assert_eq!(sum.wait(Duration::from_secs(1)).await?, 55);
//!     Ok::<(), ExitReason>(())
//! };
//! let caller = node.start(ProcessSpec::new("caller"), body)?;
//! assert_eq!(node.exited(caller).await, ExitReason::Normal);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! A task's failure is delivered exactly once: to the process waiting for the task, to the
//! linked caller, or otherwise as an incident reported by the task supervisor.

mod driver;
mod error;
mod handle;
mod many;
mod options;
mod shared_state;
mod stream;
mod supervisor;
mod task;
mod task_table;
#[cfg(test)]
mod tests;

pub use error::{StartTaskError, StreamOptionsError, TaskError};
pub use handle::TaskSupervisorRef;
pub use many::{LateTasks, WaitMany, Waited, wait_many};
pub use options::{OnTimeout, StreamOptions, TaskSpec, TaskSupervisorOptions};
pub use stream::{StreamError, TaskStream};
pub use supervisor::TaskSupervisor;
pub use task::Task;

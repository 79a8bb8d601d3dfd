//! Starting a task supervisor.

use std::sync::Arc;
use std::time::Duration;

use super::driver::{self, CloseOnDrop};
use super::handle::TaskSupervisorRef;
use super::options::TaskSupervisorOptions;
use super::shared_state::SharedState;
use crate::event::{Event, SupervisionEvent};
use crate::label::Label;
use crate::process::{Context, ExitReason, Node, ProcessSpec, SpawnError, StartInfo};
use crate::supervision::{AutoShutdown, ChildKind, ChildSpec, Strategy};

/// The entry point for starting task supervisors: processes whose children are tasks, like
/// Elixir's `Task.Supervisor`.
///
/// On an exit signal, a task supervisor rejects new tasks, sends all tasks a shutdown
/// signal, kills those that time out, and exits after the last one.
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::process::{ExitReason, Node, ProcessSpec};
/// use steadfast::runtime::NodeId;
/// use steadfast::runtime::tokio::TokioRuntime;
/// use steadfast::supervision::tasks::{TaskSupervisor, TaskSupervisorOptions};
///
/// #[tokio::main(flavor = "current_thread")]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
///     let options = TaskSupervisorOptions::default().max_children(100);
///     let tasks = TaskSupervisor::start(&node, "tasks", options)?;
///
///     let caller = node.start(ProcessSpec::new("caller"), async move |context| {
///         let product = tasks.spawn_async(&context, "product", async |_context| 6 * 7)?;
///         assert_eq!(product.wait(Duration::from_secs(10)).await?, 42);
///         Ok::<(), ExitReason>(())
///     })?;
///     assert_eq!(node.exited(caller).await, ExitReason::Normal);
///
///     assert!(node.stop(Duration::from_secs(5)).await);
///     Ok(())
/// }
/// ```
#[derive(Debug)]
pub enum TaskSupervisor {}

impl TaskSupervisor {
    /// Starts a top-level task supervisor.
    ///
    /// # Errors
    ///
    /// See [`SpawnError`].
    pub fn start(
        node: &Node,
        name: impl Into<Label>,
        options: TaskSupervisorOptions,
    ) -> Result<TaskSupervisorRef, SpawnError> {
        start(node, name.into(), options)
    }

    /// Returns the child spec and the handle of a nested task supervisor.
    ///
    /// The handle remains valid across restarts. Before the first start, it returns
    /// [`NotRunning`](super::StartTaskError::NotRunning). Use the spec for only one child:
    /// with several, the handle refers to the one that started last.
    pub fn child_spec(
        id: impl Into<Label>,
        options: TaskSupervisorOptions,
    ) -> (ChildSpec, TaskSupervisorRef) {
        let (child, tasks) = child(id.into(), options);
        (child, tasks)
    }
}

fn start(
    node: &Node,
    name: Label,
    options: TaskSupervisorOptions,
) -> Result<TaskSupervisorRef, SpawnError> {
    let tasks = TaskSupervisorRef::detached();
    let spec = ProcessSpec::new(name).trap_exit(true);
    node.start(spec, |context| run(context, &tasks, options))?;
    Ok(tasks)
}

fn child(id: Label, options: TaskSupervisorOptions) -> (ChildSpec, TaskSupervisorRef) {
    let tasks = TaskSupervisorRef::detached();
    let handle = tasks.clone();
    let body = move |context| run(context, &handle, options);
    (ChildSpec::new(id, ChildKind::Supervisor, body), tasks)
}

/// Points `tasks` at this process and returns the task supervisor's body.
fn run(
    context: Context,
    tasks: &TaskSupervisorRef,
    options: TaskSupervisorOptions,
) -> impl Future<Output = ExitReason> + Send + use<> {
    // Emit before the handle can start tasks, so that this event precedes theirs.
    context.emit(&Event::Supervision(SupervisionEvent::SupervisorStarted {
        supervisor: context.id(),
        strategy: Strategy::OneForOne,
        // Tasks are temporary: none is ever restarted.
        intensity: 0,
        period: Duration::ZERO,
        auto_shutdown: AutoShutdown::Never,
        dynamic: true,
    }));
    let shared = Arc::new(SharedState::new(&context, options));
    tasks.attach(shared.clone());
    context.ready_with(StartInfo::new(tasks.clone()));
    driver::run(context, CloseOnDrop(shared))
}

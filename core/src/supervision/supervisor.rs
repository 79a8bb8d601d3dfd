//! Starting static and dynamic supervisors.

use std::sync::Arc;

use super::child_spec::child_parts;
use super::client::Client;
use super::driver::{Driver, StartErrorSlot};
use super::error::StartError;
use super::handle::{DynamicSupervisorRef, SupervisorRef};
use super::machine::{DynamicMachine, StaticMachine};
use super::policy::DynamicSupervisorFlags;
use super::request::requests;
use super::supervisor_spec::{DynamicSupervisorSpec, SupervisorInit, SupervisorSpec};
use crate::event::{Event, SupervisionEvent};
use crate::label::Label;
use crate::process::reply::reply;
use crate::process::{Context, ExitReason, Node, ProcessId, ProcessSpec, Start, StartInfo};
use crate::runtime::BoxFuture;
use crate::runtime::audit::Owner;
use crate::types::{AutoShutdown, Strategy};

/// The entry point for starting top-level static supervisors.
///
/// To nest one under another supervisor, use
/// [`ChildSpec::supervisor`](super::ChildSpec::supervisor).
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::process::{Context, Node};
/// use steadfast::runtime::NodeId;
/// use steadfast::runtime::tokio::TokioRuntime;
/// use steadfast::supervision::{ChildSpec, Strategy, Supervisor, SupervisorSpec};
///
/// async fn serve(_context: Context) {
///     std::future::pending().await
/// }
///
/// #[tokio::main]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
///
///     let spec = SupervisorSpec::new(Strategy::OneForOne).child(ChildSpec::worker("web", serve));
///     let supervisor = Supervisor::start(&node, "top", spec).await?;
///     supervisor.terminate_child("web").await?;
///     supervisor.restart_child("web").await?;
///
///     assert!(node.stop(Duration::from_secs(5)).await);
///     Ok(())
/// }
/// ```
#[derive(Debug)]
pub enum Supervisor {}

impl Supervisor {
    /// Starts a supervisor and its children in order, and returns once all have started.
    ///
    /// # Errors
    ///
    /// See [`StartError`]. On error, no process is left running.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future stops the supervisor.
    pub async fn start(
        node: &Node,
        name: impl Into<Label>,
        spec: SupervisorSpec,
    ) -> Result<SupervisorRef, StartError> {
        spec.validate()?;
        let init = Box::new(move || SupervisorInit::Run(spec));
        start_static(node.clone(), name.into(), init).await
    }

    /// Like [`start`](Self::start), but calls `init` inside the new process to build the
    /// spec, as in OTP. A panic in `init` fails the start and does not propagate to the
    /// caller.
    ///
    /// # Errors
    ///
    /// See [`StartError`]. On error, no process is left running.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future stops the supervisor.
    pub async fn start_with<I>(
        node: &Node,
        name: impl Into<Label>,
        init: I,
    ) -> Result<SupervisorRef, StartError>
    where
        I: FnOnce() -> SupervisorInit + Send + 'static,
    {
        start_static(node.clone(), name.into(), Box::new(init)).await
    }
}

/// Builds a supervisor's spec inside its process.
pub(super) type Init = Box<dyn FnOnce() -> SupervisorInit + Send>;

fn start_static(
    node: Node,
    name: Label,
    init: Init,
) -> BoxFuture<'static, Result<SupervisorRef, StartError>> {
    let body = |context, error| run_static(context, init, Some(error));
    Box::pin(async move { start_root(&node, name, body).await })
}

/// The body of a static supervisor.
pub(super) async fn run_static(
    context: Context,
    init: Init,
    error: Option<StartErrorSlot>,
) -> ExitReason {
    let spec = match init() {
        SupervisorInit::Run(spec) => spec,
        SupervisorInit::Ignore => return context.ignore(),
    };
    if let Err(invalid) = spec.validate() {
        let invalid = StartError::Invalid(invalid);
        let reason = ExitReason::error(&invalid);
        if let Some(error) = error {
            *error.lock() = Some(invalid);
        }
        return reason;
    }
    let flags = spec.flags;
    let supervisor = context.id();
    context.emit(&Event::Supervision(SupervisionEvent::SupervisorStarted {
        supervisor,
        strategy: flags.strategy,
        intensity: flags.limit.intensity,
        period: flags.limit.period,
        auto_shutdown: flags.auto_shutdown,
        dynamic: false,
    }));
    let mut machine = StaticMachine::new(supervisor, flags, child_parts(spec.children));
    if !spec.has_explicit_limit {
        machine.tolerate_outages();
    }
    let (sender, receiver) = requests();
    let client = Client::new(context.node().clone(), supervisor, sender);
    let handle = SupervisorRef::new(client);
    if let Some(listener) = &spec.listener {
        listener.on_start(&context, &handle);
        machine.outlasts_failed_start = listener.outlasts_failed_start();
    }
    let driver = Driver::new(context, machine, receiver, StartInfo::new(handle), error);
    Box::pin(driver.listener(spec.listener).run()).await
}

/// Spawns a top-level supervisor and returns its handle once it has started. `body` is
/// called inside the new process, so that a panic is contained there.
async fn start_root<H, B, F>(node: &Node, name: Label, body: B) -> Result<H, StartError>
where
    H: Clone + Send + Sync + 'static,
    B: FnOnce(Context, StartErrorSlot) -> F + Send + 'static,
    F: Future<Output = ExitReason> + Send + 'static,
{
    let (sender, receiver) = reply();
    let error = StartErrorSlot::default();
    let inside = error.clone();
    let spec = ProcessSpec::new(name).trap_exit(true);
    let body = |context| async move { body(context, inside).await };
    let (process, _) = node.spawn(None, spec, Some(sender), body)?;
    let mut guard = StopOnDrop {
        node,
        process: Some(process),
    };
    let mut owner = Owner::new(node.runtime(), process, "start");
    let start = receiver.await;
    owner.release();
    guard.process = None;
    // Not expected: a supervisor always acknowledges with its handle, and a process always
    // replies.
    let no_handle = StartError::Exited(ExitReason::NoProcess);
    match start {
        Some(Start::Ready(Some(info))) => {
            info.downcast().map(Arc::unwrap_or_clone).ok_or(no_handle)
        }
        Some(Start::Ignored) => {
            node.exited(process).await;
            Err(StartError::Ignored)
        }
        Some(Start::Exited(reason)) => {
            let error = error.lock().take();
            Err(error.unwrap_or(StartError::Exited(reason)))
        }
        Some(Start::Ready(None)) | None => Err(no_handle),
    }
}

/// Stops the supervisor if the future that starts it is dropped.
struct StopOnDrop<'a> {
    node: &'a Node,
    process: Option<ProcessId>,
}

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        if let Some(process) = self.process {
            self.node.exit(process, &ExitReason::SHUTDOWN);
        }
    }
}

/// The entry point for starting top-level dynamic supervisors.
///
/// To nest one under another supervisor, use
/// [`ChildSpec::dynamic_supervisor`](super::ChildSpec::dynamic_supervisor).
///
/// # Examples
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::process::{Context, Node};
/// use steadfast::runtime::NodeId;
/// use steadfast::runtime::tokio::TokioRuntime;
/// use steadfast::supervision::{ChildSpec, DynamicSupervisor, DynamicSupervisorSpec};
///
/// async fn serve(_context: Context) {
///     std::future::pending().await
/// }
///
/// #[tokio::main]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
///
///     let spec = DynamicSupervisorSpec::new().max_children(100);
///     let connections = DynamicSupervisor::start(&node, "connections", spec).await?;
///     connections.start_child(ChildSpec::worker("alice", serve)).await?;
///     assert_eq!(connections.which_children().await?.len(), 1);
///
///     assert!(node.stop(Duration::from_secs(5)).await);
///     Ok(())
/// }
/// ```
#[derive(Debug)]
pub enum DynamicSupervisor {}

impl DynamicSupervisor {
    /// Starts a dynamic supervisor with no children.
    ///
    /// # Errors
    ///
    /// See [`StartError`]. On error, no process is left running.
    ///
    /// # Cancel safety
    ///
    /// Dropping the future stops the supervisor.
    pub async fn start(
        node: &Node,
        name: impl Into<Label>,
        spec: DynamicSupervisorSpec,
    ) -> Result<DynamicSupervisorRef, StartError> {
        spec.validate()?;
        start_dynamic(node.clone(), name.into(), spec.flags()).await
    }
}

fn start_dynamic(
    node: Node,
    name: Label,
    flags: DynamicSupervisorFlags,
) -> BoxFuture<'static, Result<DynamicSupervisorRef, StartError>> {
    let body = move |context, error| run_dynamic(context, flags, Some(error));
    Box::pin(async move { start_root(&node, name, body).await })
}

/// The body of a dynamic supervisor.
pub(super) async fn run_dynamic(
    context: Context,
    flags: DynamicSupervisorFlags,
    error: Option<StartErrorSlot>,
) -> ExitReason {
    let supervisor = context.id();
    context.emit(&Event::Supervision(SupervisionEvent::SupervisorStarted {
        supervisor,
        strategy: Strategy::OneForOne,
        intensity: flags.limit.intensity,
        period: flags.limit.period,
        auto_shutdown: AutoShutdown::Never,
        dynamic: true,
    }));
    let machine = DynamicMachine::new(supervisor, flags);
    let (sender, receiver) = requests();
    let client = Client::new(context.node().clone(), supervisor, sender);
    let handle: DynamicSupervisorRef = DynamicSupervisorRef::new(client);
    let driver = Driver::new(context, machine, receiver, StartInfo::new(handle), error);
    Box::pin(driver.run()).await
}

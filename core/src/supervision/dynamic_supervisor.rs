//! Starting dynamic supervisors.

use super::client::Client;
use super::driver::{Driver, StartErrorSlot};
use super::dynamic_handle::DynamicSupervisorRef;
use super::dynamic_spec::{DynamicSupervisorFlags, DynamicSupervisorSpec};
use super::error::StartError;
use super::pool::Pool;
use super::request::requests;
use super::supervisor::{handle_of, start_root};
use crate::event::{Event, SupervisionEvent};
use crate::label::Label;
use crate::process::{Context, ExitReason, Node, StartInfo};
use crate::runtime::{BoxFuture, Runtime};
use crate::types::{AutoShutdown, Strategy};

/// The entry point for starting top-level dynamic supervisors.
///
/// To nest one under another supervisor, use
/// [`ChildSpec::dynamic_supervisor`](super::ChildSpec::dynamic_supervisor).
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
    pub async fn start<R: Runtime>(
        node: &Node<R>,
        name: impl Into<Label>,
        spec: DynamicSupervisorSpec<R>,
    ) -> Result<DynamicSupervisorRef<R>, StartError> {
        spec.validate()?;
        let supervisor = start(node.erased(), name.into(), spec.flags()).await?;
        Ok(supervisor.cast())
    }
}

fn start(
    node: Node,
    name: Label,
    flags: DynamicSupervisorFlags,
) -> BoxFuture<'static, Result<DynamicSupervisorRef, StartError>> {
    let body = move |context, error| run(context, flags, Some(error));
    Box::pin(async move {
        let info = start_root(&node, name, body).await?;
        handle_of(&info)
    })
}

/// The body of a dynamic supervisor.
pub(super) async fn run(
    context: Context,
    flags: DynamicSupervisorFlags,
    error: Option<StartErrorSlot>,
) -> ExitReason {
    let supervisor = context.id();
    context.announce(&Event::Supervision(SupervisionEvent::SupervisorStarted {
        supervisor,
        strategy: Strategy::OneForOne,
        intensity: flags.limit.intensity,
        period: flags.limit.period,
        auto_shutdown: AutoShutdown::Never,
        dynamic: true,
    }));
    let machine = Pool::new(supervisor, flags);
    let (sender, receiver) = requests();
    let client = Client::new(context.node().clone(), supervisor, sender);
    let handle: DynamicSupervisorRef = DynamicSupervisorRef::new(client);
    let driver = Driver::new(context, machine, receiver, StartInfo::new(handle), error);
    Box::pin(driver.run()).await
}

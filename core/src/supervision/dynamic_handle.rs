//! The handle of a dynamic supervisor.

use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use super::child_info::{ChildCount, ChildInfo, StartedChild};
use super::child_spec::{ChildSpec, Factory};
use super::client::Client;
use super::dynamic_spec::DynamicSupervisorFlags;
use super::error::{CallError, ReconfigureError, StartChildError, StopError, TerminateChildError};
use super::pool::{ChildName, PoolCall};
use super::validation;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId};
use crate::runtime::{AnyRuntime, Runtime};

/// A handle to a running dynamic supervisor. Cheap to clone. Dropping it does not stop the
/// supervisor.
///
/// Children start and stop concurrently, so a slow child does not delay other calls. Calls
/// time out after 30 s by default; see [`with_limit`](Self::with_limit).
///
/// # Cancel safety
///
/// Dropping the future of a call cancels it, unless the supervisor has begun processing it.
#[derive(Clone)]
pub struct DynamicSupervisorRef<R: Runtime = AnyRuntime> {
    client: Client<PoolCall<Factory>>,
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime> DynamicSupervisorRef<R> {
    pub(super) const fn new(client: Client<PoolCall<Factory>>) -> Self {
        Self {
            client,
            runtime: PhantomData,
        }
    }

    /// Returns a handle with the runtime type erased.
    #[must_use]
    pub fn erased(&self) -> DynamicSupervisorRef {
        self.cast()
    }

    /// Casts to another runtime type. See [`Node::cast`](crate::process::Node).
    pub(crate) fn cast<S: Runtime>(&self) -> DynamicSupervisorRef<S> {
        DynamicSupervisorRef::new(self.client.clone())
    }

    /// Returns the supervisor's process id.
    #[must_use]
    pub const fn id(&self) -> ProcessId {
        self.client.process
    }

    /// Sets the timeout of calls made through this handle.
    #[must_use]
    pub fn with_limit(mut self, limit: Duration) -> Self {
        self.client.limit = limit;
        self
    }

    /// Starts a child.
    ///
    /// Ids need not be unique: listings and events append a number to the id. The values
    /// captured by a temporary child's spec are dropped once it has started.
    ///
    /// # Errors
    ///
    /// See [`StartChildError`].
    pub async fn start_child(&self, spec: ChildSpec<R>) -> Result<StartedChild, StartChildError> {
        let spec = spec.cast();
        validation::nested(&spec)?;
        let started = self.client.start_child(spec).await??;
        Ok(started.typed::<R>())
    }

    /// Stops a child according to its shutdown policy and removes its spec.
    ///
    /// A restarting child is identified by its previous process, or by the one that
    /// [`start_child`](Self::start_child) returned. A child that runs again has a new
    /// process; [`terminate_child_by_id`](Self::terminate_child_by_id) does not depend on
    /// it. A child that stops itself receives [`CallError::WouldDeadlock`] immediately, and
    /// is still stopped.
    ///
    /// # Errors
    ///
    /// See [`TerminateChildError`].
    pub async fn terminate_child(&self, process: ProcessId) -> Result<(), TerminateChildError> {
        let child = ChildName::Process(process);
        self.client.terminate_child(child).await?
    }

    /// Like [`terminate_child`](Self::terminate_child), for the child that is listed with
    /// this [`id`](ChildInfo::id). The id stays the same across restarts and is never reused
    /// by this supervisor.
    ///
    /// # Errors
    ///
    /// See [`TerminateChildError`].
    pub async fn terminate_child_by_id(
        &self,
        id: impl Into<Label>,
    ) -> Result<(), TerminateChildError> {
        let child = ChildName::Id(id.into());
        self.client.terminate_child(child).await?
    }

    /// Returns the children, newest first.
    ///
    /// # Errors
    ///
    /// See [`CallError`].
    pub async fn which_children(&self) -> Result<Vec<ChildInfo>, CallError> {
        self.client.which_children().await
    }

    /// Returns the child counts.
    ///
    /// # Errors
    ///
    /// See [`CallError`].
    pub async fn count_children(&self) -> Result<ChildCount, CallError> {
        self.client.count_children().await
    }

    /// Replaces the supervisor's settings. Lowering the maximum number of children does not
    /// stop any child.
    ///
    /// # Errors
    ///
    /// See [`ReconfigureError`].
    pub async fn reconfigure(&self, flags: DynamicSupervisorFlags) -> Result<(), ReconfigureError> {
        self.client.reconfigure(flags).await?
    }

    /// Shuts down the supervisor, waits until it and all its descendants have exited, and
    /// returns its exit reason.
    ///
    /// Children stop concurrently. The supervisor is killed after `limit`.
    ///
    /// # Errors
    ///
    /// See [`StopError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the shutdown continues without a timeout.
    pub async fn stop(&self, limit: Duration) -> Result<ExitReason, StopError> {
        self.client.stop(limit).await
    }

    /// Waits for the supervisor to exit and returns its exit reason, even if it has already
    /// exited. See [`SupervisorRef::ended`](super::SupervisorRef::ended).
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn ended(&self) -> ExitReason {
        self.client.ended().await
    }

    /// Returns the details if the supervisor exceeded its restart limit.
    pub(super) fn gave_up(&self) -> Option<Label> {
        self.client.gave_up()
    }
}

impl<R: Runtime> fmt::Debug for DynamicSupervisorRef<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DynamicSupervisorRef")
            .field(&self.id())
            .finish()
    }
}

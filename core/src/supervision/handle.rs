//! The handles of static and dynamic supervisors.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::child_info::{ChildCount, ChildInfo, StartedChild};
use super::child_spec::{ChildSpec, Factory, child_parts};
use super::client::{Client, ResponseFuture};
use super::error::{
    CallError, DeleteChildError, ReconfigureError, RestartChildError, RestartGroupError,
    StartChildError, StopError, TerminateChildError, WhichChildError,
};
use super::machine::{ChildSelector, DynamicCall, StaticCall, StaticRequest};
use super::policy::{DynamicSupervisorFlags, SupervisorFlags};
use super::supervisor_spec::SupervisorSpec;
use super::tasks::TaskSupervisorRef;
use super::tree::Tree;
use crate::label::Label;
use crate::process::{ExitReason, ProcessId, StartInfo};

/// A handle to a running static supervisor. Cheap to clone. Dropping it does not stop the
/// supervisor.
///
/// A handle refers to one process. After a nested supervisor restarts, calls through the
/// old handle return [`CallError::Gone`]. Use [`child_supervisor`](Self::child_supervisor)
/// on its parent to get a new one.
///
/// Mutating calls are executed one at a time, in arrival order, and never during a restart.
/// Read-only calls are served immediately. Calls time out after 30 s by default; see
/// [`with_limit`](Self::with_limit).
///
/// # Calls from descendants
///
/// A child and its descendants may call their own supervisor. While the supervisor is
/// waiting for that child to acknowledge its start or to stop, their mutating calls return
/// [`CallError::WouldDeadlock`] immediately, where OTP would deadlock. A child that needs
/// siblings can start them after [`ready`](crate::process::Context::ready). A child that
/// stops or restarts itself receives the same error, and is still stopped.
///
/// The deadlock is detected only if the process itself awaits the call. If it waits
/// indirectly, for example through a task on another executor, the call times out.
///
/// # Cancel safety
///
/// Dropping the future of a call cancels it, unless the supervisor has begun processing it.
#[derive(Clone)]
pub struct SupervisorRef {
    client: Client<StaticRequest<Factory>>,
}

impl SupervisorRef {
    pub(super) const fn new(client: Client<StaticRequest<Factory>>) -> Self {
        Self { client }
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

    /// Appends a child and starts it.
    ///
    /// # Errors
    ///
    /// See [`StartChildError`].
    pub async fn start_child(&self, spec: ChildSpec) -> Result<StartedChild, StartChildError> {
        spec.validate_nested()?;
        let policy = Box::new(spec.policy);
        let factory = spec.factory;
        let started = self
            .client
            .call(|reply| StaticCall::Start(policy, factory, reply));
        started.await?
    }

    /// Starts a child that has no process.
    ///
    /// # Errors
    ///
    /// See [`RestartChildError`].
    pub async fn restart_child(&self, id: &str) -> Result<StartedChild, RestartChildError> {
        let started = self
            .client
            .call(|reply| StaticCall::Restart(id.into(), reply));
        started.await?
    }

    /// Restarts a child together with the siblings that its failure would restart.
    ///
    /// The children are stopped in reverse order and started in order. This does not count
    /// against restart limits. OTP has no equivalent.
    ///
    /// Siblings waiting for another child's restart are started with that child.
    ///
    /// # Errors
    ///
    /// See [`RestartGroupError`].
    pub async fn restart_group(&self, id: &str) -> Result<(), RestartGroupError> {
        let call = |reply| StaticCall::RestartGroup(id.into(), reply);
        self.client.call(call).await?
    }

    /// Stops a child according to its shutdown policy.
    ///
    /// The spec is kept, unless the child is temporary. Stopping a child that is not
    /// running succeeds. If the child is being restarted, the restart is cancelled and the
    /// siblings waiting for it start without it. (In OTP they stay stopped.)
    ///
    /// # Errors
    ///
    /// See [`TerminateChildError`].
    pub async fn terminate_child(&self, id: &str) -> Result<(), TerminateChildError> {
        let call = |reply| StaticCall::Terminate(id.into(), reply);
        self.client.call(call).await?
    }

    /// Removes the spec of a child that has no process.
    ///
    /// # Errors
    ///
    /// See [`DeleteChildError`].
    pub async fn delete_child(&self, id: &str) -> Result<(), DeleteChildError> {
        let call = |reply| StaticCall::Delete(id.into(), reply);
        self.client.call(call).await?
    }

    /// Returns the children, newest first.
    ///
    /// # Errors
    ///
    /// See [`CallError`].
    pub async fn which_children(&self) -> Result<Vec<ChildInfo>, CallError> {
        self.client.call(StaticCall::List).await
    }

    /// Returns the state of one child. Once the start event of its new process has been
    /// emitted, its old process is never returned.
    ///
    /// # Errors
    ///
    /// See [`WhichChildError`].
    pub async fn which_child(&self, id: &str) -> Result<ChildInfo, WhichChildError> {
        let call = |reply| StaticCall::Which(id.into(), reply);
        self.client.call(call).await?
    }

    /// Returns the child counts.
    ///
    /// # Errors
    ///
    /// See [`CallError`].
    pub async fn count_children(&self) -> Result<ChildCount, CallError> {
        self.client.call(StaticCall::Count).await
    }

    /// Returns a printable snapshot of the tree rooted at this supervisor. Supervisors are
    /// queried one at a time, so the snapshot is not atomic.
    ///
    /// # Errors
    ///
    /// See [`CallError`]. A nested supervisor that has exited or does not respond is shown
    /// without its children.
    pub async fn tree(&self) -> Result<Tree, CallError> {
        Tree::query(self.clone()).await
    }

    /// Replaces the supervisor's settings. Siblings that were stopped for a pending restart
    /// start immediately if the new strategy excludes them from that restart.
    ///
    /// # Errors
    ///
    /// See [`ReconfigureError`].
    pub async fn reconfigure(&self, flags: SupervisorFlags) -> Result<(), ReconfigureError> {
        let call = |reply| StaticCall::Reconfigure(flags, reply);
        self.client.call(call).await?
    }

    /// Replaces the settings and child specs, like OTP's `code_change`.
    ///
    /// A spec with a known id replaces the old one and takes effect at the child's next
    /// start or stop; its process keeps running. A spec with a new id is added but not
    /// started. Children missing from the new spec keep their position. (OTP moves them to
    /// the end.)
    ///
    /// # Errors
    ///
    /// See [`ReconfigureError`].
    pub async fn upgrade(&self, spec: SupervisorSpec) -> Result<(), ReconfigureError> {
        spec.children
            .iter()
            .try_for_each(ChildSpec::validate_nested)?;
        let call = |reply| StaticCall::Upgrade(spec.flags, child_parts(spec.children), reply);
        self.client.call(call).await?
    }

    /// Returns a handle to the nested static supervisor running under `id`.
    ///
    /// # Errors
    ///
    /// See [`WhichChildError`].
    pub async fn child_supervisor(&self, id: &str) -> Result<Self, WhichChildError> {
        let handle: Self = self.child_handle(id).await?;
        Ok(handle.with_limit(self.client.limit))
    }

    /// Returns a handle to the nested dynamic supervisor running under `id`.
    ///
    /// # Errors
    ///
    /// See [`WhichChildError`].
    pub async fn child_dynamic_supervisor(
        &self,
        id: &str,
    ) -> Result<DynamicSupervisorRef, WhichChildError> {
        let handle: DynamicSupervisorRef = self.child_handle(id).await?;
        Ok(handle.with_limit(self.client.limit))
    }

    /// Shuts down the supervisor, waits until it and all its descendants have exited, and
    /// returns its exit reason.
    ///
    /// The supervisor is killed after `limit`. A nested supervisor is then restarted if its
    /// restart policy requires it.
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
    /// exited. Returns [`ExitReason::NoProcess`] if it was killed before this call.
    ///
    /// A supervisor that exceeds its restart limit exits with [`ExitReason::Shutdown`].
    /// Only this method returns the details: the last child that failed, its exit reason,
    /// and the number of restarts. Links, monitors and the parent supervisor see a plain
    /// `shutdown`, as in OTP.
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn ended(&self) -> ExitReason {
        self.client.ended().await
    }

    /// Returns the details if the supervisor has exceeded its restart limit.
    pub(crate) fn limit_exceeded(&self) -> Option<Label> {
        self.client.limit_exceeded()
    }

    /// Returns the path of the supervisor's process, or `None` if it has exited.
    pub(crate) fn path(&self) -> Option<Label> {
        self.client.node.path(self.client.process)
    }

    /// Returns the start info of the child `id`, if it is a supervisor.
    pub(crate) fn child_info(&self, id: Label) -> ResponseFuture<'_, Option<StartInfo>> {
        self.client.call(|reply| StaticCall::Handle(id, reply))
    }

    /// Returns the handle of the nested supervisor `id`, if it has the type `H`.
    async fn child_handle<H>(&self, id: &str) -> Result<H, WhichChildError>
    where
        H: Clone + Send + Sync + 'static,
    {
        let info = self.child_info(id.into()).await?;
        let handle = info.and_then(|info| info.downcast::<H>());
        handle
            .map(Arc::unwrap_or_clone)
            .ok_or(WhichChildError::NotFound)
    }
}

impl fmt::Debug for SupervisorRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("SupervisorRef").field(&self.id()).finish()
    }
}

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
pub struct DynamicSupervisorRef {
    client: Client<DynamicCall<Factory>>,
}

impl DynamicSupervisorRef {
    pub(super) const fn new(client: Client<DynamicCall<Factory>>) -> Self {
        Self { client }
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
    pub async fn start_child(&self, spec: ChildSpec) -> Result<StartedChild, StartChildError> {
        spec.validate_nested()?;
        let policy = Box::new(spec.policy);
        let factory = spec.factory;
        let started = self
            .client
            .request(|reply| DynamicCall::Start(policy, factory, reply));
        started.await?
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
        self.terminate(ChildSelector::Process(process)).await?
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
        self.terminate(ChildSelector::Id(id.into())).await?
    }

    fn terminate(
        &self,
        child: ChildSelector,
    ) -> ResponseFuture<'_, Result<(), TerminateChildError>> {
        let caller = self.client.node.calling_descendant(self.id());
        let caller = caller.map(|caller| caller.child);
        self.client.request(|reply| DynamicCall::Terminate {
            child,
            caller,
            reply,
        })
    }

    /// Returns the children, newest first.
    ///
    /// # Errors
    ///
    /// See [`CallError`].
    pub async fn which_children(&self) -> Result<Vec<ChildInfo>, CallError> {
        self.client.request(DynamicCall::List).await
    }

    /// Returns the child counts.
    ///
    /// # Errors
    ///
    /// See [`CallError`].
    pub async fn count_children(&self) -> Result<ChildCount, CallError> {
        self.client.request(DynamicCall::Count).await
    }

    /// Replaces the supervisor's settings. Lowering the maximum number of children does not
    /// stop any child.
    ///
    /// # Errors
    ///
    /// See [`ReconfigureError`].
    pub async fn reconfigure(&self, flags: DynamicSupervisorFlags) -> Result<(), ReconfigureError> {
        let call = |reply| DynamicCall::Reconfigure(flags, reply);
        self.client.request(call).await?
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
    /// exited. See [`SupervisorRef::ended`].
    ///
    /// # Cancel safety
    ///
    /// This method is cancel safe.
    pub async fn ended(&self) -> ExitReason {
        self.client.ended().await
    }
}

impl fmt::Debug for DynamicSupervisorRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("DynamicSupervisorRef")
            .field(&self.id())
            .finish()
    }
}

/// The handle in a nested supervisor's start acknowledgement.
pub(crate) enum NestedRef {
    Static(SupervisorRef),
    Dynamic(DynamicSupervisorRef),
    Tasks(TaskSupervisorRef),
}

impl NestedRef {
    /// Extracts the handle from `info`. Returns `None` if `info` holds another type.
    pub(crate) fn find(info: &StartInfo) -> Option<Self> {
        if let Some(handle) = info.downcast::<SupervisorRef>() {
            return Some(Self::Static((*handle).clone()));
        }
        if let Some(handle) = info.downcast::<DynamicSupervisorRef>() {
            return Some(Self::Dynamic((*handle).clone()));
        }
        let handle = info.downcast::<TaskSupervisorRef>()?;
        Some(Self::Tasks((*handle).clone()))
    }

    /// Returns the details if the supervisor exceeded its restart limit.
    pub(super) fn limit_exceeded(&self) -> Option<Label> {
        match self {
            Self::Static(supervisor) => supervisor.client.limit_exceeded(),
            Self::Dynamic(supervisor) => supervisor.client.limit_exceeded(),
            Self::Tasks(_) => None,
        }
    }
}

impl StartedChild {}

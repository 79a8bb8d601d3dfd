//! The handle of a boot.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::error::{RestartServiceError, UnknownService};
use super::plan::BootPlan;
use super::shared_state::SharedState;
use super::status::{BootState, BootStatus, ServiceStatus};
use crate::label::Label;
use crate::process::ExitReason;
use crate::runtime::BoxFuture;
use crate::supervision::{RestartGroupError, StopError, SupervisorCallError, SupervisorRef};

/// A handle to a node's services. Cheap to clone. Dropping it does not stop them.
///
/// The handle remains valid when a parent supervisor restarts the boot.
#[derive(Clone)]
pub struct BootRef(Arc<SharedState>);

impl BootRef {
    pub(super) const fn new(shared: Arc<SharedState>) -> Self {
        Self(shared)
    }

    /// Returns a consistent snapshot of all services, without waiting for any process.
    #[must_use]
    pub fn status(&self) -> BootStatus {
        self.0.status()
    }

    /// Returns the status of one service.
    ///
    /// # Errors
    ///
    /// Returns [`UnknownService`] if no service has this name.
    pub fn service(&self, name: &str) -> Result<ServiceStatus, UnknownService> {
        let service = self.0.service(name);
        service.ok_or_else(|| UnknownService {
            service: name.into(),
        })
    }

    /// Returns the start order of the services.
    #[must_use]
    pub fn plan(&self) -> BootPlan {
        self.0.with_table(|table| table.plan().clone())
    }

    /// Restarts a service and its dependents, and waits up to `limit` for all of them to
    /// start.
    ///
    /// They are stopped in reverse order and started in order, even if they were not
    /// running. A service that also depends on another service with a pending restart
    /// starts with that one, and is not waited for. This does not count against restart
    /// limits.
    ///
    /// # Errors
    ///
    /// See [`RestartServiceError`].
    ///
    /// # Cancel safety
    ///
    /// Dropping the future cancels the restart, unless it has begun.
    pub async fn restart_service(
        &self,
        name: &str,
        limit: Duration,
    ) -> Result<(), RestartServiceError> {
        restart_service(&self.0, name.into(), limit).await
    }

    /// Returns the top supervisor of the services and their checks, for example to print
    /// its [`tree`](SupervisorRef::tree). Returns `None` before the boot has begun.
    #[must_use]
    pub fn supervisor(&self) -> Option<SupervisorRef> {
        self.0.top()
    }

    /// Stops the services in reverse order, waits for them to exit, and returns the boot's
    /// exit reason.
    ///
    /// Each service is stopped according to its own shutdown policy, and everything is
    /// killed after `limit`. A nested boot is then restarted if its restart policy requires
    /// it.
    ///
    /// # Errors
    ///
    /// See [`StopError`].
    ///
    /// # Cancel safety
    ///
    /// If the future is dropped, the shutdown continues without a timeout.
    pub async fn stop(&self, limit: Duration) -> Result<ExitReason, StopError> {
        match self.0.top() {
            Some(top) => top.stop(limit).await,
            None => Err(StopError::Gone),
        }
    }
}

impl fmt::Debug for BootRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("BootRef").field(&self.status()).finish()
    }
}

fn restart_service(
    shared: &SharedState,
    name: Label,
    limit: Duration,
) -> BoxFuture<'_, Result<(), RestartServiceError>> {
    Box::pin(async move {
        if shared.service(&name).is_none() {
            return Err(UnknownService { service: name }.into());
        }
        if shared.status().state != BootState::Running {
            return Err(RestartServiceError::NotRunning);
        }
        let services = shared.services().ok_or(RestartServiceError::NotRunning)?;
        let restarted = services.with_limit(limit).restart_group(&name).await;
        restarted.map_err(|error| match error {
            RestartGroupError::Failed { child, reason } => RestartServiceError::Failed {
                service: child,
                reason,
            },
            // A service is removed only when its supervisor exits.
            RestartGroupError::NotFound
            | RestartGroupError::Call(SupervisorCallError::Gone | SupervisorCallError::Stopping) => {
                RestartServiceError::Interrupted
            }
            RestartGroupError::Call(SupervisorCallError::TimedOut { limit }) => {
                RestartServiceError::TimedOut { limit }
            }
            RestartGroupError::Call(SupervisorCallError::Overloaded { limit }) => {
                RestartServiceError::Overloaded { limit }
            }
            RestartGroupError::Call(SupervisorCallError::WouldDeadlock) => RestartServiceError::WouldDeadlock,
        })
    })
}

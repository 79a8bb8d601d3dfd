//! The specs of static and dynamic supervisors.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::child_spec::ChildSpec;
use super::driver::Listener;
use super::policy::{
    Backoff, DynamicSupervisorFlags, RestartLimit, SpecError, SupervisorFlags, validation,
};
use crate::types::{AutoShutdown, Strategy};

/// The spec of a static supervisor: its settings, and its children in start order.
///
/// The defaults match OTP: 1 restart in 5 s, no auto-shutdown, no backoff.
///
/// # Examples
///
/// If the database fails, this supervisor also restarts the server that was started after it:
///
/// ```
/// use std::time::Duration;
///
/// use steadfast::supervision::{ChildSpec, Strategy, SupervisorSpec};
/// use steadfast::{Context, System};
///
/// async fn serve(_context: Context) {
///     std::future::pending().await
/// }
///
/// #[tokio::main]
/// async fn main() -> Result<(), Box<dyn std::error::Error>> {
///     let spec = SupervisorSpec::new(Strategy::RestForOne)
///         .intensity(5, Duration::from_secs(60))
///         .child(ChildSpec::worker("database", serve))
///         .child(ChildSpec::worker("server", serve));
///     let system = System::builder().supervisor(spec).start().await?;
///
///     assert_eq!(system.supervisor()?.which_children().await?.len(), 2);
///
///     system.stop().await?;
///     Ok(())
/// }
/// ```
#[derive(Clone)]
pub struct SupervisorSpec {
    pub(super) flags: SupervisorFlags,
    /// Whether the program has set the limit, which then also applies during an outage.
    pub(super) has_explicit_limit: bool,
    pub(super) children: Vec<ChildSpec>,
    pub(super) listener: Option<Arc<dyn Listener>>,
}

impl SupervisorSpec {
    /// Creates a spec with no children.
    #[must_use]
    pub fn new(strategy: Strategy) -> Self {
        Self {
            flags: SupervisorFlags::new(strategy),
            has_explicit_limit: false,
            children: Vec::new(),
            listener: None,
        }
    }

    /// Allows `intensity` restarts within any `period`, for all children combined.
    /// Exceeding the limit shuts down the supervisor.
    #[must_use]
    pub fn intensity(mut self, intensity: u32, period: Duration) -> Self {
        self.flags.limit = RestartLimit { intensity, period };
        self.has_explicit_limit = true;
        self
    }

    /// Changes the number of restarts in the default limit.
    pub(crate) const fn default_intensity(mut self, intensity: u32) -> Self {
        self.flags.limit.intensity = intensity;
        self
    }

    /// Sets whether the supervisor shuts down when significant children exit.
    #[must_use]
    pub fn auto_shutdown(mut self, auto_shutdown: AutoShutdown) -> Self {
        self.flags.auto_shutdown = auto_shutdown;
        self
    }

    /// Sets the restart backoff for children that do not set their own. Siblings that are
    /// restarted with the child are stopped before the delay.
    #[must_use]
    pub fn backoff(mut self, backoff: Backoff) -> Self {
        self.flags.backoff = Some(backoff);
        self
    }

    /// Makes the supervisor exit once no child is running or awaiting a restart. See
    /// [`SupervisorFlags::stop_when_all_ended`].
    #[must_use]
    pub fn stop_when_all_ended(mut self) -> Self {
        self.flags.stop_when_all_ended = true;
        self
    }

    /// Appends a child.
    #[must_use]
    pub fn child(mut self, child: ChildSpec) -> Self {
        self.children.push(child);
        self
    }

    /// Calls `listener` for each event of the supervisor.
    pub(crate) fn listener(mut self, listener: Arc<dyn Listener>) -> Self {
        self.listener = Some(listener);
        self
    }

    /// Returns the settings.
    #[must_use]
    pub const fn flags(&self) -> SupervisorFlags {
        self.flags
    }

    /// Validates the spec and all nested specs.
    ///
    /// # Errors
    ///
    /// Returns the first problem found.
    pub fn validate(&self) -> Result<(), SpecError> {
        validation::flags(&self.flags)?;
        validation::children(self.children.iter().map(|child| &child.policy), &self.flags)?;
        self.children
            .iter()
            .try_for_each(ChildSpec::validate_nested)
    }
}

impl fmt::Debug for SupervisorSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SupervisorSpec")
            .field("flags", &self.flags)
            .field("children", &self.children)
            .finish_non_exhaustive()
    }
}

/// The result of a supervisor's init function.
#[derive(Debug)]
pub enum SupervisorInit {
    /// Start this supervisor.
    Run(SupervisorSpec),
    /// Do not start. This is not a failure: the parent supervisor continues without this
    /// child.
    Ignore,
}

impl SupervisorInit {}

impl From<SupervisorSpec> for SupervisorInit {
    fn from(spec: SupervisorSpec) -> Self {
        Self::Run(spec)
    }
}

/// The spec of a supervisor whose children are independent and added at run time, like
/// Elixir's `DynamicSupervisor`.
#[derive(Clone)]
pub struct DynamicSupervisorSpec {
    flags: DynamicSupervisorFlags,
}

impl DynamicSupervisorSpec {
    /// Creates a spec with OTP's default restart intensity and no limit on the number of
    /// children.
    #[must_use]
    pub fn new() -> Self {
        Self {
            flags: DynamicSupervisorFlags::default(),
        }
    }

    /// Allows `intensity` restarts within any `period`, for all children combined.
    /// Exceeding the limit shuts down the supervisor.
    #[must_use]
    pub fn intensity(mut self, intensity: u32, period: Duration) -> Self {
        self.flags.limit = RestartLimit { intensity, period };
        self
    }

    /// Sets the maximum number of children, including those that are starting or
    /// restarting.
    #[must_use]
    pub fn max_children(mut self, max_children: usize) -> Self {
        self.flags.max_children = max_children;
        self
    }

    /// Sets the restart backoff for children that do not set their own.
    #[must_use]
    pub fn backoff(mut self, backoff: Backoff) -> Self {
        self.flags.backoff = Some(backoff);
        self
    }

    /// Returns the settings.
    #[must_use]
    pub const fn flags(&self) -> DynamicSupervisorFlags {
        self.flags
    }

    /// Validates the spec.
    ///
    /// # Errors
    ///
    /// Returns the first problem found.
    pub fn validate(&self) -> Result<(), SpecError> {
        validation::dynamic_flags(&self.flags)
    }
}

impl Default for DynamicSupervisorSpec {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for DynamicSupervisorSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DynamicSupervisorSpec")
            .field("flags", &self.flags)
            .finish_non_exhaustive()
    }
}

//! The spec of a dynamic supervisor.

use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use super::backoff::Backoff;
use super::error::SpecError;
use super::intensity::RestartLimit;
use super::validation;
use crate::runtime::{AnyRuntime, Runtime};

/// The settings of a dynamic supervisor, all of which can change while it runs.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct DynamicSupervisorFlags {
    /// The restart limit for all children combined. Exceeding it shuts down the supervisor.
    pub limit: RestartLimit,
    /// The maximum number of children, including those that are starting or restarting.
    pub max_children: usize,
    /// The restart backoff for children that do not set their own.
    pub backoff: Option<Backoff>,
}

impl Default for DynamicSupervisorFlags {
    fn default() -> Self {
        Self {
            limit: RestartLimit::default(),
            max_children: usize::MAX,
            backoff: None,
        }
    }
}

/// The spec of a supervisor whose children are independent and added at run time, like
/// Elixir's `DynamicSupervisor`.
#[derive(Clone)]
pub struct DynamicSupervisorSpec<R: Runtime = AnyRuntime> {
    flags: DynamicSupervisorFlags,
    runtime: PhantomData<fn() -> R>,
}

impl<R: Runtime> DynamicSupervisorSpec<R> {
    /// Creates a spec with OTP's default restart intensity and no limit on the number of
    /// children.
    #[must_use]
    pub fn new() -> Self {
        Self {
            flags: DynamicSupervisorFlags::default(),
            runtime: PhantomData,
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

impl<R: Runtime> Default for DynamicSupervisorSpec<R> {
    fn default() -> Self {
        Self::new()
    }
}

impl<R: Runtime> fmt::Debug for DynamicSupervisorSpec<R> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DynamicSupervisorSpec")
            .field("flags", &self.flags)
            .finish_non_exhaustive()
    }
}

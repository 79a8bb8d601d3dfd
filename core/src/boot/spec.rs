//! The declaration of a node's services.

use std::fmt;
use std::time::Duration;

use super::error::{BootSpecError, PlanError};
use super::health::HealthCheck;
use super::plan::{BootPlan, PlannedService};
use crate::label::Label;
use crate::supervision::{Backoff, ChildSpec, Restart, RestartLimit};

/// One service: a supervised child with a phase, dependencies and a health check.
#[derive(Clone)]
pub struct ServiceSpec {
    pub(super) child: ChildSpec,
    pub(super) phase: Label,
    pub(super) dependencies: Vec<Label>,
    pub(super) check: Option<HealthCheck>,
}

impl ServiceSpec {
    /// Creates a service that starts in `phase`.
    ///
    /// Its name is the id of `child`, which must be permanent or transient. Depending on
    /// the child spec, it counts as started once its process is spawned or once it
    /// [acknowledges](ChildSpec::acknowledged) its start.
    pub fn new(phase: impl Into<Label>, child: ChildSpec) -> Self {
        Self {
            child,
            phase: phase.into(),
            dependencies: Vec::new(),
            check: None,
        }
    }

    /// Sets the service's dependencies, which must be in the same or an earlier phase. The
    /// service starts after them, stops before them, and is restarted with them.
    #[must_use]
    pub fn depends_on<I>(mut self, dependencies: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<Label>,
    {
        self.dependencies = dependencies.into_iter().map(Into::into).collect();
        self
    }

    /// Adds a health check. Without one, a service is healthy while it runs.
    #[must_use]
    pub fn health(mut self, check: HealthCheck) -> Self {
        self.check = Some(check);
        self
    }

    /// Returns the service's name.
    #[must_use]
    pub const fn name(&self) -> &Label {
        self.child.id()
    }

    fn planned(&self) -> PlannedService {
        PlannedService {
            name: self.name().clone(),
            phase: self.phase.clone(),
            dependencies: self.dependencies.clone(),
        }
    }

    fn validate(&self) -> Result<(), BootSpecError> {
        let service = || self.name().clone();
        match self.child.restart_policy() {
            Restart::Permanent | Restart::Transient => {}
            Restart::Temporary => {
                return Err(BootSpecError::TemporaryService { service: service() });
            }
        }
        let check = self.check.as_ref().map_or(Ok(()), HealthCheck::validate);
        check.map_err(|source| BootSpecError::HealthCheck {
            service: service(),
            source,
        })
    }
}

impl fmt::Debug for ServiceSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceSpec")
            .field("child", &self.child)
            .field("phase", &self.phase)
            .field("dependencies", &self.dependencies)
            .field("check", &self.check)
            .finish()
    }
}

/// The services of a node and the phases in which they start.
///
/// As for a supervisor, the default is 1 restart in 5 s with no backoff. Restarts of
/// dependents do not count against the limit.
#[derive(Clone)]
pub struct BootSpec {
    pub(super) phases: Vec<Label>,
    pub(super) services: Vec<ServiceSpec>,
    pub(super) limit: RestartLimit,
    pub(super) backoff: Option<Backoff>,
}

impl BootSpec {
    /// Declares the phases, in start order. Add services with [`service`](Self::service).
    pub fn new<I>(phases: I) -> Self
    where
        I: IntoIterator,
        I::Item: Into<Label>,
    {
        Self {
            phases: phases.into_iter().map(Into::into).collect(),
            services: Vec::new(),
            limit: RestartLimit::default(),
            backoff: None,
        }
    }

    /// Adds a service. Services that do not depend on each other start in the order in which
    /// they were added.
    #[must_use]
    pub fn service(mut self, service: ServiceSpec) -> Self {
        self.services.push(service);
        self
    }

    /// Allows `intensity` restarts within any `period`, for all services combined.
    /// Exceeding the limit stops the boot. To limit a single service, use
    /// [`ChildSpec::limit`].
    #[must_use]
    pub fn intensity(mut self, intensity: u32, period: Duration) -> Self {
        self.limit = RestartLimit { intensity, period };
        self
    }

    /// Sets the restart backoff for services that do not set their own. Dependents are
    /// stopped before the delay.
    #[must_use]
    pub fn backoff(mut self, backoff: Backoff) -> Self {
        self.backoff = Some(backoff);
        self
    }

    /// Computes the start order.
    ///
    /// # Errors
    ///
    /// See [`PlanError`].
    pub fn plan(&self) -> Result<BootPlan, PlanError> {
        let services = self.services.iter().map(ServiceSpec::planned);
        BootPlan::new(self.phases.clone(), services.collect())
    }

    /// Validates the spec and returns the start order.
    pub(super) fn check(&self) -> Result<BootPlan, BootSpecError> {
        let plan = self.plan()?;
        self.services.iter().try_for_each(ServiceSpec::validate)?;
        Ok(plan)
    }
}

impl fmt::Debug for BootSpec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BootSpec")
            .field("phases", &self.phases)
            .field("services", &self.services)
            .field("limit", &self.limit)
            .field("backoff", &self.backoff)
            .finish()
    }
}

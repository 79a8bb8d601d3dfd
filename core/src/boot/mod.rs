//! Ordered startup of a node's services, with phases, dependencies and health checks.
//!
//! A [`BootSpec`] declares the services. [`Boot::start`] validates it and starts the
//! services one at a time. A failed service is restarted together with its dependents, and
//! shutdown runs in reverse order.
//!
//! | event | behavior |
//! |---|---|
//! | start | by phase, within a phase after all dependencies, then by declaration |
//! | stop | in reverse order, each service with its own shutdown timeout |
//! | restart | the service and its dependents: stopped in reverse, started in order |
//! | start fails during the boot | all services are stopped in reverse order, and the error names the service |
//! | start fails during a restart | retried until the restart limit stops the boot |
//! | a service exceeds its own restart limit | the service stays down, and its dependents keep running |
//!
//! ```
//! use std::time::Duration;
//! use steadfast::boot::{Boot, BootSpec, Health, HealthCheck, ServiceSpec};
//! use steadfast::event::HealthStatus;
//! # use steadfast::process::{ExitReason, Node};
//! # use steadfast::runtime::{NodeId, tokio::TokioRuntime};
//! use steadfast::supervision::ChildSpec;
//!
//! # let executor = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
//! # executor.block_on(async {
//! # let node = Node::new(TokioRuntime::builder(NodeId(1)).build()?);
//! let idle = |name: &str| ChildSpec::worker(name, |_context| std::future::pending::<()>());
//! let check = HealthCheck::new(Duration::from_secs(30), |_context, _service| async {
//!     Ok::<_, ExitReason>(Health::Good)
//! });
//! let spec = BootSpec::new(["storage", "network"])
//!     .service(ServiceSpec::new("network", idle("web")).depends_on(["store"]).health(check))
//!     .service(ServiceSpec::new("storage", idle("store")));
//! let boot = Boot::start(&node, "shop", spec).await?;
//! assert_eq!(boot.plan().order(), ["store", "web"]);
//! assert_eq!(boot.status().overall(), HealthStatus::Healthy);
//! boot.restart_service("store", Duration::from_secs(60)).await?;
//! boot.stop(Duration::from_secs(60)).await?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! Each service can have a [`HealthCheck`]. A [`BootRef`] returns the current status of the
//! services. Each change in a service's health is emitted once as
//! [`BootEvent::HealthChanged`](crate::event::BootEvent::HealthChanged), except during
//! shutdown.

mod checker;
mod error;
mod handle;
mod health;
mod plan;
mod service_table;
mod shared_state;
mod spec;
mod start;
mod status;
#[cfg(test)]
mod tests;

pub use error::{
    BootError, BootSpecError, HealthCheckError, PlanError, RestartServiceError, UnknownService,
};
pub use handle::BootRef;
pub use health::{Health, HealthCheck};
pub use plan::{BootPlan, PlannedService};
pub use spec::{BootSpec, ServiceSpec};
pub use start::Boot;
pub use status::{BootState, BootStatus, ServiceState, ServiceStatus};

//! The configuration of a registry.
//!
//! | file | contents |
//! |---|---|
//! | `registry.rs` | the top-level configuration, and construction of its backend |
//! | `backend.rs` | backend selection |
//! | `monitor.rs` | health checks and failover |

mod backend;
mod monitor;
mod registry;

pub use backend::{BackendConfig, StoreConfig};
pub use monitor::{FailOver, MonitorConfig};
pub use registry::{RegistryConfig, RegistryConfigError};

//! The health monitor of a registry's backend.
//!
//! | file | contents |
//! |---|---|
//! | `config.rs` | check interval, thresholds and failover |
//! | `verdict.rs` | derives the health status from observations (no I/O) |
//! | `driver.rs` | the monitor process |

mod config;
mod driver;
mod verdict;

pub use config::{FailOver, MonitorConfig};
pub(super) use driver::run;

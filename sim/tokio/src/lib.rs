//! A replacement for tokio for programs that also run in the Steadfast simulator.
//!
//! ```toml
//! tokio = { package = "steadfast-tokio", version = "0.1", features = ["full"] }
//! ```
//!
//! Without `--cfg madsim`, this crate re-exports tokio. With it, each call is dispatched at
//! run time: to the simulator on a simulated node, and to tokio elsewhere. One test binary
//! can use both.
//!
//! `tokio::process` is not provided, because a simulated node cannot run operating system
//! processes.

#[cfg(not(madsim))]
pub use tokio::*;

#[cfg(all(madsim, feature = "axum"))]
mod axum_listener;
#[cfg(all(madsim, feature = "fs"))]
pub mod fs;
#[cfg(madsim)]
pub mod io;
#[cfg(all(madsim, feature = "libraries"))]
mod libraries;
#[cfg(all(madsim, feature = "net"))]
pub mod net;
#[cfg(all(madsim, feature = "rt"))]
pub mod runtime;
#[cfg(all(madsim, feature = "signal"))]
pub mod signal;
#[cfg(all(madsim, feature = "rt"))]
pub mod task;
#[cfg(all(madsim, feature = "time"))]
pub mod time;
#[cfg(feature = "tonic")]
pub mod tonic;

#[cfg(all(madsim, feature = "rt"))]
pub use task::spawn;
#[cfg(all(madsim, feature = "sync"))]
pub use tokio::sync;
#[cfg(all(madsim, feature = "macros"))]
pub use tokio::{join, main, select, test, try_join};
#[cfg(madsim)]
pub use tokio::{pin, task_local};

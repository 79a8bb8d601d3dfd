//! A replacement for tokio for programs that also run in the Steadfast simulator.
//!
//! ```toml
//! tokio = { package = "steadfast-tokio", path = "../steadfast/sim/tokio", features = ["full"] }
//! ```
//!
//! The path assumes a checkout in a directory `steadfast` beside your project.
//!
//! Without `--cfg madsim`, this crate re-exports tokio. With it, each call is dispatched at
//! run time: to the simulator on a simulated node, and to tokio elsewhere. One test binary
//! can use both.
//!
//! Do not deploy a build with `--cfg madsim`. It links the simulator, which replaces libc's
//! clock, random number and thread functions for the whole process.

#[cfg(not(madsim))]
pub use tokio::*;

#[cfg(all(madsim, feature = "axum"))]
mod axum_listener;
#[cfg(madsim)]
pub mod fs;
#[cfg(madsim)]
pub mod io;
#[cfg(all(madsim, feature = "libraries"))]
mod libraries;
#[cfg(madsim)]
pub mod net;
#[cfg(madsim)]
mod node;
#[cfg(madsim)]
pub mod process;
#[cfg(madsim)]
pub mod runtime;
#[cfg(madsim)]
pub mod signal;
#[cfg(madsim)]
pub mod task;
#[cfg(madsim)]
pub mod time;
#[cfg(feature = "tonic")]
pub mod tonic;

#[cfg(madsim)]
pub use task::spawn;
#[cfg(madsim)]
pub use tokio::{join, main, pin, select, sync, task_local, test, try_join};

//! The lifecycle of a simulated node.
//!
//! `instance` is one incarnation and its [`SimRuntime`]. `program` starts and terminates the
//! node's program, and `service` restarts it after an error.

mod instance;
mod program;
mod service;

pub use instance::SimRuntime;
pub use program::asked_to_end;
pub(crate) use program::{name_main_task, run_program};
pub(crate) use service::{Recovered, RestartPolicy, Service};

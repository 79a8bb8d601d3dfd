//! The lifecycle of a simulated node.
//!
//! `instance` is one incarnation and its [`SimRuntime`]. `program` starts and terminates the
//! node's program, and `service` restarts it after an error.

mod instance;
mod program;
mod service;

pub(crate) use instance::NodeInstance;
pub use instance::{SimRuntime, violate};
pub use program::asked_to_end;
pub(crate) use program::{
    FailsRun, Program, begin_stop, boot_failed, end_detached, name_main_task, program_failed,
    request_exit, run_program, terminate_program,
};
pub(crate) use service::{
    ManagedSystem, RECOVERY_MAX, Recovered, RestartPolicy, Service, SystemStop, describe_outage,
    failed, recovering,
};

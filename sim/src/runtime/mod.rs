//! The Steadfast runtime capabilities, implemented on madsim.
//!
//! madsim schedules tasks in an order determined by the scheduler seed, and owns simulated
//! time. This module implements the rest: timers on drifting clocks, a network of directed
//! links, and disks that lose unsynced data. All pending events are in one queue, and a
//! single pump task dispatches them.

mod bandwidth;
mod board;
mod corruption;
mod current;
mod disk;
mod disk_throughput;
mod event_queue;
mod file_content;
mod file_tree;
mod files;
mod handle_marker;
mod journal;
mod libc_clocks;
mod links;
mod live_tasks;
mod message_faults;
mod network;
mod node_clock;
mod node_instance;
mod plugin;
mod program;
mod service;
mod shared;
mod slab;
mod sleep;
mod state;
mod std_clocks;
mod storage;
mod sync_history;
mod task;
mod tokio_runtime;
mod tokio_task;

pub(crate) use current::run_on;
pub(crate) use event_queue::Due;
pub use files::{FileStatus, OpenFlags, SimFile, SimFiles};
pub(crate) use journal::Journal;
pub(crate) use live_tasks::{WAITING_FOR, WakerId};
pub(crate) use message_faults::delay_time;
pub(crate) use network::noting_payloads;
pub(crate) use node_instance::NodeInstance;
pub use node_instance::SimRuntime;
pub(crate) use plugin::WorldSimulator;
pub(crate) use program::{
    boot_failed, end_detached, end_program, name_main_task, program_failed, run_program,
};
pub(crate) use service::{
    RECOVERY_MAX, Recovered, RestartPolicy, Service, describe_outage, failed, recovering,
};
pub(crate) use shared::Shared;
pub(crate) use slab::Slab;
pub(crate) use sleep::WorldSleep;
pub(crate) use state::{Act, Alarm, State, nanoseconds};
pub(crate) use std_clocks::check_std_clocks;
pub(crate) use task::{announce as announce_task, announce_end, portable_path};
pub(crate) use tokio_runtime::with_libraries;

/// Support for running plain tokio code on a node.
pub mod tokio_support {
    pub use super::program::asked_to_end;
    pub use super::tokio_task::{Interest, SimulatedFuture, model, panic_is_seen, spawn};
}

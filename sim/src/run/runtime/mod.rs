//! The Steadfast runtime capabilities, implemented on madsim.
//!
//! madsim schedules tasks in an order determined by the scheduler seed, and owns simulated
//! time. This module implements the rest: timers on drifting clocks, a network of directed
//! links, and disks that lose unsynced data. All pending events are in one queue, and a
//! single pump task dispatches them.
//!
//! | module | contents |
//! |---|---|
//! | `shared`, `state` | one simulated world, and its mutable state behind one lock |
//! | `cluster` | the nodes that form the cluster, as opposed to the hosts beside it |
//! | `event_queue`, `dispatch` | the pending timers, messages and episodes, and their dispatch |
//! | `event_waits` | the tasks of the workload that wait for an event |
//! | `journal` | the recorded events, the checkers and the outcome |
//! | `progress` | the state of the phases, and unobserved panics |
//! | `panics` | the failure of a test at any panic |
//! | `releases` | the release of each node in an upgrade, and the evidence about it |
//! | `unreadable` | the actors whose stored states cannot be decoded |
//! | `faults` | the effects of episodes on nodes |
//! | `node` | incarnations, their programs, and restarts |
//! | `processes` | the process tree of an incarnation, with or without the feature `library` |
//! | `task` | Steadfast and tokio tasks |
//! | `ownership` | the evidence of leaks, orphans and swallowed errors |
//! | `annotate` | the program's own events, for the report of a failure |
//! | `clock` | node clocks, timers, and the clocks of `std::time` |
//! | `network` | links and messages, and TCP and UDP over those links |
//! | `disk` | the interfaces to disks: storage, and path-based files |
//! | `backend` | the runtime traits, which call the modules above |

mod annotate;
mod backend;
mod clock;
mod cluster;
mod disk;
mod dispatch;
mod event_queue;
mod event_waits;
mod faults;
mod journal;
pub(crate) mod network;
mod node;
pub(crate) mod ownership;
pub(crate) mod panics;
mod processes;
mod progress;
#[cfg(feature = "library")]
mod releases;
mod shared;
mod state;
mod task;
mod unreadable;

pub(crate) use annotate::{Verbosity, annotate_node, collect_annotations, install_log_subscriber};
pub(crate) use clock::check_std_clocks;
#[cfg(target_os = "linux")]
pub(crate) use clock::in_libc;
pub(crate) use clock::supports_clock_faults;
pub use disk::{FileStatus, FileSystem, OpenFlags, SimFile, SimFiles, is_normal};
pub(crate) use dispatch::{Alarm, Reseed, Wakeups, WorldSimulator, dispatch_due};
pub(crate) use event_queue::QueuedEvent;
pub use event_waits::RARE_STEP;
pub(crate) use faults::{
    NodeCommand, arm_episodes, calls, crash, heal_all, heal_core, heal_rest, kill_tasks,
    pauses_at_start,
};
pub use faults::{has_moments, is_fault_due, reach_moment};
pub(crate) use journal::Journal;
pub(crate) use network::{close_ports, delay_time, noting_payloads};
pub(crate) use node::{
    FailsRun, ManagedSystem, NodeInstance, RECOVERY_MAX, Recovered, RestartPolicy, Service,
    SystemStop, begin_stop, boot_failed, describe_outage, end_detached, failed, name_main_task,
    program_failed, recovering, request_exit, run_program,
};
pub use node::{SimRuntime, asked_to_end, violate};
pub use ownership::Census;
pub use processes::Simulated;
pub(crate) use processes::{Processes, stop_in_time};
#[cfg(feature = "library")]
pub(crate) use releases::{FailedCall, Failures, Handler, Release, ReleaseLog, Results};
pub(crate) use shared::Shared;
pub(crate) use state::{State, nanoseconds};
pub(crate) use task::{WakerId, polled_tasks, run_on, start_detached};

/// Support for running plain tokio code on a node.
pub mod tokio_support {
    pub use super::node::asked_to_end;
    pub use super::ownership::process::RuntimeTasks;
    pub use super::ownership::{
        Branch, Inbox, TaskOwner, TimeoutStart, Tracked, join_failed, on_pending_timer, on_timer,
        own_waker, timed_out, track,
    };
    pub use super::task::{
        Interest, SimulatedFuture, Thread, is_preempted, panic_is_seen, poll_host, spawn,
    };
    pub use crate::run::call_site::portable_path;
}

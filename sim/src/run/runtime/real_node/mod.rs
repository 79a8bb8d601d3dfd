//! The runtime backend of a node that runs as an operating-system process.
//!
//! `task` and `disk` wrap the production runtime with tracing and disk faults, and `reporter`
//! sends the node's events to the controller.

mod disk;
mod reporter;
mod task;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use steadfast::runtime::tokio::TokioRuntime;

use crate::run::runtime::real_node::reporter::Announcer;
use crate::run::real::machine_time;
use crate::run::real::protocol::DiskCondition;

pub(crate) use task::spawn;

/// The backend that replaces the simulation with the operating system. A world has at most
/// one such node. All of its capabilities come from `runtime`, except for randomness, which
/// derives from the seed.
pub(crate) struct RealNode {
    pub(crate) runtime: TokioRuntime,
    /// The directory shared by all nodes.
    pub(crate) shared: PathBuf,
    pub(super) announcer: Arc<Announcer>,
    /// The machine time at the start of the run.
    start: u64,
    disk: Mutex<DiskCondition>,
}

impl RealNode {
    pub(super) const fn new(
        runtime: TokioRuntime,
        shared: PathBuf,
        announcer: Arc<Announcer>,
        start: u64,
        disk: DiskCondition,
    ) -> Self {
        Self {
            runtime,
            shared,
            announcer,
            start,
            disk: Mutex::new(disk),
        }
    }

    /// Returns the time since the start of the run, in nanoseconds.
    pub(crate) fn now(&self) -> u64 {
        machine_time().saturating_sub(self.start)
    }

    /// Locks and returns the active disk faults.
    pub(super) fn disk(&self) -> MutexGuard<'_, DiskCondition> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

//! The messages between the controller and the node processes, sent as frames over a node's
//! standard input and output.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::runtime::{Incarnation, NodeId};

use crate::plan::fault::kind::Delay;
use crate::record::outcome::Outcome;
use crate::plan::definition::Operation;
use crate::plan::definition::Plan;
use crate::plan::event::TraceEvent;

/// The first message to a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Begin {
    /// The process id of the controller.
    pub(super) parent: i32,
    pub(super) plan: Plan,
    /// The remaining operations of the workload on this node.
    pub(super) operations: Vec<Operation>,
    pub(super) node: NodeId,
    pub(super) incarnation: Incarnation,
    /// The machine time at the start of the run.
    pub(super) start: u64,
    /// The node's storage directory.
    pub(super) folder: PathBuf,
    /// The directory shared by all nodes.
    pub(super) shared: PathBuf,
    /// The address on which the node listens.
    pub(super) address: SocketAddr,
    /// The proxy address for each peer.
    pub(super) peers: Vec<(NodeId, SocketAddr)>,
    pub(super) disk: DiskCondition,
}

/// The active faults of a node's disk.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct DiskCondition {
    pub(super) full: bool,
    pub(super) stalled: bool,
    /// The probability that an operation fails, from 0 to 1.
    pub(super) errors: f64,
    pub(super) delays: Vec<Delay>,
}

/// A command from the controller to a running node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Order {
    /// Replaces the active disk faults.
    Disk(DiskCondition),
    /// Waits for the node to converge, now that all faults are healed.
    Settle,
    /// Stops gracefully and exits.
    Stop {
        /// The timeout of the graceful stop.
        limit: Duration,
    },
}

/// A message from a node to the controller.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Report {
    /// A trace event.
    Event {
        /// The time since the start of the run, in nanoseconds.
        time: u64,
        /// Whether the event belongs to the node rather than the workload.
        on_node: bool,
        event: Box<TraceEvent>,
    },
    /// A heartbeat: all events before this time have been reported.
    Alive { time: u64 },
    /// The process tree has started.
    Booted,
    /// The workload has completed.
    Driven(Result<(), String>),
    /// The node has converged.
    Settled(Result<(), String>),
    /// A disk fault has affected an operation.
    DiskStruck(DiskFault),
    /// The run has ended.
    Ended(Outcome),
}

/// The kind of fault that affected a disk operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum DiskFault {
    Full,
    Error,
    Stall,
    Delay,
}

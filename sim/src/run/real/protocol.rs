//! The messages from the controller to a node process, sent as frames over its standard input.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast::runtime::{Incarnation, NodeId};

use crate::plan::{Operation, Plan};
use crate::run::runtime::DiskFaults;

/// The first message to a node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct NodeConfig {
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
    pub(super) disk: DiskFaults,
}

/// A command from the controller to a running node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum NodeCommand {
    /// Replaces the active disk faults.
    Disk(DiskFaults),
    /// Waits for the node to converge, now that all faults are healed.
    Settle,
    /// Stops gracefully and exits.
    Stop {
        /// The timeout of the graceful stop.
        limit: Duration,
    },
}

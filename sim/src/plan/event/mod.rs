//! The events that a run can record: those that the library emits and those of the simulator.
//! Triggers refer to them by the names in `kind`.

mod kind;

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use steadfast_base::event::Event;
use steadfast_base::label::Label;
use steadfast_base::runtime::{FileName, Incarnation, NodeId, Port, StorageOperation};

use super::fault::{Fault, Target};

pub use kind::EventKind;
pub(crate) use kind::{Kind, KindSet};

/// An event in a trace, grouped by source.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum TraceEvent {
    /// An event emitted by the `steadfast` library.
    Core(Event),
    /// An event of the run itself.
    Run(RunEvent),
    /// A node lifecycle event.
    Node(NodeEvent),
    /// A raw task event.
    Task(TaskEvent),
    /// A network event.
    Net(NetEvent),
    /// A disk event.
    Disk(DiskEvent),
    /// A fault episode event.
    Fault(FaultEvent),
}

/// The phases of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    /// Nodes start.
    Boot,
    /// The workload runs while faults are injected.
    Safety,
    /// A quorum of nodes is healed and must converge.
    Liveness,
    /// All nodes shut down gracefully.
    Stop,
}

/// An event of the run itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunEvent {
    /// A phase started.
    PhaseStarted {
        /// The new phase.
        phase: Phase,
    },
    /// A quorum of nodes was healed for the liveness phase.
    CoreHealed {
        /// The healed nodes.
        core: Vec<NodeId>,
    },
    /// A note from the workload, which a scenario's own checkers can read.
    Note {
        /// The text of the note.
        text: Label,
    },
    /// The run finished. Always the last record.
    Finished,
}

/// A node lifecycle event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeEvent {
    /// The node started a new incarnation.
    Started {
        /// The new incarnation.
        incarnation: Incarnation,
    },
    /// The node crashed. No events of this incarnation may follow.
    Crashed {
        /// The incarnation that crashed.
        incarnation: Incarnation,
        /// Whether its disk was lost too.
        wiped: bool,
    },
    /// The node was paused.
    Paused,
    /// The node was resumed.
    Resumed,
    /// The node is about to shut down gracefully.
    Stopping {
        /// The incarnation that is stopping.
        incarnation: Incarnation,
    },
    /// The node finished shutting down. None of its tasks may still be alive.
    Stopped {
        /// The incarnation that stopped.
        incarnation: Incarnation,
        /// Whether the shutdown completed without killing anything.
        orderly: bool,
    },
}

/// The ID of a raw task. Tasks are numbered from 1 within each incarnation of a node.
/// Displayed as `n1.2/7`: node, incarnation, number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TaskId {
    /// The node.
    pub node: NodeId,
    /// Its incarnation.
    pub incarnation: Incarnation,
    /// The task's number within the incarnation.
    pub ordinal: u64,
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}/{}", self.node, self.incarnation, self.ordinal)
    }
}

/// An event of a raw task, the runtime primitive underneath a process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskEvent {
    /// A task was spawned.
    Spawned {
        /// The task.
        task: TaskId,
        /// The task that spawned it, if that task belongs to the same node.
        owner: Option<TaskId>,
        /// The name of the task. For a process, this is its path.
        name: Label,
        /// The source location of the spawn, as `file:line`.
        place: Label,
    },
    /// A task exited.
    Ended {
        /// The task.
        task: TaskId,
        /// `returned`, `panicked: …` or `aborted`.
        end: Label,
    },
    /// Tasks that were not spawned through the runtime were found alive on the node.
    Foreign {
        /// The number of such tasks.
        count: u64,
    },
}

/// The ID of a message: the `ordinal`th sent from `from` to `to`, starting at 1, whether or
/// not it was delivered. Displayed as `n1->n2#7`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct MessageId {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The sequence number on the link.
    pub ordinal: u64,
}

impl fmt::Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}->{}#{}", self.from, self.to, self.ordinal)
    }
}

/// The reason why a message was not delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DropCause {
    /// Lost by a drop fault.
    Lost,
    /// The link was already cut when the message was sent.
    Cut,
    /// The link was cut while the message was in flight.
    CutInFlight,
    /// The receiver was down.
    NodeDown,
    /// The port had no listener.
    PortClosed,
    /// The receiver's inbox was full.
    InboxFull,
}

/// A network event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum NetEvent {
    /// A message was handed to the network.
    Sent {
        /// The message.
        message: MessageId,
        /// The destination port.
        port: Port,
        /// The length of its payload, in bytes.
        len: u32,
        /// A hash of its payload.
        hash: u64,
    },
    /// A message was delivered.
    Delivered {
        /// The message.
        message: MessageId,
        /// 0 for the original, 1 for its duplicate.
        copy: u8,
    },
    /// A message was dropped.
    Dropped {
        /// The message.
        message: MessageId,
        /// The reason for the drop.
        cause: DropCause,
    },
    /// The send was rejected.
    Refused {
        /// The message.
        message: MessageId,
    },
}

/// A disk event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DiskEvent {
    /// An operation succeeded.
    Done {
        /// The operation.
        operation: StorageOperation,
        /// The file name, or the prefix of a list operation.
        file: Label,
        /// The number of bytes read or written.
        len: u64,
    },
    /// An operation failed.
    Failed {
        /// The operation.
        operation: StorageOperation,
        /// The file name, or the prefix of a list operation.
        file: Label,
        /// The error message.
        reason: Label,
    },
    /// Unsynced data was lost in a crash.
    Lost {
        /// The file.
        file: FileName,
        /// The number of bytes lost.
        len: u64,
        /// Whether part of the unsynced data survived (a torn write).
        torn: bool,
    },
}

/// An event of a fault episode, which is identified by its index in the plan.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum FaultEvent {
    /// The episode is waiting for its start condition.
    Armed {
        /// The episode.
        episode: u32,
    },
    /// The episode started.
    Fired {
        /// The episode.
        episode: u32,
        /// The injected fault.
        fault: Fault,
        /// The target of the fault.
        target: Target,
    },
    /// The episode had an effect for the first time.
    Effective {
        /// The episode.
        episode: u32,
    },
    /// The episode ended.
    Healed {
        /// The episode.
        episode: u32,
        /// The time for which the fault was active.
        after: Duration,
    },
}

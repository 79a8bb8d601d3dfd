//! The facts that the workload passes to its checkers, as notes of the trace.
//!
//! A note is a record, so it has its place among the events, appears in reports, and is stored in
//! trace files. [`Note`]'s derived encoding is its only format.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};
use steadfast::Label;
use steadfast::membership::Member;
use steadfast::process::ProcessId;
use steadfast::registry::RegistryKey;
use steadfast::runtime::NodeId;
use steadfast_sim::check::Subject;
use steadfast_sim::trace::{Record, RunEvent, TraceEvent};

use super::misbehaviour::path_of;

/// The subject of a complaint. A fault counts from the time at which it last began.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Topic {
    /// The number, action and process of a call.
    Call(u64, Label, ProcessId),
    /// The messages of the call with this number.
    Messages(u64),
    /// The latest instance of a cluster child.
    Child(RegistryKey),
    Process(ProcessId),
    Start(NodeId),
    Stop(NodeId),
    Drain(NodeId),
    LastRound,
}

impl Topic {
    /// Returns the subject whose records a report shows.
    pub(super) fn subject(&self) -> Option<Subject> {
        match self {
            Self::Call(_, _, process) | Self::Process(process) => Some(Subject::Process(*process)),
            Self::Child(child) => Some(Subject::Name(path_of(child))),
            Self::Start(node) | Self::Stop(node) | Self::Drain(node) => Some(Subject::Node(*node)),
            Self::Messages(_) | Self::LastRound => None,
        }
    }
}

impl Display for Topic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Call(number, action, process) => {
                write!(f, "call {number}, {action} in {process}")
            }
            Self::Messages(call) => write!(f, "the messages of call {call}"),
            Self::Child(child) => write!(f, "{}/{}", child.scope, child.name),
            Self::Process(process) => process.fmt(f),
            Self::Start(node) => write!(f, "the start of {node}"),
            Self::Stop(node) => write!(f, "the stop of {node}"),
            Self::Drain(node) => write!(f, "the drain of {node}"),
            Self::LastRound => f.write_str("the last round"),
        }
    }
}

/// Identifies a message within a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct MessageId(pub(super) u64);

impl Display for MessageId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "message {}", self.0)
    }
}

/// The cause that a complaint needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Excuse {
    Nothing,
    /// A fault or a graceful stop of this node.
    Node(NodeId),
    /// The same, or one that affects the store's leader or its quorum.
    Store(NodeId),
    /// A fault or a graceful stop of any node, or the start delay of a child that lost several.
    Disturbance,
    /// Any fault except graceful stops, unless those leave etcd without a quorum.
    Accident,
    /// An accident, or a misbehaving program.
    Misbehaviour,
    /// The operator has revoked the lease of a running host.
    Revocation,
}

impl Excuse {
    /// Returns the note of a complaint about a topic that has begun.
    pub(super) fn complaint(self, invariant: &str, topic: &Topic, detail: impl Display) -> Note {
        Note::Complaint {
            invariant: invariant.to_owned(),
            topic: topic.clone(),
            detail: detail.to_string(),
            excuse: self,
        }
    }
}

/// A program that may fail or exceed a limit on purpose, together with its descendants.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Program {
    Process(ProcessId),
    /// All processes with this path.
    Path(Label),
    Child(RegistryKey),
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Note {
    Begins(Topic),
    Complaint {
        invariant: String,
        topic: Topic,
        detail: String,
        excuse: Excuse,
    },
    /// The plan is calm.
    Calm {
        voters: Vec<NodeId>,
    },
    /// The nodes are the store's voters, and so hand over before its quorum ends.
    OwnStore,
    /// The operator takes a step that disturbs all nodes like a graceful stop.
    OperatorActs,
    /// The operator revokes the lease of a host.
    Revokes,
    /// The application of a node fails to start.
    StartFails(NodeId),
    /// A node that has restarted serves its names again, or has been removed.
    Recovered(NodeId),
    /// The operator has removed a node from the store.
    Removed(NodeId),
    /// A call has too little time from now on, which may cause incidents.
    Hurries,
    Misbehaves(Program),
    /// A process is about to return an error.
    Returns(ProcessId, String),
    /// A process is a task that has a handle.
    Task(ProcessId),
    /// A caller has received a result that may contain the failure of a task.
    Reads(String),
    Stops(Member),
    /// Its system has received the signal, so each loss counts from now on.
    CountsLosses(Member),
    StoppedCleanly(Member),
    /// An actor has begun its first message.
    NeedsStopHook(ProcessId),
    RanStopHook(ProcessId),
    /// A node begins to send a message to a cluster child.
    Sends(MessageId, Member, RegistryKey),
    /// That send has succeeded.
    Accepted(MessageId),
    Handles(MessageId),
    /// This instance has lost changes or messages.
    Lost(ProcessId, String),
}

impl Note {
    /// Returns the note that a record contains, if any.
    pub(super) fn of(record: &Record) -> Option<Self> {
        let TraceEvent::Run(RunEvent::Note { text }) = &record.event else {
            return None;
        };
        serde_json::from_str(text).ok()
    }
}

impl From<Note> for Label {
    #[expect(clippy::expect_used, reason = "a note contains no map")]
    fn from(note: Note) -> Self {
        let text = serde_json::to_string(&note).expect("a note can be encoded");
        text.into()
    }
}

//! The facts that the workload passes to its checkers, as notes of the trace.
//!
//! Each is a record, so it has its place among the events, appears in reports, and is stored in
//! trace files, as JSON.

use std::fmt::{self, Display};

use serde::{Deserialize, Serialize};
use steadfast::Label;
use steadfast::membership::Member;
use steadfast::process::ProcessId;
use steadfast::registry::RegistryKey;
use steadfast::runtime::NodeId;
use steadfast::store::LeaseId;
use steadfast_sim::check::Subject;

use super::disturbances::Cause;
use super::drains::DrainResult;
use super::misbehaviour::{CHILDREN, name_of};
use super::settings::Engine;
use super::stops::StopResult;

/// The subject of a complaint. It is exposed to every disturbance since it last began.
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
    /// The drains of a node since it was certainly undrained.
    Drain(NodeId),
    LastRound,
}

impl Topic {
    /// Returns the subject whose records a report shows.
    pub(super) fn subject(&self) -> Option<Subject> {
        match self {
            Self::Call(_, _, process) | Self::Process(process) => Some(Subject::Process(*process)),
            Self::Child(child) => Some(Subject::Name(
                format!("{CHILDREN}{}", name_of(child)).into(),
            )),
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

/// The circumstances in which a rule holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Scope {
    Always,
    /// Nothing but planned stops has happened since the system settled.
    Calm,
    /// Nothing but graceful stops has happened since then.
    NoAccident,
    /// The operator has not revoked the lease under which this instance runs.
    LeaseOf(ProcessId),
}

impl Scope {
    /// Returns the note of a violation of a rule with this scope.
    pub(super) fn complaint(self, invariant: &str, topic: &Topic, detail: impl Display) -> Note {
        Note::Complaint {
            invariant: invariant.to_owned(),
            topic: topic.clone(),
            detail: detail.to_string(),
            scope: self,
        }
    }
}

/// The way to a receiver, which decides the node that holds an accepted message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Route {
    /// The mailbox of a cluster child has accepted it.
    Send,
    /// The outbox of the sender's node has.
    Cast,
    /// The mailbox or the outbox has accepted it: a cluster child's send is queued while its
    /// receiver moves.
    FromChild,
    /// The output gate of a cluster actor holds it, and then passes it on like `FromChild`.
    Held,
    /// The receiver is on the sender's node.
    Local,
}

/// The states with which the successor of an instance may start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Expected {
    /// Its last state, which is known to be stored.
    Last,
    /// That, or after a loss, one since the last that is known to be stored.
    LastUnlessLost,
    /// Any of those, or the default, because an operator deletes the state.
    AnyOrNone,
}

/// A program that may fail or exceed a limit on purpose, together with its descendants.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Program {
    Process(ProcessId),
    /// A caller whose timeouts are too short.
    Impatient(ProcessId),
    /// All processes of an incarnation with this path.
    Path(Member, Label),
    Child(RegistryKey),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Note {
    Begins(Topic),
    Complaint {
        invariant: String,
        topic: Topic,
        detail: String,
        scope: Scope,
    },
    /// A call with an ample timeout has returned, with this error.
    Called(Topic, Option<String>),
    Store {
        engine: Engine,
        /// The nodes that may vote.
        voters: Vec<NodeId>,
    },
    /// The operator is about to trigger the episode with this index, as a planned stop.
    Step(u32),
    /// The workload disturbs all nodes.
    Disturbs(Cause),
    /// An application fails to start, so its node stops what it has started.
    StartFails(Member),
    /// The operator is about to revoke the lease of a host.
    Revokes(LeaseId),
    /// A node serves its names.
    Recovered(NodeId),
    /// The operator has removed a node from the store.
    Removed(NodeId),
    /// The driver begins to wait for a settled state, has observed one, or gives up.
    Settling,
    Settled,
    Unsettled(String),
    PowerMayFail,
    Misbehaves(Program),
    /// The database has begun or ceased to fail the saves of an actor.
    Saves {
        actor: RegistryKey,
        has_failed: bool,
    },
    Stops(Member),
    /// Its system has received the signal, so each loss counts from now on.
    CountsLosses(Member),
    Stopped {
        member: Member,
        result: StopResult,
        is_in_time: bool,
    },
    /// A call begins to drain a node.
    Drains(Topic, NodeId),
    /// It has marked that node, which was not drained.
    Draining(Topic, NodeId),
    /// It has returned. No call has drained one of these nodes meanwhile.
    Drained(Topic, DrainResult, Vec<NodeId>),
    /// A call begins to undrain a node.
    Undrains(Topic, NodeId),
    /// That request has succeeded.
    Undrained(Topic),
    /// A process is an instance of the local actor that receives messages under this key.
    Serves(ProcessId, RegistryKey),
    /// An actor has begun its first message, or a plain child its body.
    Works(ProcessId),
    /// It, or a task, is about to wait for another program.
    CallsOthers(ProcessId),
    /// It has completed its `stop` hook or its body.
    Finishes(ProcessId),
    /// Its child is never stopped, and must leave a node that is drained in its own view.
    Migrates(ProcessId),
    /// Its successor has started.
    Resumes(ProcessId, Expected),
    /// Its child was stopped, and a call has checked that the store no longer has it.
    Deleted(ProcessId),
    /// An incarnation has started after the workload's last stop, to check the stored states.
    Inspects(Member),
    /// That successor lacks some of its changes, or only those of its last handler.
    Lost {
        process: ProcessId,
        detail: String,
        is_last_change: bool,
    },
    Sends {
        id: MessageId,
        from: ProcessId,
        to: RegistryKey,
        route: Route,
    },
    /// That send has succeeded.
    Accepted(MessageId),
    Handles(MessageId),
    /// The sender's node has dropped its copy of a message, so its outbox cannot send it again.
    Released(MessageId),
    /// A worker is about to drop a mailbox with messages. They are no loss if its policy drops some.
    Abandons {
        process: ProcessId,
        messages: usize,
        is_loss: bool,
    },
    /// The registry of an incarnation is configured to fail over.
    MayFailOver(Member),
    /// An incarnation has bootstrapped its store without a system, so it lacks the file `identity`.
    Bootstrapped(Member),
    /// Whether an incarnation has the database that a release adds.
    HasDatabase(Member, bool),
}

impl Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Only a map with other keys than strings could fail, and a note has no map.
        f.write_str(&serde_json::to_string(self).or(Err(fmt::Error))?)
    }
}

//! The messages of the control socket.
//!
//! A connection carries one [`Request`] and one or more [`Response`]s. Each is a big-endian 4-byte
//! length followed by MessagePack with named fields, so that the command and the node can be of
//! different releases. Never change the serialized name of a variant or a field, and give a new
//! field a default.
//!
//! An actor is identified like any other cluster child, by a type and a name. Its name is its key.

use std::fmt;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::failure::Failure;
use crate::cluster::StateReport;
use crate::label::Label;
use crate::registry::ClusterBackend;
use crate::status::{ElectionStatus, LockStatus, Status};
use crate::store::{Consistency, Key, KeyRange, Reading, Revision, Value};
use crate::types::{FencingToken, NodeId};

/// The maximum length of a request, in bytes. It exceeds the largest key and value of a store.
pub const REQUEST_LEN_MAX: usize = 2 << 20;

/// The maximum nesting of a message. A supervision tree needs two levels for each supervisor.
const DEPTH_MAX: usize = 128;

/// A command and its options.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Request {
    /// The operation.
    pub command: Command,
    /// The timeout of the operation. It does not limit a watch or the transfer of a backup.
    pub timeout: Duration,
    /// The consistency of `Read` and `Queues`.
    pub consistency: Consistency,
}

/// An operation. Each can also end with [`Response::Failed`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Command {
    /// Returns `Status`.
    Status,
    /// Returns `Entries`, which may be fewer than `limit` although there are more.
    Read {
        /// The keys.
        range: KeyRange,
        /// The revision to read at, or `None` for the latest.
        revision: Option<Revision>,
        /// The maximum number of entries.
        limit: usize,
    },
    /// Returns `Watching`, and then `Changed` until the client disconnects.
    Watch {
        /// The keys.
        range: KeyRange,
        /// The first revision, or `None` for the next.
        revision: Option<Revision>,
    },
    /// Returns `Queues`: the locks and elections with this name, or all of them.
    Queues(Option<Label>),
    /// Returns `Children`.
    Children {
        /// Selects the children of this type.
        child_type: Option<Label>,
        /// Selects the children on this node.
        node: Option<NodeId>,
        /// Selects the children whose name contains this text.
        text: Label,
        /// The maximum number of children.
        limit: usize,
    },
    /// Returns `Children` with the child that has this type and name.
    Child(Label, Label),
    /// Returns `States` for this type of actors, or for all that the node runs.
    States(Option<Label>),
    /// Returns `Actors`, which may be fewer than `limit` although there are more.
    Actors {
        /// The name of their type.
        actor_type: Label,
        /// The start of the page.
        from: Cursor,
        /// The maximum number of actors.
        limit: usize,
    },
    /// Returns `ActorState` for the actor that has this type and name.
    ActorState(Label, Label),
    /// Returns `LateActors`, with at most this many.
    LateActors(usize),
    /// Returns `Backend`.
    Backend,
    /// Returns `BackupStarted`, the file as `Data`, and `Done`.
    Backup,
    /// Checks a change without applying it, and returns `Plan`.
    Plan(Change),
    /// Applies a change, and returns `Done`. Before that, a drain returns `Progress`, and the change
    /// of a state returns the previous `ActorState`, if there is one.
    Apply(Change),
}

/// An operation that changes the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Writes a key.
    Put {
        /// The key.
        key: Key,
        /// The new value.
        value: Value,
        /// Whether an existing value may be replaced.
        overwrite: bool,
    },
    /// Deletes a key, or all keys that start with it.
    Delete {
        /// The key or prefix.
        key: Key,
        /// Whether `key` is a prefix.
        is_prefix: bool,
    },
    /// Ends the sessions that hold a lock or lead an election.
    Break {
        /// The name of the lock or election.
        name: Label,
        /// Whether `name` is that of an election.
        is_election: bool,
        /// The tokens of the holders, or none for all current holders.
        tokens: Vec<FencingToken>,
    },
    /// Removes a member of the Raft store.
    RemoveMember(NodeId),
    /// Transfers the leadership of the Raft store.
    TransferLeadership(NodeId),
    /// Restarts a cluster child, on `node` if there is one.
    RestartChild {
        /// The name of its type.
        child_type: Label,
        /// Its name.
        name: Label,
        /// The node that it moves to.
        node: Option<NodeId>,
    },
    /// Drains a node.
    Drain(NodeId),
    /// Undoes a drain.
    Undrain(NodeId),
    /// Converts the states of this type of actors, or of all that the node runs.
    ConvertStates(Option<Label>),
    /// Stops the cluster child, or passivates the actor, that has this type and name.
    StopChild(Label, Label),
    /// Replaces the state of an actor.
    ReplaceState {
        /// The name of its type.
        actor_type: Label,
        /// Its name.
        name: Label,
        /// The version of the new state, or `None` if `bytes` includes it.
        version: Option<u32>,
        /// The new state: MessagePack if there is a `version`, as in [`ActorState::decoded`], and
        /// otherwise the exact bytes to store, as in [`ActorState::stored`].
        bytes: Value,
    },
    /// Deletes the state of the actor that has this type and name.
    DeleteState(Label, Label),
    /// Removes the actors of a type that no node has.
    Retire {
        /// The name of the type.
        actor_type: Label,
        /// Whether their states are deleted too.
        with_states: bool,
    },
    /// Cancels a reminder. Contains the type and the name of its actor, and its own name.
    CancelReminder(Label, Label, Label),
    /// Makes an actor's failed and due reminders fire now, or only the one of this name.
    RetryReminder(Label, Label, Option<Label>),
    /// Switches the registry of all nodes to a backend.
    SwitchBackend(ClusterBackend),
}

/// Describes the change for the log, without the value of a key.
impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Put { key, value, .. } => {
                write!(f, "put {} ({} bytes)", quoted(key), value.len())
            }
            Self::Delete { key, is_prefix } => {
                let kind = if *is_prefix { "prefix" } else { "key" };
                write!(f, "delete the {kind} {}", quoted(key))
            }
            Self::Break {
                name, is_election, ..
            } => {
                let kind = if *is_election { "election" } else { "lock" };
                write!(f, "break the {kind} {name:?}")
            }
            Self::RemoveMember(node) => write!(f, "remove the member {node}"),
            Self::TransferLeadership(node) => write!(f, "transfer leadership to {node}"),
            Self::RestartChild {
                child_type,
                name,
                node,
            } => match node {
                Some(node) => write!(f, "move the child {name:?} of {child_type:?} to {node}"),
                None => write!(f, "restart the child {name:?} of {child_type:?}"),
            },
            Self::Drain(node) => write!(f, "drain {node}"),
            Self::Undrain(node) => write!(f, "undrain {node}"),
            Self::ConvertStates(Some(name)) => write!(f, "convert the states of {name:?}"),
            Self::ConvertStates(None) => f.write_str("convert the states of all actors"),
            Self::StopChild(child_type, name) => {
                write!(f, "stop the child {name:?} of {child_type:?}")
            }
            Self::ReplaceState {
                actor_type, name, ..
            } => write!(f, "replace the state {name:?} of {actor_type:?}"),
            Self::DeleteState(actor_type, name) => {
                write!(f, "delete the state {name:?} of {actor_type:?}")
            }
            Self::CancelReminder(actor_type, name, reminder) => write!(
                f,
                "cancel the reminder {reminder:?} of {name:?} of {actor_type:?}"
            ),
            Self::RetryReminder(actor_type, name, _) => {
                write!(f, "retry reminders of {name:?} of {actor_type:?}")
            }
            Self::SwitchBackend(backend) => write!(f, "switch the registry to {backend}"),
            Self::Retire {
                actor_type,
                with_states,
            } => {
                let states = if *with_states { "with" } else { "without" };
                write!(
                    f,
                    "remove the actors of {actor_type:?} {states} their states"
                )
            }
        }
    }
}

/// Returns a key for a message: in quotes, with control characters and invalid UTF-8 escaped.
#[must_use]
pub fn quoted(key: &Key) -> String {
    str::from_utf8(key).map_or_else(|_invalid| format!("{key:?}"), |text| format!("{text:?}"))
}

/// A message from the node.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Response {
    /// The node's status.
    Status(Box<NodeReport>),
    /// Keys and their values.
    Entries(Reading),
    /// The watch is established.
    Watching,
    /// A watched key has changed.
    Changed {
        /// The revision of the change.
        revision: Revision,
        /// The key.
        key: Key,
        /// The new value, or `None` if the key was deleted.
        value: Option<Value>,
    },
    /// Locks and elections.
    Queues {
        /// The held or awaited locks.
        locks: Vec<LockStatus>,
        /// The elections that have a candidate.
        elections: Vec<ElectionStatus>,
        /// Whether the node reached its limit when it read the queue entries or the sessions.
        is_truncated: bool,
    },
    /// Cluster children, starting with those that are not running.
    Children {
        /// The first matching children.
        children: Vec<Child>,
        /// The number of matching children.
        total: usize,
    },
    /// The stored states of each type of actors.
    States(Vec<(Label, StateReport)>),
    /// A page of the actors of one type.
    Actors {
        /// The name of each actor, with its record if it is active.
        actors: Vec<(Label, Option<Child>)>,
        /// The start of the next page, unless this is the last.
        next: Option<Cursor>,
        /// Whether the list is incomplete, because the type keeps states in a `CheckpointStore` and
        /// this node is not configured with one.
        lacks_database: bool,
        /// The actor types that the node runs.
        types: Vec<Label>,
    },
    /// The stored state of an actor.
    ActorState(ActorState),
    /// The first actors with a failing or overdue reminder, and the number of all such actors.
    LateActors(Vec<LateActor>, usize),
    /// The backend of the node's registry.
    Backend(Label),
    /// A backup was taken. Contains its approximate length in bytes.
    BackupStarted(u64),
    /// The next part of a backup.
    Data(Value),
    /// The number of children that a drained node still has.
    Progress(usize),
    /// A change is permitted.
    Plan {
        /// One sentence for each loss that the change causes. Empty if it is not destructive.
        effects: Vec<String>,
        /// The change, restricted to what `effects` describes.
        change: Change,
    },
    /// The operation has succeeded.
    Done(Outcome),
    /// The operation has failed.
    Failed(Failure),
}

/// A node's status, with the facts that only the control socket reports.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct NodeReport {
    /// The status that is also served over HTTP.
    pub status: Status,
    /// The ID of a Raft store's cluster.
    pub cluster_id: Option<String>,
    /// The drained nodes.
    pub drained: Vec<NodeId>,
}

/// A cluster child or an active actor.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Child {
    /// The name of its type.
    #[serde(rename = "type")]
    pub child_type: Label,
    /// Its name.
    pub name: Label,
    /// The node that runs it, if any.
    pub node: Option<NodeId>,
    /// The number of restarts that count against its limit.
    pub restarts: u32,
    /// Its last failure, if it exceeded its restart limit.
    pub given_up: Option<Label>,
    /// The reason why it cannot start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<Label>,
}

/// A position in the list of a type's actors. The default is its start.
///
/// The list has two phases: first the active actors and the states in the system's store, and then
/// the remaining states in the type's `CheckpointStore`, if it has one.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Cursor {
    /// Whether the position is in the second phase.
    pub is_in_database: bool,
    /// The name of the last actor visited in this phase. It is empty at the start of a phase.
    pub after: String,
}

/// The stored state of an actor.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ActorState {
    /// The exact bytes in the store or the `CheckpointStore`, including the format's header.
    pub stored: Value,
    /// The state's version and its fields as MessagePack, or the error if the node cannot determine
    /// the names of the fields.
    #[serde(rename = "named")]
    pub decoded: Result<(u32, Value), Label>,
    /// The load error, if the node runs this actor type but cannot decode the state as that type.
    pub problem: Option<Label>,
    /// Its reminders, in the order in which they fire.
    #[serde(default)]
    pub reminders: Vec<Reminder>,
}

/// A stored reminder of an actor.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Reminder {
    /// Its name.
    pub name: Label,
    /// The time of its next attempt, in milliseconds since the Unix epoch.
    pub due_ms: u64,
    /// The number of attempts that have failed.
    pub failures: u32,
    /// Its message as MessagePack, unless that is stored without names.
    pub message: Option<Value>,
}

/// An actor with a failing or overdue reminder.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LateActor {
    /// The name of its type.
    #[serde(rename = "type")]
    pub actor_type: Label,
    /// Its name.
    pub name: Label,
    /// The time of its first reminder, in milliseconds since the Unix epoch.
    pub due_ms: u64,
    /// The most failed attempts of any of its reminders.
    pub failures: u32,
}

impl ActorState {
    /// The byte that precedes the MessagePack of a state in which types have their compact serde
    /// forms, here and in [`Change::ReplaceState`].
    pub const COMPACT: u8 = crate::actor::COMPACT;
}

/// The result of a change or a backup.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Outcome {
    /// A description for people.
    pub message: String,
    /// The revision of a write or a backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<Revision>,
    /// The number of deleted keys or ended sessions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub count: Option<usize>,
}

impl Outcome {
    pub(super) const fn new(message: String) -> Self {
        Self {
            message,
            revision: None,
            count: None,
        }
    }
}

/// Encodes a message with its length.
///
/// # Errors
///
/// Fails if the message is longer than 4 GiB.
pub fn encode(message: &impl Serialize) -> std::io::Result<Vec<u8>> {
    let mut frame = vec![0; 4];
    rmp_serde::encode::write_named(&mut frame, message).map_err(std::io::Error::other)?;
    let len = u32::try_from(frame.len() - 4).map_err(std::io::Error::other)?;
    frame[..4].copy_from_slice(&len.to_be_bytes());
    Ok(frame)
}

/// Decodes a message without its length.
///
/// # Errors
///
/// Fails if the message is malformed, or has a variant of a later release.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> std::io::Result<T> {
    let mut deserializer = rmp_serde::Deserializer::from_read_ref(bytes);
    deserializer.set_max_depth(DEPTH_MAX);
    T::deserialize(&mut deserializer)
        .map_err(|error| std::io::Error::new(std::io::ErrorKind::InvalidData, error))
}

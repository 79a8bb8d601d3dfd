//! Errors of messages, tasks and cluster children.

use std::error::Error;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::label::Label;
use crate::process::{ExitReason, impl_into_exit_reason};
use crate::runtime::NodeId;
use crate::store::{ReadError, TransactError};
use crate::types::Key;

/// The number of monitors or of tasks that a node may have on another one, and of its calls that may
/// wait for one receiver there.
pub(super) const WAITS_MAX: usize = 65_536;

/// An error sending a message, making a call or running a task.
///
/// A message or a result can have at most 1 MiB.
///
/// A rejected message does not affect the receiving process. A node without messaging does not
/// respond, so the sender gets `NotDelivered(Unreachable)` at its timeout.
#[derive(Debug, Clone, PartialEq, Eq, strum_macros::Display)]
#[non_exhaustive]
pub enum RemoteError {
    /// The receiver has not received the request and never will. A retry is safe.
    #[strum(to_string = "not delivered: {0}")]
    NotDelivered(Rejection),
    /// The receiver may have handled the request, or may still handle it. Retry only if the
    /// request is idempotent.
    #[strum(to_string = "the outcome is unknown: {0}")]
    Unknown(Interruption),
    /// The request was delivered, but the receiver did not produce a result.
    #[strum(to_string = "the receiver failed: {0}")]
    Failed(ReceiverError),
    /// A cluster actor has discarded the change that the message made, because it is too large to
    /// store. Do not retry: the same message fails again until the state has shrunk.
    #[strum(to_string = "the actor has refused the message, and keeps its previous state: {0}")]
    Refused(Label),
}

impl Error for RemoteError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        // The message includes the text of every cause, but not the type of an outage.
        let Self::Failed(ReceiverError::Exited(reason)) = self else {
            return None;
        };
        reason.source()
    }
}

/// The reason why a request was not delivered.
// Sent between nodes: the order of the variants is part of the protocol.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Rejection {
    /// The name had no holder, or the child was not running, until the timeout.
    #[error("no process holds the name {0}")]
    NotFound(Key),
    /// The name cannot be resolved, for example because its scope does not exist.
    #[error("cannot resolve the name: {0}")]
    InvalidName(Label),
    /// The process has exited or closed its mailbox, or it registered the name without
    /// [`serve`](crate::Context::serve). A cluster child was moving or restarting, or its node had
    /// lost contact with the store.
    #[error(
        "the process has exited, has closed its mailbox, or does not serve this name; a cluster \
         child is moving or restarting, or its node has lost contact with the store"
    )]
    NoReceiver,
    /// The mailbox is full, or the receiver granted no credit until the timeout.
    #[error("the receiver's mailbox is full")]
    Full,
    /// The node did not respond until the timeout.
    #[error(
        "{0} does not respond: it is down or unreachable, was started without \
         `.messaging()`, or runs a release without cluster messaging"
    )]
    Unreachable(NodeId),
    /// Messaging has stopped on the sending node.
    #[error("messaging is not running on this node")]
    Stopped,
    /// The encoded message is too large.
    #[error("the message has {len} bytes, but the limit is {len_max}")]
    TooLarge {
        /// The encoded length, in bytes.
        len: usize,
        /// The limit, in bytes.
        len_max: usize,
    },
    /// The sender could not encode the message.
    #[error("cannot encode the message: {0}")]
    Unencodable(Label),
    /// The receiving node could not decode the message.
    #[error("the receiving node cannot decode the message: {0}")]
    Undecodable(Label),
    /// The mailbox has another message type, or the node has no task of this type.
    #[error("the receiver does not accept the type {0:?}")]
    UnknownType(Label),
    /// The receiver has another [version](super::Message::VERSION) of the type.
    #[error("the message has version {sent}, but the receiver accepts version {accepted}")]
    Version {
        /// The sender's version.
        sent: u32,
        /// The receiver's version.
        accepted: u32,
    },
    /// The node could not spawn the task's process, or already runs 65,536 tasks for this node.
    #[error("cannot start the task: {0}")]
    NotStarted(Label),
    /// The cluster child exceeded its restart limit. Contains its last failure.
    #[error(
        "the child exceeded its restart limit and is given up; `restart_child` starts it at once: {0}"
    )]
    GivenUp(Label),
    /// The actor could not have handled the call within its timeout. Retry after a delay.
    #[error("the actor is overloaded, and could not have replied within the timeout")]
    Overloaded,
    /// No running node has this actor type.
    #[error(
        "no running node has the actor type {0:?}: start a node that has it, or add it to a builder \
         with `.actors()`"
    )]
    NoHost(Label),
    /// The store did not assign the actor to a node until the timeout.
    #[error(
        "the actor {0} has not been assigned to a node: the store is slow, full or without a \
         quorum, the nodes are stopping, or the actor's start is delayed after a lost node"
    )]
    NotAssigned(Key),
    /// The actor's state cannot be loaded or decoded, or its `start` hook fails. Contains the cause.
    #[error("the actor {0} cannot start: {1}")]
    CannotStart(Key, Label),
    /// No node runs actors or children, because a planned stop has ended the store's quorum.
    // Only the sender's node creates this. Release 0.1.7 cannot decode it.
    #[error(
        "the cluster is suspended, because so many voters have stopped that the store has no \
         quorum: start them again"
    )]
    Suspended,
    /// The sending node was removed from the cluster. Not retryable.
    // Only the sender's node creates this. Release 0.1.7 cannot decode it.
    #[error("this node was removed from the cluster: stop it")]
    Removed,
}

/// The reason why the outcome of a request is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Interruption {
    /// No response arrived within the timeout.
    #[error("no response within {0:?}")]
    TimedOut(Duration),
    /// The link to the node was lost after the request was sent.
    #[error("the link to {0} was lost")]
    Disconnected(NodeId),
}

/// The reason why a delivered request has no result.
// Sent between nodes: the order of the variants is part of the protocol.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum ReceiverError {
    /// The call was dropped without a reply: the receiver exited, did not reply, or its
    /// mailbox policy discarded the message.
    #[error("the call was dropped without a reply")]
    NoReply,
    /// The task or actor exited without a result.
    #[error("it exited: {0}")]
    Exited(ExitReason),
    /// The result is too large, or could not be encoded or decoded.
    #[error("invalid result: {0}")]
    InvalidResult(Label),
    /// The actor had deferred its reply, and then stopped or moved to another node.
    #[error("the actor stopped or moved before it replied")]
    Stopped,
    /// The actor has handled the message, but has neither used nor kept its `ReplyTo`.
    #[error("the handler dropped its `ReplyTo`: pass that to `context.reply`, or keep it")]
    Ignored,
    /// The receiver has taken the call without replying, while 65,536 earlier calls from this node
    /// were waiting for its replies. It treats the caller as one that has stopped waiting.
    #[error(
        "the receiver has reached its limit of {WAITS_MAX} calls from one node that wait for a \
         reply: retry once some have ended, or spread the callers over several receivers"
    )]
    TooManyWaiters,
}

/// An error in an operation on cluster children.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ChildError {
    /// A child with this name exists, or is still stopping. It is unchanged.
    #[error("the child {0} is already started")]
    AlreadyStarted(Key),
    /// No running node has this child type.
    #[error("no node has the child type {0:?}: add it to the builder with `.child_type(…)`")]
    UnknownType(Label),
    /// The name or the state is invalid. Not retryable.
    #[error("invalid child: {0}")]
    Invalid(Label),
    /// This node has no store.
    #[error("cluster children need a store: add `.store()` to the builder")]
    NoStore,
    /// The store could not be read. A retry is safe.
    #[error("cannot read the child from the store")]
    Read(#[from] ReadError),
    /// The change could not be stored, or its outcome is unknown. A retry is safe.
    #[error("cannot write the child to the store")]
    Write(#[from] TransactError),
    /// The operation timed out, and may still take effect. A retry is safe.
    #[error("the operation on the child timed out after {0:?}")]
    TimedOut(Duration),
    /// There is no such child, or it is stopping.
    #[error("the child {0} does not exist")]
    NotFound(Key),
    /// The node cannot run the child, which runs on another.
    #[error(
        "{0} cannot run the child: it is down, drained or unreachable, lacks the child's type, or \
         cannot decode its state"
    )]
    UnavailableNode(NodeId),
    /// A drained node keeps this child, and possibly others, until another node can run it.
    #[error("the node is drained, but keeps {0} until another node can run it")]
    NoOtherNode(Key),
    /// Another caller has undrained the node before it had handed over its children.
    #[error("{0} was undrained before it had handed over its children")]
    Undrained(NodeId),
    /// The node cannot be undrained, because a call is removing it from the cluster. That ends with the
    /// call, or 10 s after it was cancelled or has ended with an unknown outcome.
    #[error("{0} is being removed from the cluster: undrain it once that has ended")]
    BeingRemoved(NodeId),
    /// The node is drained, but this child, and possibly others, failed or was killed before its
    /// handover was complete. It restarts from its stored state. Each drain of the node fails like
    /// this until it is undrained.
    #[error(
        "the node is drained, but {0} did not complete its handover, and may have lost changes or \
         messages: see the node's incidents"
    )]
    HandoverFailed(Key),
    /// The states of a type of actors cannot be listed or converted.
    #[error("cannot visit the actors' states: {0}")]
    States(Label),
    /// The states of a type of actors are in a database that does not implement
    /// [`list`](crate::actor::CheckpointStore::list).
    #[error("cannot visit the actors' states: implement `CheckpointStore::list`")]
    ListUnsupported,
    /// The child has failed to start on the node to which it was moved. The move is undone, and the
    /// child tries the other nodes.
    #[error("{child} cannot start on {node}, and returns to another node: {reason}")]
    #[non_exhaustive]
    CannotStart {
        /// The child.
        child: Key,
        /// The node.
        node: NodeId,
        /// The error of the start.
        reason: Label,
    },
    /// The store and its reserve have no room for the actor's state. The actor keeps running on its
    /// node.
    #[error(
        "the actor {0} keeps running, because the store is full and rejects its state: delete keys, \
         or raise `quota_bytes`"
    )]
    StoreFull(Key),
    /// The child was stopped, restarted or moved, but it failed, was killed or lost its node before
    /// its handover was complete. A retry does not restore its work.
    #[error(
        "the request has taken effect, but {0} has lost changes or messages: see the incidents of \
         its node"
    )]
    WorkLost(Key),
}

impl_into_exit_reason!(RemoteError, ChildError);

/// Converts an error from encoding a result.
pub(super) fn invalid_result(cause: Rejection) -> ReceiverError {
    if let Rejection::Unencodable(problem) = cause {
        return ReceiverError::InvalidResult(problem);
    }
    ReceiverError::InvalidResult(cause.to_string().into())
}

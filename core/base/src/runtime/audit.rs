//! Evidence with which the simulator audits the library's guarantees. Not a stable API.
//!
//! An event states what a component decided. Evidence states what happened at the other
//! end: a handle was dropped, a signal was queued, an error was read. It is emitted apart
//! from the code that it vouches for, so that one bug does not remove both. It is not part
//! of a trace, and is built only if the runtime [is audited](super::Observer::is_audited).
//! New evidence therefore changes no digest or snapshot.

use std::time::Duration;

use super::any::AnyRuntime;
use super::identity::Observer as _;
use crate::label::Label;
use crate::types::{ExitReason, FailureId, Incarnation, Key, LeaseId, Member, NodeId, ProcessId};

pub use super::result::{error_in, inner_error_in, message_in};

/// The `tracing` target that turns on most kinds of [`Detail`].
pub const STEPS_TARGET: &str = "steadfast::simulation";

/// One piece of evidence, grouped by the guarantee that it serves.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Evidence {
    /// Evidence for "no orphans".
    Work(WorkEvidence),
    /// Evidence for "no swallowed errors".
    Failure(FailureEvidence),
    /// Evidence for the preconditions of mutual exclusion.
    Coordination(CoordinationEvidence),
    /// Evidence for the guarantees of messages, tasks and children across nodes.
    Cluster(ClusterEvidence),
    /// Evidence about the user's actors.
    Actor(ActorEvidence),
    /// Evidence about the compatibility of two releases of the user's service.
    Upgrade(UpgradeEvidence),
    /// Evidence for "no silent loss".
    Loss(LossEvidence),
    /// A state machine has taken an input, entered a state or produced an effect. Faults are aimed at these.
    Transition {
        /// The machine and the role of `variant`, such as `a cluster child enters`.
        machine: &'static str,
        /// The name of the input, state or effect.
        variant: &'static str,
    },
    /// A detail for a report.
    Detail(Detail),
}

/// Evidence about the subjects of incidents, and about lost work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LossEvidence {
    /// A subject of the next incident.
    About(Concern),
    /// A node has accounted for work that it had accepted, and neither done nor passed on.
    Lost {
        /// The node.
        by: Member,
        /// The receiver of the work.
        subject: Concern,
        /// The number of states with a change that was not stored.
        states: usize,
        /// The number of messages.
        messages: usize,
    },
}

/// A detail for a failure report or a snapshot. Most are emitted only if [`STEPS_TARGET`] is enabled in
/// `tracing`, so no checker receives them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Detail {
    /// The cluster supervisor of a node has changed its mode.
    Mode(String),
    /// A transaction, a read of the user's keys or a failed renewal has ended.
    StoreRequest {
        /// The keys of the operations, and then those of the comparisons.
        keys: Vec<Vec<u8>>,
        /// Whether the first key belongs to the library.
        is_internal: bool,
        /// The description of the request.
        request: String,
        /// The description of its result.
        result: String,
        /// Whether it has failed or was cancelled.
        is_error: bool,
    },
    /// A call has ended whose result neither an event nor a transaction shows.
    Call {
        /// Its object.
        callee: Callee,
        /// The name of the method.
        method: &'static str,
        /// The description of its value or of its error.
        result: Result<String, String>,
    },
    /// An actor has made a step.
    ActorStep {
        /// The name of the actor's Rust type.
        actor: &'static str,
        /// The key of a cluster actor.
        key: Label,
        /// The parts, each with a value in MessagePack, which may be empty.
        parts: Vec<(StepPart, Vec<u8>)>,
    },
    /// A request has failed with this message, because the store is unavailable or full.
    StoreOutage(String),
    /// A host has changed its request that a cluster child hand over.
    Rebalancing {
        /// The child's instance.
        process: ProcessId,
        /// Whether a request is pending whose only purpose is to even out the load.
        is_requested: bool,
    },
}

/// The object of a call.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub enum Callee {
    /// A registered name or a group.
    Name(Key),
    /// An election.
    Election(Label),
}

/// A part of an actor's step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StepPart {
    /// The initial state of a new actor.
    StartsNew,
    /// The initial state after a handover.
    StartsFromHandover,
    /// The initial state after a failure.
    StartsFromCheckpoint,
    /// The message that a cluster actor handles.
    Handles,
    /// A local actor handles a call.
    HandlesCall,
    /// A local actor handles a message without a caller.
    HandlesMessage,
    /// The reply.
    Replies,
    /// The state is not stored at the time of the reply.
    Unsaved,
    /// The state that was stored.
    Saved,
    /// The error of a checkpoint.
    SaveFailed,
    /// The stored state was deleted.
    Deleted,
    /// The error of a call or a send.
    RequestFailed,
    /// The instance stops.
    Stops,
    /// The instance stops with pending timers.
    StopsWithTimers,
    /// The name of a reminder that is set.
    SetsReminder,
    /// Its delay.
    ReminderDelay,
    /// The name of a reminder that is cancelled.
    CancelsReminder,
    /// The name of the reminder that the actor handles next.
    FiresReminder,
}

impl StepPart {
    /// Returns the text before the part's value. Users' snapshots contain it, so it must not change.
    #[must_use]
    pub const fn phrase(self) -> &'static str {
        match self {
            Self::StartsNew => "starts without a stored state, as",
            Self::StartsFromHandover => "starts from a handover, as",
            Self::StartsFromCheckpoint => "starts from its last checkpoint, as",
            Self::Handles => "handles",
            Self::HandlesCall => "handles a call",
            Self::HandlesMessage => "handles a message",
            Self::Replies => "replies",
            Self::Unsaved => "with unsaved changes",
            Self::Saved => "has saved",
            Self::SaveFailed => "cannot save:",
            Self::Deleted => "has deleted its state",
            Self::RequestFailed => "fails a request:",
            Self::Stops => "stops",
            Self::StopsWithTimers => "stops, and drops its timers",
            Self::SetsReminder => "sets the reminder",
            Self::ReminderDelay => "with a delay of",
            Self::CancelsReminder => "cancels the reminder",
            Self::FiresReminder => "fires the reminder",
        }
    }
}

/// Evidence about the compatibility of two releases of the user's service.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum UpgradeEvidence {
    /// A request has failed, because a node lacks the type or the version of its message, or cannot
    /// decode that or the reply.
    Incompatible {
        /// The node that has sent the message or reply.
        from: NodeId,
        /// The node that has rejected it.
        to: NodeId,
        /// The `NAME` of the message, task or actor.
        name: Label,
        /// The error, for reports.
        error: Label,
    },
    /// A node has observed a fact about a cluster actor.
    Actor {
        /// The node.
        node: NodeId,
        /// The actor's `NAME`.
        actor_type: &'static str,
        /// Its key.
        key: Label,
        /// The name of its Rust type.
        rust_type: &'static str,
        /// The fact.
        fact: ActorFact,
    },
}

/// A fact about a cluster actor.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum ActorFact {
    /// A check of all states has found one for it.
    Stored,
    /// Its `start` hook has succeeded.
    Started,
    /// This instance has begun to handle a message.
    Handles(ProcessId),
    /// The message of the preceding [`Handles`](Self::Handles), if it can be serialized.
    Message {
        /// The instance.
        instance: ProcessId,
        /// A hash of the message.
        digest: u64,
    },
    /// The state that an instance has loaded, or that its `start` hook or a handler has left. Only a
    /// test that compares states gets this fact. Without a stored state, the first has the digests 0.
    State {
        /// The instance.
        instance: ProcessId,
        /// A hash of the state's data in any order, and one with the order.
        digests: (u64, u128),
        /// The call that is about to be acknowledged, if there is one.
        call: Option<Acknowledged>,
    },
    /// The output gate has acknowledged a call, whose `State` fact therefore had none.
    Acknowledges {
        /// The instance.
        instance: ProcessId,
        /// Those of the state that the call has left.
        digests: (u64, u128),
        /// The durability of that state.
        call: Acknowledged,
    },
    /// It has handled a message.
    Handled,
    /// A call has failed, because its handler returned an error or panicked. Contains the reason.
    Failed(Label),
    /// This node cannot decode its state, or lacks its database.
    Unreadable,
    /// A request has failed, because it cannot start. Contains the cause.
    CannotStart(Label),
    /// A request has failed, because no running node has its type.
    NoHost,
    /// A request has failed for another reason. This may be the only evidence of the caller's type.
    RequestFailed,
    /// The next message that it handles is that of a reminder.
    Reminds,
    /// The handler of a reminder has ended, with this error if it has failed.
    Reminded(Option<Label>),
    /// It has loaded a reminder that this node cannot decode. Contains the cause.
    UnreadableReminder(Label),
}

/// The durability of an actor's state when it replies to a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Acknowledged {
    /// The state is stored.
    Saved,
    /// The state is stored, but its type decodes it as a different one.
    Altered,
    /// A crash would lose a change.
    Unsaved,
}

/// Evidence about the user's actors. `actor` is the name of a Rust type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ActorEvidence {
    /// An instance has started.
    Started {
        /// The actor.
        actor: &'static str,
        /// The instance.
        process: ProcessId,
    },
    /// The reply to a message without a caller was an `Err`.
    ErrorDropped {
        /// The actor.
        actor: &'static str,
        /// The error.
        error: String,
    },
    /// A message or a reply would have this encoding between nodes.
    Encoded {
        /// The actor.
        actor: &'static str,
        /// The value.
        value: EncodedValue,
    },
    /// A message or a reply is too large to cross nodes, or could not be encoded for another node.
    Unsendable {
        /// The actor.
        actor: &'static str,
        /// The reason.
        error: String,
    },
    /// A process has spawned an actor.
    Spawned {
        /// The actor.
        actor: &'static str,
        /// Its number on the node.
        number: u64,
        /// The process.
        by: ProcessId,
    },
    /// The address that `spawn` returned for this actor was dropped, with all its clones.
    Unreferenced(u64),
    /// This spawned actor has stopped for good.
    Stopped(u64),
}

/// A value that the simulator decodes after the run. Decoding it at once could create hash maps, and
/// so change the iteration order of later ones.
#[derive(Debug, Clone)]
pub struct EncodedValue {
    /// The name of its Rust type.
    pub type_name: &'static str,
    /// Its encoding, or the reason why it has none.
    pub bytes: Result<Vec<u8>, &'static str>,
    /// Decodes `bytes` as a receiver would.
    pub decode: fn(&[u8]) -> Result<(), Label>,
}

impl EncodedValue {
    /// Returns the memory that it uses, in bytes.
    #[must_use]
    pub fn size(&self) -> usize {
        size_of::<Self>() + self.bytes.as_ref().map_or(0, Vec::len)
    }

    /// Returns the reason why another node could not receive the value, if there is one.
    #[must_use]
    pub fn into_error(self) -> Option<String> {
        let error = match &self.bytes {
            Ok(bytes) => (self.decode)(bytes).err()?.to_string(),
            Err(error) => (*error).to_owned(),
        };
        Some(format!("`{}`: {error}", self.type_name))
    }
}

impl PartialEq for EncodedValue {
    fn eq(&self, other: &Self) -> bool {
        self.type_name == other.type_name && self.bytes == other.bytes
    }
}

impl Eq for EncodedValue {}

/// Evidence about requests between nodes, and about cluster children. A request is
/// identified by its sender and an ID, which increases in the order of sending.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClusterEvidence {
    /// A request was queued for a node.
    Requested {
        /// The sending node.
        from: Member,
        /// The request.
        id: u64,
        /// The receiving node.
        to: NodeId,
        /// The process that made the request, if any.
        caller: Option<ProcessId>,
        /// The kind of request and its addressee, for reports.
        what: Label,
        /// Whether it is a cast, whose sender does not wait for the outcome.
        is_cast: bool,
    },
    /// The sender of a message has concluded that it was delivered.
    Confirmed {
        /// The sending node.
        from: Member,
        /// The request.
        id: u64,
    },
    /// A monitor has reported that this process has exited.
    ExitObserved(ProcessId),
    /// A node has closed its link to another.
    LinkClosed {
        /// The node.
        from: Member,
        /// The other node.
        peer: NodeId,
        /// The reason, for reports.
        reason: Label,
    },
    /// A node's view of the cluster's children has changed. Omitted for large views.
    View {
        /// The node.
        from: Member,
        /// The store revision of the view.
        revision: u64,
        /// Whether the view does not follow from the previous one, because it was read from the
        /// store or the views between them were omitted.
        is_loaded: bool,
        /// Each child and host, with the revision of a child's record.
        contents: Vec<(Label, u64)>,
    },
    /// A mailbox has accepted a message from another node.
    Delivered {
        /// The sending node.
        from: Member,
        /// The request.
        id: u64,
        /// The process that the sender addressed, unless it addressed a cluster child.
        addressee: Option<ProcessId>,
        /// The owner of the mailbox.
        receiver: ProcessId,
    },
    /// The sender of a request has concluded that it is safe to repeat.
    NotDelivered {
        /// The sending node.
        from: Member,
        /// The request.
        id: u64,
    },
    /// A task was started on behalf of a node.
    TaskStarted {
        /// The calling node.
        from: Member,
        /// The request.
        id: u64,
        /// The task's process.
        process: ProcessId,
    },
    /// The caller of a task has stopped waiting for it.
    TaskReleased {
        /// The calling node.
        from: Member,
        /// The request.
        id: u64,
    },
    /// A process runs cluster children of a type for as long as it lives.
    Hosts {
        /// The process.
        process: ProcessId,
        /// The name of the type.
        child_type: Label,
        /// The time to live of its lease.
        session_ttl: Duration,
    },
    /// The host with this process takes no more cluster children, because its node stops.
    HostStops(ProcessId),
    /// The stop of a voter ends the store's quorum, so no host can run a cluster child.
    QuorumEnds,
    /// A voter has found that the quorum remains, or has returned.
    QuorumRemains,
    /// A cluster child must be running, or need not be.
    ChildWanted {
        /// The child's type and name.
        child: Key,
        /// The store revision as of which this holds.
        revision: u64,
        /// Whether it must be running.
        is_wanted: bool,
    },
}

/// Evidence about the owners of processes and tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkEvidence {
    /// An owner of a process was dropped.
    OwnerDropped {
        /// The process.
        process: ProcessId,
        /// The kind of owner, such as `handle`.
        owner: &'static str,
    },
    /// A process that no supervisor has stopped has begun to stop.
    Stopping(ProcessId),
    /// The handle of a raw task was dropped.
    TaskHandleDropped {
        /// The task's node.
        node: NodeId,
        /// The incarnation of that node.
        incarnation: Incarnation,
        /// The task's number within the incarnation.
        ordinal: u64,
    },
}

/// The subject of an incident or a loss.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Concern {
    /// A process.
    Process(ProcessId),
    /// A child that has not started, by its path, or such an actor, by its Rust type.
    Unstarted(Label),
    /// A cluster child.
    Child(Key),
    /// A peer, or the reporting node itself.
    Node(NodeId),
    /// The queued messages of a node that the reporting one has suspended.
    OtherOutbox,
    /// The messages that the reporting node has queued for a cluster child.
    Outbox(Key),
    /// The host of cluster children that had this lease.
    Host(LeaseId),
    /// The messages that an instance of a cluster actor has sent through its output gate.
    SendsOf(ProcessId),
}

/// Evidence about the receivers of failures.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FailureEvidence {
    /// The next event settles a failure.
    Settling {
        /// The process that is being polled, if any.
        by: Option<ProcessId>,
        /// Whether the thread is unwinding.
        panicking: bool,
    },
    /// The failure is about to be escalated, because a link has carried it.
    Linked {
        /// The failure.
        failure: FailureId,
        /// The process whose exit signal carried it.
        from: ProcessId,
    },
    /// The failure is about to be returned to a caller that reads it later.
    InTransit(FailureId),
    /// A caller has read the error of this failure.
    Received(FailureId),
    /// An abnormal exit reason has reached a process.
    Signalled {
        /// The receiver.
        to: ProcessId,
        /// The sender, if it is a process.
        from: Option<ProcessId>,
        /// Whether the receiver has read the exit of a child or link. Otherwise, an exit signal was
        /// queued or will terminate the receiver.
        is_child_exit: bool,
        /// The reason.
        reason: ExitReason,
    },
    /// The process is one of the library's supervisors.
    Supervises(ProcessId),
    /// The process reports each of its failed children as an incident.
    ReportsChildren(ProcessId),
    /// The body of a process, or its destructor, has failed or panicked.
    BodyFailed {
        /// The process.
        process: ProcessId,
        /// The message of the error or panic.
        text: Label,
    },
    /// The process has been killed or signalled to exit, so its body will not run again.
    Terminated(ProcessId),
    /// The body of the process is about to be dropped before it has returned.
    Interrupted(ProcessId),
    /// The body of the process is gone, so it reads no more signals.
    BodyEnded(ProcessId),
    /// A task has returned a value to its handle. The value may contain an exit reason.
    ValueReturned(ProcessId),
}

/// Evidence about the stores behind coordination events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CoordinationEvidence {
    /// The next event belongs to this namespace.
    Namespace(Namespace),
    /// A client is about to revoke a lease.
    Revoking(LeaseId),
    /// A client is about to delete keys unconditionally.
    Deleting {
        /// The first key.
        start: Vec<u8>,
        /// The key after the last one, or `None` if the range is open.
        end: Option<Vec<u8>>,
    },
}

/// The scope in which a name denotes one lock, election or barrier.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Namespace {
    /// The kind of the store's engine.
    pub kind: &'static str,
    /// The identity of the store's data, if the engine knows it.
    pub store: Option<u128>,
    /// The coordinator's key prefix.
    pub root: Label,
}

#[doc(hidden)]
impl AnyRuntime {
    /// Builds and emits evidence if the runtime is audited.
    pub fn attest(&self, evidence: impl FnOnce() -> Evidence) {
        if self.is_audited() {
            self.audit(&evidence());
        }
    }

    /// Like [`attest`](Self::attest), for evidence that costs nothing to build.
    pub fn attest_failure(&self, evidence: FailureEvidence) {
        self.attest(|| Evidence::Failure(evidence));
    }

    /// Attests a transition of a state machine. Capsules store both names, so a kept failure must be
    /// found again if they change.
    pub fn mark(&self, machine: &'static str, variant: impl Into<&'static str>) {
        self.attest(|| Evidence::Transition {
            machine,
            variant: variant.into(),
        });
    }

    /// Attests the result of a call, for a failure report.
    pub fn attest_call<T>(
        &self,
        callee: impl FnOnce() -> Callee,
        method: &'static str,
        result: Result<T, impl std::fmt::Display>,
        describe: impl FnOnce(T) -> String,
    ) {
        if tracing::enabled!(target: STEPS_TARGET, tracing::Level::TRACE) {
            self.attest(|| {
                Evidence::Detail(Detail::Call {
                    callee: callee(),
                    method,
                    result: result.map(describe).map_err(|error| error.to_string()),
                })
            });
        }
    }

    /// Attests a change of the cluster supervisor's mode, for a failure report.
    pub fn attest_mode(&self, text: std::fmt::Arguments<'_>) {
        if tracing::enabled!(target: STEPS_TARGET, tracing::Level::TRACE) {
            self.attest(|| Evidence::Detail(Detail::Mode(text.to_string())));
        }
    }
}

/// A marker inside the owner of a process, which attests that the owner was dropped. It
/// does not stop the process.
pub struct Owner(Option<Box<(AnyRuntime, Evidence)>>);

impl Owner {
    /// Returns the marker of a handle that owns `process`. `owner` names the handle's type.
    pub fn new(runtime: &AnyRuntime, process: ProcessId, owner: &'static str) -> Self {
        let dropped = Evidence::Work(WorkEvidence::OwnerDropped { process, owner });
        Self::attesting(runtime, dropped)
    }

    /// Returns a marker that emits `dropped`.
    pub fn attesting(runtime: &AnyRuntime, dropped: Evidence) -> Self {
        let is_audited = runtime.is_audited();
        Self(is_audited.then(|| Box::new((runtime.clone(), dropped))))
    }

    /// Releases the ownership, so that the process may outlive this marker.
    pub fn release(&mut self) {
        self.0 = None;
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        if let Some((runtime, dropped)) = self.0.as_deref() {
            runtime.audit(dropped);
        }
    }
}

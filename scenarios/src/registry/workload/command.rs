//! The messages that registry clients receive.

use std::time::Duration;

use steadfast::Label;
use steadfast::registry::Metadata;

/// A message to a client.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) command: Command,
    /// The seed of the random query that the client runs after the command.
    pub(super) query_seed: u64,
}

/// An [`Action`](super::Action) of one client, with its arguments.
#[derive(Debug, Clone)]
pub(super) enum Command {
    Register(Target, Metadata),
    RegisterAll {
        scope: &'static str,
        names: Vec<Label>,
        metadata: Metadata,
    },
    RegisterMany {
        count: u64,
        metadata: Metadata,
    },
    Unregister(Target),
    UnregisterMatching {
        scope: &'static str,
    },
    UnregisterAny(Target),
    Update {
        target: Target,
        metadata: Metadata,
        /// Whether the update applies only if the client holds the name.
        as_holder: bool,
    },
    CompareAndSet {
        target: Target,
        metadata: Metadata,
        /// Whether to expect a value that the name never had.
        is_stale: bool,
    },
    Increment(Target),
    Join(Label, Metadata),
    Leave(Label),
    CloseScope,
    Query,
    Send(Recipient),
    Dispatch(Label),
    /// The message that another client sends for `Send` or `Dispatch`.
    Receive {
        /// The local ID of the process that held the name, if the message was sent by name.
        intended_for: Option<u64>,
    },
    Lock {
        name: Label,
        hold_for: Duration,
    },
    InvalidRequests {
        input: InvalidInput,
        /// A local ID that no process has.
        unused_id: u64,
    },
    SetMeta {
        field: String,
        /// The new value, or `None` to delete the field.
        value: Option<i64>,
    },
    AwaitName(Target, Duration),
    FillSmallRegistry {
        is_partitioned: bool,
    },
    Panic,
    Exit,
}

/// A name for which the clients contend.
#[derive(Debug, Clone)]
pub(super) struct Target {
    pub(super) scope: &'static str,
    pub(super) name: Label,
}

/// The recipient of a message that is sent by name.
#[derive(Debug, Clone)]
pub(super) enum Recipient {
    /// The client with this index on the sender's node, under its private name.
    Client(u64),
    /// The holder of a contended name.
    Holder(Target),
}

/// The defect of an invalid name or query.
#[derive(Debug, Clone, Copy)]
pub(super) enum InvalidInput {
    Empty,
    Malformed,
    TooLarge,
}

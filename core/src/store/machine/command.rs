//! State machine commands and their responses.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::store::{Granted, LeaseId, Revision, Revoked, Transacted, Transaction};

/// A command of the state machine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Runs a transaction.
    Transact(Transaction),
    /// Grants a lease.
    Grant {
        /// The lease ID. If `None`, the state machine chooses one.
        lease: Option<LeaseId>,
        /// The time to live.
        ttl: Duration,
    },
    /// Revokes a lease.
    Revoke(LeaseId),
    /// Removes expired leases. Ignores leases that do not exist or were granted later with
    /// the same ID.
    Expire {
        /// The leases.
        leases: Vec<LeaseId>,
        /// The grant count at the time of expiry; see
        /// [`Machine::grants`](super::Machine::grants).
        grants: u64,
    },
    /// Compacts the history before a revision.
    Compact(Revision),
    /// Opens a session, in which a client can safely retry commands.
    OpenSession,
}

/// The ID of a client session. Never reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SessionId(pub u64);

/// A deduplication token, which ensures that a command is applied at most once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The session of the client.
    pub session: SessionId,
    /// The command's sequence number in its session, starting at 1.
    pub serial: u64,
    /// All commands up to this number have completed and will not be retried, so their
    /// responses can be discarded.
    pub answered: u64,
}

/// A command with an optional stamp.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The deduplication token. Without one, the command takes effect each time it is
    /// proposed.
    pub stamp: Option<Stamp>,
    /// The command.
    pub command: Command,
}

impl From<Command> for Proposal {
    fn from(command: Command) -> Self {
        let stamp = None;
        Self { stamp, command }
    }
}

/// The response to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// The response to [`Command::Transact`].
    Transacted(Transacted),
    /// The response to [`Command::Grant`].
    Granted(Granted),
    /// The response to [`Command::Revoke`].
    Revoked(Revoked),
    /// The response to [`Command::Expire`]: the number of removed leases.
    Expired(usize),
    /// The response to [`Command::Compact`].
    Compacted,
    /// The response to [`Command::OpenSession`].
    Opened(SessionId),
}

/// The reason why a command was rejected. The command had no effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// There is no such lease.
    LeaseNotFound(LeaseId),
    /// A lease with the requested ID exists.
    LeaseExists(LeaseId),
    /// The maximum number of leases is reached.
    TooManyLeases(usize),
    /// The store is full.
    Full {
        /// The size after the transaction, in bytes.
        bytes: usize,
        /// The limit, in bytes.
        bytes_max: usize,
    },
    /// The requested revision has already been compacted.
    Compacted {
        /// The requested revision.
        requested: Revision,
        /// The oldest revision that can be read.
        compacted: Revision,
    },
    /// The requested revision does not exist yet.
    Future {
        /// The requested revision.
        requested: Revision,
        /// The newest revision.
        current: Revision,
    },
    /// The session was evicted, so it is unknown whether an earlier proposal of the same
    /// command was applied.
    SessionForgotten,
}

/// A lease change, used by the leader to track deadlines.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseChange {
    /// The lease was granted with this TTL.
    Granted(LeaseId, Duration),
    /// The lease expired or was revoked.
    Ended(LeaseId),
}

/// The result of applying a proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// The response for the client.
    pub answer: Result<Response, Refusal>,
    /// The store revision before the proposal. Later revisions, up to
    /// [`Machine::revision`](super::Machine::revision), are new.
    pub before: Revision,
    /// The lease changes, in order.
    pub leases: Vec<LeaseChange>,
}

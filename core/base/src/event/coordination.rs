//! Coordination and session events.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::barrier::BarrierEvent;
use super::consensus::ConsensusEvent;
use super::counter::CounterEvent;
use super::election::ElectionEvent;
use super::lock::LockEvent;
use crate::label::Label;
use crate::types::{LeaseId, ProcessId, SessionEnd};

/// A coordination event, grouped by recipe.
///
/// Each participant acts under a session, which events identify by its lease id, unique
/// within the store. A token is the store revision at which a queue entry was created, so a
/// later entry for the same name has a higher token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum CoordinationEvent {
    /// A session event.
    Session(SessionEvent),
    /// An event of any kind of lock.
    Lock(LockEvent),
    /// An election event.
    Election(ElectionEvent),
    /// A barrier or double barrier event.
    Barrier(BarrierEvent),
    /// A counter event.
    Counter(CounterEvent),
    /// A consensus event.
    Consensus(ConsensusEvent),
}

/// A session lifecycle event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SessionEvent {
    /// A session was opened.
    Opened {
        /// The session's lease.
        session: LeaseId,
        /// The process that renews the lease.
        process: ProcessId,
        /// The coordinator.
        coordinator: Label,
        /// The time for which the holder can rely on the session after a renewal.
        ttl: Duration,
    },
    /// A session ended. Everything held under it is lost, and those losses were emitted
    /// first.
    Ended {
        /// The session's lease.
        session: LeaseId,
        /// The reason.
        end: SessionEnd,
    },
    /// The store confirmed the removal of the session and everything held under it.
    Removed {
        /// The session's lease.
        session: LeaseId,
    },
}

//! The leader as seen by observers.

use serde::{Deserialize, Serialize};

use crate::coordination::queue::QueueEntry;
use crate::label::Label;
use crate::runtime::AnyRuntime;
use crate::runtime::audit::Callee;
use crate::store::evidence::quoted;
use crate::store::{Key, LeaseId, Revision, Value};
use crate::types::FencingToken;

/// The leader of an election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// The term, which is higher than that of every earlier leader of this election.
    pub term: FencingToken,
    /// The leader's session, or `None` if the key was not written by this crate.
    pub session: Option<LeaseId>,
    /// The value that the leader campaigned with or last
    /// [proclaimed](super::Leadership::proclaim).
    pub value: Value,
    /// The revision at which that value was written.
    pub said: Revision,
}

/// Attests the leader that a call has returned, for a failure report.
pub(super) fn attest_leader(
    runtime: &AnyRuntime,
    election: &Label,
    method: &'static str,
    leader: Option<&Leader>,
) {
    let callee = || Callee::Election(election.clone());
    runtime.attest_call(
        callee,
        method,
        Ok::<_, &str>(leader),
        |leader| match leader {
            Some(leader) => format!("{} with {}", quoted(&leader.value), leader.term),
            None => "no leader".to_owned(),
        },
    );
}

impl Leader {
    pub(super) fn from_entry(entry: QueueEntry) -> Self {
        Self {
            term: entry.token,
            session: entry.session,
            value: entry.payload.into(),
            said: entry.changed,
        }
    }
}

/// A change of the leader or its value, yielded by an [`Observer`](super::Observer).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderChange {
    /// The new leader, or `None` if there is none.
    pub leader: Option<Leader>,
    /// The store revision, which increases with each change.
    pub revision: Revision,
}

/// A record that a leader saves to resume its leadership after a restart, provided that its
/// session has not expired in the store. See [`Election::resume`](super::Election::resume).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaderRecord {
    pub(super) key: Key,
    pub(super) term: FencingToken,
}

impl LeaderRecord {
    /// Returns the term.
    #[must_use]
    pub const fn term(&self) -> FencingToken {
        self.term
    }
}
